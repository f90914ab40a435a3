//! Network admission: on a network for members, only admitted issuers have an effect.
//!
//! Invariant: the cache never changes an outcome. Each change of a Device, a Grant or the config
//! empties the cache, and an entry ends with its membership.

use alloc::collections::BTreeMap;

use super::{
    super::{account, agreements::agreement},
    device, generation,
    index::{NEVER, member_until},
    privacy_set,
};
use crate::{
    address::Address,
    agreement::{Member, Status},
    device::AccountRef,
    digest::NodeId,
    epoch::NetworkConfig,
    machine::interface::Tables,
    object::Object,
    time::Time,
    tx::{Body, CallInput, DeviceOperation, GrantUpdate, Payload, RecoveryPolicyUpdate},
};

/// Maximum number of cached issuers, about 5 MB. A full cache is emptied.
const CACHED_MAX: usize = 65_536;

/// The issuers that were admitted recently.
#[derive(Debug, Default)]
pub(in crate::machine::execution::ledger) struct MemberCache {
    /// Number of the config under which the entries were made.
    epoch: u32,
    /// The last ledger time at which each issuer is known to be admitted.
    until: BTreeMap<Address, Time>,
}

impl MemberCache {
    /// Whether the network admits a body at `now`.
    pub(in crate::machine::execution::ledger) fn admits_body(
        &mut self,
        body: &Body,
        config: &NetworkConfig,
        now: Time,
        tables: &Tables<'_>,
    ) -> bool {
        let needs_no_membership = || {
            is_exit(&body.payload)
                || (config.rules().roles_need_no_membership && has_role(body, now, tables))
        };
        self.admits(&body.issuer, config, now, tables)
            || (needs_no_membership() && account(&body.issuer, tables).is_some())
            || privacy_set::admits(body, config, now, tables)
    }

    /// Whether the network admits all bodies of `issuer` at `now`.
    pub(in crate::machine::execution::ledger) fn admits(
        &mut self,
        issuer: &Address,
        config: &NetworkConfig,
        now: Time,
        tables: &Tables<'_>,
    ) -> bool {
        let Some(organisation) = &config.members else { return true };
        if self.epoch != config.number || self.until.len() >= CACHED_MAX {
            *self = Self { epoch: config.number, until: BTreeMap::new() };
        }
        if self.until.get(issuer).is_some_and(|until| now <= *until) {
            return true;
        }
        let valid_until = |account: &Address| {
            admitted_until(account, organisation, config, tables).filter(|until| now <= *until)
        };
        let through_owner = || valid_until(&device(issuer, tables)?.owner);
        let until = valid_until(issuer).or_else(through_owner);
        self.until.extend(until.map(|until| (*issuer, until)));
        until.is_some()
    }

    /// Notes that `object` was created, changed or removed.
    pub(in crate::machine::execution::ledger) fn handle_change(&mut self, object: Option<&Object>) {
        if matches!(object, Some(Object::Device(_) | Object::Grant(_))) {
            self.until.clear();
        }
    }
}

/// The last ledger time at which an account is admitted by itself. The accounts that can correct
/// the config or the members are always admitted.
fn admitted_until(
    account: &Address,
    organisation: &Address,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Option<Time> {
    let is_validator = config.committee.author_of(&NodeId::from(account.first_key())).is_some();
    if account == organisation || is_validator || config.approval_weight(&[*account]) > 0 {
        return Some(NEVER);
    }
    let member = AccountRef { address: *account, generation: generation(account, tables)? };
    member_until(member, organisation, tables)
}

/// Whether a payload only recovers value or a key, or withdraws a right. Former members may do so.
fn is_exit(payload: &Payload) -> bool {
    match payload {
        Payload::OfferEnd(_)
        | Payload::CountEnd(_)
        | Payload::ChannelClaim(_)
        | Payload::ChannelClose(_)
        | Payload::ChannelWithdraw(_)
        | Payload::GrantUpdate(GrantUpdate::Revoke(_))
        | Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::End)
        | Payload::RecoveryApproval(_)
        | Payload::AgreementVote(_)
        | Payload::AgreementSettlement(_) => true,
        Payload::DeviceUpdate(update) => matches!(update.operation, DeviceOperation::Disable(_)),
        _ => false,
    }
}

/// Whether the issuer acts in its role in an active agreement. The end of a membership must not
/// decide that agreement.
fn has_role(body: &Body, now: Time, tables: &Tables<'_>) -> bool {
    let id = match &body.payload {
        Payload::AgreementCall(call) if call.input != CallInput::Acceptance => &call.agreement,
        Payload::AgreementTopUp(more) => &more.agreement,
        _ => return false,
    };
    let active =
        agreement(id, tables).filter(|one| one.status == Status::Active && one.is_open(now));
    let Some(spec) = active.map(|active| active.spec) else { return false };
    match body.payload.reading() {
        Some(data) => spec.source(&body.issuer, &data.stream).is_some(),
        None => {
            spec.member(&body.issuer) != Member::Other
                || spec.sources.iter().any(|source| source.account == body.issuer)
        }
    }
}
