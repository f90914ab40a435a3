//! Joining: a node with an empty store learns from its peers whether the network has a chain.

use super::super::{components::Components, interface::Shared, sync::Join};
use crate::units::CommitIndex;

impl Components {
    /// Sets the conditions for a node that has neither executed nor signed anything.
    pub(in crate::machine) fn begin_join(
        &mut self,
        has_peers: bool,
        may_start_chain: bool,
        shared: &Shared,
    ) {
        if self.execution.anchor.index > CommitIndex::ZERO
            || self.consensus.engine.own_last().is_some()
        {
            return;
        }
        let own = self.consensus.validator.iter().map(|validator| validator.author());
        let is_quorum = shared.committee.weigh(own) >= shared.committee.quorum();
        let needs_chain = is_quorum && !may_start_chain;
        let awaits_peer = needs_chain || (has_peers && !is_quorum);
        let target = if awaits_peer { CommitIndex(u64::MAX) } else { CommitIndex::ZERO };
        self.join = Join { target, needs_chain };
    }

    /// Notes the last commit of a peer.
    pub(super) fn lower_join_target(&mut self, reported: CommitIndex) {
        self.join.target = self.join.target.min(reported);
    }

    pub(in crate::machine) fn is_joining(&self) -> bool {
        self.execution.anchor.index < self.join.target || self.lacks_chain()
    }

    pub(in crate::machine) fn lacks_chain(&self) -> bool {
        self.join.needs_chain && self.execution.anchor.index == CommitIndex::ZERO
    }
}
