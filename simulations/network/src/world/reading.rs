//! Read faults of a simulated disk, and a wrapper around all reads of a store.
//!
//! A failed read returns "not found", and so do all later reads until the node restarts, as in
//! `weft-storage`. Truncated records count as failed reads, because they do not decode.
//!
//! [`Through`] implements every read once, for tools between machine and store.
//!
//! Left out on purpose: reads of signature checks and of the API, which influence no write.

use std::{cell::Cell, panic};

use bytes::Bytes;
use weft_core::{
    address::Address,
    digest::{BodyId, KeyId, TxId},
    keys::PublicKey,
    machine::{LogEntry, Reads, Table},
    message::PeerAddress,
    time::Time,
    units::Position,
};

/// Planned and actual read failures.
#[derive(Debug, Default)]
pub(crate) struct ReadFaults {
    /// Number of successful reads before the failure, and the time by which it must happen.
    good: Cell<Option<(u64, Time)>>,
    failed: Cell<bool>,
}

impl ReadFaults {
    /// Lets a read fail after `good` successful ones, if it happens before `until`.
    pub(crate) fn fail_after(&self, good: u64, until: Time) {
        self.good.set(Some((good, until)));
    }

    /// Whether a read failed since the start of the node.
    pub(crate) fn has_failed(&self) -> bool {
        self.failed.get()
    }

    /// Clears the failure at a restart.
    pub(crate) fn forget(&self) {
        self.failed.set(false);
    }

    /// Whether a read at `now` fails.
    fn fails(&self, now: Time) -> bool {
        match self.good.get() {
            Some((_, until)) if now >= until => self.good.set(None),
            Some((0, _)) => {
                self.good.set(None);
                self.failed.set(true);
            }
            Some((good, until)) => self.good.set(Some((good - 1, until))),
            None => {}
        }
        if self.failed.get() {
            EXCUSED.set(true);
        }
        self.failed.get()
    }
}

thread_local! {
    /// Whether a read of the node on this thread failed, so that a panic is expected.
    static EXCUSED: Cell<bool> = const { Cell::new(false) };
}

/// Runs one step of a node. A failed read excuses panics of this step only.
pub(super) fn step<T>(work: impl FnOnce() -> T) -> T {
    EXCUSED.set(false);
    let done = work();
    EXCUSED.set(false);
    done
}

/// Suppresses the output of panics that a failed read explains: the node stops because of that
/// read.
pub fn excuse_panics() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if !EXCUSED.get() {
            print(info);
        }
    }));
}

/// A store with read faults at a given time.
pub(crate) struct FaultyReads<'a> {
    pub(crate) store: &'a dyn Reads,
    pub(crate) faults: &'a ReadFaults,
    pub(crate) now: Time,
}

impl Answer for FaultyReads<'_> {
    fn answer<T: Default>(&self, read: impl FnOnce(&dyn Reads) -> T) -> T {
        if self.faults.fails(self.now) { T::default() } else { read(self.store) }
    }
}

/// Hook around every read of a store.
pub trait Answer {
    /// Answers one read, for example by `read` on the underlying store.
    fn answer<T: Default>(&self, read: impl FnOnce(&dyn Reads) -> T) -> T;
}

/// Wrapper that passes all reads to the hook `0`.
#[derive(Debug)]
pub struct Through<A>(pub A);

impl<A: Answer> Reads for Through<A> {
    fn entry(&self, id: &TxId) -> Option<LogEntry> {
        self.0.answer(|store| store.entry(id))
    }

    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        self.0.answer(|store| store.sealed_body(id))
    }

    fn has_body(&self, id: &BodyId) -> bool {
        self.0.answer(|store| store.has_body(id))
    }

    fn registration_attachments(&self, issuer: &Address) -> Vec<TxId> {
        self.0.answer(|store| store.registration_attachments(issuer))
    }

    fn key(&self, id: &KeyId) -> Option<PublicKey> {
        self.0.answer(|store| store.key(id))
    }

    fn key_ids(&self, from: &KeyId, limit: usize) -> Vec<KeyId> {
        self.0.answer(|store| store.key_ids(from, limit))
    }

    fn log(&self, from: Position, limit: usize) -> Vec<LogEntry> {
        self.0.answer(|store| store.log(from, limit))
    }

    fn newest(&self, limit: usize) -> Vec<LogEntry> {
        self.0.answer(|store| store.newest(limit))
    }

    fn addresses(&self) -> Vec<PeerAddress> {
        self.0.answer(|store| store.addresses())
    }

    fn record(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        self.0.answer(|store| store.record(table, key))
    }

    fn records(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        self.0.answer(|store| store.records(table, from, limit))
    }
}
