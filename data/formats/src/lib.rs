//! Content formats: decodes text, JSON, CBOR, SenML, forms and line protocol to named values.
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

mod added;
pub mod batch;
mod body_items;
mod c_string;
mod cbor;
pub mod check;
mod clock;
mod decimal;
mod decoded;
mod detect;
pub mod foreign;
pub mod form;
pub mod history;
mod json;
pub mod line_protocol;
pub mod offer;
mod rows;
mod rules;
pub mod senml;
pub mod series;
#[doc(hidden)]
pub mod signed;
pub mod table;
#[doc(hidden)]
pub mod transfer;
pub mod unit;
mod value;

use weft_core::{
    time::Time,
    tx::{ContentType, Data},
};

pub use self::{
    added::ADDED_VALUES_MAX,
    body_items::BodyItems,
    c_string::without_final_nul,
    clock::{CLOCK_AHEAD_MAX, CommitClock},
    decoded::Decoded,
    detect::{detect_content_type, is_json_structure},
    rows::RowKey,
    rules::Rules,
    value::{NamedValue, plain_number},
};

/// Maximum number of values of one reading under [`Rules::V1`]. A reading with more values is one
/// text, to which later rules add at most [`ADDED_VALUES_MAX`] values.
pub const VALUES_MAX: usize = 256;

/// Maximum nesting depth. Deeper JSON is text, and deeper CBOR stays binary.
const DEPTH_MAX: usize = 16;

/// Decodes the content of a body with the times that the device stated. Returns one result per
/// member of a batch, per time of a SenML pack and per point of line protocol.
pub fn decode(stream: &str, content_type: ContentType, bytes: &[u8], time_ms: u64) -> Vec<Decoded> {
    Rules::LATEST.decode(stream, content_type, bytes, time_ms)
}

/// Decodes the content of a final body, and replaces implausible times by the time of the commit.
/// `None` if the result depends on a confirmation time that does not exist yet.
pub fn decode_final(data: &Data, time: Time, clock: CommitClock<'_>) -> Option<Vec<Decoded>> {
    Rules::LATEST.decode_final(data, time, clock)
}

/// Returns the keys of the results of [`decode_final`], without the cost of their values.
pub fn final_keys(data: &Data, time: Time, clock: CommitClock<'_>) -> Option<Vec<RowKey>> {
    Rules::LATEST.final_keys(data, time, clock)
}

#[cfg(test)]
mod tests;
