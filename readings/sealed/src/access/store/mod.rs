//! Private store: chunks of private streams and access receipts, in a market store of their own.
//!
//! ```text
//! Single      s | stream 68                 number of chunks 8 | name
//! Single      p | stream 68 | last message  sequence 8 | messages 8 each; until the batch is final
//! Single      q | stream 68 | last message  the same, once the batch is final; not for the fleet
//! Single      m | stream 68 | sequence      nothing; the chunk has imported readings
//! Chunk       stream 68 | sequence          batch 123 | key 32 | body 32, or zero until then
//! Ciphertext  stream 68 | sequence          sealed chunk
//! Single      g | stream 68 | last sequence start 8 | end 8 of a gap | 1, if an erasure made it
//! Single      t | sequence                  time 8 at which a fleet chunk was sealed
//! Single      f | stream 68                 sequence 8 of the oldest stored chunk | time 8
//!                                           after the newest reading that a retention deleted
//! Single      x | device 36                 erasures: optional stream id 32 | start 8 | end 8 each
//! Single      w | stream 68                 sequence 8 after the swept chunks | their erasures 8
//! Single      c | stream 68 | sequence      remnant: body 32 | batch 123 | key 32 | own batch 123
//! Ciphertext  stream 68 | sequence          of a remnant: indexes 2 each | sealed readings
//! Single      y | stream 68 | last sequence segment: chunks 16 | times 16 | erasures 8 | pieces 8
//!                                           | summary
//! Single      z | stream 68 | chunks 16 | erasures | number   piece of a segment
//! Single      b | stream 68                 of a copy: bytes 8 | end of the arrival numbers 8
//! Single      d | reason 1                  1, while the files hold deleted readings
//! Single      e | stream 68                 sequence 8 after the fleet chunks that were read
//! Single      k | device 36 | account 32 | login   secret 32 of the query tokens
//! Single      l | log 32                    number of receipts 8
//! Single      r | log 32 | number           receipt 179
//! Single      n | log 32 | number           length 4 | command | its result, once it has one
//! Single      i | log 32 | repeat key 32    number 8 of the command
//! Single      u | log 32                    number of refused commands 8
//! Single      o | log 32 | first            root 76 | digests of its receipts 32 each
//! Single      h | log 32                    newest root 76 | posted 1
//! ```
//!
//! A stream is device 32, generation 4 and stream id 32. Numbers in keys have 8 bytes and are
//! big-endian. The tables are those of a seller, because [`Table`] cannot get further variants.
//! On disk, chunks and the records `q` have the shorter forms of [`packed`].
//!
//! Invariant: each method returns after its writes are on disk. Concurrent calls share one sync.

mod chunks;
mod copy;
mod deletion;
mod index;
mod packed;
mod queries;
mod reads;
mod receipts;
mod rescue;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::{Mutex as AsyncMutex, RwLock, mpsc, watch},
    task::spawn_blocking,
};
use weft_core::codec::{Decode, Reader};

use self::packed::PackedStore;
pub(super) use self::reads::ReaderKind;
pub use self::{
    chunks::{PendingChunk, PrivateStream},
    copy::{CopiedPart, CopyState},
    deletion::Deletion,
    index::{ChunkMessages, ErasureFilter, SegmentHead, StreamLayout},
    reads::{LocalChunk, RemainingPage},
    receipts::{CommandPage, StoredCommand},
    rescue::RescuedChunk,
};
use crate::store::{GroupCommitWriter, Store, StoreError, Table};

/// Number of records per read, and of deleted chunks per write.
const PAGE: usize = 1_024;

type Followers = Mutex<BTreeMap<Vec<u8>, watch::Sender<()>>>;

/// Store of a gateway's private streams. Cheap to clone.
#[derive(Clone)]
pub struct PrivateStore {
    records: Records,
    writer: GroupCommitWriter,
    appends: mpsc::Sender<receipts::Append>,
    /// Held while the length of a log is read and changed.
    numbering: Arc<AsyncMutex<()>>,
    /// Shared by calls that add a chunk, exclusive for one that deletes chunks.
    erasing: Arc<RwLock<()>>,
    /// Shared by reads of chunks, exclusive for a call that deletes readings or adds an erasure.
    /// Taken after `erasing`.
    rewriting: Arc<RwLock<()>>,
    erased_devices: Arc<deletion::ErasedDevices>,
    /// Notifications of final chunks, by the key of the stream.
    followers: Arc<Followers>,
    /// The same for readers that end no proof interval.
    copiers: Arc<Followers>,
    /// Held while the secret of a token is created.
    issuing: Arc<AsyncMutex<()>>,
    recent_receipts: Arc<AsyncMutex<queries::RecentReceipts>>,
}

impl PrivateStore {
    /// Uses `store`, which must not be that of a seller or buyer.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn open(store: Arc<dyn Store>) -> Self {
        let store = Arc::new(PackedStore::new(store));
        let writer = GroupCommitWriter::start(store.clone());
        let records = Records(store);
        let numbering = Arc::<AsyncMutex<()>>::default();
        let appends = receipts::start_appender(records.clone(), writer.clone(), numbering.clone());
        Self {
            records,
            writer,
            appends,
            numbering,
            erasing: Arc::default(),
            rewriting: Arc::default(),
            erased_devices: Arc::default(),
            followers: Arc::default(),
            copiers: Arc::default(),
            issuing: Arc::default(),
            recent_receipts: Arc::default(),
        }
    }

    /// Returns the space of erased and expired chunks to the file system ([`Store::reclaim`]).
    pub async fn reclaim(&self) -> Result<(), StoreError> {
        self.records.query(|records| records.0.reclaim()).await
    }
}

/// Typed reads of a store. Only [`Self::query`] does not block.
#[derive(Clone)]
struct Records(Arc<PackedStore>);

impl Records {
    /// Runs `read` on a thread that may block.
    async fn query<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let records = self.clone();
        spawn_blocking(move || read(&records)).await.map_err(|_| shutdown())?
    }

    /// Reads the number at the start of a record; 0 without a record.
    fn counter(&self, key: &[u8]) -> Result<u64, StoreError> {
        let Some(value) = self.0.read(Table::Single, key)? else { return Ok(0) };
        Ok(u64::from_le_bytes(split_array(&value, "a counter")?.0))
    }

    /// Reads the first record with `prefix` whose number is at least `from`.
    fn first_from(&self, prefix: &[u8], from: u64) -> Result<Option<Bytes>, StoreError> {
        let found = self.0.list_between(Table::Single, &numbered(prefix, from), &end_of(prefix), 1);
        Ok(found?.pop().map(|(_, value)| value))
    }

    /// Visits the records with `prefix` from the number `from` on, until `visit` returns false.
    fn scan(
        &self,
        prefix: &[u8],
        from: u64,
        mut visit: impl FnMut(&[u8], &Bytes) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let mut from = numbered(prefix, from);
        let end = end_of(prefix);
        // The pages grow, because most callers need one record.
        let mut limit = 2;
        loop {
            let page = self.0.list_between(Table::Single, &from, &end, limit)?;
            for (key, value) in &page {
                if !visit(key, value)? {
                    return Ok(());
                }
            }
            let Some((last, _)) = page.get(limit - 1) else { return Ok(()) };
            from = [last.as_slice(), &[0]].concat();
            limit = PAGE.min(8 * limit);
        }
    }

    /// Reads all records of a kind. The keys are returned without the kind.
    fn all(&self, kind: u8) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.below(&[kind])
    }

    /// Reads all records whose keys begin with `prefix`, and returns the rest of each key.
    fn below(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        let mut all = Vec::new();
        let mut from = prefix.to_vec();
        loop {
            let page = self.0.list(Table::Single, &from, PAGE)?;
            let is_last = page.len() < PAGE;
            for (key, value) in page {
                let Some(rest) = key.strip_prefix(prefix) else { return Ok(all) };
                all.push((rest.to_vec(), value));
                from = [key.as_slice(), &[0]].concat();
            }
            if is_last {
                return Ok(all);
            }
        }
    }
}

/// Key or key prefix in [`Table::Single`].
fn single(kind: u8, id: &[u8]) -> Vec<u8> {
    [&[kind], id].concat()
}

fn numbered(prefix: &[u8], number: u64) -> Vec<u8> {
    [prefix, &number.to_be_bytes()].concat()
}

/// A key above all numbered keys with `prefix`.
fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[u8::MAX; 9]].concat()
}

/// Decodes the start of a record, and returns the rest.
fn split<'a, T: Decode>(bytes: &'a [u8], what: &'static str) -> Result<(T, &'a [u8]), StoreError> {
    let mut reader = Reader::new(bytes);
    let value = T::decode(&mut reader).map_err(|_| StoreError::Damaged { what })?;
    Ok((value, reader.rest()))
}

/// Returns the first bytes of a record, and the rest.
fn split_array<'a, const N: usize>(
    bytes: &'a [u8],
    what: &'static str,
) -> Result<([u8; N], &'a [u8]), StoreError> {
    let (array, rest) = bytes.split_first_chunk().ok_or(StoreError::Damaged { what })?;
    Ok((*array, rest))
}

fn shutdown() -> StoreError {
    StoreError::Stopped { cause: "the program is shutting down".to_owned() }
}
