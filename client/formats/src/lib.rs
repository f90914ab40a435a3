//! Content formats: decodes text, JSON, CBOR, SenML and batches to named values.
//!
//! Node, gateway and command line use this package, so all show the same values and times
//! (docs/reference/payloads.md).
//!
//! Invariant: decoding never fails and never panics. The ledger does not check content, so bytes
//! that contradict their content type are returned as text or in hexadecimal.
//!
//! ```
//! use weft_core::tx::ContentType;
//!
//! let json = br#"{"engine": {"rpm": 900}}"#;
//! let decoded = weft_formats::decode("truck/7", ContentType::JSON, json, 0);
//! let value = &decoded[0].values[0];
//! assert_eq!((value.name.as_str(), value.value), ("engine.rpm", Some(900.0)));
//! ```

mod cbor;
pub mod check;
mod clock;
mod decimal;
mod decoded;
pub mod foreign;
pub mod history;
mod json;
mod rows;
pub mod senml;
mod value;

use weft_core::{
    time::Time,
    tx::{ContentType, Data},
};

use self::rows::split;
pub use self::{
    clock::{CLOCK_AHEAD_MAX, CommitClock},
    decoded::Decoded,
    rows::RowKey,
    value::NamedValue,
};

/// Maximum number of values of one reading. A reading with more values is one text.
pub const VALUES_MAX: usize = 256;

/// Maximum nesting depth. Deeper JSON objects are texts, and deeper CBOR stays binary.
const DEPTH_MAX: usize = 16;

/// Decodes the content of a body with the times that the device stated. Returns one result per
/// member of a batch and per time of a SenML pack.
pub fn decode(stream: &str, content_type: ContentType, bytes: &[u8], time_ms: u64) -> Vec<Decoded> {
    let time = Time::from_millis(time_ms);
    split(content_type, bytes, time, |time| time, |row| Decoded::new(stream, &row))
}

/// Decodes the content of a final body, and replaces implausible times by the time of the commit.
/// `None` if the result depends on a confirmation time that does not exist yet.
pub fn decode_final(data: &Data, time: Time, clock: CommitClock<'_>) -> Option<Vec<Decoded>> {
    let Data { stream, content_type, bytes } = data;
    clock.apply(|correct| {
        split(*content_type, bytes, time, correct, |row| Decoded::new(stream.as_str(), &row))
    })
}

/// Returns the keys of the results of [`decode_final`], without the cost of their values.
pub fn final_keys(data: &Data, time: Time, clock: CommitClock<'_>) -> Option<Vec<RowKey>> {
    clock.apply(|correct| split(data.content_type, &data.bytes, time, correct, |row| row.key))
}

#[cfg(test)]
mod tests;
