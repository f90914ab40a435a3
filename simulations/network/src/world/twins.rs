//! Twins: two machines share one key, and each talks to a part of the network.
//!
//! ```text
//! a - t - b        a - t   t' - b      t' starts from a copy of the store of t; traffic between
//!  \_____/          \________/         t and b, and between t' and a, stays blocked
//! ```
//!
//! Both run unmodified code, which emulates equivocation (Bano et al.: Twins: BFT Systems Made
//! Robust, OPODIS 2021). A machine that sees a newer checkpoint of its own stops signing
//! permanently, so each twin receives the other's checkpoints only when its own are newer.

use crate::world::{
    byzantine_validator::Behaviour,
    node::Node,
    {Party, World},
};

impl World {
    /// Starts a second machine with the key of `node`. From now on, the new machine talks to `side`
    /// and `node` talks to all others. Returns the number of the new machine.
    pub fn twin(&mut self, node: usize, side: &[usize]) -> usize {
        let number = self.parties.len();
        let mut twin =
            Node::new(node as u64, &self.genesis, &self.settings, &self.shared, self.rests);
        twin.move_to(number as u64);
        twin.take_copy(self.node(node));
        twin.corrupt(Behaviour::Twin);
        self.corrupt(node, Behaviour::Twin);
        twin.start(self.now);
        self.add(Party::Node(Box::new(twin)));
        for other in 0..number {
            let apart = if side.contains(&other) { node } else { number };
            for (from, to) in [(apart, other), (other, apart)] {
                self.network.block(from, to, true);
            }
            if let Some(conn) = self.network.seen_by(apart, other) {
                self.break_off(conn, None);
            }
        }
        for other in side {
            self.connect(number, *other);
        }
        number
    }

    /// Makes a validator Byzantine from now on.
    pub fn corrupt(&mut self, node: usize, behaviour: Behaviour) {
        if let Some(node) = self.node_mut(node) {
            node.corrupt(behaviour);
        }
    }

    /// Makes a node claim a far commit in each report from now on. It shows its inventory and its
    /// offer, and leaves all other requests without an answer.
    pub fn make_boaster(&mut self, node: usize) {
        if let Some(node) = self.node_mut(node) {
            node.corrupt(Behaviour::Forging);
            node.boasts = true;
        }
    }
}
