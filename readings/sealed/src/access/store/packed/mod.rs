//! Packing: the short forms in which a private store keeps its chunks and message numbers on disk.
//!
//! ```text
//! Single  B | stream 68 | sequence / 8 | piece   block of small chunks
//! Single  C | stream 68 | sequence | piece       readings of a larger chunk, beside its head
//! Single  Q | stream 68 | last message           message numbers of consecutive chunks
//! ```
//!
//! A ciphertext does not compress, but sealing is deterministic. So the store keeps the key and the
//! compressed readings, and seals them again for each read. Other chunks, such as those of earlier
//! releases, stay plain records.
//!
//! Invariants: a read returns the bytes that were written. A record has one form, which changes in
//! one batch. Keys and readings are in pieces below 1 KiB, because a purge reaches only those.

mod block;
mod numbers;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use bytes::Bytes;

use self::block::{BLOCK_CHUNKS, Block, SmallChunk};
use super::{chunks::ChunkHead, end_of, index::PIECE_BYTES, numbered, single};
use crate::{
    seal,
    store::{Store, StoreError, Table, WriteBatch},
};

const BLOCK: u8 = b'B';
const CONTENT: u8 = b'C';

/// Length of the key of a stream, in bytes.
const STREAM_BYTES: usize = 68;

/// Maximum length of the ciphertext of a chunk in a block, in bytes. Each chunk rewrites its block.
const SMALL_BYTES_MAX: usize = 1_024;

type StreamKey = [u8; STREAM_BYTES];

/// A store that packs the records of a private store. Writes must not overlap.
///
/// Packed chunks are found by [`Store::read`] only, and message numbers also by
/// [`Store::list_between`] within one stream.
pub(super) struct PackedStore {
    disk: Arc<dyn Store>,
}

/// The content of one block at one moment.
#[derive(Default)]
pub(super) struct SmallChunks {
    block: Block,
    /// The sequences for which the block was read.
    sequences: Range<u64>,
}

/// The stream and the sequence of a chunk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ChunkId {
    stream: StreamKey,
    sequence: u64,
}

/// The writes of one batch to the two records of a chunk. `None` removes a record.
type ChunkWrites = BTreeMap<Table, Option<Bytes>>;

impl PackedStore {
    pub(super) const fn new(disk: Arc<dyn Store>) -> Self {
        Self { disk }
    }

    /// Reads the small chunks among `sequences` that share a block with the first sequence. One
    /// [`Store::read`] for each record would decompress that block sixteen times.
    pub(super) fn small_chunks(
        &self,
        stream: &[u8],
        sequences: Range<u64>,
    ) -> Result<SmallChunks, StoreError> {
        let number = sequences.start / BLOCK_CHUNKS;
        let block = self.read_block(&numbered(&single(BLOCK, stream), number))?;
        let end = (number + 1).saturating_mul(BLOCK_CHUNKS).min(sequences.end);
        Ok(SmallChunks { block, sequences: sequences.start..end })
    }

    /// Adds the writes for the changed `chunks` of the block with this prefix to `writes`.
    fn write_block(
        &self,
        prefix: &[u8],
        chunks: BTreeMap<ChunkId, ChunkWrites>,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        let before = self.read_block(prefix)?;
        let mut block = before.clone();
        for (id, changes) in chunks {
            self.write_chunk(id, changes, &mut block, writes)?;
        }
        if block != before {
            self.replace_pieces(prefix, &block.to_bytes(), writes)?;
        }
        Ok(())
    }

    /// Takes a chunk out of its present form, and gives it the shortest one.
    fn write_chunk(
        &self,
        id: ChunkId,
        mut changes: ChunkWrites,
        block: &mut Block,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        let key = id.key();
        let plain_head = self.disk.read(Table::Chunk, &key)?;
        if let (Some(old), Some(Some(new))) = (&plain_head, changes.get(&Table::Chunk))
            && changes.len() == 1
            && has_same_seal(old, new)
        {
            writes.put(Table::Chunk, &key, new.clone());
            return Ok(());
        }
        let mut value = |table| changes.remove(&table).map_or_else(|| self.read(table, &key), Ok);
        let head = value(Table::Chunk)?;
        let ciphertext = value(Table::Ciphertext)?;

        // Each earlier form goes, or a deleted chunk would keep its key or its readings there.
        block.remove(id.sequence);
        if plain_head.is_some() {
            writes.remove(Table::Chunk, &key);
            self.replace_pieces(&id.content_prefix(), &[], writes)?;
        }
        if self.disk.read(Table::Ciphertext, &key)?.is_some() {
            writes.remove(Table::Ciphertext, &key);
        }

        let sealed = head.as_deref().zip(ciphertext.as_deref());
        let small = sealed.filter(|(_, ciphertext)| ciphertext.len() <= SMALL_BYTES_MAX);
        if let Some(chunk) = small.and_then(|(head, it)| SmallChunk::of(id.sequence, head, it)) {
            block.insert(id.sequence, chunk);
            return Ok(());
        }
        let content = sealed.and_then(|(head, ciphertext)| compress(head, ciphertext));
        if let Some(head) = head {
            writes.put(Table::Chunk, &key, head);
        }
        match (content, ciphertext) {
            (Some(content), _) => put_pieces(&id.content_prefix(), &content, writes),
            (None, Some(ciphertext)) => writes.put(Table::Ciphertext, &key, ciphertext),
            (None, None) => {}
        }
        Ok(())
    }

    /// Makes a record of a chunk that has no plain one.
    fn unpack(&self, table: Table, id: ChunkId) -> Result<Option<Bytes>, StoreError> {
        if table == Table::Ciphertext
            && let Some(head) = self.disk.read(Table::Chunk, &id.key())?
        {
            let content = self.read_pieces(&id.content_prefix())?;
            if content.is_empty() {
                return Ok(None);
            }
            let ChunkHead { batch, key, .. } = ChunkHead::parse(&head)?;
            let chunk = block::decompress(&content, &key)?;
            return Ok(Some(seal::ciphertext_of(&batch, &key, &chunk)));
        }
        let found = self.read_block(&id.block_prefix())?.remove(id.sequence);
        let Some(chunk) = found else { return Ok(None) };
        let (head, ciphertext) = chunk.seal(id.sequence);
        Ok(Some(if table == Table::Chunk { head.to_bytes().into() } else { ciphertext }))
    }

    fn read_block(&self, prefix: &[u8]) -> Result<Block, StoreError> {
        Block::parse(&self.read_pieces(prefix)?)
    }

    /// One list has all pieces, so they belong to the same write.
    fn list_pieces(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.disk.list_between(Table::Single, prefix, &end_of(prefix), usize::MAX)
    }

    fn read_pieces(&self, prefix: &[u8]) -> Result<Vec<u8>, StoreError> {
        let pieces = self.list_pieces(prefix)?;
        Ok(Vec::from_iter(pieces.iter().map(|(_, piece)| &piece[..])).concat())
    }

    fn replace_pieces(
        &self,
        prefix: &[u8],
        content: &[u8],
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        for (key, _) in self.list_pieces(prefix)? {
            writes.remove(Table::Single, &key);
        }
        put_pieces(prefix, content, writes);
        Ok(())
    }
}

impl Store for PackedStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        let mut writes = WriteBatch::default();
        let mut blocks = BTreeMap::<_, BTreeMap<_, ChunkWrites>>::new();
        let mut lists = numbers::ChangedLists::new(&*self.disk);
        for (table, key, value) in batch.iter() {
            if let Some(id) = ChunkId::of(table, key) {
                let chunks = blocks.entry(id.block_prefix()).or_default();
                chunks.entry(id).or_default().insert(table, value.cloned());
            } else if let Some(id) = numbers::MessageKey::of(table, key) {
                lists.set(id, value, &mut writes)?;
            } else if let Some(value) = value {
                writes.put(table, key, value.clone());
            } else {
                writes.remove(table, key);
            }
        }
        lists.finish(&mut writes);
        for (prefix, chunks) in blocks {
            self.write_block(&prefix, chunks, &mut writes)?;
        }
        self.disk.write(&writes)
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if numbers::MessageKey::of(table, key).is_some() {
            let found = self.list_between(table, key, &[key, &[0]].concat(), 1)?.pop();
            return Ok(found.map(|(_, value)| value));
        }
        match (self.disk.read(table, key)?, ChunkId::of(table, key)) {
            (None, Some(id)) => self.unpack(table, id),
            (plain, _) => Ok(plain),
        }
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.disk.list(table, from, limit)
    }

    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        let mut found = self.disk.list_between(table, from, end, limit)?;
        if table == Table::Single {
            found.extend(numbers::list(&*self.disk, from..end, limit)?);
            found.sort_by(|(one, _), (other, _)| one.cmp(other));
            found.dedup_by(|(one, _), (other, _)| one == other);
            found.truncate(limit);
        }
        Ok(found)
    }

    fn reclaim(&self) -> Result<(), StoreError> {
        self.disk.reclaim()
    }

    fn purge(&self) -> Result<bool, StoreError> {
        self.disk.purge()
    }
}

impl SmallChunks {
    pub(super) fn covers(&self, sequence: u64) -> bool {
        self.sequences.contains(&sequence)
    }

    /// Removes a covered chunk, and returns its head and its ciphertext.
    pub(super) fn take(&mut self, sequence: u64) -> Option<(ChunkHead, Bytes)> {
        Some(self.block.remove(sequence)?.seal(sequence))
    }
}

impl ChunkId {
    fn of(table: Table, key: &[u8]) -> Option<Self> {
        if !matches!(table, Table::Chunk | Table::Ciphertext) {
            return None;
        }
        split_numbered(key).map(|(stream, sequence)| Self { stream, sequence })
    }

    fn key(self) -> Vec<u8> {
        numbered(&self.stream, self.sequence)
    }

    fn block_prefix(self) -> Vec<u8> {
        numbered(&single(BLOCK, &self.stream), self.sequence / BLOCK_CHUNKS)
    }

    fn content_prefix(self) -> Vec<u8> {
        single(CONTENT, &self.key())
    }
}

/// Divides a key into its stream and its number.
fn split_numbered(key: &[u8]) -> Option<(StreamKey, u64)> {
    let (stream, number) = key.split_first_chunk()?;
    Some((*stream, u64::from_be_bytes(number.try_into().ok()?)))
}

fn put_pieces(prefix: &[u8], content: &[u8], writes: &mut WriteBatch) {
    for (number, piece) in (0..=u16::MAX).zip(content.chunks(PIECE_BYTES)) {
        writes.put(Table::Single, &[prefix, &number.to_be_bytes()].concat(), piece.to_vec());
    }
}

/// Whether two heads differ at most in their body, as those of a pending and a final chunk do.
fn has_same_seal(one: &[u8], other: &[u8]) -> bool {
    let seal = |head| ChunkHead::parse(head).ok().map(|head| (head.batch, head.key));
    seal(one) == seal(other)
}

/// The compressed readings of a chunk; `None` if the chunk does not open, or if they save less than
/// half. Each purge rewrites all pieces, while a long ciphertext stays in its blob file.
fn compress(head: &[u8], ciphertext: &[u8]) -> Option<Vec<u8>> {
    let ChunkHead { batch, key, .. } = ChunkHead::parse(head).ok()?;
    let content = block::compress(&seal::open(&batch, &key, ciphertext).ok()?, &key);
    (content.len() <= ciphertext.len() / 2).then_some(content)
}
