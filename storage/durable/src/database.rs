//! A fjall database with one keyspace, so that batches stay atomic after damage to the journal.
//!
//! In fjall 3.1.14, each write to a full memtable queues a message for the worker. During a long
//! compaction these messages fill the channel, and the worker then blocks for ever on a message to
//! itself (fjall-rs/fjall#323). So the writer seals each full memtable itself, and waits while too
//! many are sealed. The channel then holds a few messages per memtable.
//!
//! fjall also halts writes at 30 unmerged tables, but only a flush starts a merge, and that merge
//! can choose another level. The halt would then never end, so the writer merges before it.
//!
//! A flush or merge that ends during a batch makes the applied part of that batch visible, also to
//! new snapshots. So for the time of a write, readers get the snapshot from before it.
//!
//! A major compaction returns the space of deleted values to the file system.
//!
//! fjall rewrites a blob file only in a merge of all tables that refer to the file, so one live
//! value can keep a file for ever.
//!
//! Invariant: a compaction changes no record. A crash during it loses nothing.

use std::error::Error;
use std::ops::RangeBounds;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};
use std::{fs, io, iter, thread};

use fjall::compaction::Leveled;
use fjall::{
    Iter, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch, PersistMode, Readable as _, Snapshot,
};
use lsm_tree::AbstractTree as _;

use crate::file::{sync_folder, sync_parent};
use crate::{DiskSpace, FREE_BYTES_MIN, FilePermit, OpenFiles, creation, journal};

/// One thread both flushes and merges. With several, the first one spins while another merges.
const WORKERS: usize = 1;
/// Sealed memtables at which a writer waits. At four, fjall would wait, even for a failed worker.
const SEALED_MAX: usize = 3;
/// Unmerged tables and sealed memtables at which a writer merges: one below the halt of fjall.
const UNMERGED_MAX: usize = 29;
/// Interval at which a writer looks for the end of a flush.
const FLUSH_POLL: Duration = Duration::from_millis(10);
/// Wait for a flush from which a database counts as stalled.
const STALL: Duration = Duration::from_secs(5);

/// Keys of no record, below and above all others. Their tombstones fill an empty memtable, which
/// fjall would not flush, and make its table overlap every other one.
const UNUSED_KEYS: [[u8; 1]; 2] = [[0], [u8::MAX]];

/// Table size of the merge that follows a major compaction. With a small size, fjall merges into a
/// new level and does not rewrite the last level again.
const SMALL_TABLE_BYTES: u64 = 8 << 20;

/// Size of a record on disk without its value, in bytes.
const RECORD_BYTES: u64 = 64;

/// Size from which fjall replaces its journal at the next flush, in bytes. No call forces that.
const JOURNAL_BYTES: u64 = 64_000_000;

/// Size of one write that fills the journal, in bytes.
const FILLER_BYTES: usize = 1 << 20;

/// An open database. All writes go through [`Self::write`].
pub struct Database {
    /// Locked during a write, as the journal of fjall is.
    writing: Mutex<()>,
    /// The state before the write that runs now.
    before_write: RwLock<Option<Snapshot>>,
    inner: fjall::Database,
    records: Keyspace,
    dir: PathBuf,
    memtable_bytes: u64,
    is_stalled: AtomicBool,
    _files: FilePermit<'static>,
}

impl Database {
    /// Opens or creates the database in `dir` with one keyspace, which is returned for reads.
    /// `memtable_bytes` must not exceed the size with which the keyspace was created.
    ///
    /// Repairs an interrupted creation and the journals first. A panic of fjall over a damaged file
    /// becomes an error.
    #[expect(clippy::disallowed_methods, reason = "the home of this call")]
    pub fn open(
        dir: &Path,
        (keyspace, options): (&str, KeyspaceCreateOptions),
        cache_bytes: u64,
        memtable_bytes: u64,
    ) -> fjall::Result<(Self, Keyspace)> {
        let is_new = creation::prepare(dir)?;
        if !is_new {
            check_keyspaces(dir)?;
            journal::repair(dir)?;
        }
        let (_files, cached_files) = OpenFiles::of_process().take_database();
        let open = AssertUnwindSafe(|| {
            let inner = fjall::Database::builder(dir)
                .cache_size(cache_bytes)
                .max_cached_files(Some(cached_files))
                .worker_threads(WORKERS)
                .open()?;
            inner.keyspace(keyspace, || options).map(|records| (inner, records))
        });
        let (inner, records) = catch_unwind(open).map_err(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref().copied()).unwrap_or("no reason given");
            io::Error::other(format!("a file is damaged: {text}"))
        })??;
        // fjall syncs its new folders, but not their entries in the folders above.
        sync_tree(dir)?;
        if is_new {
            sync_parent(dir)?;
        }
        let database = Self {
            writing: Mutex::default(),
            before_write: RwLock::default(),
            inner,
            records: records.clone(),
            dir: dir.to_owned(),
            memtable_bytes,
            is_stalled: AtomicBool::new(false),
            _files,
        };
        Ok((database, records))
    }

    /// Begins a batch.
    pub fn batch(&self) -> OwnedWriteBatch {
        self.inner.batch()
    }

    /// A view that has each batch completely or not at all, and each one whose write has returned.
    #[expect(clippy::disallowed_methods, reason = "the home of this call")]
    pub fn snapshot(&self) -> Snapshot {
        // No write begins while this is locked.
        let before_write = self.before_write.read().unwrap_or_else(PoisonError::into_inner);
        before_write.clone().unwrap_or_else(|| self.inner.snapshot())
    }

    /// The records with these keys, from one [snapshot](Self::snapshot).
    pub fn range<K: AsRef<[u8]>>(&self, keys: impl RangeBounds<K>) -> Iter {
        self.snapshot().range(&self.records, keys)
    }

    /// The records whose keys begin with `prefix`, from one [snapshot](Self::snapshot).
    pub fn prefix(&self, prefix: impl AsRef<[u8]>) -> Iter {
        self.snapshot().prefix(&self.records, prefix)
    }

    /// Writes a batch without a sync. Blocks while the disk does not keep up.
    #[expect(clippy::disallowed_methods, reason = "the home of this call")]
    pub fn write(&self, batch: OwnedWriteBatch) -> fjall::Result<()> {
        if self.records.tree.active_memtable().size() >= self.memtable_bytes {
            self.seal_memtable()?;
        }
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.show_to_readers(Some(self.snapshot()));
        let written = batch.commit();
        self.show_to_readers(None);
        self.noted(written)
    }

    /// Passes the memtable to the worker, as soon as the worker has room.
    pub fn seal_memtable(&self) -> fjall::Result<()> {
        let start = Instant::now();
        while self.records.sealed_memtable_count() >= SEALED_MAX || self.is_merge_overdue() {
            self.check()?;
            if self.is_merge_overdue() {
                self.merge()?;
            }
            if start.elapsed() > STALL && !self.is_stalled.swap(true, Ordering::Relaxed) {
                tracing::warn!(dir = %self.dir.display(), "slow disk: writes wait for a flush");
            }
            thread::sleep(FLUSH_POLL);
        }
        self.is_stalled.store(false, Ordering::Relaxed);
        self.noted(self.records.rotate_memtable().map(drop))
    }

    /// Syncs all writes.
    pub fn sync(&self) -> fjall::Result<()> {
        // This includes the length and the blocks of the journal. A full sync would also write its
        // time of change, which costs a further write to the disk.
        self.noted(self.inner.persist(PersistMode::SyncData))?;
        // The system reports a failure to one sync only, which can be that of the worker.
        self.check()
    }

    /// Fails once a write or a sync has failed, also in the background.
    pub fn check(&self) -> fjall::Result<()> {
        self.noted(self.inner.persist(PersistMode::Buffer))
    }

    /// Whether a writer has waited for a flush for several seconds.
    pub fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Relaxed)
    }

    /// The database, for statistics and batches with a capacity.
    pub const fn inner(&self) -> &fjall::Database {
        &self.inner
    }

    /// Compacts if more than a third of the files and `dead_bytes_min` are dead, and if the disk
    /// has room for the copies. Reads all tables. Returns whether it has compacted.
    pub fn reclaim(&self, dead_bytes_min: u64) -> fjall::Result<bool> {
        let stored = self.records.disk_space();
        let mut live = 0;
        for record in self.prefix([]) {
            live += RECORD_BYTES + u64::from(record.size()?);
        }
        if stored.saturating_sub(live) <= dead_bytes_min.max(stored / 3) {
            return Ok(false);
        }
        // A compaction copies the tables, and the live values of at most a quarter of the blobs.
        let blobs = self.records.tree.current_version().blob_files.on_disk_size();
        if !self.has_room(live.min(stored.saturating_sub(blobs) + blobs / 4)) {
            return Ok(false);
        }
        self.noted(self.compact()).map(|()| true)
    }

    /// Removes all deleted and replaced values from tables and journals, but not from blob files.
    /// Rewrites all tables. Returns false if the disk has no room for the copies.
    pub fn purge(&self) -> fjall::Result<bool> {
        let blobs = self.records.tree.current_version().blob_files.on_disk_size();
        let tables = self.records.disk_space().saturating_sub(blobs);
        if !self.has_room(tables + blobs / 4 + JOURNAL_BYTES) {
            return Ok(false);
        }
        let [_, key] = UNUSED_KEYS;
        let filler = vec![0; FILLER_BYTES];
        for _ in (0..=JOURNAL_BYTES).step_by(FILLER_BYTES) {
            // The removal in the same batch keeps the filler out of the tables.
            let mut batch = self.batch();
            batch.insert(&self.records, key, filler.as_slice());
            batch.remove(&self.records, key);
            self.write(batch)?;
        }
        self.noted(self.compact()).map(|()| true)
    }

    /// Merges all tables, and deletes the files that are no longer used. Writers can wait for it.
    pub fn compact(&self) -> fjall::Result<()> {
        self.flush_memtable()?;
        self.records.major_compact()?;
        // The next merge drops the blob files that are now unreferenced. It needs two new tables.
        self.flush_memtable()?;
        self.flush_memtable()?;
        let two = Leveled::default().with_l0_threshold(2).with_table_target_size(SMALL_TABLE_BYTES);
        // Watermark 0: this merge keeps all versions of a record, so it affects no reader.
        self.records.tree.compact(Arc::new(two), 0)?;
        // A flush releases the earlier versions of the tree, which deletes their files.
        self.flush_memtable()
    }

    fn show_to_readers(&self, snapshot: Option<Snapshot>) {
        *self.before_write.write().unwrap_or_else(PoisonError::into_inner) = snapshot;
    }

    fn is_merge_overdue(&self) -> bool {
        // In this order, a memtable that is flushed meanwhile counts at least once.
        self.records.sealed_memtable_count() + self.records.tree.l0_run_count() >= UNMERGED_MAX
    }

    /// Runs the merge that the worker would run after its next flush.
    fn merge(&self) -> fjall::Result<()> {
        let strategy = self.records.config.compaction_strategy.clone();
        let watermark = self.inner.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        self.noted(self.records.tree.compact(strategy, watermark).map_err(Into::into))
    }

    fn noted(&self, result: fjall::Result<()>) -> fjall::Result<()> {
        result.inspect_err(|_| journal::mark_failed(&self.dir))
    }

    /// Whether a compaction can copy `bytes`. Logs a lack of room.
    fn has_room(&self, bytes: u64) -> bool {
        let needed = bytes + FREE_BYTES_MIN;
        if DiskSpace::of(&self.dir).is_some_and(|space| space.free < needed) {
            let dir = self.dir.display();
            let needed = needed >> 20;
            tracing::warn!(%dir, "cannot compact deleted data; make room for {needed} MiB");
            return false;
        }
        true
    }

    /// Writes the memtable to a table. fjall's own wait would never end after a failed flush.
    fn flush_memtable(&self) -> fjall::Result<()> {
        let mut unused = self.batch();
        UNUSED_KEYS.into_iter().for_each(|key| unused.remove(&self.records, key));
        self.write(unused)?;
        let written = self.records.tree.get_highest_memtable_seqno();
        self.seal_memtable()?;
        while self.records.sealed_memtable_count() > 0
            && self.records.tree.get_highest_persisted_seqno() < written
        {
            // Fails once a thread of the database has failed.
            self.check()?;
            thread::sleep(FLUSH_POLL);
        }
        Ok(())
    }
}

/// Notes a failure of the worker that no writer has seen.
impl Drop for Database {
    fn drop(&mut self) {
        let _noted = self.check();
    }
}

/// At a folder without a number, fjall panics a second time while it unwinds, and so aborts.
fn check_keyspaces(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir.join("keyspaces")).into_iter().flatten() {
        let entry = entry?;
        if !entry.file_type()?.is_file()
            && entry.file_name().to_string_lossy().parse::<u64>().is_err()
        {
            let path = entry.path();
            return Err(io::Error::other(format!(
                "foreign folder {}; move it away",
                path.display()
            )));
        }
    }
    Ok(())
}

fn sync_tree(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_tree(&entry.path())?;
        }
    }
    sync_folder(dir)
}

/// Whether a full disk caused a failure of the database in `dir`. fjall hides the cause of a
/// failure of its worker, so the free space decides then.
pub fn is_disk_full(error: &(dyn Error + 'static), dir: &Path) -> bool {
    if matches!(error.downcast_ref(), Some(fjall::Error::Poisoned)) {
        return DiskSpace::of(dir).is_some_and(|space| space.free < FREE_BYTES_MIN);
    }
    iter::successors(Some(error), |error| (*error).source()).any(|cause| {
        let kind = cause.downcast_ref().map(io::Error::kind);
        matches!(kind, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    })
}

#[cfg(test)]
mod tests {
    use fjall::{KeyspaceCreateOptions, KvSeparationOptions};

    use super::*;

    const MEMTABLE_BYTES: u64 = 64 << 10;

    /// The lock holds the worker as a long compaction does, for more writes than its channel has
    /// places.
    #[test]
    fn a_held_worker_bounds_the_memory_and_flushes_again() {
        let dir = tempfile::tempdir().unwrap();
        let options = KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
        let (database, records) =
            Database::open(dir.path(), ("test", options), 1 << 20, MEMTABLE_BYTES).unwrap();
        thread::scope(|scope| {
            let _held = records.tree.get_flush_lock();
            let writer = scope.spawn(|| {
                for key in 0..5_000_u32 {
                    let mut batch = database.batch();
                    batch.insert(&records, key.to_be_bytes(), [0; 100]);
                    database.write(batch).unwrap();
                }
            });
            while !database.is_stalled() {
                assert!(!writer.is_finished(), "the memtable grew without a limit");
                thread::sleep(FLUSH_POLL);
            }
        });
        records.rotate_memtable_and_wait().unwrap();
        assert_eq!((records.len().unwrap(), database.is_stalled()), (5_000, false));
    }

    /// Each round lets a flush end during a large batch.
    #[test]
    fn a_snapshot_has_no_part_of_a_batch() {
        const LAST: u16 = 5_000;
        let dir = tempfile::tempdir().unwrap();
        let options = KeyspaceCreateOptions::default();
        let (database, records) =
            Database::open(dir.path(), ("test", options), 1 << 20, 64 << 20).unwrap();
        for round in 0..10_u8 {
            let mut large = database.batch();
            (0..=LAST).for_each(|key| large.insert(&records, key.to_be_bytes(), [round]));
            let mut small = database.batch();
            small.insert(&records, "other", []);
            records.rotate_memtable_and_wait().unwrap();
            database.write(small).unwrap();
            thread::scope(|scope| {
                let writer = scope.spawn(|| {
                    database.seal_memtable().unwrap();
                    database.write(large).unwrap();
                });
                while !writer.is_finished() {
                    let view = database.snapshot();
                    let get = |key: u16| view.get(&records, key.to_be_bytes()).unwrap();
                    assert_eq!(get(0), get(LAST));
                }
            });
            let last = database.snapshot().get(&records, LAST.to_be_bytes()).unwrap();
            assert_eq!(last.as_deref(), Some(&[round][..]));
        }
    }

    /// Direct flushes start no merge, as if each merge of the worker had chosen another level.
    #[test]
    fn the_writer_merges_before_fjall_halts() {
        let dir = tempfile::tempdir().unwrap();
        let options = KeyspaceCreateOptions::default();
        let (database, records) =
            Database::open(dir.path(), ("test", options), 1 << 20, MEMTABLE_BYTES).unwrap();
        for flush in 0..40_u8 {
            let mut batch = database.batch();
            batch.insert(&records, [0, flush], []);
            batch.insert(&records, [1, flush], []);
            database.write(batch).unwrap();
            records.tree.flush_active_memtable(0).unwrap();
            assert!(records.tree.l0_run_count() < 30, "the next write would never return");
            // The memtable is empty, so the worker gets no message.
            database.seal_memtable().unwrap();
        }
        assert_eq!(records.len().unwrap(), 80);
    }

    fn is_in_files(dir: &Path, bytes: &[u8]) -> bool {
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
            if path.is_dir() {
                return is_in_files(&path, bytes);
            }
            // The values lie before the filler and the preallocated end of a journal.
            let file = fs::read(path).unwrap_or_default();
            file.windows(bytes.len()).take(1 << 20).any(|window| window == bytes)
        })
    }

    #[test]
    fn a_purge_removes_deleted_and_replaced_values_from_journal_and_tables() {
        let dir = tempfile::tempdir().unwrap();
        let open = || {
            let options = KeyspaceCreateOptions::default();
            Database::open(dir.path(), ("test", options), 1 << 20, 64 << 20).unwrap()
        };
        let values = ["in a table", "replaced", "in the journal", "remains"];
        let (database, records) = open();
        for (key, value) in (1..).zip(values) {
            let mut batch = database.batch();
            batch.insert(&records, [key], value);
            database.write(batch).unwrap();
            if key == 2 {
                database.flush_memtable().unwrap();
            }
        }
        let mut batch = database.batch();
        batch.remove(&records, [1]);
        batch.insert(&records, [2], "new");
        batch.remove(&records, [3]);
        database.write(batch).unwrap();
        database.sync().unwrap();
        let found = || values.map(|value| is_in_files(dir.path(), value.as_bytes()));
        assert_eq!(found(), [true; 4]);
        assert!(database.purge().unwrap());
        assert_eq!(found(), [false, false, false, true]);
        assert!(records.disk_space() < 1 << 20, "the filler is in no table");
        drop((database, records));
        assert_eq!(open().1.len().unwrap(), 2);
    }

    /// As in a gateway whose fleet chunks expire, while the chunks of a company stay between them.
    #[test]
    fn files_follow_the_live_values_although_each_has_one() {
        let dir = tempfile::tempdir().unwrap();
        let options = KeyspaceCreateOptions::default()
            .with_kv_separation(Some(KvSeparationOptions::default()));
        let (database, records) =
            Database::open(dir.path(), ("test", options), 1 << 20, 1 << 20).unwrap();
        for day in 1..=24_u8 {
            let mut batch = database.batch();
            batch.insert(&records, [1, day], vec![day; 2 << 10]);
            batch.insert(&records, [2, day], vec![day; 100 << 10]);
            batch.remove(&records, [2, day - 1]);
            database.write(batch).unwrap();
            database.flush_memtable().unwrap();
            assert!(!database.reclaim(u64::MAX).unwrap());
        }
        let before = records.disk_space();
        let runs = (0..12).take_while(|_| database.reclaim(600 << 10).unwrap()).count();
        let after = records.disk_space();
        assert!((1..12).contains(&runs) && after < 800 << 10, "{before} to {after} in {runs}");
        assert_eq!(records.len().unwrap(), 25);
        assert!((1..=24).all(|day| *records.get([1, day]).unwrap().unwrap() == [day; 2 << 10]));
    }
}
