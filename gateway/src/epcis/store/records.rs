//! Records of the trace store, with their keys and encodings.
//!
//! ```text
//! o | origin 4               -> device 32 | stream | company name
//! k | cursor id 32           -> next chunk 8 | last contact 8
//! r | position 8             -> origin 4 | index in the chunk 2 | reading; also each blinding
//! c | position 8             -> issuer 32 | body 32 | batch 123, at the first reading of a chunk
//! p | position 8             -> proof of that batch, from the genesis on
//! u | origin 4 | position 8  -> nothing, while that batch has no proof
//! b | origin 4 | body 32     -> nothing; the chunk is stored
//! g | origin 4 | chunk 8     -> nothing; the stream has lost chunks before this one
//! t | token hash 32          -> nothing; the owner has used this device token
//! i | ...                       derived from the readings (`index`)
//! ```
//!
//! Positions in keys are big-endian; all other numbers are little-endian.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    params::STREAM_BYTES_MAX,
    time::Time,
    tx::StreamName,
};

pub(super) const ORIGIN: u8 = b'o';
pub(super) const CURSOR: u8 = b'k';
pub(super) const READING: u8 = b'r';
pub(super) const CHUNK: u8 = b'c';
pub(super) const PROOF: u8 = b'p';
pub(super) const UNPROVED: u8 = b'u';
pub(super) const BODY: u8 = b'b';
pub(super) const GAP: u8 = b'g';
pub(super) const TOKEN: u8 = b't';

/// Number of an origin in its store, from 1.
pub(super) type OriginNumber = u32;

/// A stream whose chunks the store keeps: one of the company, or a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) device: Address,
    pub(crate) stream: StreamName,
    /// Name of the device or of the source, which traces show.
    pub(crate) name: String,
}

/// Progress of a reader in a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub(crate) next_chunk: u64,
    /// [`Time::ZERO`] before the first contact.
    pub(crate) contact: Time,
}

/// The batch of a chunk, as its gateway claims to have posted it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PostedBatch {
    pub(crate) issuer: Address,
    pub(crate) body: BodyId,
    pub(crate) batch: SealedBatch,
}

/// A reading with its place.
pub(super) struct StoredReading {
    pub(super) origin: OriginNumber,
    /// Index in the chunk.
    pub(super) item: u16,
    pub(super) reading: Reading,
}

pub(super) fn key(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = vec![kind];
    parts.iter().for_each(|part| key.extend_from_slice(part));
    key
}

pub(super) fn position_key(kind: u8, position: u64) -> Vec<u8> {
    key(kind, &[&position.to_be_bytes()])
}

/// Returns a reader of the fields after the kind.
pub(super) fn key_fields(key: &[u8]) -> Reader<'_> {
    Reader::new(key.get(1..).unwrap_or_default())
}

impl Encode for Origin {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        encode_text(self.stream.as_str(), out);
        encode_text(&self.name, out);
    }
}

impl Decode for Origin {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            device: Address::decode(reader)?,
            stream: StreamName::parse(reader.text("stream", STREAM_BYTES_MAX)?)?,
            name: reader.text("company", STREAM_BYTES_MAX)?.to_owned(),
        })
    }
}

impl Encode for Cursor {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.next_chunk.to_le_bytes());
        out.extend_from_slice(&self.contact.as_millis().to_le_bytes());
    }
}

impl Decode for Cursor {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { next_chunk: reader.u64()?, contact: Time::from_millis(reader.u64()?) })
    }
}

impl Encode for PostedBatch {
    fn encode(&self, out: &mut Vec<u8>) {
        self.issuer.encode(out);
        self.body.encode(out);
        self.batch.encode(out);
    }
}

impl Decode for PostedBatch {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            issuer: Address::decode(reader)?,
            body: BodyId::decode(reader)?,
            batch: SealedBatch::decode(reader)?,
        })
    }
}

impl Encode for StoredReading {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.origin.to_le_bytes());
        out.extend_from_slice(&self.item.to_le_bytes());
        self.reading.encode(out);
    }
}

impl Decode for StoredReading {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { origin: reader.u32()?, item: reader.u16()?, reading: Reading::decode(reader)? })
    }
}
