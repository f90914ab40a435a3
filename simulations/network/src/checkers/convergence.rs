//! C8: idle nodes hold the same transactions. Equal ledger states are part of C1, as commit records
//! contain the state root.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    digest::{BodyId, TxId},
    params::ATTACHMENTS_MAX,
};

use super::{Rule, Violation, expect, integrity::log};
use crate::world::Node;

/// C8: all nodes hold the same transactions. If a body has more attachments than are relayed, each
/// node holds at least the relayed number.
pub fn same_transactions<'a>(nodes: impl Iterator<Item = &'a Node>) -> Result<(), Violation> {
    let holdings: Vec<BTreeMap<BodyId, BTreeSet<TxId>>> = nodes.map(holding).collect();
    let mut union: BTreeMap<BodyId, BTreeSet<TxId>> = BTreeMap::new();
    for (body, ids) in holdings.iter().flatten() {
        union.entry(*body).or_default().extend(ids);
    }
    for (number, holding) in holdings.iter().enumerate() {
        for (body, ids) in &union {
            let held = holding.get(body).map_or(0, BTreeSet::len);
            let expected = if ids.len() > ATTACHMENTS_MAX { ATTACHMENTS_MAX } else { ids.len() };
            expect(Rule::C8Convergence, held >= expected, || {
                format!("live node {number} holds {held} of {} attachments of {body}", ids.len())
            })?;
        }
    }
    Ok(())
}

fn holding(node: &Node) -> BTreeMap<BodyId, BTreeSet<TxId>> {
    let mut holding: BTreeMap<BodyId, BTreeSet<TxId>> = BTreeMap::new();
    for entry in log(node) {
        holding.entry(entry.body).or_default().insert(entry.id);
    }
    holding
}
