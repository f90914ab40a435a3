//! Durable message queue: stores messages of devices until they are final on the ledger.
//!
//! ```text
//! ingest -> writer -> waiting -> in flight -> final
//!             |          ^           |
//!          one sync      +-----------+  messages of a body without effect are requeued
//! ```
//!
//! Invariant: a message stays on disk until it is final. It is waiting unless a body in flight
//! or a [`HeldRecord`] refers to it. Each transition is one atomic batch, which is durable before
//! anything is reported or sent. So a crash loses no message, and the same body is sent again.

mod arrivals;
mod backlog;
mod batch;
mod blocked;
mod commands;
mod corrections;
mod current;
mod dedup;
mod deliveries;
mod derived;
mod entry;
mod expiry;
mod free_space;
mod group_commit;
mod held;
mod logins;
mod migrate;
mod network;
mod pacing;
mod policies;
mod probes;
mod problems;
mod quotas;
mod reader_sessions;
mod receipts;
mod restored;
mod retain_flags;
mod retained;
mod sessions;
mod signers;
mod store;
#[cfg(test)]
#[cfg(unix)]
mod store_faults;
#[cfg(test)]
mod tests;
mod write_batch;
mod writer;

pub(crate) use self::derived::has_derived_name;
pub(crate) use arrivals::{Arrival, Arrivals};
pub(crate) use backlog::{
    Backlog, Limits, Packing, QueueStats, ScheduledBatch, ScheduledMember, is_public_reading,
};
pub(crate) use batch::{BodyContent, NextBody, member_of, next_body};
pub(crate) use current::CurrentStore;
pub(crate) use dedup::ConfirmedAcks;
pub(crate) use entry::{Content, Entry, Outgoing};
pub(crate) use free_space::FreeSpace;
pub(crate) use held::HeldRecord;
pub(crate) use network::NetworkBinding;
pub(crate) use pacing::SyncPacer;
pub(crate) use policies::next_policy;
pub(crate) use reader_sessions::{ReaderKey, ReaderProgress, ReaderRecord, SubscriptionRecord};
pub(crate) use restored::NextChunk;
pub(crate) use retain_flags::reader_payload;
pub(crate) use retained::{RetainedRow, RetainedStream};
pub(crate) use sessions::MqttSession;
pub(crate) use signers::{QueuedMessage, Signer};
pub(crate) use store::{Store, StoreError};
pub(crate) use write_batch::WriteBatch;
pub(crate) use writer::{DeviceUsage, Incoming, Writer};

/// Returns the key of the slot for record `number` of a `kind` that keeps the last `count` records.
fn slot(kind: u8, number: u64, count: u64) -> [u8; 5] {
    let [.., a, b, c, d] = (number % count).to_be_bytes();
    [kind, a, b, c, d]
}
