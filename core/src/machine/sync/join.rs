//! Join: conditions for a node that starts without a commit, and so knows no used sequence.

use crate::units::CommitIndex;

/// The conditions that a node must meet before it takes submissions.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Join {
    /// The commit to reach: the lowest that a peer reported, so no single peer blocks the node.
    pub(crate) target: CommitIndex,
    /// Whether the node is a quorum alone and may have lost a chain. It then signs nothing before
    /// its first commit.
    pub(crate) needs_chain: bool,
}
