//! Access check: decides whether a chain of Grants allows an action on a device.
//!
//! Invariant: each Grant of the chain must allow the action by itself. So a derived Grant never
//! allows more than its parent, and ends with the expiry or revocation of its parent.

use alloc::vec::Vec;

use super::{Actions, Device, DeviceState, Grant, GrantState, Receiver};
use crate::{
    address::Address,
    digest::{BodyId, KeyId},
    time::Time,
    units::Amount,
};

/// A Grant with the state of its receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantLink {
    /// The Grant.
    pub grant: Grant,
    /// The current generation of the receiving account: 0 if the account was never claimed. `None`
    /// if the account is retired or the caller does not know, which voids a Grant to an account.
    pub receiver_generation: Option<u32>,
}

/// Reason why access is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AccessError {
    /// A Grant is missing, not approved, expired, or from before a change of an owner.
    #[error("the grant is not approved, was revoked, has expired, or an owner has changed")]
    Void,
    /// The Grants are for another device, requester, action or scope.
    #[error("the grant does not cover this device, account, action or scope")]
    NotCovered,
    /// The device is disabled, and the action is not `manage`.
    #[error("the device is disabled")]
    Disabled,
}

/// Checks that `chain` allows `requester` the `action` on `device` at the ledger time `now`.
///
/// The chain begins with the Grant of the owner; a derived Grant follows its parent. `scope` is the
/// name of the stream or command, and has no effect on `disable` and `manage`. The owner needs no
/// Grant, so callers compare the requester with [`Device::owner`] first.
pub fn check_access(
    device: &Device,
    chain: &[GrantLink],
    requester: &Address,
    action: Actions,
    scope: &str,
    now: Time,
) -> Result<(), AccessError> {
    let last = chain.last().ok_or(AccessError::Void)?;
    if !descends_from(&device.owner, chain) || !chain.iter().all(|link| link.holds(device, now)) {
        return Err(AccessError::Void);
    }
    let is_receiver = match last.grant.rights.receiver {
        Receiver::Anyone => true,
        Receiver::Account(account) => account.address == *requester,
        Receiver::Batch { .. } => false,
    };
    if !is_receiver || !chain.iter().all(|link| link.covers(device, action, scope)) {
        return Err(AccessError::NotCovered);
    }
    if device.state != DeviceState::Enabled && action != Actions::MANAGE {
        return Err(AccessError::Disabled);
    }
    Ok(())
}

/// Checks that `chain` allows `requester` to read every stream of every device of `owner` at the
/// ledger time `now`.
pub fn check_read_all(
    owner: &Address,
    chain: &[GrantLink],
    requester: &Address,
    now: Time,
) -> Result<(), AccessError> {
    // No key has the address of this device, so no Grant for one device covers it.
    let any = Device {
        id: Address::of(KeyId::ZERO),
        owner: *owner,
        generation: 0,
        since: Time::ZERO,
        key: None,
        state: DeviceState::Enabled,
        origin: None,
        sale: None,
        lock: None,
        bond: Amount::ZERO,
    };
    // No scope contains a control character, so only `*` matches this name.
    check_access(&any, chain, requester, Actions::READ, "\0", now)
}

/// Whether `owner` gave the first Grant, and the receiver of each Grant derived the next one.
fn descends_from(owner: &Address, chain: &[GrantLink]) -> bool {
    let mut giver = Some(*owner);
    let mut parent = None;
    chain.iter().all(|GrantLink { grant, .. }| {
        let follows = Some(grant.giver) == giver && grant.rights.parent == parent;
        let delegate = grant.rights.receiver.account().filter(|_| grant.rights.may_delegate);
        giver = delegate.map(|account| account.address);
        parent = Some(grant.id);
        follows
    })
}

impl GrantLink {
    /// Grant `id`, after its parent if that exists. `grant` and `generation` read the ledger.
    pub fn chain(
        id: &BodyId,
        grant: impl Fn(&BodyId) -> Option<Grant>,
        generation: impl Fn(&Address) -> Option<u32>,
    ) -> Vec<Self> {
        let last = grant(id);
        let parent = last.as_ref().and_then(|last| grant(&last.rights.parent?));
        let link = |grant: Grant| {
            let receiver = grant.rights.receiver.account();
            Self { receiver_generation: receiver.and_then(|one| generation(&one.address)), grant }
        };
        parent.into_iter().chain(last).map(link).collect()
    }

    /// Whether the Grant is in force, and the generations that it names are current.
    fn holds(&self, device: &Device, now: Time) -> bool {
        let Grant { rights, state, .. } = &self.grant;
        let named = rights.device.filter(|named| named.address == device.id);
        let receiver = rights.receiver.account();
        *state != GrantState::Requested
            && !self.grant.is_over(now)
            && named.is_none_or(|named| named.generation == device.generation)
            && receiver.is_none_or(|named| Some(named.generation) == self.receiver_generation)
    }

    fn covers(&self, device: &Device, action: Actions, scope: &str) -> bool {
        let rights = &self.grant.rights;
        action.are_on_devices()
            && rights.actions.includes(action)
            && rights.device.is_none_or(|named| named.address == device.id)
            && (!action.are_scoped() || rights.scope.matches(scope))
    }
}
