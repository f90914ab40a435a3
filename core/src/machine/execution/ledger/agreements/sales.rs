//! Sold devices in agreements: a buyer acquires no role as a source or an arbiter, and no vote.
//!
//! These rules hold from protocol 7 on.

use alloc::vec::Vec;

use super::super::{changeset::Changeset, devices::sale_since};
use crate::{
    address::Address,
    agreement::{Agreement, Event, Member},
    outcome::Outcome,
    time::Time,
};

/// Refuses the start if a source or an arbiter was sold since the proposal.
pub(super) fn check_start(agreement: &Agreement, set: &Changeset<'_>) -> Result<(), Outcome> {
    let sources = agreement.spec.sources.iter().map(|source| &source.account);
    let is_sold = |account| sale(account, agreement.proposed_at, set).is_some();
    let is_refused = sources.chain(&agreement.spec.arbiters).any(is_sold);
    if is_refused { Err(Outcome::NoDevice) } else { Ok(()) }
}

/// Refuses an issuer that is an arbiter, and was sold since the start.
pub(super) fn check_arbiter(agreement: &Agreement, set: &Changeset<'_>) -> Result<(), Outcome> {
    let is_refused = agreement.spec.arbiters.contains(&set.issuer)
        && sale(&set.issuer, agreement.start, set).is_some();
    if is_refused { Err(Outcome::NotYours) } else { Ok(()) }
}

/// Whether an event has readings that a later owner of the source can have posted. The ledger knows
/// only the time of the last sale, so earlier readings count only if that sale was the first.
pub(super) fn is_by_later_owner(event: &Event, agreement: &Agreement, set: &Changeset<'_>) -> bool {
    let Event::Readings { source, posted, .. } = event else { return false };
    let source = agreement.spec.sources.get(usize::from(*source));
    let sale = source.and_then(|source| sale(&source.account, agreement.start, set));
    sale.is_some_and(|(generation, since)| generation > 2 || since <= *posted)
}

/// The voters that were sold since their votes.
pub(super) fn sold_voters(agreement: &Agreement, set: &Changeset<'_>) -> Vec<Member> {
    let sold = agreement.vote_periods.iter().filter_map(|(voter, period)| {
        sale(&agreement.spec.account(*voter)?, Some(period.cast), set).map(|_| *voter)
    });
    sold.collect()
}

fn sale(account: &Address, since: Option<Time>, set: &Changeset<'_>) -> Option<(u32, Time)> {
    sale_since(account, since.filter(|_| set.rules.buyers_get_no_role)?, set.tables)
}
