//! Startup check: detects missing data when a store is opened.
//!
//! The database replays its journal at each start. A damaged journal silently ends at the damage.
//! Two kinds of data can then be missing:
//!
//! - **the end**: the log is shorter than the witness states. The rest is an earlier valid state,
//!   including its floor;
//! - **a range before the end**: a journal that was not yet written to tables was truncated, the
//!   next one was not. The log then has a gap within the range of the journals, is shorter than a
//!   later pruning states, or contains entries that an earlier batch had pruned.
//!
//! Parents have lower positions than their children. The log below a gap is therefore complete, and
//! the log above it may not be: entries above the gap are removed with all their data (`sweep.rs`)
//! and fetched from peers again. Invariant: the log of an open store has no gap, and no entry is
//! left below its floor.
//!
//! Left out on purpose: losses among pruned entries; a lost pruning without a later one, since the
//! floor is then lower and the log below it still exists; keys and the address book. A lost key is
//! requested again by its id. If several ranges are lost, bodies without attachments may remain.

use std::{fs, path::Path};

use fjall::{Readable as _, Snapshot};
use weft_core::{codec::Decode as _, digest::BodyId, units::Position};

use super::{Disk, Extent, Lost, lock, read::ReadError};
use crate::{
    StoreError, Totals,
    record::{self, LogRecord},
};

/// Assumed minimum size of the journals, in bytes: writes block while four memtables of 64 MiB wait
/// to be written to tables. Longer journals count with their actual size.
const JOURNAL_BYTES_MIN: u64 = 512 << 20;

/// Size of one attachment in a journal, in bytes, without its body: two records, their keys and 21
/// bytes of header each.
const ATTACHMENT_BYTES: u64 = 214 + 41 + 2 * 21;

/// Minimum size of a pruned attachment in a journal, in bytes: keys of 9, 33 and 41 and 21 bytes of
/// header each.
const DROPPED_BYTES: u64 = 9 + 33 + 41 + 3 * 21;

/// Total size of all journals at `database`, before it is opened. Zero if there are none.
pub(super) fn journal_bytes(database: &Path) -> u64 {
    let Ok(files) = fs::read_dir(database) else { return 0 };
    let journals = files.flatten().filter(|file| file.path().extension() == Some("jnl".as_ref()));
    journals.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

impl Disk {
    /// Determines the intact part of the log, removes the rest, and compares the result with the
    /// witness.
    pub(super) fn check(&self, journal_bytes: u64) -> Result<Option<Lost>, StoreError> {
        let checked = self.try_check(journal_bytes.max(JOURNAL_BYTES_MIN));
        checked.map_err(|error| StoreError::Open {
            dir: self.directory.path().to_path_buf(),
            source: error.into(),
        })
    }

    fn try_check(&self, journal_bytes: u64) -> Result<Option<Lost>, ReadError> {
        let at = self.database.snapshot();
        let noted = at.get(&self.records, record::EXTENT)?;
        let noted = noted.map_or(Ok(Extent::default()), |value| Extent::from_bytes(&value))?;
        let left = noted.left;
        let floor = noted.floor();
        let newest = self.log_from(&at, floor).next_back().transpose()?;
        let newest = newest.map_or(left, |record| record.totals);
        let found = more(newest, noted.totals);
        let end = self.gap(&at, floor, journal_bytes)?.unwrap_or(Position(newest.transactions()));
        let actual = self.totals_below(&at, left, end)?.ok_or(ReadError::Missing("the log"))?;
        let is_cut = actual != found;
        if is_cut || self.is_left_below(&at, floor, journal_bytes)? {
            tracing::warn!(from = floor.0, to = end.0, "only a part of the log is whole");
            self.sweep(&at, Extent { left, totals: actual })?;
        }
        let witness = lock(&self.witness);
        let witnessed = witness.last();
        if witness.is_lost() && actual != Totals::ZERO {
            self.damage.note_unwitnessed(actual.transactions());
        }
        drop(witness);
        let end = Position(witnessed.transactions());
        // Entries below the floor no longer exist, so there is nothing to compare with.
        let same = end < floor || self.totals_below(&at, left, end)? == Some(witnessed);
        let expected = if is_cut {
            more(found, witnessed)
        } else if same {
            found
        } else {
            witnessed
        };
        *lock(&self.extent) = Extent { left, totals: actual };
        Ok((expected != actual).then_some(Lost { expected, actual }))
    }

    /// The lowest gap among the newest entries, as far down as `journal_bytes` of journal can
    /// reach.
    fn gap(
        &self,
        at: &Snapshot,
        floor: Position,
        journal_bytes: u64,
    ) -> Result<Option<Position>, ReadError> {
        let mut gap = None;
        let mut above = None;
        let mut bytes = 0;
        for record in self.log_from(at, floor).rev() {
            let LogRecord { entry, first_of_body, .. } = record?;
            let next = Position(entry.position.0 + 1);
            if above.is_some_and(|above| above != next) {
                gap = Some(next);
            }
            if !first_of_body && !self.is_listed(at, &entry.body)? {
                gap = Some(entry.position);
            }
            above = Some(entry.position);
            bytes += ATTACHMENT_BYTES;
            bytes += if first_of_body { u64::from(entry.bytes) } else { 0 };
            if bytes > journal_bytes {
                return Ok(gap);
            }
        }
        // The whole log was read, so it must start at its floor.
        Ok(if above.is_none_or(|lowest| lowest == floor) { gap } else { Some(floor) })
    }

    /// Whether the body of an entry and the first entry of that body exist. If two journals are
    /// truncated, one may lose the body and the other the batch that kept it when its entry was
    /// pruned.
    fn is_listed(&self, at: &Snapshot, body: &BodyId) -> Result<bool, ReadError> {
        let Some(value) = at.get(&self.records, record::body(body))? else { return Ok(false) };
        let position = record::body_position(&value)?;
        Ok(at.contains_key(&self.records, record::log(position))?)
    }

    /// Whether entries exist below the floor, which means that the batch that pruned them is lost.
    /// Searches as far down as `journal_bytes` of journal can prune.
    fn is_left_below(
        &self,
        at: &Snapshot,
        floor: Position,
        journal_bytes: u64,
    ) -> Result<bool, ReadError> {
        let from = Position(floor.0.saturating_sub(journal_bytes / DROPPED_BYTES));
        Ok(self.log_between(at, from..floor).next().transpose()?.is_some())
    }

    /// The totals of all transactions below `position`, if the log covers it.
    fn totals_below(
        &self,
        at: &Snapshot,
        left: Totals,
        position: Position,
    ) -> Result<Option<Totals>, ReadError> {
        if position.0 == left.transactions() {
            return Ok(Some(left));
        }
        let Some(last) = position.0.checked_sub(1) else { return Ok(None) };
        Ok(self.log_record(at, Position(last))?.map(|record| record.totals))
    }
}

/// The totals with more transactions; the first if the counts are equal.
const fn more(a: Totals, b: Totals) -> Totals {
    if b.transactions() > a.transactions() { b } else { a }
}

#[cfg(test)]
mod tests;
