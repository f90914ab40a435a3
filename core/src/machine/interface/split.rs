//! Status of a possible split: reports of peers about a committee recovery that this node lacks.

use alloc::vec::Vec;

use crate::{digest::NodeId, units::CommitIndex};

/// State of the check for a committee recovery that this node has missed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SplitStatus {
    /// Reports that the operator has not answered, ascending by reporter.
    pub reports: Vec<RecoveryReport>,
    /// Whether the validator has returned from an outage, and asks the others before it signs.
    pub is_asking: bool,
    /// Whether the validator signs nothing, because the reporters weigh more than f.
    pub has_stopped: bool,
}

/// Statement of a peer that an epoch began with a recovery file. Any peer can invent one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// The peer.
    pub reporter: NodeId,
    /// The epoch that the file starts.
    pub epoch: u32,
    /// The last commit before that epoch.
    pub last: CommitIndex,
    /// The id of the file.
    pub file: [u8; 32],
    /// Whether a validator or a configured peer reported while this validator returned from an
    /// outage. The node is then not ready until its operator answers.
    pub awaits_operator: bool,
}

impl SplitStatus {
    /// Whether a report makes the node unready.
    pub fn awaits_operator(&self) -> bool {
        self.reports.iter().any(|report| report.awaits_operator)
    }
}
