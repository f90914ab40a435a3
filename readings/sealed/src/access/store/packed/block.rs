//! Blocks: the keys, bodies and compressed readings of chunks, from which all else is derived.
//!
//! ```text
//! block     count | for each chunk: sequence % 8, level 1, key 32, body 32
//!           | in DEFLATE: the readings of each chunk
//! readings  is the blinding derived 1 | count | steps of the times | content types | lengths
//!           | contents
//! ```
//!
//! Numbers without a width are varints. A derived blinding is not among the readings.

use std::{
    collections::BTreeMap,
    io::{Read as _, Write as _},
};

use bytes::Bytes;
use flate2::{Compression, bufread::DeflateDecoder, write::DeflateEncoder};
use weft_core::{
    codec::{Decode as _, DecodeError, Encode as _, Reader, Varint},
    digest::BodyId,
    market::batch::{CHUNK_BYTES_MAX, Chunk, Reading, SealLevel},
    time::Time,
    tx::ContentType,
};

use super::ChunkHead;
use crate::{access::blinding::blinding_of, seal, store::StoreError};

/// Number of consecutive sequences that share a block.
pub(super) const BLOCK_CHUNKS: u64 = 8;

/// Maximum length of decompressed readings, in bytes. Only damage gives more.
const READINGS_BYTES_MAX: u64 = 2 * CHUNK_BYTES_MAX as u64;

const DAMAGED: StoreError = StoreError::Damaged { what: "a private chunk" };

/// Small chunks by the remainder of their sequence.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Block(BTreeMap<u64, SmallChunk>);

/// All that determines the head and the ciphertext of a chunk, beside its sequence.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct SmallChunk {
    level: SealLevel,
    key: [u8; 32],
    body: BodyId,
    chunk: Chunk,
}

impl SmallChunk {
    /// Opens a chunk. `None` unless [`Self::seal`] gives exactly these records again.
    pub(super) fn of(sequence: u64, head: &[u8], ciphertext: &[u8]) -> Option<Self> {
        let ChunkHead { batch, key, body } = ChunkHead::parse(head).ok()?;
        let chunk = seal::open(&batch, &key, ciphertext).ok()?;
        let small = Self { level: batch.level, key, body, chunk };
        let (new_head, new_ciphertext) = small.seal(sequence);
        (new_head.to_bytes() == head && new_ciphertext == ciphertext).then_some(small)
    }

    /// Returns the head and the ciphertext.
    pub(super) fn seal(&self, sequence: u64) -> (ChunkHead, Bytes) {
        let sealed = seal::seal_with_key(&self.key, sequence, self.level, &self.chunk);
        (ChunkHead { batch: sealed.batch, key: self.key, body: self.body }, sealed.ciphertext)
    }
}

impl Block {
    pub(super) fn insert(&mut self, sequence: u64, chunk: SmallChunk) {
        self.0.insert(sequence % BLOCK_CHUNKS, chunk);
    }

    pub(super) fn remove(&mut self, sequence: u64) -> Option<SmallChunk> {
        self.0.remove(&(sequence % BLOCK_CHUNKS))
    }

    /// An empty block has no bytes.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let mut bytes = Varint(self.0.len() as u64).to_bytes();
        let mut readings = Vec::new();
        for (offset, SmallChunk { level, key, body, chunk }) in &self.0 {
            Varint(*offset).encode(&mut bytes);
            bytes.push(level.tag());
            bytes.extend_from_slice(key);
            body.encode(&mut bytes);
            encode_readings(chunk, key, &mut readings);
        }
        deflate(&readings, bytes)
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Self, StoreError> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        Self::decode(Reader::new(bytes)).ok_or(DAMAGED)
    }

    fn decode(mut reader: Reader<'_>) -> Option<Self> {
        let mut heads = Vec::new();
        for _ in 0..reader.u8().ok()? {
            let offset: u64 = Varint::read(&mut reader).ok()?;
            let tag = reader.u8().ok()?;
            let level = SealLevel::ALL.into_iter().find(|level| level.tag() == tag)?;
            heads.push((offset, level, reader.array().ok()?, BodyId::decode(&mut reader).ok()?));
        }
        let readings = inflate(reader.rest())?;
        let mut reader = Reader::new(&readings);
        let mut chunks = BTreeMap::new();
        for (offset, level, key, body) in heads {
            let chunk = decode_readings(&mut reader, &key).ok()?;
            chunks.insert(offset, SmallChunk { level, key, body, chunk });
        }
        Some(Self(chunks))
    }
}

/// The readings of one chunk with this key, in DEFLATE.
pub(super) fn compress(chunk: &Chunk, key: &[u8; 32]) -> Vec<u8> {
    let mut readings = Vec::new();
    encode_readings(chunk, key, &mut readings);
    deflate(&readings, Vec::new())
}

/// Reads the result of [`compress`].
pub(super) fn decompress(bytes: &[u8], key: &[u8; 32]) -> Result<Chunk, StoreError> {
    let readings = inflate(bytes).ok_or(DAMAGED)?;
    decode_readings(&mut Reader::new(&readings), key).map_err(|_| DAMAGED)
}

/// Writes column by column, because equal steps and lengths then compress to almost nothing.
fn encode_readings(chunk: &Chunk, key: &[u8; 32], out: &mut Vec<u8>) {
    let mut readings = chunk.readings();
    let is_blinding_derived =
        matches!(readings, [.., last, blinding] if *blinding == blinding_of(key, last.time));
    if is_blinding_derived {
        readings.split_off_last();
    }
    out.push(is_blinding_derived.into());
    Varint(readings.len() as u64).encode(out);
    let mut previous = 0;
    for reading in readings {
        Varint::step(previous, reading.time.as_millis()).encode(out);
        previous = reading.time.as_millis();
    }
    readings.iter().for_each(|reading| Varint(reading.content_type.0.into()).encode(out));
    readings.iter().for_each(|reading| Varint(reading.bytes.len() as u64).encode(out));
    readings.iter().for_each(|reading| out.extend_from_slice(&reading.bytes));
}

fn decode_readings(reader: &mut Reader<'_>, key: &[u8; 32]) -> Result<Chunk, DecodeError> {
    let is_blinding_derived = reader.flag()?;
    let mut readings = Vec::new();
    let mut time = Time::ZERO;
    for _ in 0..Varint::read::<u16>(reader)? {
        time = Time::from_millis(Varint::decode(reader)?.after(time.as_millis()));
        readings.push(Reading { time, content_type: ContentType::RAW, bytes: Vec::new() });
    }
    for reading in &mut readings {
        reading.content_type = ContentType(Varint::read(reader)?);
    }
    let lengths = readings.iter().map(|_| Varint::read(reader));
    let lengths: Vec<usize> = lengths.collect::<Result<_, _>>()?;
    for (reading, length) in readings.iter_mut().zip(lengths) {
        reading.bytes = reader.take("reading", length)?.to_vec();
    }
    if is_blinding_derived {
        readings.push(blinding_of(key, time));
    }
    Chunk::new(readings)
}

/// Appends `bytes` in DEFLATE to `out`.
fn deflate(bytes: &[u8], out: Vec<u8>) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(out, Compression::default());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("memory accepts all bytes")
}

fn inflate(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(4 * bytes.len());
    DeflateDecoder::new(bytes).take(READINGS_BYTES_MAX).read_to_end(&mut out).ok()?;
    Some(out)
}
