//! Final outcomes of bodies, as clients learn them.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    commit::Leaf,
    digest::{BodyId, TxId},
    outcome::Outcome,
    time::Time,
};

/// Final outcomes; each commit as reported first by any node.
#[derive(Debug, Default)]
pub struct Finals {
    pub(in crate::world) commits: usize,
    /// Ordered attachments by body.
    pub bodies: BTreeMap<BodyId, Vec<Leaf>>,
    /// Submissions: time and node.
    pub submitted: BTreeMap<TxId, (Time, usize)>,
    pub(super) stale: BTreeSet<TxId>,
    /// Bodies in which a client named another account.
    pub(crate) foreign: Vec<BodyId>,
}

impl Finals {
    /// The outcome of a body. A faulty or premature attachment does not decide its body.
    pub fn outcome(&self, body: &BodyId) -> Option<Outcome> {
        let leaves = self.bodies.get(body)?;
        let mut ends = leaves.iter().map(|leaf| leaf.outcome);
        ends.find(|outcome| !outcome.is_void())
    }

    /// Whether an attachment was ordered while the compute budget was too low.
    pub(super) fn is_over_budget(&self, body: &BodyId, tx: &TxId) -> bool {
        let mut ordered = self.bodies.get(body).into_iter().flatten();
        ordered.any(|leaf| leaf.tx == *tx && leaf.outcome == Outcome::ComputeLimit)
    }

    /// Whether an attachment can still be ordered: it is neither ordered nor stale.
    pub(crate) fn is_awaited(&self, body: &BodyId, tx: &TxId) -> bool {
        let mut ordered = self.bodies.get(body).into_iter().flatten();
        !ordered.any(|leaf| leaf.tx == *tx) && !self.stale.contains(tx)
    }
}
