//! C4: a transaction is ordered after its ancestors.

use std::collections::BTreeMap;

use weft_core::{
    digest::TxId,
    machine::{Archive, Reads as _},
    units::Round,
};

use super::{Rule, Violation, durability::is_whole, expect};
use crate::world::Node;

/// C4: a transaction is ordered after its parents, except for parents that were too old.
/// Transactions of one leader may be in any order.
pub fn parents_first(node: &Node) -> Result<(), Violation> {
    let mut leaders: BTreeMap<TxId, Round> = BTreeMap::new();
    for commit in &node.events().commits {
        for leaf in &*commit.leaves {
            let before = leaders.insert(leaf.tx, commit.record.leader.round);
            expect(Rule::C4Causality, before.is_none(), || {
                format!("{} is ordered twice", leaf.tx)
            })?;
        }
    }
    let horizons = Archive::new(node.store()).horizons();
    // Below the retention floor there are no entries to check.
    for (id, round) in leaders.iter().filter(|_| is_whole(node)) {
        let missing =
            || Violation::new(Rule::C4Causality, format!("{id} is ordered and not stored"));
        let entry = node.store().entry(id).ok_or_else(missing)?;
        for parent in entry.attachment.transactions() {
            let stale = |entry: weft_core::machine::LogEntry| {
                let lag = horizons.at(*round).anchor_lag(*round);
                entry.attachment.anchor.round.count() + lag < round.count()
            };
            let first = leaders.get(&parent).is_some_and(|of_parent| of_parent <= round);
            let holds = first || node.store().entry(&parent).is_some_and(stale);
            expect(Rule::C4Causality, holds, || {
                format!("{id} is ordered in {round} before its parent {parent}")
            })?;
        }
    }
    Ok(())
}
