//! Event `readings`: the decoded content of a transaction that took effect.

use serde::Serialize;
use weft_core::{outcome::Outcome, tx::BodyReading};
use weft_formats::{BodyItems, CommitClock, Decoded, decode_final};

use super::commits::{CommitEvents, OrderedTx};
use crate::pipeline::indexer::confirmation_time;

/// Final readings of one transaction, or of one member of a bundle.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct ReadingsEvent {
    /// Index of the commit.
    commit: u64,
    /// Index of the transaction in the commit.
    leaf: u32,
    /// The index if each member of a bundle counts as a transaction, as it does in event ids.
    /// Missing if it equals `leaf`.
    #[serde(skip_serializing_if = "Option::is_none")]
    number: Option<u32>,
    /// Ledger time of the commit, in ms since the Unix epoch.
    committed: u64,
    /// Stream name.
    stream: String,
    /// Address of the issuer.
    issuer: String,
    /// Transaction id.
    id: String,
    /// Body id.
    body: String,
    /// Sequence of the body.
    sequence: u64,
    /// The readings, with the times that a query by time returns.
    decoded: Vec<Decoded>,
}

impl ReadingsEvent {
    /// The selected readings of an applied transaction, with the numbers of their events.
    pub(super) fn all_of(events: &CommitEvents<'_>, tx: &OrderedTx<'_>) -> Vec<(u32, Self)> {
        let CommitEvents { store, filter, network, protocol, .. } = *events;
        let OrderedTx { record, leaf, .. } = *tx;
        let body = tx.body.as_ref().filter(|_| leaf.outcome == Outcome::Applied);
        let Some(body) = body.filter(|body| filter.matches(body, Some(record.time))) else {
            return Vec::new();
        };
        // Only the newest commits lack a confirmation time, which will be about the present time.
        let confirmed = || Some(confirmation_time(store, record).unwrap_or(events.now));
        let clock = CommitClock { committed: record.time, confirmed: &confirmed };
        let event = |(first_item, reading): (u16, BodyReading<'_>)| {
            let mut decoded = decode_final(reading.data, reading.time, clock)?;
            decoded.iter_mut().for_each(|row| row.item += first_item);
            let number = tx.number_of(reading.member);
            let index = if protocol.knows_bundles() { tx.index } else { number };
            let event = Self {
                commit: record.index.0,
                leaf: index,
                number: (number != index).then_some(number),
                committed: record.time.as_millis(),
                stream: reading.data.stream.to_string(),
                issuer: body.issuer.text(network),
                id: leaf.tx.member(reading.member).to_string(),
                body: leaf.body.member(reading.member).to_string(),
                sequence: body.sequence.0,
                decoded,
            };
            Some((number, event))
        };
        let items = BodyItems::new(body.clone());
        let selected =
            items.readings().filter(|(_, one)| filter.selects(body, one, Some(record.time)));
        selected.filter_map(event).collect()
    }
}
