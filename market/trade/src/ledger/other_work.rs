//! Other work: the sequences that commands on other machines have used beside a running seller.
//!
//! Invariant: no sequence with a batch of a sold stream is skipped. A second copy of the seller
//! must collide there, because it would seal other readings under the same chunk number.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use weft_api::{BodyView, ClientError, Cursor, HistoryEntry};
use weft_core::{
    codec::Decode as _,
    tx::{Body, ContentType, Transaction},
    units::Sequence,
};

use super::{HttpLedger, history::indexed_batches};

/// Sequences that one call can skip.
const PAGE: u16 = 1_000;

/// The names of the streams that this process has sold through one ledger.
#[derive(Default)]
pub(crate) struct SoldStreams(Mutex<BTreeSet<String>>);

impl SoldStreams {
    pub(crate) fn add(&self, stream: &str) {
        self.0.lock().insert(stream.to_owned());
    }

    fn contains(&self, stream: &str) -> bool {
        self.0.lock().contains(stream)
    }
}

/// Whether other work has used the sequence of `void`, and no later body has one of its chunks.
pub(crate) async fn explains_collision(
    ledger: &HttpLedger,
    void: &Body,
) -> Result<bool, ClientError> {
    let poster = ledger.poster();
    // The body of an earlier run is sent before its sales start.
    void.readings().for_each(|reading| ledger.sold.add(reading.data.stream.as_str()));
    if !skip(ledger, void.sequence).await? {
        return Ok(false);
    }
    let address = poster.address();
    let later = void.sequence.0..u64::MAX;
    for reading in void.readings() {
        let Some(own) = reading.data.sealed_batch() else { continue };
        let stream = reading.data.stream.as_str();
        let batches = indexed_batches(poster.node(), &address, stream, &later).await?;
        if batches.iter().any(|batch| batch.chunk == own.chunk) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Lets `ledger` continue after the other work from `first` on. Returns whether `first` has such
/// work, which only a node that shows its history can tell.
pub(crate) async fn skip(ledger: &HttpLedger, first: Sequence) -> Result<bool, ClientError> {
    let poster = ledger.poster();
    let node = poster.node();
    let entries = match node.history(&poster.address(), Cursor(first.0), PAGE).await {
        Err(error) if error.is_withheld() => return Ok(false),
        page => page?.items,
    };
    let mut next = first.0;
    for entry in &entries {
        if entry.sequence != next || may_have_batch(ledger, entry).await? {
            break;
        }
        next += 1;
    }
    poster.count_from(Sequence(next)).await;
    Ok(next > first.0)
}

async fn may_have_batch(ledger: &HttpLedger, entry: &HistoryEntry) -> Result<bool, ClientError> {
    Ok(match &entry.content {
        BodyView::Data(data) => {
            ContentType(data.raw.content_type) == ContentType::SEALED_BATCH
                && ledger.sold.contains(&data.raw.stream)
        }
        content if content.may_hide_readings() => {
            let tx =
                Transaction::from_bytes(&ledger.node().transaction_bytes(entry.id).await?).ok();
            tx.is_none_or(|tx| {
                tx.body.payload.bundle().is_some()
                    && tx.body.readings().any(|it| ledger.sold.contains(it.data.stream.as_str()))
            })
        }
        _ => false,
    })
}
