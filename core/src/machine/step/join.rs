//! Joining: a node with an empty or old store learns from its peers how far the chain has come.

use alloc::collections::BTreeSet;

use super::super::{components::Components, interface::Shared};
use crate::{digest::NodeId, time::Time, units::CommitIndex};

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
        let is_quorum = self.is_quorum_alone(shared);
        let needs_chain = is_quorum && !may_start_chain;
        let awaits_peer = needs_chain || (has_peers && !is_quorum);
        let target = if awaits_peer { CommitIndex(u64::MAX) } else { CommitIndex::ZERO };
        self.join.target = target;
        self.join.needs_chain = needs_chain;
    }

    /// Selects the configured peers whose reports this validator needs before it signs.
    pub(in crate::machine) fn begin_peer_check(
        &mut self,
        peers: &[NodeId],
        is_copy: bool,
        until: Time,
        shared: &Shared,
    ) {
        let is_alone = self.is_quorum_alone(shared);
        let is_validator = self.consensus.validator.is_some();
        let configured: BTreeSet<NodeId> =
            peers.iter().copied().filter(|peer| *peer != shared.own).collect();
        let is_awaited = |peer: &NodeId| {
            is_alone || (is_validator && is_copy && shared.committee.author_of(peer).is_none())
        };
        let awaited = configured.iter().copied().filter(is_awaited).collect();
        self.join.peers.begin(configured, awaited, (!(is_alone && is_copy)).then_some(until));
    }

    pub(in crate::machine) fn is_quorum_alone(&self, shared: &Shared) -> bool {
        let own = self.consensus.validator.as_ref().map(|validator| validator.author());
        own.is_some() && shared.committee.weigh(own) >= shared.committee.quorum()
    }

    /// Whether a configured peer has, or can have, checkpoints of this validator that it lacks.
    pub(in crate::machine) fn is_checking_peers(&self) -> bool {
        let peers = &self.join.peers;
        peers.awaited_peer().is_some()
            || peers.awaited_commit(self.execution.anchor.index).is_some()
    }

    /// Notes the last commit of a peer.
    pub(super) fn lower_join_target(&mut self, reported: CommitIndex) {
        self.join.target = self.join.target.min(reported);
    }

    pub(in crate::machine) fn is_joining(&self) -> bool {
        self.execution.anchor.index < self.join.target
            || self.lacks_chain()
            || self.is_checking_peers()
    }

    pub(in crate::machine) fn lacks_chain(&self) -> bool {
        self.join.needs_chain && self.execution.anchor.index == CommitIndex::ZERO
    }
}
