//! Repeat filter: recognises the readings that a seller has sold before, such as a sensor's retry.
//!
//! A buyer sees a repeat only after its payment, and then suspects fraud. So the seller applies the
//! same rule first. It compares with its stored chunks, and needs no records of its own.
//!
//! Invariant: the caller publishes each added reading, in that order, and no other one.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::RangeInclusive,
};

use weft_core::{market::batch::Reading, time::Time, tx::StreamName};

use super::{SellerRecords, StoreError, StoredChunk};
use crate::{
    purchase::{Instants, digest_of},
    seal::{self, StreamSecret},
};

/// Number of added readings after which the filter forgets those that the store has by now.
const TRIM_PERIOD: usize = 64;

/// Maximum number of digests in each list. The queues of a seller hold fewer readings.
const DIGESTS_MAX: usize = 1 << 16;

/// Maximum number of chunks that a start opens. A longer instant counts as the first one with its
/// time, so none of its readings is left out.
const RESUMED_CHUNKS_MAX: usize = 64;

/// The readings that one sale has sold. All methods block.
pub struct RepeatFilter {
    records: SellerRecords,
    secret: StreamSecret,
    blinded_from: u64,
    /// A reading after this time is new, so a sensor with a right clock costs no lookup.
    latest: Time,
    instants: Instants,
    instant: u64,
    /// The readings of this instant; `None` if no earlier instant has had its time.
    simultaneous: Option<BTreeSet<u64>>,
    /// The newest readings, which the chunks below `stored_end` lack.
    unstored: VecDeque<u64>,
    stored_end: u64,
    /// The times of each stored chunk, from the first lookup on.
    index: Vec<(u64, RangeInclusive<Time>)>,
    /// The readings of the chunk that was opened last, because retries come in runs.
    opened: Option<(u64, BTreeSet<u64>)>,
    repeats: u64,
}

impl RepeatFilter {
    /// Begins after the stored chunks of a running sale of `stream`.
    pub fn open(records: &SellerRecords, stream: &StreamName) -> Result<Self, StoreError> {
        let chunks = records.chunks()?;
        let mut filter = Self {
            records: records.clone(),
            // The stream has its secret, so the fresh one is never stored.
            secret: records.open(stream, [0; 32])?,
            blinded_from: records.blinded_from()?.unwrap_or(u64::MAX),
            latest: chunks.iter().map(|chunk| chunk.batch.last).max().unwrap_or_default(),
            instants: Instants::START,
            instant: 0,
            simultaneous: None,
            unstored: VecDeque::new(),
            stored_end: records.next_after(&chunks)?,
            index: Vec::new(),
            opened: None,
            repeats: 0,
        };
        filter.resume_instant(&chunks)?;
        Ok(filter)
    }

    /// Whether a buyer would call the next reading of the source a repeat.
    pub fn is_repeat(&mut self, reading: &Reading) -> Result<bool, StoreError> {
        let instant = self.instants.advance(reading.time);
        if instant != self.instant {
            self.instant = instant;
            self.simultaneous = (reading.time <= self.latest).then(BTreeSet::new);
        }
        let Some(simultaneous) = &self.simultaneous else { return Ok(false) };
        let digest = digest_of(reading);
        let is_repeat = !simultaneous.contains(&digest)
            && (self.unstored.contains(&digest) || self.is_stored(reading.time, digest)?);
        self.repeats += u64::from(is_repeat);
        Ok(is_repeat)
    }

    /// Counts the last reading as sold.
    pub fn add(&mut self, reading: &Reading) -> Result<(), StoreError> {
        let digest = digest_of(reading);
        self.latest = self.latest.max(reading.time);
        if let Some(simultaneous) = &mut self.simultaneous
            && simultaneous.len() < DIGESTS_MAX
        {
            simultaneous.insert(digest);
        }
        self.unstored.push_back(digest);
        if self.unstored.len().is_multiple_of(TRIM_PERIOD) { self.trim() } else { Ok(()) }
    }

    /// Number of repeats so far.
    pub const fn repeats(&self) -> u64 {
        self.repeats
    }

    /// Continues the instant of the last sold reading, as a buyer does. A batch does not show that
    /// instant, because its last time is the latest one, whatever the order of its readings.
    fn resume_instant(&mut self, chunks: &[StoredChunk]) -> Result<(), StoreError> {
        let mut time = None;
        let mut digests = BTreeSet::new();
        for chunk in chunks.iter().rev().take(RESUMED_CHUNKS_MAX) {
            let readings = self.read_readings(chunk.batch.chunk)?;
            let Some(last) = readings.last() else { break };
            let time = *time.get_or_insert(last.time);
            let simultaneous = readings.iter().rev().take_while(|reading| reading.time == time);
            digests.extend(simultaneous.clone().map(digest_of));
            if simultaneous.count() < readings.len() {
                self.simultaneous = Some(digests);
                break;
            }
        }
        let time = time.or(chunks.last().map(|last| last.batch.last));
        self.instant = self.instants.advance(time.unwrap_or_default());
        Ok(())
    }

    fn trim(&mut self) -> Result<(), StoreError> {
        let mut stored = 0;
        for StoredChunk { batch, .. } in self.records.page_of_chunks(self.stored_end)? {
            let blindings = u16::from(batch.chunk >= self.blinded_from);
            stored += usize::from(batch.count.saturating_sub(blindings));
            self.stored_end = batch.chunk.saturating_add(1);
        }
        let excess = self.unstored.len().saturating_sub(DIGESTS_MAX);
        self.unstored.drain(..stored.max(excess).min(self.unstored.len()));
        Ok(())
    }

    fn is_stored(&mut self, time: Time, digest: u64) -> Result<bool, StoreError> {
        self.update_index()?;
        let candidates = self.index.iter().rev().filter(|(_, times)| times.contains(&time));
        for sequence in Vec::from_iter(candidates.map(|(sequence, _)| *sequence)) {
            if self.opened.as_ref().is_none_or(|(opened, _)| *opened != sequence) {
                let digests = self.read_readings(sequence)?.iter().map(digest_of).collect();
                self.opened = Some((sequence, digests));
            }
            if self.opened.as_ref().is_some_and(|(_, digests)| digests.contains(&digest)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn update_index(&mut self) -> Result<(), StoreError> {
        loop {
            let from = self.index.last().map_or(0, |(sequence, _)| sequence.saturating_add(1));
            let page = self.records.page_of_chunks(from)?;
            if page.is_empty() {
                return Ok(());
            }
            let dropped = self.records.dropped_below()?;
            self.index.retain(|(sequence, _)| *sequence >= dropped);
            let batches = page.into_iter().map(|chunk| chunk.batch);
            self.index.extend(batches.map(|batch| (batch.chunk, batch.first..=batch.last)));
        }
    }

    /// Empty for a chunk that is deleted, erased or damaged.
    fn read_readings(&self, sequence: u64) -> Result<Vec<Reading>, StoreError> {
        let stored = self.records.chunks_from(sequence, 1)?.pop();
        let Some((stored, ciphertext)) = stored.zip(self.records.ciphertext(sequence)?) else {
            return Ok(Vec::new());
        };
        let chunk = seal::open(&stored.batch, &self.secret.key(sequence), &ciphertext);
        Ok(chunk.map(|chunk| chunk.without_blinding().to_vec()).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use weft_core::{
        digest::BodyId,
        market::batch::{Chunk, SealLevel},
        tx::ContentType,
    };

    use super::*;
    use crate::{
        purchase::SeenReadings,
        store::{MemoryStore, Table, WriteBatch, finish_chunk},
    };

    fn store_chunk(records: &SellerRecords, secret: &StreamSecret, readings: &[Reading]) {
        let sequence = records.next_after(&records.chunks().unwrap()).unwrap();
        let chunk = Chunk::new(readings.to_vec()).unwrap();
        let sealed = seal::seal(secret, sequence, SealLevel::Gateway, &chunk);
        let length = sealed.ciphertext.len().try_into().unwrap();
        let mut stored =
            StoredChunk { batch: sealed.batch, length, body: BodyId::ZERO, waiting: None };
        let mut writes = WriteBatch::default();
        writes.put(Table::Ciphertext, &sequence.to_be_bytes(), sealed.ciphertext);
        finish_chunk(&mut writes, &mut stored);
        records.store().write(&writes).unwrap();
    }

    proptest! {
        #[test]
        fn a_seller_leaves_out_exactly_the_readings_that_a_buyer_calls_repeats(
            source in prop::collection::vec((1..60_u64, 1..4_usize, 0..4_u8), 0..250),
            count in 1..9_usize,
        ) {
            let stream = StreamName::parse("van/air").unwrap();
            let records = SellerRecords::new(Arc::new(MemoryStore::default()));
            let secret = records.open(&stream, [7; 32]).unwrap();
            let mut filter = RepeatFilter::open(&records, &stream).unwrap();
            let mut of_source = SeenReadings::for_export();
            let mut of_sale = SeenReadings::for_export();
            let mut queued = Vec::new();
            let readings = source.into_iter().flat_map(|(time_ms, copies, value)| {
                let time = Time::from_millis(time_ms);
                vec![Reading { time, content_type: ContentType::RAW, bytes: vec![value] }; copies]
            });
            for (number, reading) in (0_u64..).zip(readings) {
                // A buyer finds most repeats if each reading has a batch of its own.
                let mut batch = BodyId::ZERO;
                batch.0[..8].copy_from_slice(&number.to_le_bytes());
                let is_repeat = filter.is_repeat(&reading).unwrap();
                prop_assert_eq!(is_repeat, !of_source.admit(batch, &reading));
                if is_repeat {
                    continue;
                }
                prop_assert!(of_sale.admit(batch, &reading));
                filter.add(&reading).unwrap();
                queued.push(reading);
                if queued.len() > 2 * count {
                    store_chunk(&records, &secret, &Vec::from_iter(queued.drain(..count)));
                }
            }
        }
    }

    proptest! {
        #[test]
        fn a_restart_changes_no_verdict(
            sold in prop::collection::vec((1..5_u64, 0..3_u8), 1..12),
            count in 1..4_usize,
            next in (1..5_u64, 0..3_u8),
        ) {
            let reading = |(time_ms, value)| {
                let time = Time::from_millis(time_ms);
                Reading { time, content_type: ContentType::RAW, bytes: vec![value] }
            };
            let stream = StreamName::parse("van/air").unwrap();
            let records = SellerRecords::new(Arc::new(MemoryStore::default()));
            let secret = records.open(&stream, [7; 32]).unwrap();
            let mut running = RepeatFilter::open(&records, &stream).unwrap();
            let sold = Vec::from_iter(sold.into_iter().map(reading));
            for reading in &sold {
                // A seller of 0.3.0 has also sold the repeats.
                running.is_repeat(reading).unwrap();
                running.add(reading).unwrap();
            }
            sold.chunks(count).for_each(|chunk| store_chunk(&records, &secret, chunk));
            let mut restarted = RepeatFilter::open(&records, &stream).unwrap();
            let next = reading(next);
            prop_assert_eq!(restarted.is_repeat(&next).unwrap(), running.is_repeat(&next).unwrap());
        }
    }

    #[test]
    fn a_retry_is_recognised_after_a_restart_and_a_late_reading_is_new() {
        let stream = StreamName::parse("van/air").unwrap();
        let records = SellerRecords::new(Arc::new(MemoryStore::default()));
        let secret = records.open(&stream, [7; 32]).unwrap();
        let at = |time_ms| {
            let time = Time::from_millis(time_ms);
            Reading { time, content_type: ContentType::TEXT, bytes: vec![b'1'] }
        };
        store_chunk(&records, &secret, &[at(10), at(30)]);
        store_chunk(&records, &secret, &[at(40)]);
        let mut filter = RepeatFilter::open(&records, &stream).unwrap();
        let repeats = [40, 20, 30, 40, 50].map(|time_ms| filter.is_repeat(&at(time_ms)).unwrap());
        assert_eq!(repeats, [false, false, true, true, false]);
    }
}
