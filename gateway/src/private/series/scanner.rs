//! Scanner: decodes the chunks of private streams for one query, on a thread that may block.
//!
//! Invariant: no reading that is erased, or earlier than the Grant, is decoded.

use std::{ops::Range, time::Instant};

use tokio::{runtime::Handle, sync::watch};
use weft_formats::Decoded;
use weft_market::access::{PrivateStore, ReadableStream};

use super::{QUERY_TIME_MAX, QueryError};

pub(super) struct Scanner {
    pub(super) store: PrivateStore,
    runtime: Handle,
    deadline: Instant,
    stop: watch::Receiver<bool>,
}

/// One reading of a message.
pub(super) struct Found<'a> {
    pub(super) chunk: u64,
    /// Time of the message, in ms. SenML records and points have times of their own.
    pub(super) sent: u64,
    pub(super) decoded: &'a Decoded,
}

impl Scanner {
    /// Starts the time of a query.
    pub(super) fn new(store: PrivateStore, stop: watch::Receiver<bool>) -> Self {
        Self { store, runtime: Handle::current(), deadline: Instant::now() + QUERY_TIME_MAX, stop }
    }

    pub(super) fn check_time(&self) -> Result<(), QueryError> {
        if *self.stop.borrow() {
            return Err(QueryError::NoService);
        }
        if Instant::now() < self.deadline { Ok(()) } else { Err(QueryError::Timeout) }
    }

    /// Waits for `task`, if the query has time left.
    pub(super) fn wait<T, E: Into<QueryError>>(
        &self,
        task: impl Future<Output = Result<T, E>>,
    ) -> Result<T, QueryError> {
        self.check_time()?;
        self.runtime.block_on(task).map_err(Into::into)
    }

    /// Visits the readings of the first page of `chunks`. Returns the sequence after that page;
    /// `None` if the first chunk is not final.
    pub(super) fn visit_page(
        &self,
        ReadableStream { stream, since, .. }: &ReadableStream,
        chunks: Range<u64>,
        mut visit: impl FnMut(Found<'_>) -> Result<(), QueryError>,
    ) -> Result<Option<u64>, QueryError> {
        let page = self.wait(self.store.read_remaining(stream, *since, chunks.clone()))?;
        for chunk in &page.chunks {
            for (item, reading) in &chunk.readings {
                let name = stream.name.as_str();
                let sent = reading.time.as_millis();
                let rows = weft_formats::decode(name, reading.content_type, &reading.bytes, sent);
                for mut decoded in rows {
                    decoded.item = *item;
                    visit(Found { chunk: chunk.batch.chunk, sent, decoded: &decoded })?;
                }
            }
        }
        Ok(Some(page.next).filter(|next| *next > chunks.start))
    }

    /// Visits the readings of all `chunks`.
    pub(super) fn visit(
        &self,
        readable: &ReadableStream,
        mut chunks: Range<u64>,
        mut visit: impl FnMut(Found<'_>) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        while !chunks.is_empty()
            && let Some(next) = self.visit_page(readable, chunks.clone(), &mut visit)?
        {
            chunks.start = next;
        }
        Ok(())
    }
}
