//! Event `committed`: the commit and outcome of a transaction, or of a member of a bundle.

use serde::Serialize;

use super::commits::{CommitEvents, OrderedTx};
use crate::api::views::tx_status::OutcomeView;

/// Commit of a transaction, or of a member of a bundle.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct CommittedEvent {
    /// Index of the commit.
    commit: u64,
    /// Index of the transaction in the commit.
    leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    time: u64,
    /// Transaction id.
    id: String,
    /// Body id.
    body: String,
    /// Result of the execution.
    outcome: OutcomeView,
    /// Address of the issuer; only in filtered streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer: Option<String>,
    /// Sequence of the body; only in filtered streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence: Option<u64>,
}

impl CommittedEvent {
    /// The events of a transaction with their numbers. A subscriber that can follow a reading gets
    /// the ids of that reading, also for a member.
    pub(super) fn all_of(events: &CommitEvents<'_>, tx: &OrderedTx<'_>) -> Vec<(u32, Self)> {
        let CommitEvents { store, filter, kinds, network, protocol, .. } = *events;
        let OrderedTx { record, leaf, .. } = *tx;
        let body = tx.body.as_ref();
        if !body.map_or(filter.takes_all(), |body| filter.passes(store, leaf, body, record.time)) {
            return Vec::new();
        }
        let shown = body.filter(|_| !filter.takes_all());
        let event = |member: Option<u16>| {
            let number = tx.number_of(member);
            let event = Self {
                commit: record.index.0,
                leaf: if kinds.attached && !protocol.knows_bundles() { number } else { tx.index },
                time: record.time.as_millis(),
                id: leaf.tx.member(member).to_string(),
                body: leaf.body.member(member).to_string(),
                outcome: leaf.outcome.into(),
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
}
