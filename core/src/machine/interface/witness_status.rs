//! Witness status: the findings of a node about a second history, as its host sees them.

use crate::{
    checkpoint::Vote,
    time::Time,
    units::{CommitIndex, Round},
};

/// The discovery of a history that contradicts the chain of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecondHistory {
    /// A commit of this node that the other history lacks, or does not continue.
    pub commit: Vote,
    /// The time of the discovery.
    pub seen_at: Time,
    /// The epoch of this node at that time.
    pub epoch: u32,
    /// Whether the node has stopped. A validator goes on if its own history is the one that
    /// grows.
    pub is_stopped: bool,
}

/// The commits that came with snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Adoption {
    /// This node has executed each commit after this one.
    pub last: CommitIndex,
    /// The last commit before a snapshot that no peer could link to it.
    pub uncompared: Option<CommitIndex>,
}

/// The findings of a node about the history of its network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WitnessStatus {
    /// The second history, unless the operator has accepted it.
    pub second_history: Option<SecondHistory>,
    /// Whether the convicted validators weigh more than the committee tolerates.
    pub has_too_many_faults: bool,
    /// The commits that came with snapshots.
    pub adoption: Adoption,
    /// A round of an abandoned history, which the committee must pass before this validator signs.
    pub awaited_round: Option<Round>,
}
