//! Parties of a world: nodes and Byzantine peers, by number and by id.

use weft_core::{digest::NodeId, message::PeerAddress};

use super::{Node, World, byzantine_peer::ByzantinePeer, node::address_of};

/// A party with a network address.
#[derive(Debug)]
pub(crate) enum Party {
    Node(Box<Node>),
    Byzantine(Box<ByzantinePeer>),
}

impl Party {
    pub(crate) const fn id(&self) -> NodeId {
        match self {
            Self::Node(node) => node.id(),
            Self::Byzantine(byzantine) => byzantine.id(),
        }
    }
}

impl World {
    /// Numbers of the parties with this id; twins share one id.
    pub(crate) fn numbers_of(&self, id: &NodeId) -> &[usize] {
        self.by_id.get(id).map_or(&[], Vec::as_slice)
    }

    /// Number of the party that listens at this address with this id.
    pub(crate) fn number_of(&self, to: &PeerAddress) -> Option<usize> {
        let listens = |number: &usize| to.address == address_of(*number as u64);
        self.numbers_of(&to.id).iter().copied().find(listens)
    }

    pub(crate) fn party(&self, number: usize) -> &Party {
        self.parties.get(number).expect("numbers come from this world")
    }

    pub(crate) fn party_mut(&mut self, number: usize) -> &mut Party {
        self.parties.get_mut(number).expect("numbers come from this world")
    }

    /// Id of a party.
    pub fn id(&self, number: usize) -> NodeId {
        self.party(number).id()
    }

    /// A node.
    ///
    /// # Panics
    /// `number` is not a node.
    pub fn node(&self, number: usize) -> &Node {
        match self.party(number) {
            Party::Node(node) => node,
            Party::Byzantine(_) => panic!("{number} is not a node"),
        }
    }

    pub(crate) fn node_mut(&mut self, number: usize) -> Option<&mut Node> {
        match self.party_mut(number) {
            Party::Node(node) => Some(node),
            Party::Byzantine(_) => None,
        }
    }

    /// Numbers of all honest nodes.
    pub fn honest_numbers(&self) -> Vec<usize> {
        let is_honest = |party: &Party| matches!(party, Party::Node(n) if n.behaviour().is_none());
        (0..self.parties.len()).filter(|number| is_honest(self.party(*number))).collect()
    }

    /// All honest nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> + Clone {
        self.parties.iter().filter_map(|party| match party {
            Party::Node(node) if node.behaviour().is_none() => Some(&**node),
            _ => None,
        })
    }

    /// Honest nodes that run.
    pub fn live(&self) -> impl Iterator<Item = &Node> + Clone {
        self.nodes().filter(|node| node.is_live())
    }
}
