//! Firmware check on a device: first the release, then each part of the image as it arrives.
//!
//! Invariant: a complete check has seen exactly the image of the release. A false manifest can list
//! inner nodes of the tree as parts, but no part has such a digest, so that check never completes.
//! Activate an image only after [`ImageCheck::finish`].

use weft_core::{
    address::Address, digest::DIGEST_BYTES, epoch::Trust, keys::DeviceVerifier, time::Time,
};

use super::{Freshness, ImageParts, Manifest, OfflineError, ReleaseName, VerifiedState, Version};

/// The releases that a device accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirmwarePolicy {
    /// The account that publishes releases for the device.
    pub manufacturer: Address,
    /// Model of the device, and its current version.
    pub installed: ReleaseName,
}

/// A release that the device may install if each part matches.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Update<'a> {
    /// The version of the release.
    pub version: Version,
    /// Ledger time at which the release was in force.
    pub time: Time,
    /// The check of the image.
    pub image: ImageCheck<'a>,
}

/// Check of an image, part by part in order. Allocates nothing.
#[derive(Clone, Debug)]
pub struct ImageCheck<'a> {
    digests: &'a [[u8; DIGEST_BYTES]],
    matched: usize,
}

impl FirmwarePolicy {
    /// Checks the release of `manifest`. Advances `trust` by each valid handover; a device should
    /// store the result.
    pub fn check<'a>(
        &self,
        manifest: &Manifest<'a>,
        trust: &mut Trust,
        freshness: Freshness,
    ) -> Result<Update<'a>, OfflineError> {
        manifest.handovers.iter().try_for_each(|one| trust.advance(one, &DeviceVerifier))?;
        let VerifiedState { proven, now } = VerifiedState::new(&manifest.proof, trust, freshness)?;
        let grant = proven.grant(&manifest.grant).filter(|one| one.giver == self.manufacturer);
        let (grant, release) =
            grant.zip(grant.and_then(ReleaseName::of)).ok_or(OfflineError::Manufacturer)?;
        if release.model() != self.installed.model() {
            return Err(OfflineError::Model);
        }
        let offered = release.version();
        let installed = self.installed.version();
        if offered <= installed {
            return Err(OfflineError::NotNewer { offered, installed });
        }
        if grant.is_over(now) {
            return Err(OfflineError::Expired);
        }
        if manifest.parts.root() != grant.rights.terms {
            return Err(OfflineError::Root);
        }
        let image = ImageCheck { digests: manifest.parts.0, matched: 0 };
        Ok(Update { version: offered, time: proven.time, image })
    }
}

impl ImageCheck<'_> {
    /// Checks the next part. After an error, the same part can be fetched and checked again.
    pub fn check_part(&mut self, part: &[u8]) -> Result<(), OfflineError> {
        if self.digests.get(self.matched) != Some(&ImageParts::digest(part)) {
            return Err(OfflineError::Part(self.matched));
        }
        self.matched += 1;
        Ok(())
    }

    /// Number of parts that are not checked yet.
    pub const fn remaining(&self) -> usize {
        self.digests.len() - self.matched
    }

    /// Succeeds if all parts have matched.
    pub const fn finish(&self) -> Result<(), OfflineError> {
        match self.remaining() {
            0 => Ok(()),
            missing => Err(OfflineError::Incomplete(missing)),
        }
    }
}
