//! Shared follower: returns the new readings of the copies in the order of their arrival.
//!
//! A position is the arrival number of a chunk, and then the index of a reading in that chunk.
//! Chunks that are no news have no arrival number, so no follower gets them.
//!
//! Invariant: each wanted reading below the position was returned, unless it was deleted first.

use std::{collections::VecDeque, sync::Arc};

use tokio::sync::watch;
use weft_core::{
    market::batch::{CHUNK_READINGS_MAX, Reading},
    time::Time,
    tx::StreamName,
};
use weft_formats::{Decoded, signed::MessageCopy};
use weft_sealed::access::ChunkMessages;

use super::{SharedCopies, SharedDevice, VisibleStream};
use crate::{
    live::LiveError,
    private::{QueryError, series::Scanner},
};

/// Chunks that a follower holds in memory.
const PAGE_CHUNKS: usize = 16;

const POSITIONS_PER_CHUNK: u64 = CHUNK_READINGS_MAX as u64;

/// One message of a shared device.
#[derive(Clone, Debug)]
pub struct SharedReading {
    /// `PARTNER/STREAM`.
    pub stream: String,
    /// The device.
    pub device: Arc<SharedDevice>,
    /// Whether the committee has certified the batch, and the batch proves the reading.
    pub is_proved: bool,
    /// `None` without a signature.
    pub(crate) signed: Option<MessageCopy>,
    /// The name of the stream at its owner.
    own_name: StreamName,
    reading: Reading,
    position: u64,
}

/// The new readings of some shared streams, from a position on.
pub struct SharedFollower {
    pub(super) copies: SharedCopies,
    filter: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    arrivals_end: watch::Receiver<u64>,
    position: u64,
    ready: VecDeque<SharedReading>,
    /// The position after the `ready` readings.
    loaded: u64,
}

impl SharedReading {
    /// Returns one result per time of a SenML pack, and per point of line protocol.
    pub fn decode(&self) -> Vec<Decoded> {
        let Reading { time, content_type, bytes } = &self.reading;
        weft_formats::decode(self.own_name.as_str(), *content_type, bytes, time.as_millis())
    }
}

impl SharedCopies {
    /// Follows the streams that `filter` selects, from a [position](SharedFollower::position) or
    /// from now on.
    pub fn follow(
        &self,
        from: Option<u64>,
        filter: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    ) -> SharedFollower {
        let arrivals_end = self.0.arrivals_end.subscribe();
        let end = *arrivals_end.borrow() * POSITIONS_PER_CHUNK;
        let position = from.map_or(end, |from| from.min(end));
        SharedFollower {
            copies: self.clone(),
            filter,
            arrivals_end,
            position,
            ready: VecDeque::new(),
            loaded: position,
        }
    }
}

impl SharedFollower {
    /// The position at which a new follower continues this one.
    pub const fn position(&self) -> u64 {
        self.position
    }

    /// Waits for the next reading; `None` if the position has passed readings that are not wanted.
    /// Cancel safe. After an error, a further call misses nothing.
    pub async fn next(&mut self) -> Result<Option<SharedReading>, LiveError> {
        if self.ready.is_empty() {
            self.load().await?;
        }
        let reading = self.ready.pop_front();
        self.position = self.ready.front().map_or(self.loaded, |next| next.position);
        // The share can have ended since the read.
        Ok(reading.filter(|it| {
            self.copies.device_of(&it.stream).is_some_and(|device| device.copy == it.device.copy)
        }))
    }

    async fn load(&mut self) -> Result<(), LiveError> {
        let from = self.position;
        let first = from / POSITIONS_PER_CHUNK;
        let end = self.arrivals_end.wait_for(|end| *end > first).await.map(|end| *end);
        let end = end.map_err(|_| LiveError::Stopped)?;
        // Only an open store knows its streams. A site without devices need not wait for it.
        if !self.copies.devices().is_empty() {
            self.copies.existing_store().await?;
        }
        let mut streams = self.copies.visible();
        streams.retain(|it| it.state.arrivals_end > first && (self.filter)(&it.name));
        if streams.is_empty() {
            self.loaded = end * POSITIONS_PER_CHUNK;
            return Ok(());
        }
        let page =
            self.copies.scan(move |_, scanner| Ok(read_page(scanner, &streams, first, end)?));
        let (mut readings, end) = page.await?;
        readings.retain(|reading| reading.position >= from);
        self.ready = readings;
        self.loaded = end * POSITIONS_PER_CHUNK;
        Ok(())
    }
}

/// Reads the first chunks with arrival numbers in `first..end`. Returns the number after them.
fn read_page(
    scanner: &Scanner,
    streams: &[VisibleStream],
    first: u64,
    mut end: u64,
) -> Result<(VecDeque<SharedReading>, u64), QueryError> {
    let mut chunks = Vec::new();
    for visible in streams {
        let limit = chunks.len() + PAGE_CHUNKS + 1;
        scanner.store.visit_messages(&visible.stream, first, |chunk| {
            let ChunkMessages { sequence, messages } = chunk;
            let number = messages.first().filter(|number| **number < end);
            chunks.extend(number.map(|number| (*number, visible, sequence)));
            number.is_some() && chunks.len() < limit
        })?;
    }
    chunks.sort_by_key(|(number, ..)| *number);
    if let Some((number, ..)) = chunks.get(PAGE_CHUNKS) {
        end = *number;
    }
    let mut readings = VecDeque::new();
    for (number, visible, sequence) in chunks.into_iter().take(PAGE_CHUNKS) {
        let page =
            scanner.store.read_remaining(&visible.stream, Time::ZERO, sequence..sequence + 1);
        for chunk in scanner.wait(page)?.chunks {
            let copies = chunk.signatures.copies();
            let indexed = chunk.readings.into_iter().enumerate();
            readings.extend(indexed.map(|(index, (item, reading))| SharedReading {
                stream: visible.name.clone(),
                device: visible.device.clone(),
                is_proved: !chunk.body.is_zero(),
                signed: copies.get(&index).copied(),
                own_name: visible.stream.name.clone(),
                reading,
                position: number * POSITIONS_PER_CHUNK + u64::from(item),
            }));
        }
    }
    Ok((readings, end))
}
