//! Projection: the transactions of a commit for clients that cannot decode protocol 8.
//!
//! Each member of an applied bundle is a transaction with a position of its own, so later
//! transactions of the commit move up. Cursors of tables and connectors count these positions.

use weft_core::{commit::Leaf, epoch::PROTOCOL_BUNDLES, outcome::Outcome, tx::Body};

use super::HistoryTransaction;

impl HistoryTransaction {
    /// The body, if the transaction took effect.
    pub fn applied(&self) -> Option<&Body> {
        self.body.as_ref().filter(|_| self.leaf.outcome == Outcome::Applied)
    }

    /// Whether the transaction is an applied bundle.
    pub fn has_members(&self) -> bool {
        self.applied().is_some_and(|body| body.payload.bundle().is_some())
    }

    /// The members of an applied bundle, as plain readings under their own ids and without a seal.
    pub fn members(&self) -> impl Iterator<Item = Self> {
        (0..=u16::MAX).map_while(|index| {
            let body = self.applied()?.member(index)?;
            let Leaf { tx, body: id, outcome } = self.leaf;
            let leaf = Leaf { tx: tx.member(index), body: id.member(index), outcome };
            Some(Self { leaf, body: Some(body), sealed: None })
        })
    }

    /// Number of transactions in the result of [`Self::project`].
    pub fn projected_count(&self) -> usize {
        let bundle = self.applied().and_then(|body| body.payload.bundle());
        bundle.map_or(1, |bundle| bundle.members().len())
    }

    /// The members of an applied bundle, or else the transaction. A body that only protocol 8 has
    /// is left out.
    pub fn project(self) -> Vec<Self> {
        match &self.body {
            _ if self.has_members() => self.members().collect(),
            Some(body) if !body.payload.is_known_in(PROTOCOL_BUNDLES - 1) => {
                vec![Self { leaf: self.leaf, body: None, sealed: None }]
            }
            _ => vec![self],
        }
    }
}
