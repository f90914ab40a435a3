//! Simulated disk of a node: an in-memory store with write costs and injected faults.
//!
//! A node reacts to faults as `weft-node` does: **a failed store stops the node** until it is
//! started again, and no effect of the failed step leaves the node. After a failed sync the state
//! of the disk is unknown: of the unsynced batches a part may be stored, as after a power failure.
//! A full disk rejects all batches until there is space. After a failed read (`reading`) nothing is
//! written, because the step may have decided on wrong data.
//!
//! Invariant: batches are atomic, and a prefix of the unsynced batches survives a crash.
//!
//! Left out on purpose: torn and corrupt records. `weft-storage` detects them and reports failed
//! reads; its own tests check this on real disks.

use serde::{Deserialize, Serialize};
use weft_core::{
    machine::{Batch, Reads},
    time::{Span, Time},
};
use weft_storage::{MemoryStore, Store as _};

use crate::world::{
    costs::micros,
    reading::{FaultyReads, ReadFaults, Through},
};

/// Write latencies of the disks of a world.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disks {
    /// Latency of a batch, regardless of its size, in microseconds.
    pub batch_us: u64,
    /// Latency of a sync, in microseconds.
    pub sync_us: u64,
}

/// A failed disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failed {
    /// A sync failed; the batches since the last sync may be stored or lost.
    Sync,
    /// The disk is full; the batch is not stored.
    Full,
    /// A read failed; the batch that depends on it is not stored.
    Read,
}

/// A point between two effects of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Boundary {
    /// The machine has decided, and nothing is written.
    BeforeWrite,
    /// Everything is synced, and no message has left.
    AfterWrite,
    /// This many messages have left; the others and all events have not.
    AfterMessages(usize),
}

/// Disk of one node.
#[derive(Debug)]
pub(crate) struct Disk {
    store: MemoryStore,
    faults: ReadFaults,
    /// All batches, if the store can be copied.
    history: Option<Vec<Batch>>,
    disks: Disks,
    /// Latency of a transaction within a batch, in microseconds.
    store_us: u64,
    /// Additional latency of each sync.
    slow: Span,
    full: bool,
    /// The next sync fails if it happens by this time.
    fails: Option<Time>,
    /// Number of commits, and of syncs among them.
    pub(crate) commits: [u64; 2],
}

impl Disk {
    pub(crate) fn new(disks: Disks, store_us: u64, copies: bool) -> Self {
        Self {
            store: MemoryStore::new(),
            faults: ReadFaults::default(),
            history: copies.then(Vec::new),
            disks,
            store_us,
            slow: Span::default(),
            full: false,
            fails: None,
            commits: [0, 0],
        }
    }

    pub(crate) const fn store(&self) -> &MemoryStore {
        &self.store
    }

    /// `store` as the machine reads it, with the faults of this disk.
    pub(crate) const fn read<'a>(
        &'a self,
        now: Time,
        store: &'a dyn Reads,
    ) -> Through<FaultyReads<'a>> {
        Through(FaultyReads { store, faults: &self.faults, now })
    }

    /// Fails if a read has failed since the start of the node.
    pub(crate) fn health(&self) -> Result<(), Failed> {
        if self.faults.has_failed() { Err(Failed::Read) } else { Ok(()) }
    }

    /// Opens the disk for a new process.
    pub(crate) fn open(&self) {
        self.faults.forget();
    }

    /// Lets a read fail after `good` successful ones, if it happens before `until`.
    pub(crate) fn fail_after(&self, good: u64, until: Time) {
        self.faults.fail_after(good, until);
    }

    /// Latency of batches with at most one sync, in microseconds.
    pub(crate) fn latency_us<'a>(
        &self,
        batches: impl Iterator<Item = &'a Batch>,
        syncs: bool,
    ) -> u64 {
        let sync_us = if syncs { self.disks.sync_us + micros(self.slow) } else { 0 };
        let write_us =
            |batch: &Batch| self.disks.batch_us + self.store_us * batch.attached.len() as u64;
        sync_us + batches.filter(|batch| !batch.is_empty()).map(write_us).sum::<u64>()
    }

    /// Writes a batch.
    pub(crate) fn commit(&mut self, now: Time, batch: &Batch, durable: bool) -> Result<(), Failed> {
        self.health()?;
        if self.full && !batch.is_empty() {
            return Err(Failed::Full);
        }
        let fails = self.fails.take_if(|until| durable && now <= *until).is_some();
        self.store.commit(batch, durable && !fails).expect("memory accepts every batch");
        if !batch.is_empty() {
            self.history.iter_mut().for_each(|history| history.push(batch.clone()));
        }
        if fails { Err(Failed::Sync) } else { Ok(()) }
    }

    /// Number of batches that a power failure may lose.
    pub(crate) fn unsynced(&self) -> usize {
        self.store.buffered()
    }

    /// Drops all unsynced batches after the first `kept`.
    pub(crate) fn lose_power(&mut self, kept: usize) {
        if let Some(history) = &mut self.history {
            let lost = self.store.buffered().saturating_sub(kept);
            history.truncate(history.len() - lost);
        }
        self.store.crash(kept);
    }

    /// A copy of all batches.
    pub(crate) fn copy(&self) -> Vec<Batch> {
        self.history.clone().expect("a world whose settings allow copies")
    }

    /// Replaces the contents by `batches`.
    pub(crate) fn go_back(&mut self, batches: Vec<Batch>) {
        self.store = MemoryStore::new();
        for batch in &batches {
            self.store.commit(batch, true).expect("memory accepts every batch");
        }
        self.history = self.history.is_some().then_some(batches);
    }

    /// Adds a latency to each sync.
    pub(crate) const fn slow_down(&mut self, by: Span) {
        self.slow = by;
    }

    /// Fills the disk, or frees space.
    pub(crate) const fn fill(&mut self, full: bool) {
        self.full = full;
    }

    /// Lets the next sync fail, if it happens by `until`.
    pub(crate) const fn fail_next(&mut self, until: Time) {
        self.fails = Some(until);
    }
}
