//! Status of transactions and bodies: attached, committed with an outcome, certified.
//!
//! Invariant: the outcome of a body is that of the attachment that consumed its sequence. Further
//! attachments do not change it.

use weft_api::{TxOutcome, TxState, TxStatus};
use weft_core::{
    codec::Decode as _,
    digest::TxId,
    machine::{Archive, Verdict},
    outcome::Outcome,
    tx::{Body, SealedBody},
    units::{CommitIndex, Round},
};
use weft_storage::{ATTACHMENTS_LISTED_MAX, Store};

/// Progress of finality at the time of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AsOf {
    /// The last certified commit.
    pub(crate) certified: CommitIndex,
    /// The round of the last commit's leader.
    pub(crate) round: Round,
}

impl AsOf {
    /// Returns the status of one transaction.
    pub(crate) fn tx_status(&self, store: &dyn Store, id: &TxId) -> TxStatus {
        self.first_status(store, &[*id])
    }

    /// Returns the status of a body with these attachments.
    pub(crate) fn body_status(&self, store: &dyn Store, attachments: &[TxId]) -> TxStatus {
        let listed = consumer(Archive::new(store), attachments);
        match listed.or_else(|| unlisted_consumer(store, attachments)) {
            Some(consumer) => self.tx_status(store, &consumer),
            None => self.first_status(store, attachments),
        }
    }

    /// Status of the first attachment that settled the body. If none did: `attached` while one
    /// still can, else the status of the last ordered attachment.
    fn first_status(&self, store: &dyn Store, ids: &[TxId]) -> TxStatus {
        let archive = Archive::new(store);
        let mut found = None;
        let mut pending = false;
        for id in ids {
            let Some(verdict) = archive.verdict(id) else {
                pending |= !self.is_stale(store, id);
                continue;
            };
            found = Some((*id, verdict));
            if !verdict.outcome.is_void() {
                break;
            }
        }
        let Some((id, Verdict { place, outcome })) = found else {
            return TxStatus { stale: !pending && !ids.is_empty(), ..TxStatus::default() };
        };
        if pending && outcome.is_void() {
            return TxStatus::default();
        }
        let winner = (outcome == Outcome::SeqUsed)
            .then(|| body_of(store, &id))
            .flatten()
            .and_then(|body| archive.consumer(&body.issuer, body.sequence));
        TxStatus {
            state: if place.index <= self.certified {
                TxState::Certified
            } else {
                TxState::Committed
            },
            commit: Some(place.index.0),
            leaf: Some(place.number),
            outcome: Some(describe_outcome(outcome)),
            stale: false,
            winner,
        }
    }

    /// Whether the anchor is so old that no leader can order the transaction.
    fn is_stale(&self, store: &dyn Store, id: &TxId) -> bool {
        let anchor = store.entry(id).map(|entry| entry.attachment.anchor.round);
        anchor.is_some_and(|anchor| Archive::new(store).is_stale(anchor, self.round))
    }
}

pub(crate) fn describe_outcome(outcome: Outcome) -> TxOutcome {
    TxOutcome { code: outcome.code().to_owned(), detail: outcome.to_string() }
}

/// Whether the last attachment of the body had the outcome `compute_limit`.
pub(crate) fn lacks_compute_budget(status: &TxStatus) -> bool {
    status.outcome.as_ref().is_some_and(|it| it.typed() == Outcome::ComputeLimit)
}

/// Returns the attachment that consumed the sequence of the body.
pub(crate) fn consumer(archive: Archive<'_>, attachments: &[TxId]) -> Option<TxId> {
    let consumes = |verdict: Verdict| verdict.outcome.consumes_sequence();
    attachments.iter().copied().find(|id| archive.verdict(id).is_some_and(consumes))
}

/// Returns the attachment that consumed the sequence after more void ones than the store lists.
fn unlisted_consumer(store: &dyn Store, attachments: &[TxId]) -> Option<TxId> {
    let body = body_of(store, attachments.get(ATTACHMENTS_LISTED_MAX - 1)?)?;
    let consumer = Archive::new(store).consumer(&body.issuer, body.sequence)?;
    (store.entry(&consumer)?.body == body.id()).then_some(consumer)
}

fn body_of(store: &dyn Store, id: &TxId) -> Option<Body> {
    let entry = store.entry(id)?;
    Some(SealedBody::from_bytes(&store.sealed_body(&entry.body)?).ok()?.body)
}
