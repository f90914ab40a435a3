//! Major compaction: returns the space of deleted values to the file system.
//!
//! fjall rewrites a blob file only in a merge of all tables that refer to the file, so one live
//! value can keep a file for ever.
//!
//! Invariant: a compaction changes no record. A crash during it loses nothing.

use std::{sync::Arc, thread};

use fjall::{AbstractTree as _, compaction::Leveled};

use super::{Database, FLUSH_POLL};
use crate::{DiskSpace, FREE_BYTES_MIN};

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

impl Database {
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

#[cfg(test)]
mod tests {
    use fjall::{KeyspaceCreateOptions, KvSeparationOptions};

    use super::*;

    fn is_in_files(dir: &std::path::Path, bytes: &[u8]) -> bool {
        std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
            if path.is_dir() {
                return is_in_files(&path, bytes);
            }
            // The values lie before the filler and the preallocated end of a journal.
            let file = std::fs::read(path).unwrap_or_default();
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
