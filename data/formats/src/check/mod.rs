//! Checks before a reading is posted, for the gateway and for `weft post`.
//!
//! The ledger checks neither content nor times, and cannot take a reading back.
//!
//! Invariant: a reading that passes these checks is decoded with its own type and its own times.

mod content;
mod time;

pub use self::{
    content::{ContentError, check_cbor, check_content, check_json},
    time::{TimeError, TimeUnit, check_time},
};
