//! Notes for the operator of a seller: gaps at the start, and the end of the offer.

use weft_client::host::market::SaleStart;
use weft_core::market::objects::Listing;
use weft_sdk::{
    market::{OFFER_EXPIRED, report_gap},
    text::date,
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
};

pub(super) fn report_start(start: &SaleStart, output: Output) {
    let cause = format!(
        "this directory was restored or replaced, or the node has pruned transactions of this \
         account that may be their batches; the sale continues with chunk {}",
        start.next
    );
    start.gaps.iter().for_each(|gap| report_gap(output.notes(), gap, &cause));
    for offer in &start.other_offers {
        output.note(&format!(
            "warning: your offer {offer} of this stream is listed too; if no seller serves it, end \
             it with `weft market end {offer}`"
        ));
    }
}

/// An expiry is a failure, so that a service manager starts the seller again.
pub(super) fn report_end(
    listing: &Listing,
    has_expired: bool,
    output: Output,
) -> Result<(), Failure> {
    if !has_expired {
        output.note("the offer has ended");
        return Ok(());
    }
    let cause =
        format!("offer {} expired at {}", listing.id, date(listing.offer.expiry.as_millis()));
    Err(Failure::new(Exit::NotFound, cause).with_code(OFFER_EXPIRED).next(
        "run this command again, which lists a new offer with the same chunks; buyers continue \
         there with --from",
    ))
}
