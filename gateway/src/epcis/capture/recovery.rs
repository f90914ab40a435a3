//! Recovery of the pending records, at the start and after a failure of the queue.
//!
//! Invariant: a record moves from the queue to a chunk to the store, and is in the next place
//! before it leaves one. Reading the places in that order misses no record.

use std::{sync::Arc, time::Duration};

use weft_core::{market::batch::Reading, tx::StreamName};
use weft_trace::Record;

use super::pending::PendingRecords;
use crate::{
    epcis::{EpcisError, blocking, indexer::Indexer},
    queue::Content,
    upload::Refusal,
};

/// Maximum size of the readings in chunks that are not indexed, in bytes. Only a deleted trace
/// store leaves more. Captures are then refused until the indexer has caught up.
const UNINDEXED_BYTES_MAX: usize = 256 << 20;

/// Refusal of a capture while too many records are pending.
pub(super) const BUSY: Refusal = Refusal::Full { retry_after: Duration::from_secs(2) };

/// Finds the pending records of a company, and adds all its streams to the indexer.
pub(super) async fn recover(indexer: &Arc<Indexer>) -> Result<PendingRecords, EpcisError> {
    let shared = indexer.clone();
    let mut readings = blocking(move || queued(&shared)).await?;
    readings.extend(sealed(indexer).await?);
    let store = indexer.store.clone();
    blocking(move || {
        let mut pending = PendingRecords::default();
        for (stream, reading) in readings {
            // The index skips the same readings: blindings, and invalid ones from other routes.
            let Ok(record) = Record::from_reading(&reading.bytes) else { continue };
            match pending.add(&store, &stream, &record, 0) {
                Ok(_) | Err(EpcisError::Conflict(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(pending)
    })
    .await
}

fn queued(indexer: &Indexer) -> Result<Vec<(StreamName, Reading)>, EpcisError> {
    let queue = indexer.context.queue.store()?;
    let mut readings = Vec::new();
    for entry in queue.messages() {
        if let Content::Private { device, stream, reading } = entry?.content
            && device == indexer.device
            && indexer.add_found(&stream)
        {
            readings.push((stream, reading));
        }
    }
    // The content of a failed queue is known only after it was reopened.
    queue.failure().map_or(Ok(readings), |failure| Err(failure.into()))
}

async fn sealed(indexer: &Indexer) -> Result<Vec<(StreamName, Reading)>, EpcisError> {
    let chunks = indexer.context.chunks.open().await?;
    let mut streams = Vec::new();
    let mut page = chunks.streams_of(indexer.device, None).await?;
    while !page.is_empty() {
        streams.extend(page.iter().filter(|stream| indexer.add_found(&stream.name)).cloned());
        page = chunks.streams_of(indexer.device, page.last()).await?;
    }
    let mut readings = Vec::new();
    let mut bytes = 0;
    for stream in streams {
        let mut next = indexer.next_chunk(&stream).await?;
        while let Some(chunk) =
            chunks.read_local(&stream, chunks.next_kept(&stream, next).await?).await?
        {
            next = chunk.batch.chunk + 1;
            bytes += chunk.readings.iter().map(|reading| reading.bytes.len()).sum::<usize>();
            if bytes > UNINDEXED_BYTES_MAX {
                return Err(BUSY.into());
            }
            readings.extend(chunk.readings.into_iter().map(|one| (stream.name.clone(), one)));
        }
    }
    Ok(readings)
}
