//! Counts of a run that sizing needs: operations, bytes on the wire, and bytes that stay on disk.

use weft_core::{
    machine::{Reads as _, Table},
    time::Time,
    units::Position,
};

use crate::{Node, World};

/// Tables that grow with the history. A node soon deletes checkpoints and snapshots, and the ledger
/// objects of a fleet do not grow.
const LASTING_TABLES: [Table; 6] = [
    Table::Commit,
    Table::Leaves,
    Table::Ordered,
    Table::Consumed,
    Table::Mountain,
    Table::Certificate,
];

/// Bytes of the key of a record before the key of its table (`storage/src/record.rs`).
const RECORD_HEAD_BYTES: usize = 2;

/// Bytes of the records `l`, `t`, `b` and `i` of a transaction, less the attachment in its length.
const TRANSACTION_RECORD_BYTES: usize = (9 + 205) + (33 + 8) + (33 + 8) + (49 + 32) - 104;

/// Counters since the start of a world.
#[derive(Clone, Debug)]
pub(super) struct Counts {
    pub(super) at: Time,
    /// Checkpoints of all validators.
    pub(super) checkpoints: f64,
    /// Validators first, then followers.
    pub(super) nodes: Vec<NodeCounts>,
}

/// Counters of one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeCounts {
    pub(super) transactions: f64,
    /// Bytes of frames to peers.
    pub(super) sent: f64,
    /// Bytes of frames from peers.
    pub(super) received: f64,
    /// Bytes of the frames to and from peers that carry transactions.
    pub(super) relayed: f64,
    /// Bytes of transactions from gateways and clients.
    pub(super) submitted: f64,
    /// Bytes of keys and values that stay, without the indexes of readings.
    pub(super) lasting: f64,
}

impl Counts {
    /// The counters of the first `nodes` parties, which are nodes.
    pub(super) fn of(world: &World, nodes: usize) -> Self {
        let of_node = |number: usize| {
            let submitted = world.submissions().values().filter(|one| one.node == number);
            let frames = [world.sent(number), world.traffic(number)].map(|it| it.of("transaction"));
            NodeCounts {
                transactions: world.node(number).store().log(Position::ZERO, usize::MAX).len()
                    as f64,
                sent: world.sent(number).total().bytes as f64,
                received: world.traffic(number).total().bytes as f64,
                relayed: frames.iter().map(|count| count.bytes as f64).sum(),
                submitted: submitted.map(|one| one.bytes as f64).sum(),
                lasting: lasting_bytes(world.node(number)) as f64,
            }
        };
        // A validator signs one checkpoint per round.
        let rounds = (0..nodes).map(|number| world.node(number).signed().last().0 as f64);
        Self {
            at: world.now(),
            checkpoints: rounds.sum(),
            nodes: (0..nodes).map(of_node).collect(),
        }
    }

    /// The growth of each counter since `earlier`, per second.
    pub(super) fn rates(&self, earlier: &Self) -> Self {
        let seconds = self.at.since(earlier.at).as_millis() as f64 / 1_000.0;
        let rate = |now: f64, then: f64| (now - then) / seconds;
        let nodes = self.nodes.iter().zip(&earlier.nodes).map(|(now, then)| NodeCounts {
            transactions: rate(now.transactions, then.transactions),
            sent: rate(now.sent, then.sent),
            received: rate(now.received, then.received),
            relayed: rate(now.relayed, then.relayed),
            submitted: rate(now.submitted, then.submitted),
            lasting: rate(now.lasting, then.lasting),
        });
        let checkpoints = rate(self.checkpoints, earlier.checkpoints);
        Self { at: self.at, checkpoints, nodes: nodes.collect() }
    }
}

fn lasting_bytes(node: &Node) -> usize {
    let store = node.store();
    let records = LASTING_TABLES.iter().flat_map(|table| store.records(*table, &[], usize::MAX));
    let records = records.map(|(key, value)| RECORD_HEAD_BYTES + key.len() + value.len());
    let log = store.log(Position::ZERO, usize::MAX).into_iter();
    records.chain(log.map(|entry| TRANSACTION_RECORD_BYTES + entry.bytes as usize)).sum()
}
