//! Arrivals: announces each private message to live readers, once the message is on disk.
//!
//! Invariant: the end moves before the announcement. So a reader that subscribes, and then reads
//! the stores up to the end, misses no message.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use tokio::sync::broadcast;

use super::{Content, Entry};

/// Number of announcements that wait for the slowest reader, which then reads the stores.
const WAITING_MAX: usize = 512;

/// Announcement of the writer.
#[derive(Clone)]
pub(crate) enum Arrival {
    /// A private message.
    Message(Arc<Entry>),
    /// The queue was opened, and can have messages of a failed write.
    Reopened,
}

/// The channel from the writer to the live readers.
pub(crate) struct Arrivals {
    end: AtomicU64,
    sender: broadcast::Sender<Arrival>,
}

impl Arrivals {
    pub(super) fn new(end: u64) -> Self {
        Self { end: AtomicU64::new(end), sender: broadcast::Sender::new(WAITING_MAX) }
    }

    /// The number above all synced messages. The store shows a message already before its sync.
    pub(crate) fn end(&self) -> u64 {
        self.end.load(Ordering::SeqCst)
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Arrival> {
        self.sender.subscribe()
    }

    /// Announces a new writer, whose first message gets the number `end`.
    pub(super) fn reopen(&self, end: u64) {
        self.end.store(end, Ordering::SeqCst);
        // An error means that nobody reads.
        let _ = self.sender.send(Arrival::Reopened);
    }

    /// Announces the synced `entries`, which end before the number `end`.
    pub(super) fn announce<'a>(&self, entries: impl Iterator<Item = &'a Entry>, end: u64) {
        self.end.store(end, Ordering::SeqCst);
        if self.sender.receiver_count() == 0 {
            return;
        }
        for entry in entries.filter(|entry| matches!(entry.content, Content::Private { .. })) {
            // An error means that the last reader has just left.
            let _ = self.sender.send(Arrival::Message(Arc::new(entry.clone())));
        }
    }
}
