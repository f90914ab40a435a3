//! Mesh: the validators of a small committee act as one node of the broadcast tree.
//!
//! The validator at which a transaction enters the committee sends the transaction to every other
//! validator. The other validators only announce the transaction to each other. A checkpoint counts
//! after its transactions have arrived, so each further hop would lengthen each round.
//!
//! Invariant: Plumtree never prunes a link of the mesh. If a link is down, announcements and
//! citations cause requests over the other links.

use super::Gossip;
use crate::{
    digest::{NodeId, TxId},
    machine::interface::Shared,
};

/// Size of the largest committee with a mesh. One validator can be the entry of all transactions,
/// and then sends each transaction to all other validators.
const MEMBERS_MAX: usize = 7;

/// The validators of the mesh. Empty if this node is not part of a mesh.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mesh<'a> {
    pub(super) own: NodeId,
    pub(super) members: &'a [NodeId],
}

impl<'a> Mesh<'a> {
    /// The mesh of the current epoch. Validators of earlier protocols expect relayed transactions.
    pub(crate) fn of(shared: &'a Shared) -> Self {
        let (own, members) = (shared.own, shared.committee.nodes());
        let exists = shared.epoch.config.protocol >= 3 && members.len() <= MEMBERS_MAX;
        if exists && members.contains(&own) { Self { own, members } } else { Self::default() }
    }

    pub(super) fn contains(&self, peer: &NodeId) -> bool {
        self.members.contains(peer)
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
