//! Private source: the stored and the new readings of a private stream, for a seller.
//!
//! Invariant: each reading is sold once, also across crashes. The cursor may lag, because a start
//! adds the readings of the chunks that the seller stored after the cursor. After a gap in the
//! source, the times of the sold chunks check that count. A directory that lacks chunks of an
//! earlier sale finds their readings by the batches on the ledger.
//!
//! Invariant: no position counts a reading that is left out, such as a repeat. The cursor has such
//! readings on disk before a later one is sold, so the count of a start stays right.
//!
//! Invariant: each erasure of the owner reaches the chunks of the seller, and so does the end of a
//! device whose name passes to another one.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs, mem,
    ops::{Range, RangeInclusive},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use weft_api::content::signed::Message;
use weft_core::time::Time;
use weft_market::store::{MarketStore, RepeatFilter, SellerRecords, StoreError};
use weft_readings::private::{
    ChunkReader, OpenedReading, PostedBatch, ReaderEvent, StreamAccess, access_error,
};
use weft_text::{
    Error, ErrorKind, Notes,
    argument::{FROM_STREAM, KEY},
    files::{beside, replace_private_file},
};

use super::{lost_chunks::LostChunks, notes::is_repeat, sale::Sale};
use crate::MarketError;

/// Sold chunks between two writes of the cursor.
const CURSOR_PERIOD: u64 = 8;

/// A private stream that its gateway has released for a sale.
pub struct PrivateInput {
    pub(super) source: PrivateSource,
    pub(super) reader: ChunkReader,
}

/// A private stream of the seller's device.
pub(super) struct PrivateSource {
    access: StreamAccess,
    file: PathBuf,
    progress: Mutex<Progress>,
    /// The times of the chunks with the sold readings that the position of the start counts.
    sold_times: Vec<RangeInclusive<Time>>,
}

/// Position in the private stream: after `skip` readings from the start of `chunk`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    chunk: u64,
    skip: u64,
}

/// The seller's chunks below `sold` contain the readings of `source` before `position`.
#[derive(Serialize, Deserialize)]
struct Cursor {
    /// Device, ownership generation and stream.
    source: String,
    sold: u64,
    position: Position,
    /// Only from an earlier program: lost chunks contain the next readings up to this time, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost_until: Option<u64>,
    /// The chunks up to this time, in ms, can have readings of an earlier device with the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    predecessor_until: Option<u64>,
    /// The readings that are left out, from the chunk of `position` on.
    #[serde(default, skip_serializing_if = "LeftOut::is_empty")]
    left_out: LeftOut,
}

/// Indexes of readings, by the chunk of the source.
#[derive(Clone, Default, Serialize, Deserialize)]
struct LeftOut(BTreeMap<u64, Vec<Range<u16>>>);

/// The state of one pass over the source.
struct Pass<'a> {
    sold: SoldReadings<'a>,
    repeats: RepeatFilter,
    /// Whether earlier chunks of the source are missing.
    has_gap: bool,
    /// Whether the stored cursor lacks readings that are left out.
    is_unsaved: bool,
}

/// Recognises the sold readings at the start of the source.
struct SoldReadings<'a> {
    /// Number of sold readings that are still to come.
    count: u64,
    times: &'a [RangeInclusive<Time>],
}

impl Cursor {
    /// The `predecessor_until` of a sale that continues the `stored` chunks with `source`.
    fn predecessor_for(&self, source: &str, stored: &[StoredReadings]) -> Option<u64> {
        let has_same_stream = self.source.splitn(3, '/').nth(2) == source.splitn(3, '/').nth(2);
        if self.source == source || !has_same_stream {
            return self.predecessor_until;
        }
        stored.iter().map(|chunk| chunk.times.end().as_millis()).chain(self.predecessor_until).max()
    }
}

impl LeftOut {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, chunk: u64, item: u16) {
        let ranges = self.0.entry(chunk).or_default();
        match ranges.last_mut() {
            Some(last) if last.end == item => last.end = item.saturating_add(1),
            _ => ranges.push(item..item.saturating_add(1)),
        }
    }

    fn remove_from(&self, chunk: u64, readings: &mut Vec<OpenedReading>) {
        if let Some(ranges) = self.0.get(&chunk) {
            readings.retain(|opened| !ranges.iter().any(|range| range.contains(&opened.item)));
        }
    }
}

impl SoldReadings<'_> {
    /// `has_gap`: earlier chunks of the source are missing, and with them some of `count`.
    fn is_sold(&mut self, has_gap: bool, time: Time) -> bool {
        if has_gap && self.count > 0 && !self.times.iter().any(|times| times.contains(&time)) {
            self.count = 0;
        }
        let is_sold = self.count > 0;
        self.count = self.count.saturating_sub(1);
        is_sold
    }
}

struct Progress {
    cursor: Cursor,
    /// The position after each reading that the seller has not reported yet. The seller's queue
    /// limits their number. `None` after a missed report of a chunk that is not stored.
    pending: Option<VecDeque<Position>>,
}

/// The file of the cursor for the records in `dir`.
fn cursor_file(dir: &Path) -> PathBuf {
    beside(dir, ".source.json")
}

impl PrivateInput {
    /// Connects at the first reading that the store `dir` lacks.
    pub async fn open(access: StreamAccess, dir: &Path) -> Result<Self, Error> {
        PrivateSource::open(access, dir)?.connect().await
    }

    /// Whether the store `dir` has sold a private stream.
    pub fn was_sold_from(dir: &Path) -> bool {
        cursor_file(dir).exists()
    }
}

impl PrivateSource {
    /// Finds the first reading that the records in `dir` lack.
    pub(super) fn open(access: StreamAccess, dir: &Path) -> Result<Self, Error> {
        let store = dir.exists().then(|| MarketStore::open(dir)).transpose();
        let records = store.map_err(MarketError::from)?.map(|it| SellerRecords::new(Arc::new(it)));
        Self::with_records(access, dir, records.as_ref())
    }

    /// Finds the first reading that `records` lack. The cursor lies beside `stem`.
    pub(super) fn with_records(
        access: StreamAccess,
        stem: &Path,
        records: Option<&SellerRecords>,
    ) -> Result<Self, Error> {
        let StreamAccess { device, stream, grant, .. } = &access;
        if grant.is_some() {
            return Err(Error::new(
                ErrorKind::Refused,
                format!("{stream} is shared with you, but is not yours"),
            )
            .next(format!("select the key of the owner with {KEY}")));
        }
        let file = cursor_file(stem);
        let source = format!("{}/{}/{stream}", device.id.first_key(), device.generation);
        let stored = records.map_or(Ok(Vec::new()), stored_readings).map_err(MarketError::from)?;
        let next = records.map_or(Ok(0), |records| records.next_after(&[]));
        let is_empty = stored.is_empty() && next.map_err(MarketError::from)? == 0;
        let cursor = load(&file)?;
        let earlier = if is_empty { None } else { cursor };
        let predecessor_until =
            earlier.as_ref().and_then(|it| it.predecessor_for(&source, &stored));
        let earlier = earlier.filter(|cursor| cursor.source == source);
        // The cursor is ahead of the stored chunks after skipped numbers.
        let sold = stored.last().map_or(0, |last| last.chunk + 1);
        let sold = sold.max(earlier.as_ref().map_or(0, |cursor| cursor.sold));
        let lost_until = earlier.as_ref().and_then(|cursor| cursor.lost_until);
        let left_out = earlier.as_ref().map(|cursor| cursor.left_out.clone()).unwrap_or_default();
        let position =
            earlier.map_or_else(Position::default, |Cursor { sold, position, .. }| {
                let later = stored.iter().filter(|one| one.chunk >= sold).map(|one| one.count);
                Position { skip: position.skip + later.sum::<u64>(), ..position }
            });
        let cursor = Cursor { source, sold, position, lost_until, predecessor_until, left_out };
        let progress = Mutex::new(Progress { cursor, pending: Some(VecDeque::new()) });
        Ok(Self { access, file, progress, sold_times: newest_times(&stored, position.skip) })
    }

    /// Moves the cursor over the chunks that the seller has skipped at its start, and over their
    /// readings. Returns a reader at the new position in place of `reader`.
    pub(super) async fn continue_at(
        &mut self,
        sale: &Sale,
        mut reader: ChunkReader,
    ) -> Result<ChunkReader, Error> {
        let start = &sale.start;
        let Cursor { sold, mut position, lost_until, .. } = self.progress().cursor;
        let lost = LostChunks::new(sold, start.lost.batches().to_vec());
        let lost = lost.ending_at(start.lost.stated_end());
        if let Some(until) = lost.until().or(lost_until.map(Time::from_millis)) {
            // A seller of many streams has only one session of the gateway for each.
            drop(reader);
            position = self.find_end(self.begin_pass(sale)?, position, &lost, until).await?;
            reader = self.access.read(position.chunk, true).await.map_err(access_error)?;
        }
        let lost_times =
            start.lost.batches().iter().map(|batch| batch.last).chain(start.lost.until());
        self.sold_times.extend(lost_times.max().map(|latest| Time::ZERO..=latest));
        let cursor = &mut self.progress().cursor;
        cursor.sold = start.next;
        cursor.position = position;
        cursor.lost_until = None;
        self.save(cursor).map(|()| reader)
    }

    /// The position after the readings of the `lost` chunks, which follow `from`. If the source
    /// lacks some of them, it is the position before the first reading that is later than `until`.
    /// Further readings with the times of lost chunks are then left out, because that first one
    /// can have a wrong time.
    async fn find_end(
        &self,
        mut pass: Pass<'_>,
        from: Position,
        lost: &LostChunks,
        until: Time,
    ) -> Result<Position, Error> {
        let mut reader = self.access.read(from.chunk, false).await.map_err(access_error)?;
        let mut search = lost.search_end();
        // A seller of 0.3.0 has also sold the repeats.
        let mut earlier_search = lost.search_end();
        let mut by_time = from;
        let mut is_later = false;
        let mut left_out = self.progress().cursor.left_out.clone();
        while let Some((posted, mut readings)) = reader.next().await? {
            let chunk = posted.batch.chunk;
            left_out.remove_from(chunk, &mut readings);
            for (skip, OpenedReading { item, reading, .. }) in (1..).zip(readings) {
                if pass.sold.is_sold(reader.gap_end > 0, reading.time) {
                    continue;
                }
                let position = Position { chunk, skip };
                let is_new = !pass.repeats.is_repeat(&reading).map_err(MarketError::from)?;
                if (is_new && search.is_end(reading.time)) || earlier_search.is_end(reading.time) {
                    return Ok(position);
                }
                if is_new {
                    pass.repeats.add(&reading).map_err(MarketError::from)?;
                }
                is_later |= reading.time > until;
                if !is_later {
                    by_time = position;
                } else if lost.may_contain(reading.time) {
                    left_out.add(chunk, item);
                }
            }
        }
        self.progress().cursor.left_out = left_out;
        Ok(by_time)
    }

    fn begin_pass(&self, sale: &Sale) -> Result<Pass<'_>, MarketError> {
        let count = self.progress().cursor.position.skip;
        Ok(Pass {
            sold: SoldReadings { count, times: &self.sold_times },
            repeats: RepeatFilter::open(&sale.records, &sale.listing().offer.stream)?,
            has_gap: false,
            is_unsaved: false,
        })
    }

    /// Fails unless the gateway releases the stream, so that no bond is locked for nothing.
    pub(super) async fn connect(self) -> Result<PrivateInput, Error> {
        let first = self.progress().cursor.position.chunk;
        let reader = self.access.read(first, true).await.map_err(access_error)?;
        self.file.parent().map(fs::create_dir_all).transpose().map_err(Error::failed)?;
        self.save(&self.progress().cursor)?;
        Ok(PrivateInput { source: self, reader })
    }

    /// Publishes the readings of `reader` with their own times and content types, and passes on
    /// its erasures.
    pub(super) async fn publish(
        &self,
        mut reader: ChunkReader,
        sale: &Sale,
        notes: Notes,
    ) -> Result<(), Error> {
        let mut pass = self.begin_pass(sale)?;
        while let Some(event) = reader.next_event(u64::MAX).await? {
            let (posted, readings) = match event {
                ReaderEvent::Chunk(posted, readings) => (posted, readings),
                ReaderEvent::Erased(spans) => {
                    sale.service.erase(self.withheld(spans)).await?;
                    continue;
                }
            };
            let messages = signed_messages(&posted, &readings);
            pass.has_gap = reader.gap_end > 0;
            let unsold =
                self.select_unsold(&mut pass, posted.batch.chunk, readings, &messages, notes)?;
            self.publish_all(sale, messages, unsold).await?;
        }
        Ok(())
    }

    /// The spans whose readings are not for sale: the `erased` ones, and that of an earlier device.
    pub(super) fn withheld(&self, mut erased: Vec<Range<Time>>) -> Vec<Range<Time>> {
        if let Some(last) = self.progress().cursor.predecessor_until {
            erased.insert(0, Time::ZERO..Time::from_millis(last.saturating_add(1)));
        }
        erased
    }

    /// Publishes the `unsold` readings of a chunk. A message keeps its signature only as a whole.
    async fn publish_all(
        &self,
        sale: &Sale,
        mut messages: BTreeMap<usize, Message>,
        unsold: Vec<(Position, OpenedReading)>,
    ) -> Result<(), Error> {
        let mut rest = unsold.as_slice();
        while let Some((_, first)) = rest.first() {
            let start = usize::from(first.item);
            let is_whole = |message: &Message| {
                let count = message.readings().len();
                let last = rest.get(..count).and_then(<[_]>::last);
                last.is_some_and(|(_, last)| usize::from(last.item) + 1 == start + count)
            };
            let message = messages.remove(&start).filter(is_whole);
            let (taken, later) =
                rest.split_at(message.as_ref().map_or(1, |it| it.readings().len()));
            if let Some(pending) = &mut self.progress().pending {
                pending.extend(taken.iter().map(|(position, _)| *position));
            }
            match message {
                Some(message) => sale.publish_signed(message).await?,
                None => sale.publish_reading(first.reading.clone()).await?,
            }
            rest = later;
        }
        Ok(())
    }

    /// The readings of `chunk` that the caller must publish, each with the position after it.
    fn select_unsold(
        &self,
        pass: &mut Pass<'_>,
        chunk: u64,
        mut readings: Vec<OpenedReading>,
        messages: &BTreeMap<usize, Message>,
        notes: Notes,
    ) -> Result<Vec<(Position, OpenedReading)>, Error> {
        let cursor = &mut self.progress().cursor;
        cursor.left_out.remove_from(chunk, &mut readings);
        let count = readings.len();
        readings.retain(|opened| !pass.sold.is_sold(pass.has_gap, opened.reading.time));
        let mut position = Position { chunk, skip: (count - readings.len()) as u64 };
        let mut new = BTreeSet::new();
        for OpenedReading { item, stream, reading, .. } in &readings {
            if !is_repeat(&mut pass.repeats, reading, stream, notes)? {
                pass.repeats.add(reading).map_err(MarketError::from)?;
                new.insert(usize::from(*item));
            }
        }
        let mut unsold = Vec::new();
        for opened in readings {
            let item = usize::from(opened.item);
            if !new.contains(&item) {
                // A signature holds only for a whole message, so its new readings keep the others.
                let message = messages.range(..=item).next_back();
                let items = message.map_or(0..0, |(first, it)| *first..first + it.readings().len());
                if !items.contains(&item) || new.range(items).next().is_none() {
                    cursor.left_out.add(chunk, opened.item);
                    pass.is_unsaved = true;
                    continue;
                }
                pass.repeats.add(&opened.reading).map_err(MarketError::from)?;
            }
            position.skip += 1;
            unsold.push((position, opened));
        }
        if !unsold.is_empty() && mem::take(&mut pass.is_unsaved) {
            self.save(cursor)?;
        }
        Ok(unsold)
    }

    /// Moves the cursor over a chunk that is for sale. `records` have those of missed reports.
    pub(super) fn handle_published(
        &self,
        chunk: u64,
        readings: u16,
        records: &SellerRecords,
    ) -> Result<(), Error> {
        let Progress { cursor, pending } = &mut *self.progress();
        let mut count = usize::from(readings);
        let has_missed = chunk > cursor.sold;
        if has_missed && pending.is_some() {
            let mut missed = stored_readings(records).map_err(MarketError::from)?;
            missed.retain(|one| (cursor.sold..chunk).contains(&one.chunk));
            let sum = usize::try_from(missed.iter().map(|one| one.count).sum::<u64>());
            count = sum.map_or(usize::MAX, |sum| sum.saturating_add(count));
            let is_complete = missed.len() as u64 == chunk - cursor.sold;
            pending.take_if(|pending| !is_complete || count > pending.len());
        }
        let Some(pending) = pending.as_mut().filter(|_| chunk >= cursor.sold) else {
            return Ok(());
        };
        cursor.position = pending.drain(..count).next_back().unwrap_or(cursor.position);
        cursor.sold = chunk + 1;
        cursor.left_out.0 = cursor.left_out.0.split_off(&cursor.position.chunk);
        let is_due = has_missed || cursor.sold.is_multiple_of(CURSOR_PERIOD);
        if is_due { self.save(cursor) } else { Ok(()) }
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }

    fn save(&self, cursor: &Cursor) -> Result<(), Error> {
        replace_private_file(&self.file, &serde_json::to_string(cursor).map_err(Error::failed)?)
    }
}

/// The messages that the sensor has signed in a chunk, by the index of their first reading.
fn signed_messages(posted: &PostedBatch, readings: &[OpenedReading]) -> BTreeMap<usize, Message> {
    if posted.signatures.is_empty() {
        return BTreeMap::new();
    }
    let contents = Vec::from_iter(readings.iter().map(|opened| opened.reading.clone()));
    let messages = posted.signatures.messages(&contents).into_iter();
    // In a cut chunk, the index of a reading is not its place.
    let index = |place: usize| readings.get(place).map(|opened| usize::from(opened.item));
    messages.filter_map(|(place, message)| Some((index(place)?, message))).collect()
}

fn load(file: &Path) -> Result<Option<Cursor>, Error> {
    if !file.exists() {
        return Ok(None);
    }
    let cursor = weft_durable::read_text(file).and_then(|text| Ok(serde_json::from_str(&text)?));
    cursor.map_err(|error| {
        Error::usage(format!("cannot read {}: {error}", file.display())).next(format!(
            "remove the file; {FROM_STREAM} then sells each reading that the directory lacks"
        ))
    })
}

/// A stored chunk of the seller.
pub(super) struct StoredReadings {
    pub(super) chunk: u64,
    /// Number of readings apart from the blinding.
    pub(super) count: u64,
    times: RangeInclusive<Time>,
}

/// The times of the newest chunks that have `count` readings.
fn newest_times(stored: &[StoredReadings], mut count: u64) -> Vec<RangeInclusive<Time>> {
    let mut times = Vec::new();
    for chunk in stored.iter().rev() {
        if count == 0 {
            break;
        }
        times.push(chunk.times.clone());
        count = count.saturating_sub(chunk.count);
    }
    // The seller has deleted the others, so only the time of the last reading remains.
    if count > 0 {
        let latest = stored.iter().map(|chunk| *chunk.times.end()).max();
        times.extend(latest.map(|latest| Time::ZERO..=latest));
    }
    times
}

pub(super) fn stored_readings(records: &SellerRecords) -> Result<Vec<StoredReadings>, StoreError> {
    let blinded_from = records.blinded_from()?.unwrap_or(u64::MAX);
    let batches = records.chunks()?.into_iter().map(|stored| stored.batch);
    Ok(batches
        .map(|one| {
            let count = one.count.saturating_sub((one.chunk >= blinded_from).into()).into();
            StoredReadings { chunk: one.chunk, count, times: one.first..=one.last }
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sold_readings_are_skipped_after_a_gap() {
        // Three readings are sold, and the clock was ahead for the second one.
        let sold_times = [1, 99, 3].map(|ms| Time::from_millis(ms)..=Time::from_millis(ms));
        let unsold = |has_gap: bool, times: &[u64]| {
            let mut sold = SoldReadings { count: 3, times: &sold_times };
            let times = times.iter().copied();
            times.filter(|ms| !sold.is_sold(has_gap, Time::from_millis(*ms))).collect::<Vec<_>>()
        };
        assert_eq!(unsold(false, &[1, 99, 3, 0, 4]), [0, 4]);
        assert_eq!(unsold(true, &[3, 4, 2]), [4, 2]);
        assert_eq!(unsold(true, &[8, 9]), [8, 9]);
        assert_eq!(unsold(true, &[3, 0]), [0]);
    }

    #[test]
    fn the_sample_of_version_1_is_read() {
        let file =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/compat/files/sell.source.json");
        let Cursor { source, sold, position, .. } = load(file.as_ref()).unwrap().unwrap();
        assert!(source.ends_with("/1/van-4/air"));
        assert_eq!((sold, position), (3, Position { chunk: 0, skip: 3 }));
    }

    #[test]
    fn only_another_device_with_the_same_stream_withholds_the_stored_chunks() {
        let cursor = |predecessor_until| Cursor {
            source: "key/1/van/air".to_owned(),
            sold: 2,
            position: Position::default(),
            lost_until: None,
            predecessor_until,
            left_out: LeftOut::default(),
        };
        let stored = [9, 7].map(|ms| StoredReadings {
            chunk: 0,
            count: 1,
            times: Time::ZERO..=Time::from_millis(ms),
        });
        for before in [None, Some(5)] {
            for (source, expected) in [
                ("key/1/van/air", before),
                ("other/1/truck/air", before),
                ("other/1/van/air", Some(9)),
                ("key/2/van/air", Some(9)),
            ] {
                assert_eq!(cursor(before).predecessor_for(source, &stored), expected, "{source}");
            }
        }
    }
}
