//! Unsigned messages: issuer and sequence of the messages whose signature a chunk lacks.
//!
//! A gateway that changes a reading, or a cut that removes one, ends the signature of its message.
//! Anybody can still attach that message to the ledger, so a reader needs its sequence to count it
//! once. Unlike a signature, a sequence confirms no guess of a reading.

use std::ops::Range;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    market::batch::CHUNK_READINGS_MAX,
};

use super::{MessageCopy, Route};

const MARKER: &[u8] = b"seq1";

/// Length of one encoded [`UnsignedMessage`].
const MESSAGE_BYTES: usize = 44;

/// A message without its signature. Only the gateway vouches for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UnsignedMessage {
    /// The indexes of its readings in the chunk.
    pub(super) items: Range<usize>,
    pub(super) copy: MessageCopy,
}

/// Splits a record into its unsigned messages and its signatures.
pub(super) fn split(record: &[u8]) -> Result<(Vec<UnsignedMessage>, &[u8]), DecodeError> {
    let Some(list) = record.strip_prefix(MARKER) else { return Ok((Vec::new(), record)) };
    let mut reader = Reader::new(list);
    let messages: Vec<UnsignedMessage> = reader.list("unsigned messages", CHUNK_READINGS_MAX)?;
    // Without overlaps, a short record cannot name more readings than a chunk has.
    let bounds = messages.iter().flat_map(|it| [it.items.start, it.items.end]);
    if !bounds.chain([CHUNK_READINGS_MAX]).is_sorted() {
        let rule = "ascending, and within a chunk";
        return Err(DecodeError::NotCanonical { field: "unsigned messages", rule });
    }
    Ok((messages, reader.rest()))
}

/// The start of a record with these `messages`; empty without any.
pub(super) fn encode(messages: &[UnsignedMessage]) -> Vec<u8> {
    if messages.is_empty() {
        return Vec::new();
    }
    let mut bytes = MARKER.to_vec();
    encode_list(messages, &mut bytes);
    bytes
}

/// The length of [`encode`] for `count` messages.
pub(super) const fn encoded_bytes(count: usize) -> usize {
    if count == 0 { 0 } else { MARKER.len() + 2 + count * MESSAGE_BYTES }
}

impl Encode for UnsignedMessage {
    fn encode(&self, out: &mut Vec<u8>) {
        for number in [self.items.start, self.items.len()] {
            u16::try_from(number).unwrap_or(u16::MAX).to_le_bytes().encode(out);
        }
        self.copy.issuer.encode(out);
        self.copy.sequence.to_le_bytes().encode(out);
    }
}

impl Decode for UnsignedMessage {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let first = usize::from(reader.u16()?);
        let items = first..first + usize::from(reader.u16()?);
        let issuer = Address::decode(reader)?;
        let sequence = u64::from_le_bytes(reader.array()?);
        Ok(Self { items, copy: MessageCopy { route: Route::Changed, issuer, sequence } })
    }
}
