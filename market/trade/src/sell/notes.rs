//! Notes for the operator of a seller: gaps, the end of the offer, and unclaimed payments.

use weft_core::{
    digest::BodyId,
    market::{batch::Reading, terms::Unit},
    time::Time,
    tx::StreamName,
};
use weft_market::{seller::Revenue, store::RepeatFilter};
use weft_text::{
    Error, ErrorKind, Notes,
    argument::{DIRECTORY, FIRST_CHUNK},
    format::date,
};

use super::{OFFER_EXPIRED, restart::SaleStart, sale::Sale};
use crate::{MarketError, buy::report_gap, ledger::HttpLedger};

pub(super) fn report_start(start: &SaleStart, notes: Notes) {
    let cause = format!(
        "this directory was restored or replaced, or the node has pruned transactions of this \
         account that may be their batches; the sale continues with chunk {}",
        start.next
    );
    start.gaps.iter().for_each(|gap| report_gap(notes, gap, &cause));
    report_warnings(&start.warnings, notes);
    for offer in &start.other_offers {
        notes.note(&format!(
            "warning: your offer {offer} of this stream is listed too; if no seller serves it, end \
             it with `weft market end {offer}`"
        ));
    }
}

pub(super) fn report_warnings(warnings: &[String], notes: Notes) {
    warnings.iter().for_each(|warning| notes.note(&format!("warning: {warning}")));
}

/// Whether `reading` must stay unsold, because buyers have it. The first one gets a note.
pub(super) fn is_repeat(
    filter: &mut RepeatFilter,
    reading: &Reading,
    stream: &StreamName,
    notes: Notes,
) -> Result<bool, MarketError> {
    let is_repeat = filter.is_repeat(reading)?;
    if is_repeat && filter.repeats() == 1 {
        notes.note(&format!(
            "note: the reading of {stream} at {} has come again; such repeats are not sold",
            date(reading.time.as_millis())
        ));
    }
    Ok(is_repeat)
}

/// Names the stored readings that stay unsold, and the remedy.
pub(super) fn report_lost_readings(stream: &StreamName, start: &SaleStart, notes: Notes) {
    let Some(until) = start.lost.until() else { return };
    notes.note(&format!(
        "warning: readings of {stream} up to {} are in chunks that this directory lacks, and are \
         not sold again, so that no customer pays twice; to sell them, start with the earlier \
         directory ({DIRECTORY}), or under another name",
        date(until.as_millis())
    ));
}

/// As [`report_lost_readings`], for the owner of a site, who selects no directory.
pub(super) fn report_lost_at_site(stream: &StreamName, start: &SaleStart, notes: Notes) {
    let Some(until) = start.lost.until() else { return };
    notes.note(&format!(
        "note: the chunks of {stream} that this site has stay on sale; other readings up to {} are \
         not offered, because another seller or the site before a restore may have sold them",
        date(until.as_millis())
    ));
}

/// Explains the blinding of the chunks, or warns of its absence.
pub(super) fn report_blinding(sale: &Sale, notes: Notes) {
    if !sale.is_blinded {
        notes.note(
            "warning: anybody can guess the readings of this older offer from the ledger; change \
             its price to start a blinded offer",
        );
    } else if !sale.is_net() && matches!(sale.listing().offer.unit, Unit::Reading | Unit::Bytes24) {
        notes.note("each chunk ends with 32 random bytes, which buyers pay for as a reading");
    }
}

/// An expiry is a failure, so that a service manager starts the seller again.
pub(super) fn describe_expiry(offer: BodyId, expiry: Time) -> Error {
    let cause = format!("offer {offer} expired at {}", date(expiry.as_millis()));
    Error::new(ErrorKind::NotFound, cause).with_code(OFFER_EXPIRED).next(format!(
        "start the seller again, which lists a new offer with the same chunks; buyers continue \
         there with {FIRST_CHUNK}"
    ))
}

/// Warns of the paid units that a stopped seller has not claimed, and returns their number.
pub(super) async fn report_unclaimed(
    revenue: &[Revenue],
    ledger: &HttpLedger,
    notes: Notes,
) -> u64 {
    let mut unclaimed = 0;
    let mut has_node = true;
    let is_open = |one: &&Revenue| one.worth.is_none() || one.claimed < one.worth;
    for one in revenue.iter().filter(is_open) {
        let shown = if has_node { Some(ledger.node().channel(one.channel).await) } else { None };
        unclaimed += u64::from(match shown {
            Some(Ok(channel)) => one.paid.saturating_sub(channel.claimed),
            // The channel has ended.
            Some(Err(error)) if !error.is_transient() => 0,
            _ => {
                has_node = false;
                one.paid
            }
        });
    }
    if unclaimed > 0 {
        notes.note(&format!(
            "warning: up to {unclaimed} paid units are not claimed; before their channels expire, \
             start the seller again or run `weft market claim`, with the current key"
        ));
    }
    unclaimed
}
