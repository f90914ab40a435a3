//! Owner: the account that owns the device of a report, by a state proof.
//!
//! A gateway signs for its sensors, so the issuer does not tell whose sensor a stream is. Two
//! statements link stream and owner, and neither suffices alone:
//!
//! 1. The owner has published the name of the device, with the issuer as its signer. Anybody can
//!    name a foreign gateway in that way.
//! 2. The issuer is the device or its owner, or has consented that the owner pays for the count.

use serde::Serialize;
use weft_core::{
    address::Address,
    codec::Decode as _,
    device::{AccountRef, Actions, Device, Grant, GrantState, Receiver},
    digest::KeyId,
    epoch::Trust,
    keys::Verify,
    object::Object,
    state_proof::StateProof,
};

use crate::{Report, ReportError, evidence::verify_state};

/// The proved owner of the device.
#[derive(Clone, Debug, Serialize)]
pub struct Owner {
    pub address: String,
    /// The address of the device.
    pub device: String,
    /// The ledger time since which the account owns the device.
    pub since: u64,
    /// Whether each entry of the period was committed since then.
    pub owns_all_readings: bool,
    #[serde(skip)]
    pub(crate) claim: AccountRef,
}

impl Owner {
    /// `None` without an attachment, and if the issuer has not agreed to the owner's statement.
    pub(crate) fn read(
        attachment: &[u8],
        report: &Report,
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<Option<Self>, ReportError> {
        if attachment.is_empty() {
            return Ok(None);
        }
        let Report { evidence, log, settings, .. } = report;
        let invalid = || ReportError::Attachment("owner");
        let proof = StateProof::from_bytes(attachment).map_err(|_| invalid())?;
        let state = verify_state(&proof, &evidence.handovers, trust, verify).ok_or_else(invalid)?;
        let named = state.objects().find_map(|object| {
            let Object::Grant(grant) = object else { return None };
            let device = state.device(&grant.rights.device?.address)?;
            let signer = signer_of(grant, device, &evidence.stream)?;
            (signer.text(trust.kind) == evidence.issuer).then_some((device, signer))
        });
        let (device, issuer) = named.ok_or_else(invalid)?;
        if issuer != device.id && issuer != device.owner && evidence.payer != device.owner {
            return Ok(None);
        }
        let mut earlier = log.entries.iter().take_while(|entry| entry.committed < device.since);
        Ok(Some(Self {
            address: device.owner.text(trust.kind),
            device: device.id.text(trust.kind),
            since: device.since.as_millis(),
            owns_all_readings: !earlier.any(|entry| log.concerns(entry, settings.period)),
            claim: device.reference(),
        }))
    }
}

/// The signer of `stream`, if `grant` is the present owner's name for `device`, and the stream
/// begins with that name (docs/spec/devices.md).
fn signer_of(grant: &Grant, device: &Device, stream: &str) -> Option<Address> {
    let (name, _) = stream.split_once('/')?;
    let rights = &grant.rights;
    let is_name = rights.scope.as_str().strip_prefix("name:") == Some(name)
        && rights.actions == Actions::COMMAND
        && rights.device == Some(device.reference())
        && rights.receiver == Receiver::Account(device.reference());
    // Others write the text of requests, of derived Grants, and of the Grants of agreements.
    let is_from_owner = grant.giver == device.owner
        && grant.state == GrantState::Given
        && grant.expiry.is_none()
        && rights.parent.is_none();
    (is_name && is_from_owner).then(|| Address::of(KeyId(rights.terms)))
}
