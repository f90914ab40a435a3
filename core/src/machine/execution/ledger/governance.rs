//! Governance rules of the ledger: proposals, approvals, and the config that results.
//!
//! Invariant: the governors of the config in force decide. A governor without an open proposal can
//! always make one, so no governor can block its own removal by filling the list.

use alloc::vec::Vec;

use super::{
    market::{MarketContext, ObjectChange},
    object,
};
use crate::{
    digest::BodyId,
    epoch::{
        NetworkConfig, NetworkState, OpenProposal, PROPOSAL_LIFETIME, PROPOSALS_MAX, PendingConfig,
    },
    machine::interface::Tables,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::{GovernanceApproval, GovernanceProposal},
};

/// Effect of a proposal.
pub(super) fn propose(
    context: MarketContext<'_>,
    proposal: &GovernanceProposal,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Result<Vec<ObjectChange>, Outcome> {
    check_governor(context, config)?;
    let open = open_proposals(config, context.at.time, tables);
    let has_one = open.iter().any(|one| one.approvals.first() == Some(context.by));
    if open.len() >= PROPOSALS_MAX && has_one {
        return Err(Outcome::ProposalLimit);
    }
    let approvals = Vec::from([*context.by]);
    let expiry = context.at.time + PROPOSAL_LIFETIME;
    let new = OpenProposal { id: context.id, proposal: proposal.clone(), approvals, expiry };
    decide(new, &open, config, tables)
}

/// Effect of an approval. A repeated approval counts once.
pub(super) fn approve(
    context: MarketContext<'_>,
    approval: &GovernanceApproval,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Result<Vec<ObjectChange>, Outcome> {
    check_governor(context, config)?;
    let open = open_proposals(config, context.at.time, tables);
    let found = open.iter().find(|one| one.id == approval.proposal);
    let mut approved = found.ok_or(Outcome::NoProposal)?.clone();
    let governors = config.governor_weights();
    approved.approvals.retain(|one| governors.iter().any(|(governor, _)| governor == one));
    if !approved.approvals.contains(context.by) {
        approved.approvals.push(*context.by);
    }
    decide(approved, &open, config, tables)
}

fn check_governor(context: MarketContext<'_>, config: &NetworkConfig) -> Result<(), Outcome> {
    if config.approval_weight(&[*context.by]) > 0 { Ok(()) } else { Err(Outcome::NotGovernor) }
}

/// Applies `changed` if it has enough approvals, or else stores it. Removes the stored proposals
/// that are not `open`.
fn decide(
    changed: OpenProposal,
    open: &[OpenProposal],
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Result<Vec<ObjectChange>, Outcome> {
    let mut state = network_state(tables).unwrap_or_default();
    let pending = state.pending(config.number).map(|pending| &pending.config);
    let next =
        config.changed(pending, &changed.proposal.changes).map_err(|_| Outcome::BadConfig)?;
    let is_approved = config.approval_weight(&changed.approvals) >= config.required_weight();
    let change = |key, after| ObjectChange { key, before: object(&key, tables), after };
    let stays =
        |id: &BodyId| open.iter().any(|one| one.id == *id) && !(is_approved && *id == changed.id);
    let removed = state.proposals.extract_if(.., |id| !stays(id));
    let mut changes: Vec<_> = removed.map(|id| change(ObjectKey::proposal(&id), None)).collect();
    if is_approved {
        state.approved = Some(PendingConfig { config: next, deadline: changed.proposal.deadline });
    } else {
        if !state.proposals.contains(&changed.id) {
            state.proposals.push(changed.id);
        }
        changes.push(change(ObjectKey::proposal(&changed.id), Some(Object::OpenProposal(changed))));
    }
    changes.push(change(ObjectKey::network_state(), Some(Object::NetworkState(state))));
    Ok(changes)
}

pub(crate) fn network_state(tables: &Tables<'_>) -> Option<NetworkState> {
    match object(&ObjectKey::network_state(), tables)? {
        Object::NetworkState(state) => Some(state),
        _ => None,
    }
}

/// The proposals that are open at `time` under `config`, oldest first.
pub(crate) fn open_proposals(
    config: &NetworkConfig,
    time: Time,
    tables: &Tables<'_>,
) -> Vec<OpenProposal> {
    let governors = config.governor_weights();
    let open = |id: &BodyId| match object(&ObjectKey::proposal(id), tables)? {
        Object::OpenProposal(proposal) if proposal.is_open(time, &governors) => Some(proposal),
        _ => None,
    };
    network_state(tables).unwrap_or_default().proposals.iter().filter_map(open).collect()
}
