//! Recovery commands of an operator, for a network whose finality has stopped.

use alloc::{boxed::Box, vec::Vec};

use crate::{checkpoint::Vote, digest::NodeId, epoch::Handover, time::Span, units::CommitIndex};

/// A recovery command. The caller authenticates the operator.
#[derive(Clone, Debug)]
pub enum Recovery {
    /// Sign a handover to the same committee.
    Sign {
        /// The newest commit, as the operator confirmed it.
        commit: Vote,
        /// Validators whose state is ignored.
        without: Vec<NodeId>,
    },
    /// Trust a handover without signatures, from a recovery file.
    Trust(Box<Handover>),
}

/// Reason why a node refuses a recovery command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryRefusal {
    /// The node has no key that may sign.
    #[error(
        "this node is no validator, or stopped after a safety violation; use another validator"
    )]
    NoValidator,
    /// The node does not support protocol 2.
    #[error("recovery needs protocol 2; raise machine.protocol_max and restart the node")]
    Protocol,
    /// State sync or an epoch change runs.
    #[error("node is syncing; retry when it is up to date")]
    Syncing,
    /// The node has no commit to continue from.
    #[error("this node has no commit; connect it to a node with data, or restore a backup")]
    NoCommit,
    /// Finality has not stopped for long enough.
    #[error("this node has been without a commit for {} s, and recovery needs {} s; retry later",
        .actual.as_millis() / 1_000, .expected.as_millis() / 1_000)]
    TooEarly {
        /// The required standstill.
        expected: Span,
        /// The standstill so far.
        actual: Span,
    },
    /// A validator sent no recent report.
    #[error("validator {0} does not answer; start and upgrade it, or exclude it with --without")]
    Missing(NodeId),
    /// A node has another newest commit.
    #[error(
        "node {node} has another newest commit, number {actual}; wait until all nodes have the \
        same one, and start the recovery again"
    )]
    OtherCommit {
        /// The node.
        node: NodeId,
        /// The index of its newest commit.
        actual: CommitIndex,
    },
    /// Too many validators are excluded.
    #[error(
        "the remaining validators weigh {actual}, and {expected} is needed; start more \
        validators, or use a recovery file"
    )]
    NoQuorum {
        /// The weight of a quorum.
        expected: u64,
        /// The weight that is not excluded.
        actual: u64,
    },
    /// The recovery file does not continue the epochs that the node knows.
    #[error(
        "the recovery file does not follow epoch {epoch} of this network; check the file, and \
        wait until the node is up to date"
    )]
    OtherChain {
        /// The newest epoch that the node knows.
        epoch: u32,
    },
}

impl RecoveryRefusal {
    /// Stable name of the reason, for programs.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::NoValidator => "not_validator",
            Self::Protocol => "protocol",
            Self::Syncing => "behind",
            Self::NoCommit => "no_commit",
            Self::TooEarly { .. } => "too_early",
            Self::Missing(_) => "validator_missing",
            Self::OtherCommit { .. } => "other_commit",
            Self::NoQuorum { .. } => "no_quorum",
            Self::OtherChain { .. } => "other_chain",
        }
    }
}
