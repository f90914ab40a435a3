//! State of the checks, shared by the ingest thread, the writer and the API.
//!
//! `weft_core::ingest` decides; this module gives it the store, a key cache, and a filter and held
//! pool behind a lock. Any thread may call it at any time.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_core::{
    admit::{Candidate, Refusal, Rules},
    committee::Committee,
    digest::{BodyId, KeyId, NodeId, TxId},
    ingest::{self, Applied, Arrival, Checked, Held, HeldLimits, Memory, NodeState},
    keys::PublicKey,
    machine::{Input, Reads, Source},
    message::Message,
    tx::Transaction,
    units::Position,
};
use weft_storage::{Store, read_for_client};

use crate::pipeline::{key_cache::KeyCache, verifier::CachingVerifier};

/// The checks of one node, and the state that they read.
pub(crate) struct Checks {
    checks: ingest::Checks,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) keys: KeyCache,
    pub(crate) verifier: Arc<CachingVerifier>,
    memory: Mutex<Memory>,
    released: Notify,
}

/// Sizes of the state that the checks keep.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChecksConfig {
    /// Entries per generation of the filter of seen transactions.
    pub(crate) seen_max: usize,
    /// Limits of the held pool.
    pub(crate) held: HeldLimits,
}

impl Checks {
    /// Creates the checks of a network. `secret` keys the filter and must be random.
    pub(crate) fn new(
        rules: Rules,
        committee: Committee,
        store: Arc<dyn Store>,
        keys: KeyCache,
        verifier: Arc<CachingVerifier>,
        config: ChecksConfig,
        secret: [u8; 32],
    ) -> Self {
        let checks = ingest::Checks::new(rules, committee, secret);
        let memory = Mutex::new(checks.memory(config.seen_max, config.held));
        Self { checks, store, keys, verifier, memory, released: Notify::new() }
    }

    /// Runs all checks that need no key, under the rules of the anchor's epoch.
    pub(crate) fn parse(&self, bytes: Bytes) -> Result<Candidate, Refusal> {
        self.checks.parse(bytes, self)
    }

    /// Required proof of work under the rules of the anchor's epoch, in zero bits. No work makes a
    /// transaction of an unknown epoch valid.
    pub(crate) fn work_bits(&self, tx: &Transaction) -> u8 {
        let epoch = self.checks.epoch(tx.attachment.anchor.round.epoch(), self);
        epoch.map_or(0, |epoch| epoch.rules.work_bits(tx))
    }

    /// A message of a peer, to be checked.
    pub(crate) fn received(&self, from: NodeId, source: Source, message: Message) -> Arrival {
        self.checks.received(from, source, message)
    }

    /// Runs all checks.
    pub(crate) fn check(&self, arrival: Arrival) -> Checked {
        self.checks.check(arrival, self, &*self.verifier)
    }

    /// Records the result of the checks, in the order of the arrivals.
    pub(crate) fn apply(&self, checked: Checked) -> Applied {
        let applied = self.memory.lock().apply(checked);
        // The key may have become known after the check: then nobody else releases the transaction.
        if let Some(Input::KeyMissing { key, .. }) = &applied.input
            && self.store.key(key).is_some()
        {
            self.key_known(key);
        }
        applied
    }

    /// Adds a transaction that became part of the Tangle to the filter.
    pub(crate) fn attached(&self, id: &TxId) {
        self.memory.lock().attached(id);
    }

    /// Releases the transactions that wait for a key which the store holds now.
    pub(crate) fn key_known(&self, key: &KeyId) {
        if self.memory.lock().held.release(key) {
            self.released.notify_one();
        }
    }

    /// Returns when transactions may have been released.
    pub(crate) async fn released(&self) {
        self.released.notified().await;
    }

    /// Takes at most `max` released transactions.
    pub(crate) fn take_released(&self, max: usize) -> Vec<Arrival> {
        let (taken, more) = self.memory.lock().held.take(max);
        if more {
            self.released.notify_one();
        }
        taken.into_iter().map(|held: Held| self.checks.released(held)).collect()
    }

    /// Number of held transactions, and their size in bytes.
    pub(crate) fn held_size(&self) -> (usize, u64) {
        self.memory.lock().held.size()
    }

    /// Entries of the filter.
    pub(crate) fn seen_entries(&self) -> usize {
        self.memory.lock().seen.len()
    }
}

impl NodeState for Checks {
    fn reads(&self) -> &dyn Reads {
        &*self.store
    }

    fn memory<T>(&self, work: impl FnOnce(&mut Memory) -> T) -> T {
        work(&mut self.memory.lock())
    }

    fn next_position(&self) -> Position {
        self.store.next_position()
    }

    fn key(&self, id: &KeyId) -> Option<Arc<PublicKey>> {
        self.keys.find(id, self.reads())
    }

    /// A damaged body counts as missing: this node then requests the whole transaction.
    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        read_for_client(&*self.store, |store| store.sealed_body(id)).ok().flatten()
    }
}
