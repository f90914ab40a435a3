//! Data frames of `weft peer`: the input of a request with an id, and the reply.
//!
//! ```text
//! input:  length 1 | id | expiry in ms 4 | data
//! reply:  kind 1, plus 128 for a repeat | output of the program, or the cause as text
//! ```

use weft_api::commands::TEXT_BYTES_MAX;
use weft_core::codec::{DecodeError, Reader, encode_text};

/// Bit of the first byte that marks the reply to an earlier request.
const REPEAT: u8 = 0x80;

/// The id of a request, and the time within which the request must begin.
#[derive(Clone, Debug)]
pub(crate) struct RequestId {
    pub(crate) id: String,
    /// Counts from the start of the connection. With 0, the request only asks for its result.
    pub(crate) expires_ms: u32,
}

/// The kind of a reply. A request without an id gets only the first two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyKind {
    Done,
    Failed,
    /// The program runs or has failed, or the listener does not know the result.
    Open,
    Expired,
}

#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) kind: ReplyKind,
    pub(crate) is_repeat: bool,
    pub(crate) bytes: Vec<u8>,
}

impl RequestId {
    /// Maximum length of the bytes before the data.
    pub(crate) const BYTES_MAX: usize = 1 + TEXT_BYTES_MAX + 4;

    pub(crate) fn prepend(&self, data: &[u8]) -> Vec<u8> {
        let mut input = Vec::new();
        encode_text(&self.id, &mut input);
        [&input, &self.expires_ms.to_le_bytes()[..], data].concat()
    }

    /// Returns the id of an input, and its data.
    pub(crate) fn split(input: &[u8]) -> Result<(Self, &[u8]), DecodeError> {
        let mut reader = Reader::new(input);
        let id = reader.text("id", TEXT_BYTES_MAX)?.to_owned();
        Ok((Self { id, expires_ms: reader.u32()? }, reader.rest()))
    }
}

impl Reply {
    pub(crate) fn new(kind: ReplyKind, bytes: impl Into<Vec<u8>>) -> Self {
        Self { kind, is_repeat: false, bytes: bytes.into() }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let first = self.kind as u8 | if self.is_repeat { REPEAT } else { 0 };
        [&[first], &self.bytes[..]].concat()
    }

    /// An unknown kind counts as a failure.
    pub(crate) fn parse(bytes: &[u8]) -> Self {
        use ReplyKind::{Done, Expired, Failed, Open};
        let (first, rest) = bytes.split_first().unwrap_or((&(Failed as u8), &[]));
        let kind = [Done, Open, Expired].into_iter().find(|kind| *kind as u8 == first & !REPEAT);
        Self { kind: kind.unwrap_or(Failed), is_repeat: first & REPEAT != 0, bytes: rest.to_vec() }
    }
}
