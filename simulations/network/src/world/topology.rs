//! Topology: adds parties and configures their connections.

use weft_core::{machine::History, units::CommitIndex};

use crate::world::{
    byzantine_peer::ByzantinePeer,
    node::Node,
    traffic::Traffic,
    {Party, World, WorldEvent},
};

impl World {
    /// Adds an honest node and starts it.
    pub fn add_node(&mut self) -> usize {
        let number = self.parties.len();
        let mut node = Node::new(number as u64, &self.genesis, &self.settings, &self.shared);
        node.start(self.now);
        self.add(Party::Node(Box::new(node)))
    }

    /// Adds an honest node that keeps the complete history, and starts it.
    pub fn add_archive(&mut self) -> usize {
        let mut settings = self.settings.clone();
        settings.limits.history = History::All;
        let mut node = Node::new(self.parties.len() as u64, &self.genesis, &settings, &self.shared);
        node.start(self.now);
        self.add(Party::Node(Box::new(node)))
    }

    /// Sets whether the nodes that are added from now on can rest.
    pub const fn set_rests(&mut self, rests: bool) {
        self.settings.rests = rests;
    }

    /// Wakes a running node, as a client of a site does that needs the present ledger time.
    pub fn wake(&mut self, node: usize) {
        if let Some(live) = self.node_mut(node).and_then(|node| node.live.as_mut()) {
            live.machine.wake();
        }
        self.plan(node);
    }

    /// Lets a running node prune the history below `commit`, as if its disk were short of space.
    pub fn prune_below(&mut self, node: usize, commit: CommitIndex) {
        if let Some(live) = self.node_mut(node).and_then(|node| node.live.as_mut()) {
            live.machine.prune_below(commit);
        }
    }

    /// Adds a Byzantine peer.
    pub fn add_byzantine_peer(
        &mut self,
        byzantine: impl FnOnce(u64, &mut Self) -> ByzantinePeer,
    ) -> usize {
        let number = self.parties.len() as u64;
        let byzantine = byzantine(number, self);
        self.add(Party::Byzantine(Box::new(byzantine)))
    }

    pub(crate) fn add(&mut self, party: Party) -> usize {
        let number = self.parties.len();
        self.by_id.entry(party.id()).or_default().push(number);
        self.parties.push(party);
        self.traffic.push(Traffic::default());
        self.sent.push(Traffic::default());
        self.plan(number);
        number
    }

    /// Adds `number` honest nodes in a full mesh.
    pub fn mesh(&mut self, number: usize) -> Vec<usize> {
        let nodes: Vec<usize> = (0..number).map(|_| self.add_node()).collect();
        for (index, by) in nodes.iter().enumerate() {
            for to in nodes.iter().skip(index + 1) {
                self.connect(*by, *to);
            }
        }
        nodes
    }

    /// Adds `number` honest nodes in a line.
    pub fn line(&mut self, number: usize) -> Vec<usize> {
        let nodes: Vec<usize> = (0..number).map(|_| self.add_node()).collect();
        for (by, to) in nodes.iter().zip(nodes.iter().skip(1)) {
            self.connect(*by, *to);
        }
        nodes
    }

    /// Configures `to` as a permanent peer of `by`, which dials it until connected.
    pub fn connect(&mut self, by: usize, to: usize) {
        self.fixed.insert([by, to]);
        self.put(self.now, WorldEvent::Redial { by, to });
    }

    /// Removes `to` from the configured peers of `by`. An open connection stays.
    pub fn disconnect(&mut self, by: usize, to: usize) {
        self.fixed.remove(&[by, to]);
    }
}
