//! Paid streams for commands and programs: account, directories, trust, and the buyer.

pub(crate) mod context;
mod ended_offer;
mod errors;
pub(crate) mod purchase;
pub(crate) mod trust;

use std::ops::Range;

use serde_json::json;

use crate::output::Output;

/// Code of the failure to open records that another sale or purchase uses.
pub(crate) const DIRECTORY_LOCKED: &str = "locked";

/// Code of the failure to buy a chunk within the spending limit.
pub(crate) const SPENDING_LIMIT: &str = "spending_limit";

/// Code of the failure of a sale whose offer has expired.
pub(crate) const OFFER_EXPIRED: &str = "offer_expired";

/// Reports missing `chunks`. The JSON form of the note has their first and last number.
pub(crate) fn report_gap(output: Output, chunks: &Range<u64>, cause: &str) {
    let (first, last) = (chunks.start, chunks.end.saturating_sub(1));
    let text = format!("gap: chunks {first} to {last} are missing: {cause}");
    output.note_with(&text, &[("gap", json!({ "first": first, "last": last }))]);
}
