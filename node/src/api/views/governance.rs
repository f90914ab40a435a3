//! JSON representation of governance payloads.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    tx::{GovernanceApproval, GovernanceProposal},
};

/// Proposed changes of the network config.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProposalPayload {
    /// The changes, one line each, for people.
    changes: Vec<String>,
    /// Ledger time from which the readiness of a quorum is enough, in ms since the Unix epoch.
    deadline: u64,
}

impl ProposalPayload {
    pub(crate) fn of(proposal: &GovernanceProposal, kind: NetworkKind) -> Self {
        let changes = proposal.changes.iter().map(|change| change.describe(kind)).collect();
        Self { changes, deadline: proposal.deadline.as_millis() }
    }
}

/// Reference to an approved proposal.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ApprovalPayload {
    /// Id of the body that made the proposal.
    proposal: String,
}

impl ApprovalPayload {
    pub(crate) fn of(approval: &GovernanceApproval) -> Self {
        Self { proposal: approval.proposal.to_string() }
    }
}
