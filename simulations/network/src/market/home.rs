//! Home nodes of buyer and seller: a party shares the crashes and pauses of its node.
//!
//! In `weft-node`, market services run in the process of the node. When the node stops, they stop
//! and lose unsynced data; when it is suspended, so are they; and when it restarts, they restart
//! from their disks.

use super::Trade;
use crate::world::World;

/// A party of a trade on its node.
#[derive(Debug)]
pub(super) struct Home {
    node: usize,
    /// Start number of the node when the party was last updated.
    life: u64,
    /// Whether the party is meant to run: it was started and not stopped.
    pub(super) is_wanted: bool,
    pub(super) is_awake: bool,
    /// Number of node failures that stopped the party.
    pub(super) deaths: u64,
}

/// State of a node since the last update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HostState {
    /// The node is down, or was.
    Restarted,
    Runs,
}

impl Home {
    pub(super) fn new(node: usize, world: &World) -> Self {
        let life = world.node(node).lives();
        Self { node, life, is_wanted: false, is_awake: world.runs(node), deaths: 0 }
    }

    fn update(&mut self, world: &World) -> HostState {
        let node = world.node(self.node);
        let before = core::mem::replace(&mut self.life, node.lives());
        self.is_awake = world.runs(self.node);
        if before == self.life && node.is_live() { HostState::Runs } else { HostState::Restarted }
    }
}

impl Trade {
    /// Stops parties whose node went down, and starts parties whose node runs again.
    pub(super) fn update_homes(&mut self) {
        let world = &self.exchange.world;
        if self.seller_home.update(world) == HostState::Restarted && self.seller.is_some() {
            self.seller_home.deaths += 1;
            self.lose_seller();
        }
        let world = &self.exchange.world;
        if self.buyer_home.update(world) == HostState::Restarted && self.purchase.is_some() {
            self.buyer_home.deaths += 1;
            self.lose_buyer();
        }
        let Home { is_awake, is_wanted, .. } = self.seller_home;
        if is_awake && is_wanted && self.seller.is_none() {
            self.start_seller();
        }
        let Home { is_awake, is_wanted, .. } = self.buyer_home;
        if is_awake && is_wanted && self.purchase.is_none() {
            self.start_buyer();
        }
    }

    /// Whether the nodes of both sides can reach each other.
    pub(super) fn is_link_open(&self) -> bool {
        let seller = self.seller_home.node;
        let buyer = self.buyer_home.node;
        seller == buyer || !self.exchange.world.network.is_blocked(seller, buyer)
    }
}
