//! Private source: the stored and the new readings of a private stream, for a seller.
//!
//! Invariant: each reading is sold once, also across crashes. The cursor may lag, because a start
//! adds the readings of the chunks that the seller stored after the cursor. After a gap in the
//! source or in the seller's chunks, the times of the readings replace that count.

use std::{
    collections::VecDeque,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};
use weft_client::host::market::{MarketError, SaleStart, StreamSale};
use weft_core::time::Time;
use weft_market::store::{FjallStore, SellerRecords, StoreError};
use weft_text::files::{beside, replace_private_file};

use crate::{
    Error, ErrorKind,
    argument::{FROM_STREAM, KEY},
    private::{access::StreamAccess, chunks::ChunkReader},
};

/// Sold chunks between two writes of the cursor.
const CURSOR_PERIOD: u64 = 8;

/// A private stream of the seller's device.
pub(super) struct PrivateSource {
    access: StreamAccess,
    file: PathBuf,
    progress: Mutex<Progress>,
    /// Time of the latest reading in the seller's chunks.
    latest: Time,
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
    /// Chunks that a restored seller lacks contain the next readings up to this time, in ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost_until: Option<u64>,
}

/// Recognises the sold readings at the start of the source.
struct SoldReadings {
    /// Number of sold readings that are still to come.
    count: u64,
    latest: Time,
    lost_until: Option<Time>,
}

impl SoldReadings {
    /// `has_gap`: earlier chunks of the source are missing, and with them some of `count`.
    fn is_sold(&mut self, has_gap: bool, time: Time) -> bool {
        if has_gap && time > self.latest {
            self.count = 0;
        }
        if self.count > 0 {
            self.count -= 1;
            return true;
        }
        self.lost_until.take_if(|until| time > *until);
        self.lost_until.is_some()
    }
}

struct Progress {
    cursor: Cursor,
    /// The position after each reading that the seller has not reported yet. The seller's queue
    /// limits their number. `None` after a missed report of a chunk that is not stored.
    pending: Option<VecDeque<Position>>,
}

/// The file of the cursor for the records in `dir`.
pub(super) fn cursor_file(dir: &Path) -> PathBuf {
    beside(dir, ".source.json")
}

impl PrivateSource {
    /// Finds the first reading that the records in `dir` lack.
    pub(super) fn open(access: StreamAccess, dir: &Path) -> Result<Self, Error> {
        let store = dir.exists().then(|| FjallStore::open(dir)).transpose();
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
        let sold = stored.last().map_or(0, |last| last.chunk + 1);
        // The cursor is ahead of the stored chunks after skipped numbers.
        let earlier = load(&file)?.filter(|cursor| cursor.source == source && sold > 0);
        let lost_until = earlier.as_ref().and_then(|cursor| cursor.lost_until);
        let position =
            earlier.map_or_else(Position::default, |Cursor { sold, position, .. }| {
                let later = stored.iter().filter(|one| one.chunk >= sold).map(|one| one.count);
                Position { skip: position.skip + later.sum::<u64>(), ..position }
            });
        let cursor = Cursor { source, sold, position, lost_until };
        let progress = Mutex::new(Progress { cursor, pending: Some(VecDeque::new()) });
        let latest = stored.iter().map(|one| one.last).max().unwrap_or_default();
        Ok(Self { access, file, progress, latest })
    }

    /// Moves the cursor over the chunks that the seller has skipped at its start.
    pub(super) fn continue_at(&self, start: &SaleStart) -> Result<(), Error> {
        let cursor = &mut self.progress().cursor;
        cursor.sold = start.next;
        cursor.lost_until = start.sealed_until.map(Time::as_millis).or(cursor.lost_until);
        self.save(cursor)
    }

    /// Fails unless the gateway releases the stream, so that no bond is locked for nothing.
    pub(super) async fn connect(&self) -> Result<ChunkReader, Error> {
        let first = self.progress().cursor.position.chunk;
        let reader = self.access.read(first, true).await?;
        self.file.parent().map(fs::create_dir_all).transpose().map_err(Error::failed)?;
        self.save(&self.progress().cursor)?;
        Ok(reader)
    }

    /// Publishes the readings of `reader` with their own times and content types.
    pub(super) async fn publish(
        &self,
        mut reader: ChunkReader,
        sale: &StreamSale,
    ) -> Result<(), Error> {
        let Cursor { position, lost_until, .. } = self.progress().cursor;
        let mut sold = SoldReadings {
            count: position.skip,
            latest: self.latest,
            lost_until: lost_until.map(Time::from_millis),
        };
        while let Some((posted, readings)) = reader.next().await? {
            for (skip, opened) in (1..).zip(readings) {
                if sold.is_sold(reader.gap_end > 0, opened.reading.time) {
                    continue;
                }
                if let Some(pending) = &mut self.progress().pending {
                    pending.push_back(Position { chunk: posted.batch.chunk, skip });
                }
                sale.publish(opened.reading).await?;
            }
        }
        Ok(())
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
        let is_due = cursor.lost_until.take().is_some()
            || has_missed
            || cursor.sold.is_multiple_of(CURSOR_PERIOD);
        if is_due { self.save(cursor) } else { Ok(()) }
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn save(&self, cursor: &Cursor) -> Result<(), Error> {
        Ok(replace_private_file(
            &self.file,
            &serde_json::to_string(cursor).map_err(Error::failed)?,
        )?)
    }
}

fn load(file: &Path) -> Result<Option<Cursor>, Error> {
    if !file.exists() {
        return Ok(None);
    }
    let cursor = weft_durable::read_text(file).and_then(|text| Ok(serde_json::from_str(&text)?));
    cursor.map_err(|error| {
        Error::usage(format!("cannot read {}: {error}", file.display()))
            .next(format!("remove the file; {FROM_STREAM} then sells all readings again"))
    })
}

/// A stored chunk of the seller.
pub(super) struct StoredReadings {
    pub(super) chunk: u64,
    /// Number of readings apart from the blinding.
    pub(super) count: u64,
    last: Time,
}

pub(super) fn stored_readings(records: &SellerRecords) -> Result<Vec<StoredReadings>, StoreError> {
    let blinded_from = records.blinded_from()?.unwrap_or(u64::MAX);
    let batches = records.chunks()?.into_iter().map(|stored| stored.batch);
    Ok(batches
        .map(|one| {
            let count = one.count.saturating_sub((one.chunk >= blinded_from).into()).into();
            StoredReadings { chunk: one.chunk, count, last: one.last }
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sold_readings_are_skipped_after_a_gap() {
        // Three readings are sold, the last one at time 3.
        let unsold = |has_gap: bool, lost_until: Option<u64>, times: &[u64]| {
            let (latest, lost_until) = (Time::from_millis(3), lost_until.map(Time::from_millis));
            let mut sold = SoldReadings { count: 3, latest, lost_until };
            let times = times.iter().copied();
            times.filter(|ms| !sold.is_sold(has_gap, Time::from_millis(*ms))).collect::<Vec<_>>()
        };
        assert_eq!(unsold(false, None, &[1, 2, 3, 0, 4]), [0, 4]);
        assert_eq!(unsold(true, None, &[3, 4, 2]), [4, 2]);
        assert_eq!(unsold(true, None, &[8, 9]), [8, 9]);
        assert_eq!(unsold(false, Some(5), &[1, 2, 3, 4, 5, 6, 2]), [6, 2]);
    }

    #[test]
    fn the_sample_of_version_1_is_read() {
        let file =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/compat/files/sell.source.json");
        let Cursor { source, sold, position, .. } = load(file.as_ref()).unwrap().unwrap();
        assert!(source.ends_with("/1/van-4/air"));
        assert_eq!((sold, position), (3, Position { chunk: 0, skip: 3 }));
    }
}
