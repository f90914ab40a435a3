//! Disk space: measures the store, and returns the space of pruned data to the file system.
//!
//! Pruning only writes tombstones. Bodies lie in blob files, and fjall deletes such a file once
//! compactions have met the tombstones of all its bodies. Their keys are random, so only a major
//! compaction does that within a known time (`docs/decisions/storage.md`).
//!
//! Invariant: a compaction changes no record. A crash during it loses nothing.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
};

use fjall::AbstractTree as _;
use weft_core::machine::Batch;
use weft_durable::{DiskSpace, directory_bytes};

use super::{Disk, pieces::PIECE_BYTES};
use crate::{DeadSpace, Space};

/// A blob file is fragmented if one part in this many is stale (fjall's `staleness_threshold`).
const FRAGMENTED_PART: u64 = 4;

/// A compaction rewrites one in this many fragmented blob files (fjall's `age_cutoff`).
const RELOCATED_PART: usize = 4;

/// Bytes that enter and leave the store. The counts begin when the store is opened.
#[derive(Debug, Default)]
pub(super) struct Turnover {
    written_bytes: AtomicU64,
    /// Bodies pruned since the last compaction. fjall counts a body as stale only when a merge
    /// meets its tombstone, which can take for ever in a quiet store.
    pruned_bytes: AtomicU64,
}

impl Turnover {
    pub(super) fn add_written(&self, batch: &Batch) {
        let transactions = batch.attached.iter().map(|attached| attached.tx.bytes().len());
        let values = batch.records.iter().filter_map(|(_, _, value)| Some(value?.len()));
        let bytes: usize = transactions.chain(values).sum();
        self.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn add_pruned(&self, bytes: usize) {
        self.pruned_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

/// A blob file with many deleted values.
struct FragmentedFile {
    stale_bytes: u64,
    live_bytes: u64,
}

impl Disk {
    pub(super) fn space(&self) -> Option<Space> {
        let dir = self.directory.path();
        let DiskSpace { free: free_bytes, total: total_bytes, .. } = DiskSpace::of(dir)?;
        let used_bytes = directory_bytes(dir);
        let compaction_bytes = self.compaction_bytes();
        Some(Space { used_bytes, free_bytes, total_bytes, compaction_bytes })
    }

    /// Most bytes in the blob files of a store without pieces are deleted checkpoints. All of them
    /// count as dead, until a compaction has found the live ones.
    pub(super) fn count_whole_checkpoints(&self) {
        let bytes = self.records.tree.current_version().blob_files.on_disk_size();
        self.turnover.pruned_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn dead_space(&self) -> DeadSpace {
        let version = self.records.tree.current_version();
        let mut unmerged_bytes = 0;
        let mut tombstones = 0;
        for table in version.l0().iter().flat_map(|run| run.iter()) {
            unmerged_bytes += table.metadata.file_size;
            tombstones += table.tombstone_count();
        }
        // Most tombstones of a quiet node delete a piece of a checkpoint in an unmerged table.
        let mut in_tables = unmerged_bytes.min(tombstones * PIECE_BYTES as u64);
        let merged = version.iter_levels().skip(1).flat_map(|level| level.iter());
        for table in merged.flat_map(|run| run.iter()) {
            let keys = &table.metadata.key_range;
            if self.are_deleted_pieces(keys.min(), keys.max()) {
                in_tables += table.metadata.file_size;
            }
        }
        let fragmented = self.fragmented_files();
        // With fewer fragmented files, a compaction rewrites none and frees none of their bytes.
        let is_relocated = fragmented.len() >= RELOCATED_PART;
        let stale = fragmented.iter().filter(|_| is_relocated).map(|file| file.stale_bytes).sum();
        let pruned = self.turnover.pruned_bytes.load(Ordering::Relaxed);
        DeadSpace {
            dead_bytes: in_tables + pruned.min(version.blob_files.on_disk_size()).max(stale),
            database_bytes: self.records.disk_space(),
            written_bytes: self.turnover.written_bytes.load(Ordering::Relaxed),
        }
    }

    pub(super) fn compact(&self) -> fjall::Result<()> {
        self.turnover.pruned_bytes.store(0, Ordering::Relaxed);
        self.database.compact()
    }

    /// A major compaction copies all tables, and the live values of the oldest fragmented blob
    /// files.
    fn compaction_bytes(&self) -> u64 {
        let version = self.records.tree.current_version();
        let tables: u64 = version.iter_tables().map(|table| table.metadata.file_size).sum();
        let fragmented = self.fragmented_files();
        let relocated = fragmented.iter().take(fragmented.len() / RELOCATED_PART);
        tables + relocated.map(|file| file.live_bytes).sum::<u64>()
    }

    /// The fragmented blob files, oldest first.
    fn fragmented_files(&self) -> Vec<FragmentedFile> {
        let version = self.records.tree.current_version();
        let mut one_file = version.gc_stats().clone();
        let mut files = BTreeMap::new();
        for (id, entry) in version.gc_stats().iter() {
            // fjall shows stale bytes only as the sum over a map.
            one_file.clear();
            one_file.shrink_to_fit();
            one_file.insert(*id, *entry);
            let stale = one_file.stale_bytes();
            let file = version.blob_files.get(*id).and_then(|file| file.path().metadata().ok());
            if let Some(file) = file.filter(|file| stale >= file.len() / FRAGMENTED_PART) {
                let live_bytes = file.len().saturating_sub(stale);
                files.insert(*id, FragmentedFile { stale_bytes: stale, live_bytes });
            }
        }
        files.into_values().collect()
    }
}
