//! Offline verification: access rights and firmware releases from a state proof, without a node.
//!
//! Devices, the C library, the browser and `weft` run this code. It needs an allocator and no std.
//!
//! Invariant: a check accepts nothing that the ledger refuses at the commit of the proof. A proof
//! cannot show that an object is absent, so a missing object denies access.
//!
//! Left out on purpose: changes after the proof. [`Freshness::age_max`] bounds the time for which a
//! revocation can stay unknown.

mod error;
mod firmware;
mod manifest;
mod release;

pub use error::OfflineError;
pub use firmware::{FirmwarePolicy, ImageCheck, Update};
pub use manifest::{ImageParts, Manifest, PART_BYTES, PARTS_MAX};
pub use release::{ParseReleaseError, ReleaseName, Version};
use weft_core::address::Address;
use weft_core::device::{
    AccessError, Actions, Device, DeviceState, Grant, GrantLink, check_access,
};
use weft_core::digest::{BodyId, Hasher, KeyId};
use weft_core::epoch::Trust;
use weft_core::keys::DeviceVerifier;
use weft_core::state_proof::{ProvenState, StateProof};
use weft_core::time::{Span, Time};

/// 1 January 2024. An earlier clock was never set, counts seconds, or counts from a start. It would
/// take each old proof for a fresh one.
const CLOCK_MIN: Time = Time::from_millis(1_704_067_200_000);

/// The clock of a verifier, and its limit for the age of a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Freshness {
    /// The current time, from 2024 on. A device without a clock adds its timer to the time of the
    /// newest proof that it has verified, or at first to that of its firmware's build. A clock that
    /// is behind extends the age limit by its error.
    pub now: Time,
    /// Maximum age of the proven state.
    pub age_max: Span,
}

/// Objects that a trusted committee certified, and that are recent enough.
#[derive(Clone, Copy, Debug)]
pub struct VerifiedState<'a> {
    proven: ProvenState<'a>,
    /// The later of the clock and the time of the state.
    now: Time,
}

impl<'a> VerifiedState<'a> {
    /// Verifies `proof` against the trusted committee, and checks its age.
    pub fn new(
        proof: &'a StateProof,
        trust: &Trust,
        Freshness { now, age_max }: Freshness,
    ) -> Result<Self, OfflineError> {
        let proven = proof.verify(&trust.config.committee, trust.network(), &DeviceVerifier)?;
        let age = now.since(proven.time);
        if age > age_max {
            return Err(OfflineError::Stale { age, age_max });
        }
        if now < CLOCK_MIN {
            return Err(OfflineError::Clock(now.as_millis()));
        }
        Ok(Self { proven, now: now.max(proven.time) })
    }

    /// The commit, its time and the objects.
    pub const fn proven(&self) -> ProvenState<'a> {
        self.proven
    }
}

/// An action that an account requests on a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccessRequest<'a> {
    /// The device.
    pub device: Address,
    /// The account that acts. The caller authenticates that account.
    pub requester: Address,
    /// The last Grant of the chain. The owner needs none.
    pub grant: Option<BodyId>,
    /// `read`, `command`, `disable` or `manage`.
    pub action: Actions,
    /// Name of the stream or command.
    pub scope: &'a str,
}

/// An allowed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Access {
    /// The key that authenticates the requester, if the proof contains the Device of the requester.
    pub requester_key: Option<KeyId>,
}

/// Whether an agreement gave `grant`, as a lease does. The id of such a Grant follows from the
/// agreement in its terms, its device and its receiver, so no other Grant can pass for one.
pub fn is_from_agreement(Grant { id, rights, .. }: &Grant) -> bool {
    rights.device.zip(rights.receiver.account()).is_some_and(|(device, receiver)| {
        let hasher = Hasher::personal(b"weft.agg").chain(&rights.terms);
        let hasher = hasher.chain(device.address.first_key().as_bytes());
        hasher.chain(receiver.address.first_key().as_bytes()).finish() == id.0
    })
}

impl VerifiedState<'_> {
    /// Checks that the proven objects allow `request`.
    pub fn check_access(&self, request: &AccessRequest<'_>) -> Result<Access, OfflineError> {
        let device = self.proven.device(&request.device).ok_or(OfflineError::DeviceMissing)?;
        if request.requester != device.owner || !request.action.are_on_devices() {
            self.check_grants(device, request)?;
        }
        let requester = self.proven.device(&request.requester);
        if requester.is_some_and(|requester| requester.state != DeviceState::Enabled) {
            return Err(OfflineError::RequesterDisabled);
        }
        Ok(Access { requester_key: requester.and_then(|requester| requester.key) })
    }

    fn check_grants(
        &self,
        device: &Device,
        request: &AccessRequest<'_>,
    ) -> Result<(), OfflineError> {
        let AccessRequest { requester, grant, action, scope, .. } = request;
        let chain = self.proven.grant_chain(&grant.ok_or(AccessError::NotCovered)?);
        let is_unknown = |link: &GrantLink| {
            link.grant.rights.receiver.account().is_some() && link.receiver_generation.is_none()
        };
        if chain.iter().any(is_unknown) {
            return Err(OfflineError::ReceiverMissing);
        }
        Ok(check_access(device, &chain, requester, *action, scope, self.now)?)
    }
}
