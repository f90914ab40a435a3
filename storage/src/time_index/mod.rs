//! Time index: finds streams by name, and final readings by stream, issuer and time.
//!
//! A [`Series`] here is all readings of one issuer in one stream; [`series`] has their values by
//! tags and fields. The index is a separate database in the directory of the store, with one writer
//! per part and any number of readers (`docs/decisions/storage.md`).
//!
//! Invariant: the index is derived from commits alone. Each write contains its [`Progress`], so the
//! index needs no sync: after a crash the writer continues from the surviving prefix. An index that
//! does not open, or does not belong to the store, is replaced by an empty index.
//!
//! Left out on purpose: content formats. The writer states the time of each reading.

mod record;
pub mod series;
mod summaries;
mod write;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::{fmt, fs, io, iter};

use fjall::config::{FilterPolicy, PartitioningPolicy};
use fjall::{Guard, Keyspace, KeyspaceCreateOptions, Readable as _, Snapshot};
use weft_core::address::Address;
use weft_core::codec::{Decode, DecodeError, Reader};
use weft_core::machine::{Archive, Reads};
use weft_durable::Database;

use crate::StoreError;
use crate::disk::database::open_at_low_priority;
use crate::disk::writeback::Writeback;

pub use self::{
    record::{LedgerPosition, Progress, Row, RowOrder, Series},
    write::{IndexBatch, Sweep},
};

/// Name of the keyspace, with the version of its keys. An index with other keys is rebuilt.
const KEYSPACE: &str = "time-index-1";

/// Cache for blocks of the index, in bytes. A query reads a few blocks per level.
const CACHE_BYTES: u64 = 16 << 20;

/// Size of a memtable: about 70,000 rows.
const MEMTABLE_BYTES: u64 = 8 << 20;

/// Failure of a read or a write of the index.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// The database failed.
    #[error("the time index failed: {0}")]
    Database(#[from] fjall::Error),
    /// A record does not decode.
    #[error("a record of the time index is damaged: {0}")]
    Record(#[from] DecodeError),
    /// A block does not decode.
    #[error(transparent)]
    Series(#[from] weft_series::SeriesError),
}

/// An open index.
pub struct TimeIndex {
    _writeback: Writeback,
    database: Database,
    records: Keyspace,
    summaries: summaries::Summaries,
}

impl TimeIndex {
    /// Opens or creates the index of the open `store`, whose directory is `store_dir`.
    pub fn open(store_dir: &Path, store: &dyn Reads) -> Result<Self, StoreError> {
        let dir = store_dir.join("index");
        let open = || open_at_low_priority(|| Self::open_database(&dir));
        let cause = match open() {
            Ok(index) if index.belongs_to(store) => return Ok(index),
            Ok(_) => "the index has another version, or commits that the store lacks".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(%cause, dir = %dir.display(), "rebuilding the time index");
        discard(&dir).map_err(|source| StoreError::File { path: dir.clone(), source })?;
        open().map_err(|source| crate::disk::failure::of_opening(source, &dir))
    }

    /// The end of the indexed part of the ledger; `None` for a new index.
    pub fn progress(&self) -> Result<Option<Progress>, IndexError> {
        Ok(self.read::<record::Head>(&record::PROGRESS)?.map(|head| head.progress))
    }

    /// First position whose rows have the keys of version 2 of the decoding rules. Earlier rows
    /// were written before an upgrade, and keep the keys of version 1.
    pub fn version_1_end(&self) -> Result<LedgerPosition, IndexError> {
        let head = self.read::<record::Head>(&record::PROGRESS)?;
        Ok(head.map(|head| head.version_1_end).unwrap_or_default())
    }

    /// Names that begin with `prefix` and sort after `after`, ascending by their bytes.
    pub fn streams(
        &self,
        prefix: &str,
        after: &str,
    ) -> impl Iterator<Item = Result<String, IndexError>> {
        // No name contains the byte 0x00, and UTF-8 has no byte 0xff.
        let end = [record::stream(prefix), vec![0xff]].concat();
        let start = [record::stream(after), vec![0]].concat().max(record::stream(prefix));
        let found =
            (start < end).then(|| self.database.snapshot().range(&self.records, start..end));
        found.into_iter().flatten().map(|guard| Ok(record::name(&guard.key()?)))
    }

    /// Number of issuers of a stream; 0 for an unknown stream.
    pub fn issuer_count(&self, stream: &str) -> Result<u64, IndexError> {
        let found = self.records.get(record::stream(stream))?;
        Ok(found.map_or(Ok(0), |value| Reader::new(&value).u64())?)
    }

    /// At most `limit` series of a stream, in the order of their first transactions.
    pub fn issuers(&self, stream: &str, limit: usize) -> Result<Vec<Series>, IndexError> {
        let key = |id| record::listed(stream, LedgerPosition(id));
        let found = self.database.snapshot().range(&self.records, key(0)..key(u64::MAX));
        let series = |guard: Guard| self.series(stream, &Address::from_bytes(&guard.value()?)?);
        found.map(series).filter_map(Result::transpose).take(limit).collect()
    }

    /// The series of one issuer.
    pub fn series(&self, stream: &str, issuer: &Address) -> Result<Option<Series>, IndexError> {
        self.read(&record::series(stream, issuer))
    }

    /// Rows of several series in `range`, merged in order. Includes rows of pruned commits until a
    /// sweep removes those rows.
    pub fn rows(
        &self,
        series: &[Series],
        range: &Range<RowOrder>,
        descending: bool,
    ) -> impl Iterator<Item = Result<Row, IndexError>> + use<> {
        let at = self.database.snapshot();
        let open = |series| Box::new(self.rows_of(&at, series, range));
        let mut unread: Vec<_> = series.iter().map(open).collect();
        let mut heads = BTreeMap::new();
        iter::from_fn(move || {
            while let Some(mut rows) = unread.pop() {
                match if descending { rows.next_back() } else { rows.next() } {
                    Some(Ok(row)) => drop(heads.insert(row.order, (row, rows))),
                    Some(Err(error)) => return Some(Err(error)),
                    None => {}
                }
            }
            let (_, (row, rows)) = if descending { heads.pop_last() } else { heads.pop_first() }?;
            unread.push(rows);
            Some(Ok(row))
        })
    }

    fn open_database(dir: &Path) -> fjall::Result<Self> {
        // A table has a million rows. Its whole filter or block index would not stay in the cache,
        // so each query would read megabytes. Range scans do not use filters.
        let options = KeyspaceCreateOptions::default()
            .max_memtable_size(MEMTABLE_BYTES)
            .filter_policy(FilterPolicy::disabled())
            .index_block_partitioning_policy(PartitioningPolicy::all(true));
        let (database, records) =
            Database::open(dir, (KEYSPACE, options), CACHE_BYTES, MEMTABLE_BYTES)?;
        let summaries = summaries::empty();
        Ok(Self { _writeback: Writeback::start(&records), database, records, summaries })
    }

    fn belongs_to(&self, store: &dyn Reads) -> bool {
        let archive = Archive::new(store);
        let is_stored = |Progress { commit, id, .. }| {
            commit < archive.lowest() || archive.record(commit).is_some_and(|it| it.id() == id)
        };
        self.database.inner().keyspace_count() == 1
            && [self.progress(), self.series_progress()]
                .into_iter()
                .all(|progress| progress.is_ok_and(|progress| progress.is_none_or(is_stored)))
    }

    fn read<T: Decode>(&self, key: &[u8]) -> Result<Option<T>, IndexError> {
        Ok(self.records.get(key)?.map(|value| T::from_bytes(&value)).transpose()?)
    }

    /// Starts at the oldest row, because deleted rows before that row slow a scan down.
    fn rows_of(
        &self,
        at: &Snapshot,
        series: &Series,
        range: &Range<RowOrder>,
    ) -> impl DoubleEndedIterator<Item = Result<Row, IndexError>> + use<> {
        let start = range.start.max(RowOrder::at(series.first));
        let keys = record::row(series.id, start)..record::row(series.id, range.end);
        let found = (start < range.end).then(|| at.range(&self.records, keys));
        found.into_iter().flatten().map(|guard| {
            let (key, value) = guard.into_inner()?;
            Ok(Row::parse(&key, &value)?)
        })
    }
}

/// Renames the directory first, so that a crash cannot leave a part of an index in use.
fn discard(dir: &Path) -> io::Result<()> {
    let old = dir.with_extension("old");
    if old.try_exists()? {
        fs::remove_dir_all(&old)?;
    }
    if dir.try_exists()? {
        weft_durable::rename(dir, &old)?;
        fs::remove_dir_all(old)?;
    }
    Ok(())
}

impl fmt::Debug for TimeIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TimeIndex").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
