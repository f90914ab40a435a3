//! External sort: orders any number of rows in bounded memory, with sorted runs in temporary files.
//!
//! Rows can be added between two removals, so a caller with nearly sorted input writes no file.
//!
//! Invariants: rows with equal keys keep their order. No run has a name in the file system, so none
//! outlasts its sorter or enters a backup.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _},
    iter, mem,
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};
use weft_formats::Decoded;

/// Size of the rows in memory from which they move to a file, in bytes.
const HELD_BYTES_MAX: usize = 16 << 20;

/// A compact sorter holds at most this fraction of that size.
const COMPACT_SHARE: usize = 8;

/// Number of open runs at which the shorter half becomes one run.
const RUNS_MAX: usize = 32;

/// A key, and the number of its row in the order of addition.
type Rank<K> = (K, u64);

/// Whether the disk with a folder can take a further run.
type RoomCheck = Box<dyn Fn(&Path) -> bool + Send + Sync>;

/// A priority queue of rows. Each method can block.
pub struct Sorter<K, T> {
    folder: PathBuf,
    has_room: Option<RoomCheck>,
    bytes_max: usize,
    /// The rows in memory, each with its size.
    held: BTreeMap<Rank<K>, (T, usize)>,
    held_bytes: usize,
    runs: Runs<K, T>,
    added: u64,
}

/// The first row of each run, with the rest of that run.
struct Runs<K, T>(BTreeMap<Rank<K>, (T, Run)>);

/// Sorted rows in a file, one line of JSON each.
struct Run {
    file: BufReader<File>,
    unread: u64,
}

/// Approximate size of a sorted reading in memory, with its names and its position.
pub fn decoded_bytes(decoded: &Decoded) -> usize {
    let content = decoded.text.as_ref().or(decoded.data.as_ref()).map_or(0, String::len);
    // The values repeat parts of the content.
    640 + 2 * content + 160 * decoded.values.len()
}

impl<K: Ord + Serialize + DeserializeOwned, T: Serialize + DeserializeOwned> Sorter<K, T> {
    /// The runs go into `folder`.
    pub const fn new(folder: PathBuf) -> Self {
        Self {
            folder,
            has_room: None,
            bytes_max: HELD_BYTES_MAX,
            held: BTreeMap::new(),
            held_bytes: 0,
            runs: Runs(BTreeMap::new()),
            added: 0,
        }
    }

    /// Makes each method fail that needs a new file while `has_room` is false for the folder.
    #[must_use]
    pub fn checking_room(
        mut self,
        has_room: impl Fn(&Path) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.has_room = Some(Box::new(has_room));
        self
    }

    /// Adds a row that takes about `bytes` of memory.
    pub fn push(&mut self, key: K, row: T, bytes: usize) -> io::Result<()> {
        self.held.insert((key, self.added), (row, bytes));
        self.added += 1;
        self.held_bytes += bytes;
        if self.held_bytes <= self.bytes_max {
            return Ok(());
        }
        self.store_held()?;
        if self.runs.0.len() >= RUNS_MAX {
            self.merge_short_runs()?;
        }
        Ok(())
    }

    /// The key of the row that [`Self::pop`] returns next.
    pub fn peek(&self) -> Option<&K> {
        let firsts = self.held.keys().next().into_iter().chain(self.runs.first());
        firsts.min().map(|(key, _)| key)
    }

    /// Removes the row with the lowest key.
    pub fn pop(&mut self) -> io::Result<Option<T>> {
        if let Some(held) = self.held.first_entry()
            && self.runs.first().is_none_or(|stored| held.key() < stored)
        {
            let (row, bytes) = held.remove();
            self.held_bytes -= bytes;
            return Ok(Some(row));
        }
        Ok(self.runs.pop()?.map(|(_, row)| row))
    }

    /// Leaves at most one file, and a small part of the usual memory.
    pub fn compact(&mut self) -> io::Result<()> {
        if self.held_bytes > self.bytes_max / COMPACT_SHARE {
            self.store_held()?;
        }
        if self.runs.0.len() > 1 {
            let mut all = Runs(mem::take(&mut self.runs.0));
            self.add_run(iter::from_fn(|| all.pop().transpose()))?;
        }
        Ok(())
    }

    fn store_held(&mut self) -> io::Result<()> {
        self.held_bytes = 0;
        let held = mem::take(&mut self.held).into_iter();
        self.add_run(held.map(|(rank, (row, _))| Ok((rank, row))))
    }

    /// Leaves the long runs alone, so that a row is rewritten only a few times.
    fn merge_short_runs(&mut self) -> io::Result<()> {
        let mut runs = Vec::from_iter(mem::take(&mut self.runs.0));
        runs.sort_by_key(|(_, (_, run))| run.unread);
        self.runs.0.extend(runs.split_off(RUNS_MAX / 2));
        let mut short = Runs(BTreeMap::from_iter(runs));
        self.add_run(iter::from_fn(|| short.pop().transpose()))
    }

    fn add_run(&mut self, rows: impl Iterator<Item = io::Result<(Rank<K>, T)>>) -> io::Result<()> {
        if self.has_room.as_ref().is_some_and(|has_room| !has_room(&self.folder)) {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is nearly full"));
        }
        let mut writer = BufWriter::new(tempfile::tempfile_in(&self.folder)?);
        let mut unread = 0;
        for row in rows {
            serde_json::to_writer(&mut writer, &row?)?;
            writer.write_all(b"\n")?;
            unread += 1;
        }
        let mut file = writer.into_inner()?;
        file.rewind()?;
        self.runs.advance(Run { file: BufReader::new(file), unread })
    }
}

impl<K: Ord + DeserializeOwned, T: DeserializeOwned> Runs<K, T> {
    fn first(&self) -> Option<&Rank<K>> {
        self.0.keys().next()
    }

    fn pop(&mut self) -> io::Result<Option<(Rank<K>, T)>> {
        let Some((rank, (row, run))) = self.0.pop_first() else { return Ok(None) };
        self.advance(run)?;
        Ok(Some((rank, row)))
    }

    /// Reads the next row of `run`. A run without one is closed, which frees its disk space.
    fn advance(&mut self, mut run: Run) -> io::Result<()> {
        if run.unread > 0 {
            let mut line = String::new();
            run.file.read_line(&mut line)?;
            run.unread -= 1;
            let (rank, row) = serde_json::from_str(&line)?;
            self.0.insert(rank, (row, run));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// A step adds a row with that key, or else removes one.
        #[test]
        fn rows_leave_by_key_and_then_in_their_order_within_the_limits(
            steps in vec(option::weighted(0.8, 0..20_u8), 0..400),
            bytes_max in 0..8_usize,
            compacted_at in 0..400_usize,
        ) {
            let mut sorter = Sorter { bytes_max, ..Sorter::new(std::env::temp_dir()) };
            let mut model = BTreeSet::new();
            let rest = vec![None; steps.len()];
            for (number, step) in steps.into_iter().chain(rest).enumerate() {
                if let Some(key) = step {
                    sorter.push(key, number, 1).unwrap();
                    model.insert((key, number));
                } else {
                    prop_assert_eq!(sorter.peek(), model.first().map(|(key, _)| key));
                    prop_assert_eq!(sorter.pop().unwrap(), model.pop_first().map(|(_, row)| row));
                }
                if number == compacted_at {
                    sorter.compact().unwrap();
                    prop_assert!(sorter.held.is_empty() && sorter.runs.0.len() <= 1);
                }
                prop_assert!(sorter.held.len() <= bytes_max && sorter.runs.0.len() < RUNS_MAX);
            }
        }
    }

    #[test]
    fn a_nearly_full_disk_takes_no_run() {
        let mut sorter = Sorter::new(std::env::temp_dir()).checking_room(|_| false);
        sorter.push(1, 1, HELD_BYTES_MAX).unwrap();
        assert_eq!(sorter.push(2, 2, 1).unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
