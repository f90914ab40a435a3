//! Target of state sync: the commit at which it ends, and the consensus state after that commit.

use crate::{
    commit::CommitRecord,
    epoch::Handover,
    machine::{consensus::ConsensusState, execution::Offer},
};

/// A certified point of the chain from which consensus can continue.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) record: CommitRecord,
    pub(crate) consensus: ConsensusState,
    /// The snapshot at the commit. The start of an epoch has none, and is reached by a replay.
    pub(crate) offer: Option<Offer>,
    /// Whether `consensus` is that of an earlier commit. The replay then ends only with a handover.
    pub(crate) lacks_consensus: bool,
}

impl Target {
    /// A proved commit, for a node whose state of consensus is `before`.
    pub(crate) const fn without_consensus(record: CommitRecord, before: ConsensusState) -> Self {
        Self { record, consensus: before, offer: None, lacks_consensus: true }
    }
}

impl From<Offer> for Target {
    fn from(offer: Offer) -> Self {
        let record = offer.record.clone();
        let consensus = offer.state.consensus.clone();
        Self { record, consensus, offer: Some(offer), lacks_consensus: false }
    }
}

impl From<&Handover> for Target {
    fn from(handover: &Handover) -> Self {
        let record = handover.last.clone();
        Self { record, consensus: handover.into(), offer: None, lacks_consensus: false }
    }
}
