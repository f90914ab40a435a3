//! Private source: the stored and the new readings of a private stream, for a seller.
//!
//! Invariant: each reading is sold once, also across crashes. The cursor may lag, because a start
//! adds the readings of the chunks that the seller stored after the cursor.

use std::{
    cell::RefCell,
    collections::VecDeque,
    fs, mem,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use weft_client::host::market::{MarketError, StreamSale};
use weft_market::store::{FjallStore, SellerRecords, StoreError};

use crate::{
    account::beside,
    failure::{Exit, Failure},
    files::private_file,
    private::{access::StreamAccess, chunks::ChunkReader},
};

/// Sold chunks between two writes of the cursor.
const CURSOR_PERIOD: u64 = 8;

/// A private stream of the seller's device.
pub(super) struct PrivateSource {
    access: StreamAccess,
    file: PathBuf,
    progress: RefCell<Progress>,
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
}

struct Progress {
    cursor: Cursor,
    /// The position after each reading that the seller has not reported yet. The seller's queue
    /// limits their number. `None` after a missed report.
    pending: Option<VecDeque<Position>>,
    /// The chunk after the last gap of the private stream.
    gap_end: u64,
}

/// The file of the cursor for the records in `dir`.
pub(super) fn cursor_file(dir: &Path) -> PathBuf {
    beside(dir, ".source.json")
}

impl PrivateSource {
    /// Finds the first reading that the records in `dir` lack.
    pub(super) fn open(access: StreamAccess, dir: &Path) -> Result<Self, Failure> {
        let StreamAccess { device, stream, grant, .. } = &access;
        if grant.is_some() {
            return Err(Failure::new(
                Exit::Refused,
                format!("{stream} is shared with you, but is not yours"),
            )
            .next("select the key of the owner with --key"));
        }
        let (file, source) =
            (cursor_file(dir), format!("{}/{}/{stream}", device.id.first_key(), device.generation));
        let stored = stored_readings(dir).map_err(MarketError::from)?;
        let sold = stored.last().map_or(0, |(chunk, _)| chunk + 1);
        let earlier = load(&file)?.filter(|cursor| cursor.source == source && cursor.sold <= sold);
        let position =
            earlier.map_or_else(Position::default, |Cursor { sold, position, .. }| {
                let later =
                    stored.iter().filter(|(chunk, _)| *chunk >= sold).map(|(_, count)| count);
                Position { skip: position.skip + later.sum::<u64>(), ..position }
            });
        let progress = Progress {
            cursor: Cursor { source, sold, position },
            pending: Some(VecDeque::new()),
            gap_end: 0,
        };
        Ok(Self { access, file, progress: RefCell::new(progress) })
    }

    /// Fails unless the gateway releases the stream, so that no bond is locked for nothing.
    pub(super) async fn connect(&self) -> Result<ChunkReader<'_>, Failure> {
        let first = self.progress.borrow().cursor.position.chunk;
        let reader = self.access.read(first, true).await?;
        self.file.parent().map(fs::create_dir_all).transpose().map_err(Failure::failed)?;
        self.save(&self.progress.borrow().cursor)?;
        Ok(reader)
    }

    /// Publishes the readings of `reader` with their own times and content types.
    pub(super) async fn publish(
        &self,
        mut reader: ChunkReader<'_>,
        sale: &StreamSale,
    ) -> Result<(), Failure> {
        let mut sold = self.progress.borrow().cursor.position.skip;
        while let Some((posted, readings)) = reader.next().await? {
            if mem::replace(&mut self.progress.borrow_mut().gap_end, reader.gap_end)
                < reader.gap_end
            {
                // The sold readings that remain to be skipped were in the gap.
                sold = 0;
            }
            for (skip, opened) in (1..).zip(readings) {
                if sold > 0 {
                    sold -= 1;
                    continue;
                }
                if let Some(pending) = &mut self.progress.borrow_mut().pending {
                    pending.push_back(Position { chunk: posted.batch.chunk, skip });
                }
                sale.publish(opened.reading).await?;
            }
        }
        Ok(())
    }

    /// Moves the cursor over a chunk that is for sale.
    pub(super) fn handle_published(&self, chunk: u64, readings: u16) -> Result<(), Failure> {
        let Progress { cursor, pending, gap_end } = &mut *self.progress.borrow_mut();
        if chunk > cursor.sold {
            *pending = None;
        }
        let Some(pending) = pending.as_mut().filter(|_| chunk == cursor.sold) else {
            return Ok(());
        };
        // A start cannot count readings across a gap, so the cursor does not lag there.
        let is_due = cursor.position.chunk < *gap_end;
        cursor.position =
            pending.drain(..usize::from(readings)).next_back().unwrap_or(cursor.position);
        cursor.sold += 1;
        if is_due || cursor.sold.is_multiple_of(CURSOR_PERIOD) { self.save(cursor) } else { Ok(()) }
    }

    fn save(&self, cursor: &Cursor) -> Result<(), Failure> {
        private_file::replace(&self.file, &serde_json::to_string(cursor).map_err(Failure::failed)?)
    }
}

fn load(file: &Path) -> Result<Option<Cursor>, Failure> {
    if !file.exists() {
        return Ok(None);
    }
    let cursor = weft_durable::read_text(file).and_then(|text| Ok(serde_json::from_str(&text)?));
    cursor.map_err(|error| {
        Failure::usage(format!("cannot read {}: {error}", file.display()))
            .next("remove the file; --from-stream then sells all readings again")
    })
}

/// Each stored chunk of the seller, with its number of readings apart from the blinding.
fn stored_readings(dir: &Path) -> Result<Vec<(u64, u64)>, StoreError> {
    if !dir.exists() {
        return Ok(Vec::new());
    }
    let records = SellerRecords::new(Arc::new(FjallStore::open(dir)?));
    let blinded_from = records.blinded_from()?.unwrap_or(u64::MAX);
    let batches = records.chunks()?.into_iter().map(|stored| stored.batch);
    Ok(batches
        .map(|one| (one.chunk, one.count.saturating_sub((one.chunk >= blinded_from).into()).into()))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_version_1_is_read() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/compat/files/sell.source.json");
        let Cursor { source, sold, position } = load(file.as_ref()).unwrap().unwrap();
        assert!(source.ends_with("/1/van-4/air"));
        assert_eq!((sold, position), (3, Position { chunk: 0, skip: 3 }));
    }
}
