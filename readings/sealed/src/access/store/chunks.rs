//! Chunks of private streams: sealed once, readable after their batch is final, and listed.
//!
//! The messages of a chunk stay in the queue of the gateway until the batch is final. After a crash
//! or a body without effect, [`PrivateStore::pending`] returns the chunk that they already have.
//! A **gap** is a run of sequences whose chunks a restore has lost, or an erasure has deleted.
//!
//! Invariants:
//! - Each message is in one chunk.
//! - Each sequence below the length of a stream has a chunk, lies in a gap, or was deleted by age.
//! - No key of a sequence in a gap is released, and the sequence is never used again.

use std::ops::Range;

use tokio::sync::watch;
use weft_core::{
    codec::Encode as _,
    device::AccountRef,
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    tx::StreamName,
};
use weft_formats::signed::Signatures;

use super::{
    Followers, PAGE, PrivateStore, Records,
    deletion::{FIRST, SWEPT, remove_chunk},
    index::{NUMBERS, imported_key},
    numbered, single, split, split_array,
};
use crate::{
    access::blinding::seal_blinded,
    store::{Store as _, StoreError, Table, WriteBatch},
};

pub(super) const STREAM: u8 = b's';
const PENDING: u8 = b'p';
const GAP: u8 = b'g';

/// A stream of a device in one ownership generation. The next owner gets a new, empty stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrivateStream {
    /// The device.
    pub device: AccountRef,
    /// Name of the stream on the ledger.
    pub name: StreamName,
}

/// Stored chunk whose batch is not final yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingChunk {
    /// The batch for the ledger.
    pub batch: SealedBatch,
    /// Numbers of the messages in the chunk, ascending.
    pub messages: Vec<u64>,
}

/// Record of a chunk, without its ciphertext.
pub(super) struct ChunkHead {
    pub(super) batch: SealedBatch,
    pub(super) key: [u8; 32],
    /// Zero while the chunk is pending.
    pub(super) body: BodyId,
}

/// A run of sequences without chunks.
pub(super) struct Gap {
    pub(super) sequences: Range<u64>,
    /// Whether an erasure made the gap. A gap of one sequence can have a remnant.
    pub(super) is_erased: bool,
}

impl PrivateStream {
    pub(super) fn key(&self) -> Vec<u8> {
        [self.device.to_bytes(), self.name.id().to_bytes()].concat()
    }

    pub(super) fn set_length(&self, chunks: u64, writes: &mut WriteBatch) {
        let value = [&chunks.to_le_bytes(), self.name.as_str().as_bytes()].concat();
        writes.put(Table::Single, &single(STREAM, &self.key()), value);
    }
}

impl ChunkHead {
    pub(super) fn put(&self, stream: &[u8], writes: &mut WriteBatch) {
        writes.put(Table::Chunk, &numbered(stream, self.batch.chunk), self.to_bytes());
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        [self.batch.to_bytes(), self.key.to_vec(), self.body.to_bytes()].concat()
    }

    pub(super) fn parse(value: &[u8]) -> Result<Self, StoreError> {
        let what = "a private chunk";
        let (batch, rest) = split(value, what)?;
        let (key, rest) = split_array(rest, what)?;
        Ok(Self { batch, key, body: split(rest, what)?.0 })
    }
}

impl Gap {
    pub(super) fn put(&self, stream: &[u8], writes: &mut WriteBatch) {
        let Range { start, end } = self.sequences;
        let mut value = [start, end].map(u64::to_le_bytes).concat();
        value.extend(self.is_erased.then_some(1));
        writes.put(Table::Single, &numbered(&single(GAP, stream), end - 1), value);
    }
}

impl PrivateStore {
    /// Seals and stores the next chunk of a stream. `readings` have the ascending numbers of their
    /// messages, none of which is [pending](Self::pending). Calls for one stream must not overlap.
    ///
    /// # Panics
    /// If there are no readings, or if they do not leave 256 bytes of a chunk free.
    pub async fn seal(
        &self,
        stream: &PrivateStream,
        readings: Vec<(u64, Reading)>,
    ) -> Result<PendingChunk, StoreError> {
        self.seal_signed(stream, readings, &Signatures::default()).await
    }

    /// Like [`Self::seal`]. The `signatures` of a sensor leave and end with the key of the chunk.
    pub async fn seal_signed(
        &self,
        stream: &PrivateStream,
        readings: Vec<(u64, Reading)>,
        signatures: &Signatures,
    ) -> Result<PendingChunk, StoreError> {
        self.append_chunk(stream, readings, signatures, |_| WriteBatch::default()).await
    }

    /// Like [`Self::seal`], for the imported readings of one message. No follower gets them,
    /// because [`Self::visit_messages`] omits the chunk.
    pub async fn seal_history(
        &self,
        stream: &PrivateStream,
        message: u64,
        readings: Vec<Reading>,
    ) -> Result<PendingChunk, StoreError> {
        let readings = readings.into_iter().map(|reading| (message, reading)).collect();
        let without_numbers = |sequence| {
            let mut writes = WriteBatch::default();
            let key = numbered(&single(NUMBERS, &stream.key()), message);
            writes.put(Table::Single, &key, encode_pending(sequence, &[]));
            writes.put(Table::Single, &imported_key(&stream.key(), sequence), Vec::new());
            writes
        };
        self.seal_with(stream, readings, without_numbers).await
    }

    /// Like [`Self::seal`]. `more` returns further writes for the sequence of the chunk.
    pub(super) async fn seal_with(
        &self,
        stream: &PrivateStream,
        readings: Vec<(u64, Reading)>,
        more: impl FnOnce(u64) -> WriteBatch,
    ) -> Result<PendingChunk, StoreError> {
        self.append_chunk(stream, readings, &Signatures::default(), more).await
    }

    async fn append_chunk(
        &self,
        stream: &PrivateStream,
        readings: Vec<(u64, Reading)>,
        signatures: &Signatures,
        more: impl FnOnce(u64) -> WriteBatch,
    ) -> Result<PendingChunk, StoreError> {
        let _erasing = self.erasing.read().await;
        let key = stream.key();
        let sequence = self.length(stream).await?;
        let (mut messages, readings): (Vec<_>, _) = readings.into_iter().unzip();
        messages.dedup();
        let last = *messages.last().expect("a chunk has a reading");
        let (sealed, chunk_key) =
            seal_blinded(sequence, readings, signatures).expect("the readings fit");
        let numbers = encode_pending(sequence, &messages);
        let head = ChunkHead { batch: sealed.batch, key: chunk_key, body: BodyId::ZERO };
        let mut writes = more(sequence);
        stream.set_length(sequence + 1, &mut writes);
        writes.put(Table::Single, &numbered(&single(PENDING, &key), last), numbers);
        writes.put(Table::Ciphertext, &numbered(&key, sequence), sealed.ciphertext);
        head.put(&key, &mut writes);
        self.writer.write(writes).await?;
        Ok(PendingChunk { batch: head.batch, messages })
    }

    /// Returns the pending chunk that contains `message`.
    pub async fn pending(
        &self,
        stream: &PrivateStream,
        message: u64,
    ) -> Result<Option<PendingChunk>, StoreError> {
        let key = stream.key();
        let found = self.records.query(move |records| records.pending(&key, message)).await?;
        Ok(found.map(|(head, messages)| PendingChunk { batch: head.batch, messages }))
    }

    /// Makes the chunk of `message` readable, because its batch took effect in `body`. Idempotent.
    pub async fn finish(
        &self,
        stream: &PrivateStream,
        message: u64,
        body: BodyId,
    ) -> Result<(), StoreError> {
        let key = stream.key();
        let found = self.records.query(move |records| records.pending(&key, message)).await?;
        let Some((head, messages)) = found else { return Ok(()) };
        let key = stream.key();
        let last = messages.last().copied().unwrap_or(message);
        let mut writes = WriteBatch::default();
        let numbers_key = numbered(&single(NUMBERS, &key), last);
        let own = numbers_key.clone();
        let stored = self.records.query(move |records| records.0.read(Table::Single, &own)).await?;
        let is_history = stored.is_some_and(|it| it == encode_pending(head.batch.chunk, &[]));
        if *stream != PrivateStream::fleet() && !is_history {
            writes.put(Table::Single, &numbers_key, encode_pending(head.batch.chunk, &messages));
        }
        ChunkHead { body, ..head }.put(&key, &mut writes);
        writes.remove(Table::Single, &numbered(&single(PENDING, &key), last));
        self.writer.write(writes).await?;
        self.notify(&key);
        Ok(())
    }

    pub(super) fn notify(&self, stream: &[u8]) {
        for followers in [&self.followers, &self.copiers] {
            let followers = followers.lock();
            followers.get(stream).into_iter().for_each(|followers| followers.send_replace(()));
        }
    }

    /// Returns all streams that have chunks.
    pub async fn streams(&self) -> Result<Vec<PrivateStream>, StoreError> {
        let found = self.records.query(|records| records.all(STREAM)).await?;
        found.iter().map(|(key, value)| decode_stream(key, value)).collect()
    }

    /// Deletes all chunks and keys of a stream. Returns false if a chunk is pending: acknowledged
    /// readings are posted first.
    ///
    /// The index goes first, because it has the values too. The chunks go from the newest on, and
    /// the record of the stream last. So after a crash, the stream is still listed for a next call.
    pub async fn erase(&self, stream: &PrivateStream) -> Result<bool, StoreError> {
        loop {
            let _erasing = self.erasing.write().await;
            let _rewriting = self.rewriting.write().await;
            let key = stream.key();
            let pending = single(PENDING, &stream.key());
            if self.records.query(move |records| records.first_from(&pending, 0)).await?.is_some() {
                return Ok(false);
            }
            let own = key.clone();
            let index = self.records.query(move |records| records.index_removal(&own)).await?;
            if !index.is_empty() {
                self.writer.write(index).await?;
                continue;
            }
            let length = self.length(stream).await?;
            let own = key.clone();
            let last = length.saturating_sub(1);
            let gap = self.records.query(move |records| records.gap_around(&own, last)).await?;
            let end = gap.map_or(length, |gap| gap.sequences.start);
            let first = self.first(stream).await?;
            let rest = end.saturating_sub(PAGE as u64);
            let mut writes = WriteBatch::default();
            for sequence in rest..end {
                writes.remove(Table::Chunk, &numbered(&key, sequence));
                writes.remove(Table::Ciphertext, &numbered(&key, sequence));
            }
            if rest <= first {
                for kind in [STREAM, FIRST, SWEPT] {
                    writes.remove(Table::Single, &single(kind, &key));
                }
                let writes = self.records.query(move |records| records.remove_gaps(&key, writes));
                return self.writer.write(writes.await?).await.map(|()| true);
            }
            stream.set_length(rest, &mut writes);
            self.writer.write(writes).await?;
        }
    }

    /// Returns the sequence of the next chunk of a stream.
    pub async fn length(&self, stream: &PrivateStream) -> Result<u64, StoreError> {
        let key = single(STREAM, &stream.key());
        self.records.query(move |records| records.counter(&key)).await
    }

    /// The number of receivers of [`Self::follow`] for `stream`.
    pub fn follower_count(&self, stream: &PrivateStream) -> usize {
        let followers = self.followers.lock();
        followers.get(&stream.key()).map_or(0, watch::Sender::receiver_count)
    }

    /// Notifies of each chunk of `stream` that becomes readable.
    pub fn follow(&self, stream: &PrivateStream) -> watch::Receiver<()> {
        subscribe(&self.followers, stream)
    }

    /// As [`Self::follow`], but [`Self::follower_count`] omits the receiver.
    pub(in crate::access) fn follow_for_copy(&self, stream: &PrivateStream) -> watch::Receiver<()> {
        subscribe(&self.copiers, stream)
    }

    /// Makes `next` the lowest sequence of the next chunk. Returns the skipped sequences. The call
    /// must not overlap with [`Self::seal`] for the same stream.
    pub async fn skip_to(
        &self,
        stream: &PrivateStream,
        next: u64,
    ) -> Result<Range<u64>, StoreError> {
        let _erasing = self.erasing.read().await;
        let gap = self.length(stream).await?..next;
        if !gap.is_empty() {
            let mut writes = WriteBatch::default();
            Gap { sequences: gap.clone(), is_erased: false }.put(&stream.key(), &mut writes);
            stream.set_length(next, &mut writes);
            self.writer.write(writes).await?;
            self.notify(&stream.key());
        }
        Ok(gap)
    }

    /// Returns the first sequence from `sequence` on that is neither deleted nor in a gap.
    pub async fn next_kept(
        &self,
        stream: &PrivateStream,
        sequence: u64,
    ) -> Result<u64, StoreError> {
        let key = stream.key();
        let mut next = self.first(stream).await?.max(sequence);
        let read = move |records: &Records| {
            while let Some(gap) = records.gap_around(&key, next)? {
                next = gap.sequences.end;
            }
            Ok(next)
        };
        self.records.query(read).await
    }

    /// Returns the runs of sequences that a restore has lost, and that end after `first`.
    pub async fn lost(
        &self,
        stream: &PrivateStream,
        first: u64,
    ) -> Result<Vec<Range<u64>>, StoreError> {
        let key = stream.key();
        let read = move |records: &Records| {
            let mut lost = Vec::<Range<u64>>::new();
            let mut next = first;
            while let Some(gap) = records.gap_from(&key, next)? {
                next = gap.sequences.end;
                if gap.is_erased {
                    continue;
                }
                match lost.last_mut() {
                    Some(run) if run.end == gap.sequences.start => run.end = next,
                    _ => lost.push(gap.sequences),
                }
            }
            Ok(lost)
        };
        self.records.query(read).await
    }

    /// Returns the number of the first message of each pending chunk.
    pub async fn pending_messages(&self) -> Result<Vec<u64>, StoreError> {
        let pending = self.records.query(|records| records.all(PENDING)).await?;
        let first = |(_, value): &(_, bytes::Bytes)| Ok(parse_pending(value)?.1.first().copied());
        pending.iter().filter_map(|record| first(record).transpose()).collect()
    }

    /// Turns each pending chunk that begins with one of `messages` into a gap. Without its messages
    /// a chunk never becomes final, and readers would wait for that chunk for ever.
    pub async fn abandon(&self, messages: &[u64]) -> Result<(), StoreError> {
        let mut writes = WriteBatch::default();
        for (key, value) in self.records.query(|records| records.all(PENDING)).await? {
            let (sequence, own) = parse_pending(&value)?;
            if let Some((stream, _)) = key.split_last_chunk::<8>()
                && own.first().is_some_and(|first| messages.contains(first))
            {
                writes.remove(Table::Single, &single(PENDING, &key));
                writes.remove(Table::Chunk, &numbered(stream, sequence));
                writes.remove(Table::Ciphertext, &numbered(stream, sequence));
                Gap { sequences: sequence..sequence + 1, is_erased: false }
                    .put(stream, &mut writes);
            }
        }
        self.writer.write(writes).await
    }

    /// Returns one stream of the device that follows `after`, or of the first device. Each
    /// generation counts as a device.
    pub async fn next_device(
        &self,
        after: Option<AccountRef>,
    ) -> Result<Option<PrivateStream>, StoreError> {
        // Above each stream id, which has 32 bytes.
        let from = after.map(|device| [device.to_bytes(), vec![u8::MAX; 33]].concat());
        Ok(self.streams_from(&from.unwrap_or_default(), 1).await?.pop())
    }

    /// Returns the next streams of `device`. An empty page ends the list.
    pub async fn streams_of(
        &self,
        device: AccountRef,
        after: Option<&PrivateStream>,
    ) -> Result<Vec<PrivateStream>, StoreError> {
        let from = after.map_or_else(|| device.to_bytes(), |last| [last.key(), vec![0]].concat());
        let mut page = self.streams_from(&from, PAGE).await?;
        page.retain(|stream| stream.device == device);
        Ok(page)
    }

    async fn streams_from(
        &self,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<PrivateStream>, StoreError> {
        let from = single(STREAM, from);
        let found = self.records.query(move |all| all.0.list(Table::Single, &from, limit)).await?;
        let streams = found.iter().map_while(|(key, value)| {
            key.strip_prefix(&[STREAM]).map(|key| decode_stream(key, value))
        });
        streams.collect()
    }
}

impl Records {
    pub(super) fn head(
        &self,
        stream: &[u8],
        sequence: u64,
    ) -> Result<Option<ChunkHead>, StoreError> {
        let found = self.0.read(Table::Chunk, &numbered(stream, sequence))?;
        found.as_deref().map(ChunkHead::parse).transpose()
    }

    /// Whether the chunk is stored and its batch is final.
    pub(super) fn is_final(&self, stream: &[u8], sequence: u64) -> Result<bool, StoreError> {
        Ok(self.head(stream, sequence)?.is_some_and(|head| !head.body.is_zero()))
    }

    fn pending(
        &self,
        stream: &[u8],
        message: u64,
    ) -> Result<Option<(ChunkHead, Vec<u64>)>, StoreError> {
        let what = "a pending chunk";
        let found = self.first_from(&single(PENDING, stream), message)?;
        let Some(value) = found else { return Ok(None) };
        let (sequence, messages) = parse_pending(&value)?;
        if !messages.contains(&message) {
            return Ok(None);
        }
        let head = self.head(stream, sequence)?;
        Ok(Some((head.ok_or(StoreError::Damaged { what })?, messages)))
    }

    /// Returns the gap that contains `sequence`.
    pub(super) fn gap_around(
        &self,
        stream: &[u8],
        sequence: u64,
    ) -> Result<Option<Gap>, StoreError> {
        Ok(self.gap_from(stream, sequence)?.filter(|gap| gap.sequences.contains(&sequence)))
    }

    /// Adds the removal of all gaps and remnants of a stream to `writes`.
    fn remove_gaps(&self, stream: &[u8], mut writes: WriteBatch) -> Result<WriteBatch, StoreError> {
        let mut next = 0;
        while let Some(gap) = self.gap_from(stream, next)? {
            next = gap.sequences.end;
            remove_gap(stream, next, &mut writes);
            remove_chunk(stream, next - 1, &mut writes);
        }
        Ok(writes)
    }

    /// Returns the first gap that ends after `sequence`.
    fn gap_from(&self, stream: &[u8], sequence: u64) -> Result<Option<Gap>, StoreError> {
        let Some(value) = self.first_from(&single(GAP, stream), sequence)? else { return Ok(None) };
        let (start, rest) = split_array(&value, "a gap")?;
        let (end, rest) = split_array(rest, "a gap")?;
        let sequences = u64::from_le_bytes(start)..u64::from_le_bytes(end);
        Ok(Some(Gap { sequences, is_erased: !rest.is_empty() }))
    }
}

fn subscribe(followers: &Followers, stream: &PrivateStream) -> watch::Receiver<()> {
    let mut followers = followers.lock();
    followers.retain(|_, sender| !sender.is_closed());
    followers.entry(stream.key()).or_insert_with(|| watch::channel(()).0).subscribe()
}

pub(super) fn encode_pending(sequence: u64, messages: &[u64]) -> Vec<u8> {
    [sequence].iter().chain(messages).copied().flat_map(u64::to_le_bytes).collect()
}

/// Decodes the sequence and the messages of a pending chunk.
pub(super) fn parse_pending(value: &[u8]) -> Result<(u64, Vec<u64>), StoreError> {
    let (sequence, rest) = split_array(value, "a pending chunk")?;
    let messages = rest.as_chunks().0.iter().copied().map(u64::from_le_bytes);
    Ok((u64::from_le_bytes(sequence), messages.collect()))
}

/// Adds the removal of the gap that ends before the sequence `end` to `writes`.
pub(super) fn remove_gap(stream: &[u8], end: u64, writes: &mut WriteBatch) {
    writes.remove(Table::Single, &numbered(&single(GAP, stream), end - 1));
}

/// Decodes the record of a stream. `key` is without its kind.
fn decode_stream(key: &[u8], value: &[u8]) -> Result<PrivateStream, StoreError> {
    let what = "a private stream";
    let name = str::from_utf8(split_array::<8>(value, what)?.1).ok();
    let name = name.and_then(|name| StreamName::parse(name).ok());
    Ok(PrivateStream {
        device: split(key, what)?.0,
        name: name.ok_or(StoreError::Damaged { what })?,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weft_core::{address::Address, digest::KeyId};

    use super::*;
    use crate::store::MemoryStore;

    #[tokio::test]
    async fn pages_have_each_stream_once_under_its_device() {
        let (records, mut writes) = (Arc::new(MemoryStore::default()), WriteBatch::default());
        for (generation, count) in [(1, 2), (2, PAGE + 1), (3, 1)] {
            let device = AccountRef { address: Address::of(KeyId([7; 32])), generation };
            for number in 0..count {
                let name = StreamName::parse(&format!("d/{number}")).unwrap();
                let value = [&[0; 8], name.as_str().as_bytes()].concat();
                let key = single(STREAM, &PrivateStream { device, name }.key());
                writes.put(Table::Single, &key, value);
            }
        }
        writes.put(Table::Single, &[STREAM + 1], vec![0]);
        records.write(&writes).unwrap();
        let (store, mut pages, mut device) = (PrivateStore::open(records), Vec::new(), None);
        while let Some(first) = store.next_device(device).await.unwrap() {
            device = Some(first.device);
            let mut page = store.streams_of(first.device, None).await.unwrap();
            while !page.is_empty() {
                pages.push(page.clone());
                page = store.streams_of(first.device, page.last()).await.unwrap();
            }
        }
        assert_eq!(Vec::from_iter(pages.iter().map(Vec::len)), [2, PAGE, 1, 1]);
        assert_eq!(pages.concat(), store.streams().await.unwrap());
    }
}
