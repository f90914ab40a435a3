//! Errors of the journal.

use super::{super::SealError, Geometry};

/// Error of a call of the journal. No error deletes a reading.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JournalError {
    /// The driver failed, or the flash did not keep the written bytes.
    #[error("flash access failed: retry, or replace the part")]
    Flash,
    /// The journal cannot use a flash with these sizes.
    #[error(
        "unsupported flash: {} pages of {} bytes, written in units of {} bytes; use at least 4 \
         pages of 256 bytes to 512 KiB, and a unit that divides 32 bytes",
        .0.pages, .0.page_bytes, .0.write_bytes
    )]
    Geometry(Geometry),
    /// The flash contains a journal with other sizes, or of a later version.
    #[error(
        "the flash contains a journal with other sizes or of a later version: deliver its \
         readings with the earlier firmware, then erase all pages"
    )]
    Format,
    /// The journal has no room before it has delivered readings.
    #[error("the journal is full: deliver its messages, then repeat the call")]
    Full,
    /// The reading is longer than the journal or one page allows.
    #[error("reading too long: {actual} bytes, the limit is {limit}; split it")]
    TooLong {
        /// Longest content for this stream, in bytes.
        limit: usize,
        /// Length of the content, in bytes.
        actual: usize,
    },
    /// The content type is one of Weft's own, such as a batch.
    #[error("content type {0} cannot be part of a batch: use a type below 65000")]
    ContentType(u16),
    /// A time is outside of its range.
    #[error("invalid time {0}: pass ms since 1970, or ms since the start of a counter")]
    Time(u64),
    /// The answer is incomplete, or is no delivery receipt.
    #[error("the answer is no known delivery receipt: send the message again later")]
    Answer,
    /// A payment order has a lower number than the last one, or the number 0.
    #[error("payment order {actual} is too old: the last one is {last}; use a higher number")]
    OrderNumber {
        /// Number of the last sealed order, or 0.
        last: u64,
        /// Number of the refused order.
        actual: u64,
    },
    /// A payment must wait for the registration.
    #[error("the device is not registered: deliver the next message, then repeat the call")]
    Unregistered,
    /// The stream name or the order is invalid, the buffer is too small, or the signer failed.
    #[error(transparent)]
    Seal(#[from] SealError),
}
