//! Event `readings`: the decoded content of a transaction that took effect.

use serde::Serialize;
use weft_core::{
    codec::Decode as _,
    commit::{CommitRecord, Leaf},
    outcome::Outcome,
    tx::SealedBody,
};
use weft_formats::{CommitClock, Decoded, decode_final};

use super::commits::CommitEvents;
use crate::pipeline::indexer::confirmation_time;

/// Final readings of one transaction.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct ReadingsEvent {
    /// Index of the commit.
    commit: u64,
    /// Index of the transaction in the commit.
    leaf: u32,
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
    /// `None` if the transaction has no effect or no reading, or if the filter excludes it.
    pub(super) fn stored(
        events: &CommitEvents<'_>,
        record: &CommitRecord,
        leaf: &Leaf,
        number: u32,
    ) -> Option<Self> {
        let CommitEvents { store, filter, network, .. } = *events;
        if leaf.outcome != Outcome::Applied {
            return None;
        }
        let body = SealedBody::from_bytes(&store.sealed_body(&leaf.body)?).ok()?.body;
        let data = body.payload.reading().filter(|_| filter.matches(&body, Some(record.time)))?;
        // Only the newest commits lack a confirmation time, which will be about the present time.
        let confirmed = || Some(confirmation_time(store, record).unwrap_or(events.now));
        let clock = CommitClock { committed: record.time, confirmed: &confirmed };
        Some(Self {
            commit: record.index.0,
            leaf: number,
            committed: record.time.as_millis(),
            stream: data.stream.to_string(),
            issuer: body.issuer.text(network),
            id: leaf.tx.to_string(),
            body: leaf.body.to_string(),
            sequence: body.sequence.0,
            decoded: decode_final(data, body.time, clock)?,
        })
    }
}
