//! Validator activity: the newest accepted checkpoint of each validator, with its signals.
//!
//! Left out on purpose: the choice of the last leader. Nodes accept checkpoints at different times,
//! so that rule reads ordered checkpoints alone.

use alloc::{collections::BTreeMap, sync::Arc};

use crate::{
    checkpoint::{VerifiedCheckpoint, Vote},
    committee::Author,
    units::Round,
};

/// Rounds by which a validator that counts as signing may lag behind the quorum.
const SIGNING_LAG: u64 = 8;

/// The newest accepted checkpoint of each validator in the current epoch.
#[derive(Debug, Default)]
pub(crate) struct Activity(BTreeMap<Author, Arc<VerifiedCheckpoint>>);

impl Activity {
    pub(crate) fn note(&mut self, checkpoint: &Arc<VerifiedCheckpoint>) {
        if self.round(checkpoint.author()) < Some(checkpoint.round()) {
            self.0.insert(checkpoint.author(), checkpoint.clone());
        }
    }

    pub(crate) fn round(&self, author: Author) -> Option<Round> {
        self.0.get(&author).map(|checkpoint| checkpoint.round())
    }

    pub(crate) fn is_signing(&self, author: Author, quorum_round: Round) -> bool {
        self.round(author).is_some_and(|round| !round.is_older(SIGNING_LAG, quorum_round))
    }

    /// The newest protocol version that a validator supports: at least the one `in_force`.
    pub(crate) fn protocol(&self, author: Author, in_force: u16) -> Option<u16> {
        let votes = self.0.get(&author)?.checkpoint().votes.iter();
        Some(votes.filter_map(Vote::supported_protocol).fold(in_force, u16::max))
    }

    pub(crate) fn has_vote(&self, author: Author, vote: &Vote) -> bool {
        self.0.get(&author).is_some_and(|newest| newest.checkpoint().votes.contains(vote))
    }
}
