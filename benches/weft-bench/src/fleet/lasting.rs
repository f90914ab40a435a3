//! Lasting bytes of a node: the keys and values of its store and indexes that pruning of
//! checkpoints and snapshots leaves.
//!
//! A short run ends before a node prunes or compacts, so the size of its folder says little. The
//! benchmark copies the databases of a running node instead, and counts their live records.

#![expect(clippy::disallowed_methods, reason = "the copies are only read, and then deleted")]

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use fjall::{Database, KeyspaceCreateOptions};
use serde_json::{Value, json};
use weft_cli::failure::Failure;
use weft_core::machine::Table;

use crate::{gateway::extend, stats::tenths};

/// The folders of the two databases in a store.
const DATABASES: [&str; 2] = ["data", "index"];

/// The folder of the database in a private store.
const PRIVATE_DATABASE: &str = "data";

/// Tables whose records a node deletes within minutes, whatever history it keeps.
const TRANSIENT: [Table; 4] = [Table::Checkpoint, Table::Changed, Table::Snapshot, Table::Before];

/// Number of tries to copy a store while a merge replaces its files.
const TRIES: usize = 20;

/// A copy of the databases of a node.
pub(super) struct StoreCopy(PathBuf);

/// Lasting bytes of each of [`DATABASES`].
#[derive(Clone, Copy)]
pub(super) struct LastingBytes([u64; 2]);

impl StoreCopy {
    /// Copies the databases in `store` to `to`. Like a crash, a copy can cut the journal.
    pub(super) fn take(store: &Path, to: PathBuf) -> Result<Self, Failure> {
        copy(store, &DATABASES, &to).map(|()| Self(to))
    }

    /// Counts the records, and deletes the copy.
    pub(super) fn count(self) -> Result<LastingBytes, Failure> {
        let failed = |error| Failure::failed(format!("cannot read {}: {error}", self.0.display()));
        let [data, index] = DATABASES;
        let data = live_bytes(&self.0.join(data), is_lasting).map_err(failed)?;
        let index = live_bytes(&self.0.join(index), |_| true).map_err(failed)?;
        fs::remove_dir_all(&self.0).map_err(Failure::failed)?;
        Ok(LastingBytes([data, index]))
    }
}

impl LastingBytes {
    /// The growth since `before`, per reading.
    pub(super) fn since(self, before: Self, readings: usize) -> Value {
        let Self([data, index]) = self;
        let Self([data_before, index_before]) = before;
        let each = |now: u64, before: u64| (now as f64 - before as f64) / readings.max(1) as f64;
        let store = each(data, data_before);
        let index = each(index, index_before);
        json!({ "all": tenths(store + index), "store": tenths(store), "index": tenths(index) })
    }

    /// As [`Self::since`], with the growth of a private store by `private` bytes.
    pub(super) fn with_private_since(self, before: Self, private: f64, readings: usize) -> Value {
        let private = private / readings.max(1) as f64;
        let mut value = self.since(before, readings);
        let all = value.get("all").and_then(Value::as_f64).unwrap_or_default() + private;
        extend(&mut value, json!({ "all": tenths(all), "private": tenths(private) }));
        value
    }
}

/// Counts the records of the private store of a running gateway, in a copy at `to`.
pub(super) fn private_bytes(store: &Path, to: &Path) -> Result<u64, Failure> {
    copy(store, &[PRIVATE_DATABASE], to)?;
    let bytes = live_bytes(&to.join(PRIVATE_DATABASE), |_| true)
        .map_err(|error| Failure::failed(format!("cannot read {}: {error}", to.display())))?;
    fs::remove_dir_all(to).map_err(Failure::failed)?;
    Ok(bytes)
}

fn copy(store: &Path, databases: &[&str], to: &Path) -> Result<(), Failure> {
    let mut cause = "its files keep changing".to_owned();
    for _ in 0..TRIES {
        match copy_unchanged(store, databases, to) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => cause = error.to_string(),
        }
    }
    let failure = Failure::failed(format!("cannot copy {}: {cause}", store.display()));
    Err(failure.next("check the free space, or select another disk with --dir"))
}

/// Copies the databases. Returns whether the same files, but for journals, existed all the time.
fn copy_unchanged(store: &Path, databases: &[&str], to: &Path) -> io::Result<bool> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    let before = list(store, databases)?;
    for (path, _) in &before {
        let copy = to.join(path);
        copy.parent().map(fs::create_dir_all).transpose()?;
        match store.join(path).is_dir() {
            true => fs::create_dir_all(copy)?,
            false => copy_uncached(&store.join(path), &copy)?,
        }
    }
    Ok(list(store, databases)? == before)
}

/// Reading fills the cache with large pages, and Linux would count a whole one for each later small
/// write of the node. So the pages leave the cache again.
fn copy_uncached(from: &Path, to: &Path) -> io::Result<()> {
    fs::copy(from, to)?;
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(fs::File::open(from)?, 0, None, rustix::fs::Advice::DontNeed)?;
    Ok(())
}

/// The files and folders of the databases, with the lengths of files that are no journals.
fn list(store: &Path, databases: &[&str]) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut folders = Vec::from_iter(databases.iter().map(PathBuf::from));
    let mut found = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(store.join(&folder))? {
            let entry = entry?;
            let path = folder.join(entry.file_name());
            let metadata = entry.metadata()?;
            let is_journal = path.extension().is_some_and(|extension| extension == "jnl");
            folders.extend(metadata.is_dir().then(|| path.clone()));
            found.push((path, if is_journal { 0 } else { metadata.len() }));
        }
    }
    found.sort_unstable();
    Ok(found)
}

fn live_bytes(dir: &Path, counts: fn(&[u8]) -> bool) -> fjall::Result<u64> {
    let database = Database::builder(dir).open()?;
    let mut bytes = 0;
    for name in database.list_keyspace_names() {
        for record in database.keyspace(&name, KeyspaceCreateOptions::default)?.iter() {
            let (key, value) = record.into_inner()?;
            if counts(&key) {
                bytes += (key.len() + value.len()) as u64;
            }
        }
    }
    Ok(bytes)
}

/// Whether a key of the store is of a lasting record. `storage/src/record.rs` has the layout.
fn is_lasting(key: &[u8]) -> bool {
    let [b'r' | b'c', tag, ..] = key else { return true };
    TRANSIENT.iter().all(|table| *table as u8 != *tag)
}
