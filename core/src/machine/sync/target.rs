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
}

impl From<Offer> for Target {
    fn from(offer: Offer) -> Self {
        let record = offer.record.clone();
        let consensus = offer.state.consensus.clone();
        Self { record, consensus, offer: Some(offer) }
    }
}

impl From<&Handover> for Target {
    fn from(handover: &Handover) -> Self {
        Self { record: handover.last.clone(), consensus: handover.into(), offer: None }
    }
}
