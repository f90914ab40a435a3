//! End of an offer, for its buyer: names the chunk at which a new offer of the stream continues.

use weft_core::digest::BodyId;
use weft_market::store::BuyerRecords;
use weft_text::{Error, Notes, argument::FIRST_CHUNK};

use super::report_gap;
use crate::MarketError;

/// The failure of a purchase whose `offer` is not listed. Reports its position and its last gaps.
pub(super) fn describe_ended_offer(records: &BuyerRecords, offer: BodyId, notes: Notes) -> Error {
    let failure = Error::from(MarketError::NoOffer);
    let (Ok(Some(position)), Ok(missing)) = (records.position(&offer), records.missing(&offer))
    else {
        return failure;
    };
    for gap in missing.ranges() {
        report_gap(notes, gap, "the offer has ended before they were recorded as received");
    }
    // A period moves the position, but the live purchase continues at its own place.
    let next = match records.kept_position(&offer) {
        Ok(Some(Some(kept))) => records.first_unbought(&offer, kept).unwrap_or(kept),
        _ => position.next,
    };
    notes.note_with(
        &format!(
            "the offer has ended or expired before chunk {next}; `weft balance` shows when the \
             deposit returns"
        ),
        &[("next_chunk", next.into())],
    );
    failure.next(format!(
        "find the seller's new offer with `weft market list`, and buy it with {FIRST_CHUNK} {next}"
    ))
}
