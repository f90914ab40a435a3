//! Joining: a node with an empty or old store learns from its peers how far the chain has come.

use super::super::{
    components::Components,
    interface::{MemberCheck, Shared, StartKind},
    sync::{StoreAge, Wait},
};
use crate::{
    digest::NodeId,
    time::{Span, Time},
    units::CommitIndex,
};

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

    /// Selects the peers whose answers this validator needs before it signs.
    pub(in crate::machine) fn begin_peer_check(
        &mut self,
        check: &MemberCheck<'_>,
        now: Time,
        shared: &Shared,
    ) {
        let is_alone = self.is_quorum_alone(shared);
        let is_validator = self.consensus.validator.is_some();
        let wait = |peer: &NodeId| {
            let is_required = check.start == StartKind::Restore && check.links.contains(peer);
            // The resume rule asks the other validators, but these can be restored too.
            let is_witness = is_validator && shared.committee.author_of(peer).is_none();
            match (is_alone, is_required) {
                (true, true) => Wait::Unlimited,
                (true, false) => Wait::Limited,
                (false, true) if is_witness => Wait::Limited,
                (false, _) => Wait::None,
            }
        };
        let peers = check.members.iter().chain(check.links).filter(|peer| **peer != shared.own);
        self.join.peers.begin(peers.map(|peer| (*peer, wait(peer))), check.patience, now);
    }

    /// Begins the check at a site. Members that are absent can hold any round of a copied store's
    /// epoch, so that epoch ends.
    pub(in crate::machine) fn begin_member_check(
        &mut self,
        check: &MemberCheck<'_>,
        now: Time,
        shared: &Shared,
    ) {
        let mut check = *check;
        self.join.peers.has_members = true;
        self.join.peers.store = match check.start {
            StartKind::Restore if !check.members.is_empty() => StoreAge::Unknown,
            StartKind::Restart | StartKind::Restore => StoreAge::Current,
            StartKind::AcceptedRollback => {
                check =
                    MemberCheck { members: &[], links: &[], patience: Span::default(), ..check };
                StoreAge::Outdated
            }
        };
        self.begin_peer_check(&check, now, shared);
        if self.join.peers.store == StoreAge::Unknown {
            self.join.peers.await_role(check.links);
        }
    }

    pub(in crate::machine) fn is_quorum_alone(&self, shared: &Shared) -> bool {
        let own = self.consensus.validator.as_ref().map(|validator| validator.author());
        own.is_some() && shared.committee.weigh(own) >= shared.committee.quorum()
    }

    /// Whether a configured peer has, or can have, checkpoints of this validator that it lacks.
    pub(in crate::machine) fn is_checking_peers(&self) -> bool {
        let peers = &self.join.peers;
        peers.awaited_peer().is_some()
            || peers.awaited_commit(self.execution.chain.last().index).is_some()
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
