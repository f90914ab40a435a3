//! Summaries of the current epoch: reports for peers, and the status for queries.

use super::super::{
    components::Components,
    consensus::Validator,
    interface::{EpochStatus, Report, Shared, Signing, ValidatorStatus},
};
use crate::{digest::NodeId, time::Time};

impl Components {
    /// The report of this node.
    pub(super) fn report(&self, shared: &Shared) -> Report {
        let validator = self.consensus.validator.as_ref();
        let signing = validator.map(|validator| validator.signing(&shared.committee));
        Report {
            epoch: shared.epoch.number(),
            commit: self.execution.chain.vote(),
            protocol: shared.limits.protocol_max,
            // A withheld checkpoint can decide a further commit, so no recovery may begin yet.
            is_syncing: self.sync.is_active() || self.split.delays_checkpoints(),
            lacks_memory: signing == Some(Signing::Observer),
            signs_from: validator.and_then(Validator::signs_from),
        }
    }

    /// The report of this node, or a recent one of a peer.
    pub(super) fn report_of(&self, node: &NodeId, shared: &Shared, now: Time) -> Option<Report> {
        if *node == shared.own {
            Some(self.report(shared))
        } else {
            self.epochs.reports.recent(node, now)
        }
    }

    pub(in crate::machine) fn epoch_status(&self, shared: &Shared, now: Time) -> EpochStatus {
        let committee = &shared.committee;
        let activity = &self.epochs.activity;
        let pending = self.execution.pending(shared);
        let validator = |(author, node)| ValidatorStatus {
            round: activity.round(author),
            is_signing: activity.is_signing(author, self.consensus.engine.quorum_round()),
            protocol: activity.protocol(author, shared.epoch.config.protocol),
            is_ready: pending.is_some_and(|(_, signal)| activity.has_vote(author, signal)),
            report: self.report_of(node, shared, now),
        };
        EpochStatus {
            current: shared.epoch.clone(),
            anchor_config: self.execution.ledger.config.clone(),
            pending: pending.map(|(pending, _)| pending.clone()),
            phase: self.epochs.phase(committee),
            validators: committee.authors().zip(committee.nodes()).map(validator).collect(),
            accepts_proposals: self.accepts_proposals(shared),
            next_number: self.execution.next_number(shared),
            standstill: now.since(self.epochs.progress_at),
            needs_recovery_file: self.epochs.unsigned,
        }
    }
}
