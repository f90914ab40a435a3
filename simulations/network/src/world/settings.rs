//! Settings of a simulated world: the seed, and groups of parameters with neutral defaults.

use weft_core::{
    committee::Committee,
    genesis::Genesis,
    ingest::QueueLimits,
    keys::{self, Sign as _},
    machine::Limits,
    params::Params,
    time::{Span, Time},
    units::Amount,
};

use super::{
    clients, clock::Clocks, costs::Costs, disk::Disks, links::Links, load, node::key_of,
    signer::Scheme,
};
use crate::kernel::random::Seed;

/// Start of the simulated time. Not zero, which means "no clock" in some fields.
pub(super) const START: Time = Time::from_millis(1_000_000);

/// Settings of a simulated world.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Seed of all random choices.
    pub seed: u64,
    /// Number of validators, which are the first nodes. Without validators nothing becomes final.
    pub validators: u64,
    /// Number of clients with a funded account.
    pub clients: u64,
    /// Initial balances of the clients that post without waiting, one after the other.
    pub stream_funds: Vec<Amount>,
    /// Commits between two snapshots.
    pub snapshot_every: u32,
    /// Proof of work for a small transaction, in zero bits. Default none: the simulation models its
    /// cost.
    pub work_bits: u8,
    /// Signature scheme of all keys.
    pub scheme: Scheme,
    /// Whether all writes are recorded, so that stores can be copied.
    pub copies: bool,
    /// Limits and timers of the machines.
    pub limits: Limits,
    /// Queue limits before the machine. The defaults are those of a real node.
    pub queues: QueueLimits,
    /// Behaviour of the network links.
    pub links: Links,
    /// Behaviour of the disks.
    pub disks: Disks,
    /// Errors of the clocks.
    pub clocks: Clocks,
    /// Modelled costs of checks, inputs and writes.
    pub costs: Costs,
    /// Timeout of an idle connection.
    pub idle: Span,
    /// Timeout of an unanswered request.
    pub answer_silence: Span,
    /// Longest time that inputs wait for the machine.
    pub busy: Span,
    /// Entries of the filter of seen transactions, per generation.
    pub seen_max: usize,
}

impl Settings {
    /// Creates a continental network: one-way latencies of 10 to 40 ms, no costs, exact clocks.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            validators: 0,
            clients: 0,
            stream_funds: Vec::new(),
            snapshot_every: 64,
            work_bits: 0,
            scheme: Scheme::Toy,
            copies: false,
            limits: Limits::default(),
            queues: QueueLimits::default(),
            links: Links::default(),
            disks: Disks::default(),
            clocks: Clocks::default(),
            costs: Costs::default(),
            idle: Span::from_secs(3),
            answer_silence: Span::from_secs(10),
            busy: Span::from_millis(2),
            seen_max: 10_000,
        }
    }
}

/// Creates the genesis. The first nodes are its validators; without any, nothing becomes final.
pub(super) fn genesis(settings: &Settings, seed: Seed) -> Genesis {
    let params = Params {
        work_bits: settings.work_bits,
        schemes: vec![keys::Scheme::MlDsa44],
        snapshot_every: settings.snapshot_every,
        ..Params::dev()
    };
    let mut accounts = clients::accounts(settings.clients, settings.scheme, seed);
    accounts.extend(load::accounts(&settings.stream_funds, settings.scheme, seed));
    accounts.sort_unstable();
    let without = Genesis::without_finality("simulation", params);
    let without = Genesis { created: START, accounts, ..without };
    let key = |number| key_of(settings.scheme, seed, number).public_key().clone();
    match Committee::of((0..settings.validators).map(key)) {
        Ok(committee) => Genesis { committee, ..without },
        Err(_) => without,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `weft-node` tests that its defaults equal `QueueLimits::default`.
    #[test]
    fn default_queue_limits_are_those_of_a_node() {
        assert_eq!(Settings::new(0).queues, QueueLimits::default());
    }
}
