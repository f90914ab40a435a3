//! Records of a seller in the market store. One store, or one scope, contains one stream.
//!
//! ```text
//! Single      "secret"     32 secret bytes
//! Single      "renewed" | sequence 8     32 secret bytes for the chunks from this one on
//! Single      "stream"     name of the stream
//! Single      "offer"      sealed body of the offer
//! Single      "blinded"    first blinded chunk 8
//! Single      "sensor"     is partial 1 | address of the newest sensor that has signed readings
//! Single      "next"       lowest sequence of a new chunk 8, after skipped ones
//! Single      "known"      account sequence 8: no chunk that this store lacks has a lower one
//! Single      "dropped"    sequence 8: lower chunks are deleted, except those of the free sample
//! Single      "listed"     expiry of the offer 8; 0 without one, all ones after its owner's end
//! Single      "claimed" | channel 32     claimed ticks 4 | price 8, as last seen on the ledger
//! Single      "lost"       list of batches: the newest chunks that another copy has sealed
//! Single      "examined"   sequence 8 | spans, each start 8 and end 8: no lower chunk for sale has
//!                          a reading in these erased spans
//! Single      "closing" | channel 32     nothing: the close of the channel may be in flight
//! Single      "proofs"     first chunk to sweep 8 | first chunk to prove 8 | bytes of all proofs 8
//! Single      "measured"   sequence 8: each lower chunk has its times, if it needs them
//! Chunk       sequence 8   0 | batch 123 | length 4 | sealed body     until the batch is final
//!                          1 | batch 123 | length 4 | body id 32      afterwards
//!                          the length is 0 after an erasure
//! Ciphertext  sequence 8   sealed chunk
//! Purchase    sequence 8   proof file of the chunk's batch, for buyers whose nodes lack it
//! Progress    "times" | sequence 8       first and last measurement, 8 each, if the batch differs
//! Opened      channel 32   `seller::ChannelLeaves`
//! Counter     channel 32   `seller::Counter`
//! ```
//!
//! Sequences in keys are big-endian, so that the order of the keys is that of the chunks.
//!
//! Invariant: a chunk is on disk before its batch is sent, so a sequence is never sealed again with
//! other readings after its batch is public.
//!
//! Invariant: one task writes the proofs, and each write includes their cursor.

use std::{
    ops::{Range, RangeInclusive},
    sync::Arc,
};

use bytes::Bytes;
use weft_core::{
    codec::{Decode, Encode as _, Reader, encode_list},
    digest::BodyId,
    market::{
        batch::{Chunk, SealedBatch},
        chain::{ClaimPath, LEAF_EVERY},
        terms::Unit,
    },
    time::Time,
    tx::{ChannelClaim, Claim, SealedBody, StreamName},
    units::Amount,
};
use weft_formats::offer::Sensor;

use super::{Scope, Store, StoreError, Table, WriteBatch, records_below};
use crate::{
    purchase::measured_times,
    seal::{self, Sealed, StreamSecret},
    seller::{ChannelLeaves, Collected, Counter, ListedChunk, Write},
};

/// Number of records per read.
const PAGE: usize = 1_024;

/// Key of the known sequences.
pub(super) const KNOWN: &[u8] = b"known";

/// Keys of the lost batches, and of the progress of an erasure.
const LOST: &[u8] = b"lost";
const EXAMINED: &[u8] = b"examined";

/// Key of the statement about signatures.
const SENSOR: &[u8] = b"sensor";

/// Prefix of the keys of renewed secrets.
const RENEWED: &[u8] = b"renewed";

/// Prefix of the keys of closing channels.
const CLOSING: &[u8] = b"closing";

/// Prefix of the keys of claimed ticks.
const CLAIMED: &[u8] = b"claimed";

pub(super) const LISTED: &[u8] = b"listed";

/// A seller has no other use for this table of buyers.
const PROOFS: Table = Table::Purchase;

const CURSOR: &[u8] = b"proofs";

/// Maximum number of deleted proofs per write.
const SWEEP_MAX: usize = 64;

/// A seller has no other use for this table of buyers.
const TIMES: Table = Table::Progress;

const MEASURED: &[u8] = b"measured";
const PREFIX: &[u8] = b"times";

/// Stored chunk without its ciphertext.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredChunk {
    /// Sealed batch for the ledger.
    pub batch: SealedBatch,
    /// Length of the ciphertext, in bytes.
    pub length: u32,
    /// Id of the body that contains the batch.
    pub body: BodyId,
    /// The body itself, until it is final.
    pub waiting: Option<Box<SealedBody>>,
}

impl StoredChunk {
    /// Entry for the seller's catalogue, with the price in `unit`.
    pub fn listed(&self, unit: Unit) -> ListedChunk {
        let ticks = seal::ticks(unit, &self.batch, self.length as usize);
        ListedChunk {
            sequence: self.batch.chunk,
            batch: self.body,
            ticks,
            readings: self.batch.count,
            last: self.batch.last,
        }
    }

    /// Whether an erasure has deleted the ciphertext.
    pub const fn is_erased(&self) -> bool {
        self.length == 0
    }

    /// Sequence, and length of the ciphertext in bytes.
    pub fn extent(&self) -> (u64, u64) {
        (self.batch.chunk, self.length.into())
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut out = vec![u8::from(self.waiting.is_none())];
        self.batch.encode(&mut out);
        out.extend_from_slice(&self.length.to_le_bytes());
        match &self.waiting {
            Some(sealed) => sealed.encode(&mut out),
            None => self.body.encode(&mut out),
        }
        out
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let is_final = reader.u8().ok()? == 1;
        let batch = SealedBatch::decode(&mut reader).ok()?;
        let length = reader.u32().ok()?;
        let (body, waiting) = if is_final {
            (BodyId::decode(&mut reader).ok()?, None)
        } else {
            let sealed = SealedBody::from_bytes(reader.rest()).ok()?;
            (sealed.body.id(), Some(Box::new(sealed)))
        };
        Some(Self { batch, length, body, waiting })
    }
}

/// Typed access to the records of a seller. All methods that read or write block.
#[derive(Clone)]
pub struct SellerRecords {
    store: Arc<dyn Store>,
}

impl SellerRecords {
    /// Accesses the records in `store`, which must contain one stream only.
    pub fn new(store: Arc<dyn Store>) -> Self {
        Self { store }
    }

    /// The underlying store.
    pub fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Returns the secret of `stream`, or stores `fresh` as its secret in an empty store. Rejects a
    /// store that contains another stream.
    pub fn open(&self, stream: &StreamName, fresh: [u8; 32]) -> Result<StreamSecret, StoreError> {
        let name = self.store.read(Table::Single, b"stream")?;
        let secret = self.store.read(Table::Single, b"secret")?;
        match (name, secret) {
            (None, None) => {
                let mut batch = WriteBatch::default();
                batch.put(Table::Single, b"stream", stream.as_str().to_owned());
                batch.put(Table::Single, b"secret", fresh.to_vec());
                self.store.write(&batch)?;
                Ok(StreamSecret::new(fresh))
            }
            (Some(name), Some(secret)) if name == stream.as_str().as_bytes() => {
                let invalid = || StoreError::Damaged { what: "the stream's secret" };
                let decode = |bytes: Bytes| bytes[..].try_into().map_err(|_| invalid());
                let mut secret = StreamSecret::new(decode(secret)?);
                for (key, bytes) in records_below(&*self.store, Table::Single, RENEWED)? {
                    let from = u64::from_be_bytes(*key.last_chunk().ok_or_else(invalid)?);
                    secret.renew(from, decode(bytes)?);
                }
                Ok(secret)
            }
            _ => Err(StoreError::Damaged { what: "the stream (the directory has another one)" }),
        }
    }

    /// Stores the secret for the chunks from `from` on, of which none may be sealed yet.
    pub fn renew_secret(&self, from: u64, fresh: [u8; 32]) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, &[RENEWED, &from.to_be_bytes()].concat(), fresh.to_vec());
        self.store.write(&batch)
    }

    /// Reads the latest offer of the stream.
    pub fn offer(&self) -> Result<Option<SealedBody>, StoreError> {
        let found = self.store.read(Table::Single, b"offer")?;
        let decode = |bytes: Bytes| SealedBody::from_bytes(&bytes).ok();
        let invalid = || StoreError::Damaged { what: "the offer" };
        found.map(|bytes| decode(bytes).ok_or_else(invalid)).transpose()
    }

    /// Writes an offer before it is sent.
    pub fn put_offer(&self, offer: &SealedBody) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, b"offer", offer.to_bytes());
        self.store.write(&batch)
    }

    /// Lets the seller blind all further chunks, so that nobody can guess their readings from the
    /// ledger. The blinding counts as a reading of 32 bytes in the price of a chunk.
    pub fn start_blinding(&self) -> Result<(), StoreError> {
        if self.blinded_from()?.is_some() {
            return Ok(());
        }
        let mut batch = WriteBatch::default();
        put_number(&mut batch, b"blinded", self.next_after(&self.chunks()?)?);
        self.store.write(&batch)
    }

    /// Reads the sequence of the first blinded chunk; `None` if the seller does not blind.
    pub fn blinded_from(&self) -> Result<Option<u64>, StoreError> {
        self.number(b"blinded", "the first blinded chunk")
    }

    /// Reads the sensor that has signed readings of the stream; `None` before the first signature.
    pub fn sensor(&self) -> Result<Option<Sensor>, StoreError> {
        let Some(value) = self.store.read(Table::Single, SENSOR)? else { return Ok(None) };
        let damaged = || StoreError::Damaged { what: "the sensor of the stream" };
        let (partial, address) = value.split_first().ok_or_else(damaged)?;
        let address = str::from_utf8(address).map_err(|_| damaged())?;
        Ok(Some(Sensor::new(address.to_owned(), *partial != 0)))
    }

    /// Writes the sensor, before the first reading that changes it.
    pub fn put_sensor(&self, sensor: &Sensor) -> Result<(), StoreError> {
        let value = [&[u8::from(sensor.partial)], sensor.address.as_bytes()].concat();
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, SENSOR, value);
        self.store.write(&batch)
    }

    /// Reads the sequence below which no chunk is for sale.
    pub fn dropped_below(&self) -> Result<u64, StoreError> {
        Ok(self.number(b"dropped", "the deleted chunks")?.unwrap_or(0))
    }

    /// The sequence of the next chunk, where `chunks` are all stored chunks.
    pub fn next_after(&self, chunks: &[StoredChunk]) -> Result<u64, StoreError> {
        let lowest = self.number(b"next", "the next chunk")?.unwrap_or(0);
        Ok(chunks.last().map_or(0, |last| last.batch.chunk.saturating_add(1)).max(lowest))
    }

    /// Reads the account sequence below which this store knows each batch of its stream. A newer
    /// copy of the store can have posted batches from there on. `None` for an older program.
    pub fn known_until(&self) -> Result<Option<u64>, StoreError> {
        self.number(KNOWN, "the known sequences")
    }

    /// Writes the account sequence of [`Self::known_until`].
    pub fn put_known_until(&self, sequence: u64) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        put_number(&mut batch, KNOWN, sequence);
        self.store.write(&batch)
    }

    /// Continues at chunk `next`, which is above all batches below the account sequence
    /// `known_until`. Deletes the `void` chunks, whose batches cannot become final.
    pub fn continue_at(&self, next: u64, known_until: u64, void: &[u64]) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        put_number(&mut batch, b"next", next);
        put_number(&mut batch, KNOWN, known_until);
        void.iter().for_each(|sequence| drop_chunk(&mut batch, *sequence));
        self.store.write(&batch)
    }

    /// Reads the batches of [`Self::put_lost_batches`].
    pub fn lost_batches(&self) -> Result<Vec<SealedBatch>, StoreError> {
        let Some(bytes) = self.store.read(Table::Single, LOST)? else { return Ok(Vec::new()) };
        let batches = Reader::new(&bytes).list("batches", u16::MAX.into());
        batches.map_err(|_| StoreError::Damaged { what: "the lost batches" })
    }

    /// Writes the newest batches that another copy of the store has sealed.
    pub fn put_lost_batches(&self, batches: &[SealedBatch]) -> Result<(), StoreError> {
        let mut bytes = Vec::new();
        encode_list(batches, &mut bytes);
        let mut batch = WriteBatch::default();
        batch.put(Table::Single, LOST, bytes);
        self.store.write(&batch)
    }

    /// Reads the sequence below which the chunks were compared with exactly these erased `spans`.
    pub fn examined_below(&self, spans: &[Range<Time>]) -> Result<u64, StoreError> {
        let bytes = self.store.read(Table::Single, EXAMINED)?.unwrap_or_default();
        Ok(match bytes.split_first_chunk() {
            Some((below, earlier)) if earlier == encode_spans(spans) => u64::from_le_bytes(*below),
            _ => 0,
        })
    }

    /// Reads a limited number of chunks at or above `from`, ascending.
    pub fn page_of_chunks(&self, from: u64) -> Result<Vec<StoredChunk>, StoreError> {
        self.chunks_from(from, PAGE)
    }

    /// Reads at most `limit` chunks at or above `from`, ascending.
    pub fn chunks_from(&self, from: u64, limit: usize) -> Result<Vec<StoredChunk>, StoreError> {
        let page = self.store.list(Table::Chunk, &from.to_be_bytes(), limit)?;
        let decoded = page.iter().map(|(_, value)| StoredChunk::from_bytes(value));
        decoded.collect::<Option<_>>().ok_or(StoreError::Damaged { what: "a chunk" })
    }

    /// Reads all stored chunks, ascending.
    pub fn chunks(&self) -> Result<Vec<StoredChunk>, StoreError> {
        let mut chunks: Vec<StoredChunk> = Vec::new();
        loop {
            let from = chunks.last().map_or(0, |last| last.batch.chunk.saturating_add(1));
            let page = self.page_of_chunks(from)?;
            let is_last = page.len() < PAGE;
            chunks.extend(page);
            if is_last {
                return Ok(chunks);
            }
        }
    }

    /// Reads the ciphertext of a chunk; `None` if it was deleted.
    pub fn ciphertext(&self, sequence: u64) -> Result<Option<Bytes>, StoreError> {
        self.store.read(Table::Ciphertext, &sequence.to_be_bytes())
    }

    /// Reads the leaves of all served channels.
    pub fn opened(&self) -> Result<Vec<ChannelLeaves>, StoreError> {
        self.all(Table::Opened, "a channel")
    }

    /// Reads the payments of all served channels.
    pub fn counters(&self) -> Result<Vec<Counter>, StoreError> {
        self.all(Table::Counter, "the payments of a channel")
    }

    /// Reads the channels whose close may be in flight.
    pub fn closing(&self) -> Result<Vec<BodyId>, StoreError> {
        let records = records_below(&*self.store, Table::Single, CLOSING)?;
        let ids = records.iter().map(|(key, _)| key.last_chunk().copied().map(BodyId));
        ids.collect::<Option<_>>().ok_or(StoreError::Damaged { what: "a channel" })
    }

    /// Reads the claimed ticks of a channel; `None` without payments, and for an older program.
    pub fn collected(&self, channel: &BodyId) -> Result<Option<Collected>, StoreError> {
        let found = self.store.read(Table::Single, &[CLAIMED, channel.as_bytes()].concat())?;
        let decode = |bytes: Bytes| {
            let mut reader = Reader::new(&bytes);
            Some(Collected { index: reader.u32().ok()?, price: Amount(reader.u64().ok()?) })
        };
        let invalid = || StoreError::Damaged { what: "the claims of a channel" };
        found.map(|bytes| decode(bytes).ok_or_else(invalid)).transpose()
    }

    /// Creates claims for all payments of all channels, or of one. Includes payments that are
    /// already claimed: a repeated claim has no effect.
    pub fn claims(&self, only: Option<&BodyId>) -> Result<Vec<ChannelClaim>, StoreError> {
        let counters = self.counters()?;
        let channels = self.opened()?.into_iter();
        let channels = channels.filter(|one| only.is_none_or(|only| *only == one.channel));
        let claims = channels.filter_map(|ChannelLeaves { channel, leaves }| {
            let counter = counters.iter().find(|counter| counter.channel == channel)?;
            let last = u32::try_from(leaves.len()).ok()?.checked_sub(1)?;
            let path = ClaimPath::to(&leaves, (counter.index / LEAF_EVERY).min(last))?;
            let claim = Claim { index: counter.index, word: counter.word, path };
            (claim.index > 0).then_some(ChannelClaim { channel, claim })
        });
        Ok(claims.collect())
    }

    fn number(&self, key: &[u8], what: &'static str) -> Result<Option<u64>, StoreError> {
        let found = self.store.read(Table::Single, key)?;
        let decoded = found.map(|bytes| bytes[..].try_into().map(u64::from_le_bytes)).transpose();
        decoded.map_err(|_| StoreError::Damaged { what })
    }

    fn all<T: Decode>(&self, table: Table, what: &'static str) -> Result<Vec<T>, StoreError> {
        let mut all = Vec::new();
        let mut from = Vec::new();
        loop {
            let page = self.store.list(table, &from, PAGE)?;
            for (key, value) in &page {
                all.push(T::from_bytes(value).map_err(|_| StoreError::Damaged { what })?);
                from.clone_from(key);
                from.push(0);
            }
            if page.len() < PAGE {
                return Ok(all);
            }
        }
    }
}

/// The knowledge of a seller about its last offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListingState {
    /// The seller has listed no offer, or ends its offer itself.
    Unlisted,
    /// The offer is listed until this time, unless its owner ends it.
    Until(Time),
    /// The owner has ended the offer.
    Ended,
}

impl ListingState {
    /// The state of an offer that is missing at the ledger time `now`.
    #[must_use]
    pub fn when_missing(self, now: Time) -> Self {
        match self {
            Self::Until(expiry) if now < expiry => Self::Ended,
            Self::Until(_) | Self::Unlisted => Self::Unlisted,
            Self::Ended => Self::Ended,
        }
    }
}

impl SellerRecords {
    /// Accesses the records of `stream` in a store with many streams.
    pub fn in_shared(store: Arc<dyn Store>, stream: &StreamName) -> Self {
        Self::new(Scope::of(stream).view(store))
    }

    /// Reads the state of the last offer.
    pub fn listing_state(&self) -> Result<ListingState, StoreError> {
        Ok(match self.number(LISTED, "the state of the offer")? {
            None | Some(0) => ListingState::Unlisted,
            Some(u64::MAX) => ListingState::Ended,
            Some(expiry_ms) => ListingState::Until(Time::from_millis(expiry_ms)),
        })
    }

    /// Writes the state of the last offer, unless it is stored already.
    pub fn put_listing_state(&self, state: ListingState) -> Result<(), StoreError> {
        let number = match state {
            ListingState::Unlisted => 0,
            ListingState::Until(expiry) => expiry.as_millis(),
            ListingState::Ended => u64::MAX,
        };
        if self.number(LISTED, "the state of the offer")? == Some(number) {
            return Ok(());
        }
        let mut batch = WriteBatch::default();
        put_number(&mut batch, LISTED, number);
        self.store().write(&batch)
    }
}

/// Progress of the stored proofs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProofCursor {
    /// No deleted chunk below this sequence has a proof.
    pub(crate) swept: u64,
    /// First chunk whose proof was not requested yet.
    pub next: u64,
    /// Length of all proofs, in bytes.
    pub bytes: u64,
}

impl ProofCursor {
    /// Adds the proof of chunk `sequence` to `writes`.
    pub fn put_proof(&mut self, writes: &mut WriteBatch, sequence: u64, proof: Vec<u8>) {
        self.bytes = self.bytes.saturating_add(proof.len() as u64);
        writes.put(PROOFS, &sequence.to_be_bytes(), proof);
    }

    /// Adds the cursor to `writes`.
    pub fn put(self, writes: &mut WriteBatch) {
        let value = [self.swept, self.next, self.bytes].map(u64::to_le_bytes).concat();
        writes.put(Table::Single, CURSOR, value);
    }
}

impl SellerRecords {
    /// Reads the progress of keeping proofs.
    pub fn proof_cursor(&self) -> Result<ProofCursor, StoreError> {
        let Some(value) = self.store().read(Table::Single, CURSOR)? else {
            return Ok(ProofCursor::default());
        };
        let mut reader = Reader::new(&value);
        match (reader.u64(), reader.u64(), reader.u64()) {
            (Ok(swept), Ok(next), Ok(bytes)) => Ok(ProofCursor { swept, next, bytes }),
            _ => Err(StoreError::Damaged { what: "the position of the proofs" }),
        }
    }

    /// Reads the first proof of a chunk at or after `from`, with the sequence of that chunk.
    pub fn proof_from(&self, from: u64) -> Result<Option<(u64, Bytes)>, StoreError> {
        let Some((key, proof)) = self.store().list(PROOFS, &from.to_be_bytes(), 1)?.pop() else {
            return Ok(None);
        };
        let key = key.try_into().map_err(|_| StoreError::Damaged { what: "a proof" })?;
        Ok(Some((u64::from_be_bytes(key), proof)))
    }

    /// Adds the removal of some proofs of deleted chunks to `writes`. The free sample keeps its
    /// chunks, and so its proofs.
    pub fn sweep_proofs(
        &self,
        cursor: &mut ProofCursor,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        let end = self.dropped_below()?.min(cursor.next);
        for _ in 0..SWEEP_MAX {
            if cursor.swept >= end {
                break;
            }
            let found = self.proof_from(cursor.swept)?.filter(|(sequence, _)| *sequence < end);
            let Some((sequence, proof)) = found else {
                cursor.swept = end;
                break;
            };
            let key = sequence.to_be_bytes();
            if self.store().read(Table::Chunk, &key)?.is_none() {
                cursor.bytes = cursor.bytes.saturating_sub(proof.len() as u64);
                writes.remove(PROOFS, &key);
            }
            cursor.swept = sequence + 1;
        }
        Ok(())
    }
}

/// The sequence of a chunk, and the times of its first and its last measurement.
pub type MeasuredChunk = (u64, RangeInclusive<Time>);

impl SellerRecords {
    /// Whether the records show that no measurement of the chunk with `batch` lies in `spans`.
    pub fn is_measured_outside(
        &self,
        batch: &SealedBatch,
        spans: &[Range<Time>],
    ) -> Result<bool, StoreError> {
        let what = "the times of a chunk";
        if batch.chunk >= self.number(MEASURED, what)?.unwrap_or(0) {
            return Ok(false);
        }
        let times = match self.store().read(TIMES, &times_key(batch.chunk))? {
            Some(value) => decode_times(&value).ok_or(StoreError::Damaged { what })?,
            None => batch.first..=batch.last,
        };
        Ok(spans.iter().all(|span| span.end <= *times.start() || *times.end() < span.start))
    }

    /// Reads the times that differ from those of the batches. First adds the times of those
    /// `chunks` that an earlier program has stored.
    pub fn measured(
        &self,
        chunks: &[StoredChunk],
        secret: &StreamSecret,
    ) -> Result<Vec<MeasuredChunk>, StoreError> {
        let what = "the times of a chunk";
        let from = self.number(MEASURED, what)?.unwrap_or(0);
        let mut writes = WriteBatch::default();
        for StoredChunk { batch, .. } in chunks.iter().filter(|it| it.batch.chunk >= from) {
            let Some(ciphertext) = self.ciphertext(batch.chunk)? else { continue };
            if let Ok(chunk) = seal::open(batch, &secret.key(batch.chunk), &ciphertext) {
                put_times(&mut writes, batch, &chunk);
            }
        }
        if !writes.is_empty() {
            self.store().write(&writes)?;
        }
        let decode = |key: &[u8], value: &[u8]| {
            Some((u64::from_be_bytes(key.try_into().ok()?), decode_times(value)?))
        };
        let records = records_below(&**self.store(), TIMES, PREFIX)?;
        let decoded = records.iter().map(|(key, value)| decode(key.strip_prefix(PREFIX)?, value));
        decoded.collect::<Option<_>>().ok_or(StoreError::Damaged { what })
    }
}

/// Writes a sealed chunk. `body` is the signed body with its batch, which is not sent yet.
pub fn put_chunk(batch: &mut WriteBatch, sealed: &Sealed, body: SealedBody) -> StoredChunk {
    let length = u32::try_from(sealed.ciphertext.len()).unwrap_or(u32::MAX);
    put_number(batch, KNOWN, body.body.sequence.0.saturating_add(1));
    let id = body.body.id();
    let waiting = Some(Box::new(body));
    let chunk = StoredChunk { batch: sealed.batch.clone(), length, body: id, waiting };
    let key = sealed.batch.chunk.to_be_bytes();
    batch.put(Table::Chunk, &key, chunk.to_bytes());
    batch.put(Table::Ciphertext, &key, sealed.ciphertext.clone());
    chunk
}

/// Replaces the body of a chunk by another one with the same batch, which is not sent yet.
pub fn replace_body(batch: &mut WriteBatch, chunk: &mut StoredChunk, body: Box<SealedBody>) {
    chunk.body = body.body.id();
    chunk.waiting = Some(body);
    batch.put(Table::Chunk, &chunk.batch.chunk.to_be_bytes(), chunk.to_bytes());
}

/// Marks the batch of a chunk as final.
pub fn finish_chunk(batch: &mut WriteBatch, chunk: &mut StoredChunk) {
    chunk.waiting = None;
    batch.put(Table::Chunk, &chunk.batch.chunk.to_be_bytes(), chunk.to_bytes());
}

/// Deletes a chunk.
pub fn drop_chunk(batch: &mut WriteBatch, sequence: u64) {
    drop_times(batch, sequence);
    batch.remove(Table::Chunk, &sequence.to_be_bytes());
    batch.remove(Table::Ciphertext, &sequence.to_be_bytes());
}

/// Deletes the ciphertext of a chunk, and keeps its record.
pub fn erase_chunk(batch: &mut WriteBatch, chunk: StoredChunk) {
    let key = chunk.batch.chunk.to_be_bytes();
    batch.put(Table::Chunk, &key, StoredChunk { length: 0, ..chunk }.to_bytes());
    batch.remove(Table::Ciphertext, &key);
}

/// Notes that the chunks below `sequence` were compared with the erased `spans`.
pub fn put_examined(batch: &mut WriteBatch, sequence: u64, spans: &[Range<Time>]) {
    let mut bytes = sequence.to_le_bytes().to_vec();
    bytes.extend(encode_spans(spans));
    batch.put(Table::Single, EXAMINED, bytes);
}

/// Notes that no chunk below `sequence` is for sale.
pub fn put_dropped(batch: &mut WriteBatch, sequence: u64) {
    put_number(batch, b"dropped", sequence);
}

/// Creates the write that precedes the close of a channel.
pub fn put_closing(channel: &BodyId) -> WriteBatch {
    let mut batch = WriteBatch::default();
    batch.put(Table::Single, &[CLOSING, channel.as_bytes()].concat(), Vec::new());
    batch
}

/// Adds the claimed ticks of a channel to the write of its counter.
pub fn put_collected(batch: &mut WriteBatch, channel: &BodyId, collected: Collected) {
    let value = [&collected.index.to_le_bytes()[..], &collected.price.0.to_le_bytes()].concat();
    batch.put(Table::Single, &[CLAIMED, channel.as_bytes()].concat(), value);
}

/// Converts the writes of the seller state machine.
pub fn write_items(items: &[Write]) -> WriteBatch {
    let mut batch = WriteBatch::default();
    for item in items {
        match item {
            Write::Opened(leaves) => {
                batch.put(Table::Opened, leaves.channel.as_bytes(), leaves.to_bytes());
            }
            Write::Counter(counter) => {
                batch.put(Table::Counter, counter.channel.as_bytes(), counter.to_bytes());
            }
            Write::Forget(channel) => {
                batch.remove(Table::Opened, channel.as_bytes());
                batch.remove(Table::Counter, channel.as_bytes());
                batch.remove(Table::Single, &[CLOSING, channel.as_bytes()].concat());
                batch.remove(Table::Single, &[CLAIMED, channel.as_bytes()].concat());
            }
        }
    }
    batch
}

pub(super) fn put_number(batch: &mut WriteBatch, key: &[u8], number: u64) {
    batch.put(Table::Single, key, number.to_le_bytes().to_vec());
}

/// Writes the times of a chunk. Returns them if they differ from those of its batch.
pub fn put_times(
    writes: &mut WriteBatch,
    batch: &SealedBatch,
    chunk: &Chunk,
) -> Option<MeasuredChunk> {
    put_number(writes, MEASURED, batch.chunk.saturating_add(1));
    let times = measured_times(chunk.without_blinding())?;
    if times == (batch.first..=batch.last) {
        return None;
    }
    let value = [times.start().to_bytes(), times.end().to_bytes()].concat();
    writes.put(TIMES, &times_key(batch.chunk), value);
    Some((batch.chunk, times))
}

/// Deletes the times of a chunk.
fn drop_times(writes: &mut WriteBatch, sequence: u64) {
    writes.remove(TIMES, &times_key(sequence));
}

fn encode_spans(spans: &[Range<Time>]) -> Vec<u8> {
    let times = spans.iter().flat_map(|span| [span.start, span.end]);
    times.flat_map(|time| time.as_millis().to_le_bytes()).collect()
}

fn decode_times(value: &[u8]) -> Option<RangeInclusive<Time>> {
    let reader = &mut Reader::new(value);
    Some(Time::decode(reader).ok()?..=Time::decode(reader).ok()?)
}

fn times_key(sequence: u64) -> Vec<u8> {
    [PREFIX, &sequence.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryStore;

    /// The sample has each record as table, key and value. The store does not parse a proof.
    #[test]
    fn the_sample_of_secrets_lost_batches_erasures_proofs_and_times_is_read() {
        let sample = include_bytes!("../../../testing/compat/files/seller-chunks.records");
        let mut reader = Reader::new(sample);
        let mut batch = WriteBatch::default();
        while let Ok(number) = reader.u8() {
            let tables = [Table::Single, Table::Purchase, Table::Progress];
            let table = tables.into_iter().find(|table| *table as u8 == number).unwrap();
            let key = reader.blob("key", 64).unwrap();
            batch.put(table, key, reader.blob("value", 256).unwrap().to_vec());
        }
        let records = SellerRecords::new(Arc::new(MemoryStore::default()));
        records.store().write(&batch).unwrap();
        let at = Time::from_millis;

        records.renew_secret(300, [3; 32]).unwrap();
        let secret = records.open(&StreamName::parse("van/air").unwrap(), [0; 32]).unwrap();
        for (chunk, byte) in [(8, 1), (9, 2), (299, 2), (300, 3)] {
            assert_eq!(secret.key(chunk), StreamSecret::new([byte; 32]).key(chunk));
        }
        let lost = records.lost_batches().unwrap().remove(0);
        assert_eq!((lost.chunk, lost.first, lost.last, lost.count), (7, at(5_000), at(6_000), 3));
        let erased = [at(1_000)..at(2_000), at(3_500)..at(3_600)];
        assert_eq!(records.examined_below(&erased[..1]).unwrap(), 4);
        assert_eq!(records.examined_below(&erased).unwrap(), 0);
        assert_eq!(records.proof_cursor().unwrap(), ProofCursor { swept: 1, next: 4, bytes: 5 });
        assert_eq!(records.proof_from(0).unwrap(), Some((3, Bytes::from_static(b"proof"))));
        assert_eq!(records.measured(&[], &secret).unwrap(), [(3, at(3_000)..=at(4_000))]);
        let measured = SealedBatch { chunk: 3, ..lost };
        assert!(records.is_measured_outside(&measured, &erased[..1]).unwrap());
        assert!(!records.is_measured_outside(&measured, &erased).unwrap());
    }
}
