//! Device rules of the ledger: ownership, Grants, admission of members, and key recovery.
//!
//! ```text
//! payload -> rules, first failure ends it -> Changeset -> Effect -> objects, accounts
//! ```
//!
//! Invariant: the account of a device has the key of the Device while the device is enabled, and
//! the key id zero while it is disabled or retired. No key has that id, so the existing check
//! `bad_key` refuses the device, and other payloads read no Device.
//!
//! docs/spec/devices.md has the reasons for these rules.

mod grants;
pub(crate) mod index;
mod members;
mod ownership;
pub(super) mod pledges;
mod privacy_set;
pub(crate) mod recovery;
pub(super) mod retirement;

use alloc::vec::Vec;

pub(super) use self::{
    grants::{confirm, payer},
    members::MemberCache,
};

use super::{
    account,
    changeset::Changeset,
    market::{MarketContext, ObjectChange},
    object,
    plan::Effect,
};
use crate::{
    account::Account,
    address::Address,
    device::{Device, Grant, GrantLink},
    digest::{BodyId, KeyId},
    epoch::NetworkConfig,
    machine::interface::Tables,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::{Body, GrantIssuance, Payload},
};

/// Effect of a device, grant or recovery payload. Empty for any other payload. `Err` does not
/// change `issuer`.
pub(super) fn effect(
    context: MarketContext<'_>,
    body: &Body,
    issuer: &mut Account,
    tables: &Tables<'_>,
) -> Result<Effect, Outcome> {
    let mut set = Changeset::new(context, issuer, tables);
    match &body.payload {
        Payload::DeviceClaim(claim) => ownership::claim(claim, &mut set)?,
        Payload::DeviceUpdate(update) => ownership::update(update, &mut set)?,
        Payload::DevicePurchase(purchase) => ownership::purchase(purchase, &mut set)?,
        Payload::GrantRequest(request) => grants::request(request, &mut set)?,
        Payload::GrantIssuance(issuance) => match &**issuance {
            GrantIssuance::New { rights, expiry } => grants::issue(rights, *expiry, &mut set)?,
            GrantIssuance::Approval { request, expiry } => {
                grants::approve(request, *expiry, &mut set)?;
            }
            GrantIssuance::Join(proof) => privacy_set::join(proof, body.sequence, &mut set)?,
        },
        Payload::GrantUpdate(update) => grants::update(update, &mut set)?,
        Payload::RecoveryPolicyUpdate(update) => recovery::update(update, &mut set)?,
        Payload::RecoveryApproval(approval) => recovery::take_step(approval, &mut set)?,
        _ => {}
    }
    Ok(set.finish(issuer))
}

/// Change of the Device, if `issuer` is one and rotates to `key`.
pub(super) fn follow_rotation(
    issuer: &Address,
    key: KeyId,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Option<ObjectChange> {
    if !config.rules().devices {
        return None;
    }
    let before = device(issuer, tables)?;
    let after = Device { key: Some(key), ..before.clone() };
    let before = Some(before.into());
    let after = Some(after.into());
    Some(ObjectChange { key: ObjectKey::device(issuer), before, after })
}

pub(crate) fn device(address: &Address, tables: &Tables<'_>) -> Option<Device> {
    match object(&ObjectKey::device(address), tables)? {
        Object::Device(device) => Some(*device),
        _ => None,
    }
}

/// The ownership generation of an account: 0 if it was never claimed, `None` if it is retired.
pub(crate) fn generation(address: &Address, tables: &Tables<'_>) -> Option<u32> {
    let is_retired = |account: Account| account.key_in_force(address).is_zero();
    match device(address, tables) {
        Some(device) => Some(device.generation),
        None if account(address, tables).is_some_and(is_retired) => None,
        None => Some(0),
    }
}

/// Whether an account is neither a Device nor retired. From protocol 7 on, only such an account
/// acquires devices: a sale or a retirement of an owner would not reach the devices that it owns.
fn may_own(address: &Address, tables: &Tables<'_>) -> bool {
    generation(address, tables) == Some(0)
}

/// Generation and ledger time of the last sale of a device, if that was at `time` or later.
pub(super) fn sale_since(
    address: &Address,
    time: Time,
    tables: &Tables<'_>,
) -> Option<(u32, Time)> {
    let retired = || retirement::retired(address, tables).map(|one| (one.generation, one.since));
    let last = device(address, tables).map(|one| (one.generation, one.since)).or_else(retired);
    last.filter(|(generation, since)| *generation > 1 && *since >= time)
}

/// A Grant, also if it is over.
pub(crate) fn stored_grant(id: &BodyId, tables: &Tables<'_>) -> Option<Grant> {
    match object(&ObjectKey::grant(id), tables)? {
        Object::Grant(grant) => Some(*grant),
        _ => None,
    }
}

/// A Grant that is not over at `now`.
fn grant(id: &BodyId, now: Time, tables: &Tables<'_>) -> Option<Grant> {
    stored_grant(id, tables).filter(|grant| !grant.is_over(now))
}

/// Grant `id`, after its parent if that exists.
pub(crate) fn chain(id: &BodyId, tables: &Tables<'_>) -> Vec<GrantLink> {
    GrantLink::chain(id, |id| stored_grant(id, tables), |address| generation(address, tables))
}
