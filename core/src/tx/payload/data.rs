//! Data payload: a reading of a known type in a named stream (docs/spec/transactions.md, "Bytes").
//!
//! Invariant: the bytes of type sealed batch decode as one. The bytes of any other type are
//! unchecked.

use alloc::{
    string::{String, ToString as _},
    vec::Vec,
};
use core::fmt;

use bytes::Bytes;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    digest::{Domain, StreamId, digest},
    market::batch::{Chunk, SealedBatch},
    params::STREAM_BYTES_MAX,
    tx::{ContentType, Reading, reading::check_stream},
};

/// A reading of a known type in a named stream of the issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Data {
    /// The stream.
    pub stream: StreamName,
    /// The format of the bytes.
    pub content_type: ContentType,
    /// The data.
    pub bytes: Bytes,
}

impl Data {
    /// The sealed batch, if the reading is a chunk of a paid stream.
    pub fn sealed_batch(&self) -> Option<SealedBatch> {
        let is_batch = self.content_type == ContentType::SEALED_BATCH;
        is_batch.then(|| SealedBatch::from_bytes(&self.bytes).ok()).flatten()
    }

    /// The batched readings, if this is a batch. The ledger does not check that the bytes match the
    /// type, so decoding may fail.
    pub fn batch(&self) -> Option<Chunk> {
        let is_batch = self.content_type == ContentType::BATCH;
        is_batch.then(|| Chunk::from_bytes(&self.bytes).ok()).flatten()
    }

    /// The same as a borrowed [`Reading`].
    pub(super) fn reading(&self) -> Reading<'_> {
        let Self { stream, content_type, bytes } = self;
        Reading { stream: stream.as_str(), content_type: *content_type, bytes }
    }
}

impl Encode for Data {
    fn encode(&self, out: &mut Vec<u8>) {
        self.reading().put_content(out);
    }
}

impl Decode for Data {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let data = Self {
            stream: StreamName::decode(reader)?,
            content_type: ContentType(reader.u16()?),
            bytes: reader.bytes("content", reader.remaining())?,
        };
        if data.content_type == ContentType::SEALED_BATCH {
            SealedBatch::from_bytes(&data.bytes)?;
        }
        Ok(data)
    }
}

/// The name of a stream: 1 to 64 bytes of UTF-8 without control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamName(String);

impl StreamName {
    /// Parses a stream name.
    pub fn parse(text: &str) -> Result<Self, DecodeError> {
        check_stream(text)?;
        Ok(Self(text.to_string()))
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The stream's id in indexes.
    pub fn id(&self) -> StreamId {
        StreamId(digest(Domain::Stream, self.0.as_bytes()))
    }
}

impl Encode for StreamName {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_text(&self.0, out);
    }
}

impl Decode for StreamName {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::parse(reader.text("stream", STREAM_BYTES_MAX)?)
    }
}

impl fmt::Display for StreamName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
