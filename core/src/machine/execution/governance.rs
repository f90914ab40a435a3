//! Governance in execution: the config that applies to a commit, and the pending config.

use alloc::sync::Arc;

use super::{Archive, Execution, ledger::governance::network_state};
use crate::{
    authenticity::Authentic,
    checkpoint::Vote,
    epoch::{PendingConfig, Signal},
    machine::interface::{Context, Reads, Shared, Tables},
    tx::{Body, NetworkId},
};

/// Cached governance state of the ledger.
#[derive(Debug)]
pub(crate) struct Governance {
    /// The config that was approved last, and its readiness signal.
    approved: Option<(Arc<PendingConfig>, Vote)>,
}

impl Execution {
    /// Reads the governance state of the ledger again.
    pub(crate) fn read_governance(&mut self, network: NetworkId, tables: &Tables<'_>) {
        let with_signal = |approved: PendingConfig| {
            let signal = Signal::Ready(approved.config.number, approved.config.id(network));
            (Arc::new(approved), signal.vote())
        };
        let state = network_state(tables);
        self.governance =
            state.map(|state| Governance { approved: state.approved.map(with_signal) });
    }

    /// Whether the ledger has executed a proposal.
    pub(crate) const fn has_governance_state(&self) -> bool {
        self.governance.is_some()
    }

    /// Whether a governor signed `body` with the current key of its account.
    pub(crate) fn is_by_governor(&self, body: &Body, reads: &dyn Reads) -> bool {
        let account = Archive::new(reads).account(&body.issuer);
        self.ledger.config.approval_weight(&[body.issuer]) > 0
            && Authentic::under(body, account.as_ref()).is_some()
    }

    /// The pending config and its readiness signal.
    pub(crate) fn pending(&self, shared: &Shared) -> Option<&(Arc<PendingConfig>, Vote)> {
        let approved = self.governance.as_ref()?.approved.as_ref();
        approved.filter(|(approved, _)| approved.config.number > shared.epoch.number())
    }

    /// The lowest number that no config has used.
    pub(crate) fn next_number(&self, shared: &Shared) -> u32 {
        self.pending(shared).map_or(shared.epoch.number(), |(one, _)| one.config.number) + 1
    }

    /// Selects the rules for a commit of `epoch`.
    pub(crate) fn select_rules(&mut self, epoch: u32, cx: &mut Context<'_>) {
        if epoch == self.ledger.config.number {
            return;
        }
        let genesis = &cx.shared.genesis;
        let epoch = cx.tables().epoch(epoch, genesis).expect("a handover precedes its commits");
        self.chain.set_config(&epoch.config);
        self.ledger.config = epoch.config;
    }
}
