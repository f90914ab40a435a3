//! Mesh: the validators of a committee act as one node of the broadcast tree.
//!
//! The validator at which a transaction enters the committee sends the transaction to every other
//! validator. The other validators only announce the transaction, each to three others. A
//! checkpoint counts after its transactions have arrived, so each further hop would lengthen each
//! round.
//!
//! A large committee takes two hops. It has about √n groups, and the id of a transaction selects
//! one relay in each group. The entry sends to its own group and to the relays of the others.
//!
//! Invariant: Plumtree never prunes a link of the mesh. If a link is down, announcements and
//! citations cause requests over the other links.

use alloc::vec::Vec;

use super::Gossip;
use crate::{
    digest::{NodeId, TxId},
    machine::interface::Shared,
};

/// Size of the largest committee with a mesh in protocols 3 to 6. Their validators can run programs
/// that expect the tree in a larger committee.
const EARLY_MEMBERS_MAX: usize = 7;

/// Size of the largest committee without relays. One validator can be the entry of all
/// transactions. With or without relays, it then sends at most 20 copies of each.
const DIRECT_MEMBERS_MAX: usize = 21;

/// Number of members to which a member announces a transaction. Each member gets as many
/// announcements.
const LISTENERS: usize = 3;

/// The validators of the mesh. Empty if this node is not part of a mesh.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mesh<'a> {
    pub(super) own: NodeId,
    pub(super) members: &'a [NodeId],
}

impl<'a> Mesh<'a> {
    /// The mesh of the current epoch. Validators of earlier protocols expect relayed transactions.
    pub(crate) fn of(shared: &'a Shared) -> Self {
        let own = shared.own;
        let members = shared.committee.nodes();
        let exists = match shared.epoch.config.protocol {
            0..3 => false,
            3..7 => members.len() <= EARLY_MEMBERS_MAX,
            7.. => true,
        };
        if exists && members.contains(&own) { Self { own, members } } else { Self::default() }
    }

    pub(super) fn contains(&self, peer: &NodeId) -> bool {
        self.members.contains(peer)
    }

    /// The members to which this node sends the new transaction `id`, which came `from` a peer.
    pub(super) fn receivers(
        &self,
        id: &TxId,
        from: Option<NodeId>,
        is_connected: impl Fn(&NodeId) -> bool,
    ) -> Vec<NodeId> {
        let count = self.members.len();
        let from = from.filter(|from| self.contains(from));
        let size = if count <= DIRECT_MEMBERS_MAX { DIRECT_MEMBERS_MAX } else { count.isqrt() };
        let [.., low, high] = *id.as_bytes();
        let mut receivers = Vec::new();
        for group in self.members.chunks(size) {
            let relay = group.get(usize::from(u16::from_le_bytes([low, high])) % group.len());
            match from {
                Some(from) if relay != Some(&self.own) || group.contains(&from) => {}
                None if !group.contains(&self.own) && relay.is_some_and(&is_connected) => {
                    receivers.extend(relay);
                }
                Some(_) | None => receivers.extend(group),
            }
        }
        receivers
    }

    /// The members to which this node announces the transaction `id`: all if it `is_only_source`.
    pub(super) fn listeners(&self, id: &TxId, is_only_source: bool) -> Vec<NodeId> {
        let Some(own) = self.members.iter().position(|member| *member == self.own) else {
            return Vec::new();
        };
        let (before, from_own) = self.members.split_at(own);
        let others = from_own.iter().skip(1).chain(before);
        let count = self.members.len() - 1;
        let [.., first, _, _] = *id.as_bytes();
        let wanted = if is_only_source { count } else { count.min(LISTENERS) };
        others.cycle().skip(usize::from(first) % count.max(1)).take(wanted).copied().collect()
    }
}

impl Gossip {
    /// The link that closes the cycle which a repeated transaction reveals. A repeat from the mesh
    /// means that the transaction entered the mesh twice. The validator with the lowest id keeps
    /// its entry link.
    pub(super) fn redundant_link(&self, from: NodeId, id: TxId, mesh: Mesh<'_>) -> Option<NodeId> {
        if !mesh.contains(&from) {
            return Some(from);
        }
        let mut links = self.links.iter();
        let entry = links.find(|(_, link)| link.probe.is_some_and(|(probe, _)| probe == id));
        entry.map(|(peer, _)| *peer).filter(|_| from < mesh.own)
    }

    /// Number of eager links. All links of the mesh count as one.
    pub(super) fn tree_degree(&self, mesh: Mesh<'_>) -> usize {
        let has_mesh = self.links.keys().any(|peer| mesh.contains(peer));
        self.eager().filter(|peer| !mesh.contains(peer)).count() + usize::from(has_mesh)
    }
}
