//! Queue store: one fjall database with a single keyspace, so that batches are atomic.
//!
//! ```text
//! w | device | 0 | id 8 BE -> entry      a message that is not final; `@fleet` for fleet chunks
//! b | body id 32           -> in flight  a sealed body, with its messages
//! h | issuer 32 | id 8 BE  -> device | tx 32   a body of a disabled device (`held`)
//! x | device               -> nothing    blocked by its state on the ledger (`blocked`)
//! l | address 32           -> login      token of a handshake (`logins`)
//! n | slot 4 BE            -> delivery   key of a delivery, to detect repeats (`deliveries`)
//! t | slot 4 BE            -> receipt    of a final message (`receipts`)
//! u | device               -> day 8 | messages 8 | bytes 8 | last 8    written by the writer
//! v | device               -> day 8 | work 8                           written by the sender
//! s | device | 0 | client 32 -> session  of an MQTT client (`sessions`)
//! e | login 32 | client 32   -> session  of an MQTT reader (`reader_sessions`)
//! p | login 32 | client 32   -> position 8   of that session in the private readings
//! k | login 32 | client 32   -> position 8   of that session in the shared readings
//! c | stream               -> next chunk of a private stream (`restored`)
//! d | stream               -> origin 8 | last 8   progress of a derived stream (`derived`)
//! y | device               -> policy     that keeps its earlier streams (`policies`)
//! z | device / subject     -> JSON       of a problem with its readings (`problems`)
//! N | sender 32            -> has tags   its `id` names probes (`probes`)
//! K | device / kind / topic -> nothing   a sighting (`problems`)
//! a, j                     -> retained MQTT messages (`retained`)
//! g, i                     -> RETAIN flags of recent messages (`retain_flags`)
//! P, Q, R, S, T            -> signers and signed messages of private devices (`signers`)
//! m | name                 -> counters, the format (`migrate`), rights (`commands`), `corrections`
//! ```
//!
//! Invariant: nothing is written after the first failed write or sync. The content of the disk is
//! known again only after the store was reopened.

use std::{collections::HashSet, mem, ops::Range, path::Path};

use fjall::{Keyspace, KeyspaceCreateOptions, OwnedWriteBatch};
use parking_lot::{Mutex, MutexGuard};
use weft_core::{
    codec::Decode as _,
    digest::{BodyId, GenesisId},
    time::Time,
    units::Sequence,
};
use weft_durable::{Database, out_of_files_text};
use weft_registry::DeviceName;

use super::{
    Entry, FreeSpace, NetworkBinding, Outgoing, WriteBatch,
    deliveries::{DeliveryIndex, DeliveryRecord, KnownDelivery},
    entry::InFlightRecord,
    free_space::memtable_bytes,
    group_commit::GroupCommit,
    migrate,
    quotas::{QuotaChange, Quotas},
    signers::{MessageEnds, RecentMessages, load_message_ends},
};
use crate::{signed::QueuedBodies, upload::MessageId};

/// Size of the read cache, in bytes.
const CACHE_BYTES: u64 = 16 << 20;

pub(super) const FORMAT: &[u8] = b"mformat";
pub(super) const NEXT_ID: &[u8] = b"mnext_id";
/// One above the last message whose receipt may be stored in format 1.
pub(super) const OLD_RECEIPTS: &[u8] = b"mold_receipts";
pub(super) const NEXT_DELIVERY: &[u8] = b"mnext_name";
pub(super) const NEXT_SEQUENCE: &[u8] = b"mnext_sequence";
pub(super) const GENESIS: &[u8] = b"mgenesis";
pub(super) const NODE: &[u8] = b"mnode";
/// Set in a queue that a program with bundles created.
pub(super) const BUNDLES: &[u8] = b"mbundles";

/// Store of the queue.
pub(crate) struct Store {
    pub(super) database: Database,
    pub(super) records: Keyspace,
    /// One above the highest sequence that was ever in `b`. Locked while a batch that may raise it
    /// is queued.
    next_sequence: Mutex<Sequence>,
    deliveries: Mutex<DeliveryIndex>,
    pub(super) quotas: Mutex<Quotas>,
    pub(super) signed: Mutex<QueuedBodies>,
    pub(super) message_ends: Mutex<MessageEnds>,
    pub(super) recent_messages: Mutex<RecentMessages>,
    /// Batches of the next group commit, in order. Each has a thread that waits for it.
    unwritten: Mutex<Vec<OwnedWriteBatch>>,
    pub(super) old_receipts: u64,
    /// Number of the next message at the opening.
    pub(crate) first_new_id: u64,
    /// Whether a program with bundles created the queue.
    pub(crate) bundles_by_default: bool,
    pub(super) synced: GroupCommit,
}

/// Error of the queue store.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// The disk failed.
    #[error("the queue's store failed: {0}")]
    Disk(String),
    /// Another process has the queue open.
    #[error("another process uses it; stop that gateway")]
    Locked,
    /// The process or the machine has too many open files.
    #[error("{0}")]
    OutOfFiles(String),
    /// The disk is full.
    #[error("{0}")]
    Full(FreeSpace),
    /// The queue is closed because its disk failed.
    #[error("{0}")]
    Closed(String),
    /// A record is invalid.
    #[error("corrupt record in the queue database: {0}")]
    Record(String),
    /// A newer program wrote the queue.
    #[error(
        "unsupported queue format {found}: this program supports up to {known}; run a newer version"
    )]
    Format { found: u64, known: u64 },
    /// An earlier write failed.
    #[error("an earlier write failed; the queue must be reopened")]
    Stopped,
}

impl From<fjall::Error> for StoreError {
    fn from(error: fjall::Error) -> Self {
        if let Some(cause) = out_of_files_text(&error) {
            return Self::OutOfFiles(cause);
        }
        match error {
            fjall::Error::Io(error) => error.into(),
            fjall::Error::Poisoned => {
                Self::Disk("a background write failed; check the log for the cause".to_owned())
            }
            fjall::Error::Locked => Self::Locked,
            other => Self::Disk(other.to_string()),
        }
    }
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> Self {
        out_of_files_text(&error).map_or_else(|| Self::Disk(error.to_string()), Self::OutOfFiles)
    }
}

/// Usage of a device on one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Days since 1970.
    pub(crate) day: u64,
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
    /// Arrival of the last stored message; [`Time::ZERO`] if none is recorded.
    pub(crate) last: Time,
}

impl Usage {
    /// Returns the usage on `day`, which is zero if `day` is later.
    pub(crate) const fn on(self, day: u64) -> Self {
        if self.day < day { Self { day, messages: 0, bytes: 0, ..self } } else { self }
    }
}

impl Store {
    /// Opens the queue in `dir`, or creates it.
    pub(crate) fn open(dir: &Path) -> Result<Self, StoreError> {
        std::fs::create_dir_all(dir)?;
        let keyspace = ("gateway", KeyspaceCreateOptions::default());
        let (database, records) = Database::open(dir, keyspace, CACHE_BYTES, memtable_bytes(dir))?;
        migrate::run(&database, &records)?;
        let deliveries =
            database.prefix(b"n").map(|item| DeliveryRecord::from_bytes(&item.value()?));
        let deliveries = Mutex::new(DeliveryIndex::of(deliveries.collect::<Result<_, _>>()?));
        let next_sequence = Mutex::new(Sequence(counter(&records, NEXT_SEQUENCE)?));
        let old_receipts = counter(&records, OLD_RECEIPTS)?;
        let unwritten = Mutex::default();
        let synced = GroupCommit::default();
        let first_new_id = counter(&records, NEXT_ID)?;
        let mut signed = QueuedBodies::default();
        // The loading of the backlog reports a corrupt entry.
        database.prefix(b"w").flat_map(entry).for_each(|entry| signed.add(&entry));
        Ok(Self {
            quotas: Mutex::new(Quotas::load(&database)?),
            signed: Mutex::new(signed),
            message_ends: Mutex::new(load_message_ends(&database)?),
            recent_messages: Mutex::default(),
            bundles_by_default: counter(&records, BUNDLES)? > 0,
            database,
            records,
            next_sequence,
            deliveries,
            unwritten,
            old_receipts,
            first_new_id,
            synced,
        })
    }

    pub(super) fn sequence(&self) -> MutexGuard<'_, Sequence> {
        self.next_sequence.lock()
    }

    pub(super) fn deliveries(&self) -> MutexGuard<'_, DeliveryIndex> {
        self.deliveries.lock()
    }

    /// Returns the next sequence: one above the highest one used.
    pub(crate) fn next_sequence(&self) -> Sequence {
        *self.sequence()
    }

    /// Returns the number of the next message.
    pub(crate) fn next_id(&self) -> Result<u64, StoreError> {
        counter(&self.records, NEXT_ID)
    }

    /// Returns the number of the next delivery.
    pub(crate) fn next_delivery(&self) -> Result<u64, StoreError> {
        counter(&self.records, NEXT_DELIVERY)
    }

    /// Returns the network of the queue, once it is set.
    pub(crate) fn network(&self) -> Result<Option<NetworkBinding>, StoreError> {
        let read = |key: &[u8]| {
            let digest = self.records.get(key)?.map(|value| <[u8; 32]>::try_from(&*value));
            digest.transpose().map_err(|error| StoreError::Record(error.to_string()))
        };
        let node = read(NODE)?;
        Ok(read(GENESIS)?.map(|genesis| NetworkBinding { genesis: GenesisId(genesis), node }))
    }

    /// Returns the given `messages` of a device that are not final. Their numbers must be
    /// ascending.
    pub(crate) fn entries(
        &self,
        device: &DeviceName,
        messages: &[MessageId],
    ) -> Result<Vec<Entry>, StoreError> {
        let (Some(first), Some(last)) = (messages.first(), messages.last()) else {
            return Ok(Vec::new());
        };
        let range = waiting(device, *first)..=waiting(device, *last);
        let entries = self.database.range(range).map(entry);
        let is_asked = |entry: &Result<Entry, StoreError>| {
            entry.as_ref().map_or(true, |entry| messages.binary_search(&entry.id).is_ok())
        };
        entries.filter(is_asked).collect()
    }

    /// Returns the given messages of several devices that are not final.
    pub(crate) fn members<'a>(
        &self,
        messages: impl Iterator<Item = (&'a DeviceName, MessageId)>,
    ) -> Result<Vec<Entry>, StoreError> {
        let found = messages.map(|(device, id)| self.records.get(waiting(device, id)));
        found.filter_map(Result::transpose).map(|value| decode_entry(&value?)).collect()
    }

    /// Removes the messages that have left the queue from its files. Returns false if the disk
    /// lacks the room for that. Blocks.
    pub(crate) fn purge(&self) -> Result<bool, StoreError> {
        self.remove_tagged_senders()?;
        Ok(self.database.purge()?)
    }

    /// Returns all messages that are not final.
    pub(crate) fn messages(&self) -> impl Iterator<Item = Result<Entry, StoreError>> + use<> {
        self.database.prefix(b"w").map(entry)
    }

    /// Returns the messages of one flow that are not final, in their order.
    pub(crate) fn messages_of(
        &self,
        flow: &DeviceName,
    ) -> impl Iterator<Item = Result<Entry, StoreError>> + use<> {
        self.database
            .range(waiting(flow, MessageId(0))..waiting(flow, MessageId(u64::MAX)))
            .map(entry)
    }

    /// Returns the messages of one flow with these `numbers` that are not final at this moment.
    /// Later writes do not change the result.
    pub(crate) fn snapshot_of(
        &self,
        flow: &DeviceName,
        numbers: &Range<u64>,
    ) -> impl Iterator<Item = Result<Entry, StoreError>> + use<> {
        let keys = waiting(flow, MessageId(numbers.start))..waiting(flow, MessageId(numbers.end));
        self.database.range(keys).map(entry)
    }

    /// Returns all waiting messages: those that are not final, not in flight and not held.
    pub(crate) fn waiting(
        &self,
    ) -> Result<impl Iterator<Item = Result<Entry, StoreError>> + use<>, StoreError> {
        let mut in_flight = HashSet::new();
        for body in self.in_flight() {
            in_flight.extend(body?.1.messages);
        }
        for held in self.held_records(b"h") {
            in_flight.insert(held?.message);
        }
        Ok(self.messages().filter(move |entry| {
            entry.as_ref().map_or(true, |entry| !in_flight.contains(&entry.id))
        }))
    }

    fn in_flight(
        &self,
    ) -> impl Iterator<Item = Result<(BodyId, InFlightRecord), StoreError>> + use<> {
        self.database.prefix(b"b").map(|item| {
            let (key, value) = item.into_inner()?;
            let wrong = |error: String| StoreError::Record(error);
            let id = key.get(1..).and_then(|id| id.try_into().ok());
            let id = BodyId(id.ok_or_else(|| wrong("a body without its id".to_owned()))?);
            let body = InFlightRecord::from_bytes(&value);
            Ok((id, body.map_err(|error| wrong(error.to_string()))?))
        })
    }

    /// Returns all bodies in flight.
    pub(crate) fn outgoing(&self) -> impl Iterator<Item = Result<(BodyId, Outgoing), StoreError>> {
        self.in_flight().map(|body| {
            let (id, body) = body?;
            let entries = match body.devices.as_slice() {
                [] => self.entries(&body.device, &body.messages)?,
                devices => self.members(devices.iter().zip(body.messages.iter().copied()))?,
            };
            let count = body.messages.len();
            let outgoing = body.outgoing(entries).ok_or_else(|| {
                StoreError::Record(format!("body {id} lacks some of its {count} messages"))
            })?;
            Ok((id, outgoing))
        })
    }

    /// Returns the message that a delivery with this key stored.
    pub(crate) fn known(&self, key: &[u8; 32]) -> Result<Option<KnownDelivery>, StoreError> {
        Ok(self.deliveries().get(key))
    }

    /// Returns the first write failure, after which nothing is written.
    pub(crate) fn failure(&self) -> Option<StoreError> {
        self.synced.failure()
    }

    /// Detects failed background writes.
    pub(crate) fn check(&self) {
        if let Err(error) = self.database.check() {
            self.synced.fail(&error.into());
        }
    }

    /// Begins a write batch.
    pub(crate) fn write_batch(&self) -> WriteBatch<'_> {
        WriteBatch::new(self)
    }

    /// Adds a batch to the next group commit.
    pub(super) fn enqueue(&self, batch: OwnedWriteBatch, changes: Vec<QuotaChange>) {
        // Locked until the batch is queued, so that memory and disk get the changes in one order.
        let mut quotas = self.quotas.lock();
        changes.into_iter().for_each(|change| quotas.apply(change));
        self.unwritten.lock().push(batch);
    }

    /// Writes the queued batches in order, and syncs them. One thread writes for all, because the
    /// database locks its journal for each batch and each sync: threads that compete for that lock
    /// wait for several syncs.
    pub(super) fn write_and_sync(&self) -> Result<(), StoreError> {
        let batches = mem::take(&mut *self.unwritten.lock());
        batches.into_iter().try_for_each(|batch| self.database.write(batch))?;
        Ok(self.database.sync()?)
    }
}

pub(super) fn counter(records: &Keyspace, key: &[u8]) -> Result<u64, StoreError> {
    Ok(records.get(key)?.and_then(|value| little(&value)).unwrap_or(0))
}

pub(super) fn little(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_le_bytes)
}

pub(super) fn key(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&[kind], rest].concat()
}

pub(super) fn waiting(device: &DeviceName, id: MessageId) -> Vec<u8> {
    // Device names never contain the separator, so no key prefix matches another device.
    [&b"w"[..], device.as_str().as_bytes(), b"\0", &id.0.to_be_bytes()].concat()
}

fn entry(item: fjall::Guard) -> Result<Entry, StoreError> {
    decode_entry(&item.value()?)
}

pub(super) fn decode_entry(value: &[u8]) -> Result<Entry, StoreError> {
    Entry::from_bytes(value).map_err(|error| StoreError::Record(error.to_string()))
}
