//! Reference model of governance, for C3 and C18: outcomes of proposals, and the pending config.
//!
//! Left out on purpose: the expiry and the limit of open proposals, which no run reaches.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    address::Address,
    digest::BodyId,
    epoch::{ConfigChange, Handover, NetworkConfig},
    genesis::Genesis,
    outcome::Outcome,
    tx::{Body, Payload},
    units::Round,
};

use super::{Rule, Violation, expect};

#[derive(Clone)]
struct Ballot {
    proposer: Address,
    changes: Vec<ConfigChange>,
    approvals: BTreeSet<Address>,
}

/// The config in force, the pending config and the open proposals.
pub(super) struct Governance {
    pub(super) config: NetworkConfig,
    pending: Option<NetworkConfig>,
    open: BTreeMap<BodyId, Ballot>,
}

impl Governance {
    pub(super) fn new(genesis: &Genesis) -> Self {
        Self { config: NetworkConfig::genesis(genesis), pending: None, open: BTreeMap::new() }
    }

    /// Executes a proposal or an approval.
    pub(super) fn execute(&mut self, body: &Body) -> Outcome {
        let config = &self.config;
        let proposer = body.issuer;
        let governs = |account: &Address| config.approval_weight(&[*account]) > 0;
        let (id, mut ballot) = match &body.payload {
            _ if !governs(&body.issuer) => return Outcome::NotGovernor,
            Payload::GovernanceProposal(made) => {
                let changes = made.changes.clone();
                let approvals = BTreeSet::new();
                (body.id(), Ballot { proposer, changes, approvals })
            }
            Payload::GovernanceApproval(approval)
                if let Some(ballot) = self.open.get(&approval.proposal)
                    && governs(&ballot.proposer) =>
            {
                (approval.proposal, ballot.clone())
            }
            _ => return Outcome::NoProposal,
        };
        let Ok(next) = config.changed(self.pending.as_ref(), &ballot.changes) else {
            return Outcome::BadConfig;
        };
        self.open.retain(|other, ballot| *other != id && governs(&ballot.proposer));
        ballot.approvals.retain(governs);
        ballot.approvals.insert(body.issuer);
        let approvals: Vec<_> = ballot.approvals.iter().copied().collect();
        if config.approval_weight(&approvals) >= config.required_weight() {
            self.pending = Some(next);
        } else {
            self.open.insert(id, ballot);
        }
        Outcome::Applied
    }

    /// C18: a signed handover starts the pending config, or in a recovery the config in force.
    pub(super) fn enter(&mut self, handover: Handover) -> Result<(), Violation> {
        let Handover { config, signers, .. } = handover;
        let pending = self.pending.take();
        let unused = pending.as_ref().unwrap_or(&self.config).number + 1;
        let is_recovery = signers.iter().all(|one| one.core.round.count() == Round::COUNT_MAX);
        let is_approved = signers.is_empty()
            || pending.as_ref() == Some(&config)
            || (is_recovery && config == self.config.successor(unused));
        self.config = config;
        expect(Rule::C18Handover, is_approved, || {
            let started = self.config.number;
            let pending = pending.map(|one| one.number);
            format!("config {started} started, but the pending config is {pending:?}")
        })
    }
}
