//! Events of one ordered transaction: `committed` with its outcome, `readings` with its content.

use weft_api::{Committed, FinalReadings};
use weft_core::{outcome::Outcome, tx::BodyReading};
use weft_formats::{BodyItems, CommitClock, decode_final};

use super::commits::{CommitEvents, OrderedTx};
use crate::{api::views::tx_status::describe_outcome, pipeline::indexer::confirmation_time};

/// The events of a transaction with their numbers. A subscriber that can follow a reading gets
/// the ids of that reading, also for a member.
pub(super) fn committed(events: &CommitEvents<'_>, tx: &OrderedTx<'_>) -> Vec<(u32, Committed)> {
    let CommitEvents { store, filter, kinds, network, protocol, .. } = *events;
    let OrderedTx { record, leaf, .. } = *tx;
    let body = tx.body.as_ref();
    if !body.map_or(filter.takes_all(), |body| filter.passes(store, leaf, body, record.time)) {
        return Vec::new();
    }
    let shown = if filter.takes_all() { None } else { body };
    let event = |member: Option<u16>| {
        let number = tx.number_of(member);
        let event = Committed {
            commit: record.index.0,
            leaf: if kinds.attached && !protocol.knows_bundles() { number } else { tx.index },
            time: record.time.as_millis(),
            id: leaf.tx.member(member),
            body: leaf.body.member(member),
            outcome: describe_outcome(leaf.outcome),
            issuer: shown.map(|body| body.issuer.text(network)),
            sequence: shown.map(|body| body.sequence.0),
        };
        (number, event)
    };
    let follows_readings = kinds.attached || !filter.takes_all_payloads();
    match body.filter(|body| follows_readings && body.payload.has_readings()) {
        Some(body) => {
            let selected =
                body.readings().filter(|one| filter.selects(body, one, Some(record.time)));
            selected.map(|reading| event(reading.member)).collect()
        }
        None => vec![event(None)],
    }
}

/// The selected readings of an applied transaction, with the numbers of their events.
pub(super) fn readings(events: &CommitEvents<'_>, tx: &OrderedTx<'_>) -> Vec<(u32, FinalReadings)> {
    let CommitEvents { store, filter, network, protocol, .. } = *events;
    let OrderedTx { record, leaf, .. } = *tx;
    let Some(body) = &tx.body else { return Vec::new() };
    if leaf.outcome != Outcome::Applied || !filter.matches(body, Some(record.time)) {
        return Vec::new();
    }
    // Only the newest commits lack a confirmation time, which will be about the present time.
    let confirmed = || Some(confirmation_time(store, record).unwrap_or(events.now));
    let clock = CommitClock { committed: record.time, confirmed: &confirmed };
    let event = |(first_item, reading): (u16, BodyReading<'_>)| {
        let mut decoded = decode_final(reading.data, reading.time, clock)?;
        decoded.iter_mut().for_each(|row| row.item += first_item);
        let number = tx.number_of(reading.member);
        let index = if protocol.knows_bundles() { tx.index } else { number };
        let mut event = FinalReadings::new(record, index, leaf, body, &reading, decoded, network);
        event.number = (number != index).then_some(number);
        Some((number, event))
    };
    let items = BodyItems::new(body.clone());
    let selected = items.readings().filter(|(_, one)| filter.selects(body, one, Some(record.time)));
    selected.filter_map(event).collect()
}
