//! Borrowed reading: a data payload in memory of the caller. Only this module defines its encoding.
//!
//! Invariant: no allocation; a reading that passes [`Reading::check`] decodes everywhere.

use crate::{
    codec::{DecodeError, Sink},
    params::{PAYLOAD_BYTES_MAX, STREAM_BYTES_MAX},
};

/// A reading whose parts are borrowed from the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading<'a> {
    /// The stream: 1 to 64 bytes of UTF-8 without control characters.
    pub stream: &'a str,
    /// The format of the bytes.
    pub content_type: ContentType,
    /// The data.
    pub bytes: &'a [u8],
}

impl Reading<'_> {
    /// The payload kind.
    pub const KIND: u8 = 0;
    /// Kind and length before the content of any payload, in bytes.
    pub const FRAME_BYTES: usize = 5;

    /// Length of the content, in bytes, as the proof of work counts it.
    pub const fn content_bytes(&self) -> usize {
        1 + self.stream.len() + 2 + self.bytes.len()
    }

    /// Writes the payload of a body: kind, length, content. The reading must pass [`Self::check`];
    /// a longer one is written with a length that every decoder rejects.
    pub fn put(&self, out: &mut impl Sink) {
        let length = u32::try_from(self.content_bytes()).unwrap_or(u32::MAX);
        out.put(&[Self::KIND]);
        out.put(&length.to_le_bytes());
        self.put_content(out);
    }

    /// Writes the content alone.
    pub(super) fn put_content(&self, out: &mut impl Sink) {
        out.put(&[u8::try_from(self.stream.len()).unwrap_or(u8::MAX)]);
        out.put(self.stream.as_bytes());
        out.put(&self.content_type.0.to_le_bytes());
        out.put(self.bytes);
    }

    /// Rejects readings that no node accepts. Also rejects a sealed batch, since checking its parts
    /// needs an allocator.
    pub fn check(&self) -> Result<(), DecodeError> {
        check_stream(self.stream)?;
        let field = "reading";
        let limit = PAYLOAD_BYTES_MAX;
        let actual = self.content_bytes();
        if actual > limit {
            return Err(DecodeError::TooLong { field, limit, actual });
        }
        if self.content_type == ContentType::SEALED_BATCH {
            let rule = "sealed batches need a host with an allocator";
            return Err(DecodeError::NotCanonical { field: "content type", rule });
        }
        Ok(())
    }
}

/// Rejects invalid stream names.
pub(super) fn check_stream(text: &str) -> Result<(), DecodeError> {
    let broken = |rule| Err(DecodeError::NotCanonical { field: "stream", rule });
    match text.len() {
        0 => return broken("at least one character"),
        1..=STREAM_BYTES_MAX => {}
        actual => {
            let limit = STREAM_BYTES_MAX;
            return Err(DecodeError::TooLong { field: "stream", limit, actual });
        }
    }
    if text.chars().any(char::is_control) {
        return broken("no control characters");
    }
    Ok(())
}

/// Format of a reading. SenML numbers are those of CoAP (RFC 8428 section 12.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContentType(pub u16);

impl ContentType {
    /// Plain UTF-8 text (CoAP content format 0).
    pub const TEXT: Self = Self(0);
    /// Uninterpreted bytes (CoAP content format 42).
    pub const RAW: Self = Self(42);
    /// JSON (CoAP content format 50).
    pub const JSON: Self = Self(50);
    /// CBOR (CoAP content format 60).
    pub const CBOR: Self = Self(60);
    /// SenML in JSON.
    pub const SENML_JSON: Self = Self(110);
    /// SenML in CBOR.
    pub const SENML_CBOR: Self = Self(112);
    /// A chunk of a paid stream: the bytes are a sealed batch (from CoAP's own range for
    /// experiments).
    pub const SEALED_BATCH: Self = Self(65_000);
    /// Readings of one stream under one signature, in plain: the bytes are a
    /// chunk of the market (from the same range).
    pub const BATCH: Self = Self(65_001);
    /// The Merkle root over access receipts of a gateway (docs/spec/private-streams.md).
    pub const ACCESS_RECEIPTS: Self = Self(65_002);
    /// Random bytes at the end of a paid chunk, which keep its root from revealing the readings.
    pub const BLINDING: Self = Self(65_010);

    const NAMES: [(Self, &'static str); 8] = [
        (Self::TEXT, "text"),
        (Self::RAW, "raw"),
        (Self::JSON, "json"),
        (Self::CBOR, "cbor"),
        (Self::SENML_JSON, "senml-json"),
        (Self::SENML_CBOR, "senml-cbor"),
        (Self::SEALED_BATCH, "sealed-batch"),
        (Self::BATCH, "batch"),
    ];

    /// The type with this name in commands.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, known)| *known == name).map(|(kind, _)| *kind)
    }

    /// The name, or `None` for an unnamed number.
    pub fn name(self) -> Option<&'static str> {
        Self::NAMES.iter().find(|(kind, _)| *kind == self).map(|(_, name)| *name)
    }
}
