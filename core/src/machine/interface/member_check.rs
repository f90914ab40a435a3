//! Member check: the nodes that the validator of a site asks at its start.

use crate::{digest::NodeId, time::Span};

/// Conditions of [`Machine::check_members`](crate::machine::Machine::check_members).
#[derive(Clone, Copy, Debug)]
pub struct MemberCheck<'a> {
    /// The other members of the network.
    pub members: &'a [NodeId],
    /// The members with a direct link to this site.
    pub links: &'a [NodeId],
    /// The origin of the store.
    pub start: StartKind,
    /// Time for which a validator waits without progress.
    pub patience: Span,
}

/// The origin of a store, as far as the node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartKind {
    /// The store of the last run, or a disk that was rolled back.
    Restart,
    /// A copy.
    Restore,
    /// A copy from which the owner wants to continue, whatever the members have.
    AcceptedRollback,
}
