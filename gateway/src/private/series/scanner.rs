//! Scanner: decodes the chunks of private streams for one query, on a thread that may block.
//!
//! Invariant: no reading that is erased, or earlier than the Grant, is decoded.

use std::{ops::Range, time::Instant};

use tokio::{runtime::Handle, sync::watch};
use weft_core::{digest::BodyId, market::batch::Reading, time::Time, tx::StreamName};
use weft_formats::Decoded;
use weft_sealed::access::{PrivateStore, PrivateStream};

use super::{QUERY_TIME_MAX, QueryError};

pub(crate) struct Scanner {
    pub(crate) store: PrivateStore,
    runtime: Handle,
    deadline: Instant,
    stop: watch::Receiver<bool>,
}

/// The readings of one stream that a reader may see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) stream: PrivateStream,
    /// The earliest reading time.
    pub(crate) since: Time,
}

/// One reading of a message.
pub(crate) struct Found {
    /// Sequence of the chunk.
    pub(crate) position: u64,
    /// Time of the message, in ms. SenML records and points have times of their own.
    pub(crate) sent: u64,
    pub(crate) decoded: Decoded,
    /// `None` for a reading of the queue, and for one that a copy has got without a proof.
    pub(crate) batch: Option<FinalBatch>,
}

/// The batch of a final chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinalBatch {
    /// The body that has the batch.
    pub body: BodyId,
    /// Whether the reader gets only some of its readings, or gets them without their key.
    pub is_cut: bool,
    /// Whether a restore has lost the key, so that the batch proves no reading.
    pub is_rescued: bool,
}

impl Scope {
    /// All readings of `stream`.
    pub(crate) const fn whole(stream: PrivateStream) -> Self {
        Self { stream, since: Time::ZERO }
    }
}

impl Found {
    /// Decodes the message at `position`.
    pub(crate) fn all_of(
        stream: &StreamName,
        reading: &Reading,
        position: u64,
    ) -> impl Iterator<Item = Self> + use<> {
        let sent = reading.time.as_millis();
        let rows =
            weft_formats::decode(stream.as_str(), reading.content_type, &reading.bytes, sent);
        rows.into_iter().map(move |decoded| Self { position, sent, decoded, batch: None })
    }
}

impl Scanner {
    /// Starts the time of a query.
    pub(crate) fn new(store: PrivateStore, stop: watch::Receiver<bool>) -> Self {
        Self { store, runtime: Handle::current(), deadline: Instant::now() + QUERY_TIME_MAX, stop }
    }

    pub(crate) fn check_time(&self) -> Result<(), QueryError> {
        if *self.stop.borrow() {
            return Err(QueryError::NoService);
        }
        if Instant::now() < self.deadline { Ok(()) } else { Err(QueryError::Timeout) }
    }

    /// Waits for `task`, if the query has time left.
    pub(crate) fn wait<T, E: Into<QueryError>>(
        &self,
        task: impl Future<Output = Result<T, E>>,
    ) -> Result<T, QueryError> {
        self.check_time()?;
        self.runtime.block_on(task).map_err(Into::into)
    }

    /// Visits the readings of the first page of `chunks`. Returns the sequence after that page;
    /// `None` if the first chunk is not final.
    pub(crate) fn visit_page(
        &self,
        Scope { stream, since }: &Scope,
        chunks: Range<u64>,
        mut visit: impl FnMut(Found) -> Result<(), QueryError>,
    ) -> Result<Option<u64>, QueryError> {
        let page = self.wait(self.store.read_remaining(stream, *since, chunks.clone()))?;
        for chunk in &page.chunks {
            // The count of a batch includes its blinding.
            let is_cut =
                chunk.is_rescued || chunk.readings.len() + 1 < usize::from(chunk.batch.count);
            let batch = FinalBatch { body: chunk.body, is_cut, is_rescued: chunk.is_rescued };
            let batch = (!chunk.body.is_zero()).then_some(batch);
            for (item, reading) in &chunk.readings {
                for mut found in Found::all_of(&stream.name, reading, chunk.batch.chunk) {
                    found.decoded.item = *item;
                    found.batch = batch;
                    visit(found)?;
                }
            }
        }
        Ok((page.next > chunks.start).then_some(page.next))
    }

    /// Visits the readings of all `chunks`.
    pub(crate) fn visit(
        &self,
        scope: &Scope,
        mut chunks: Range<u64>,
        mut visit: impl FnMut(Found) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        while !chunks.is_empty()
            && let Some(next) = self.visit_page(scope, chunks.clone(), &mut visit)?
        {
            chunks.start = next;
        }
        Ok(())
    }
}
