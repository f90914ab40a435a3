//! Store directory: exclusive lock and format version.
//!
//! ```text
//! lock      held by the process that has the store open
//! format    the line `weft-store 14`, or an earlier format (`disk/migrate.rs`)
//! witness   totals of the last sync (`witness.rs`)
//! data/     the database
//! index/    the time index, which is derived from the database (`time_index`)
//! ```
//!
//! Invariant: no file in the directory is changed before the lock is held and the format is
//! verified.

use std::path::{Path, PathBuf};

use weft_durable::{DirectoryError, LockedDirectory};

use crate::StoreError;

/// The format that this program writes. Any change of a record needs a new one.
const FORMAT: u8 = 14;
/// The format of the first release.
const FORMAT_OLDEST: u8 = 4;

/// A directory that this process alone uses.
#[derive(Debug)]
pub(crate) struct Directory {
    locked: LockedDirectory,
    /// The format in which the store was found.
    found: u8,
}

impl Directory {
    /// Creates `path` if it is missing, locks it, and checks that it is empty or a store of a known
    /// format.
    pub(crate) fn open(path: &Path) -> Result<Self, StoreError> {
        let dir = || path.to_owned();
        let (locked, actual) =
            LockedDirectory::open(path, &format_line(FORMAT)).map_err(|error| match error {
                DirectoryError::Locked => StoreError::Locked { dir: dir() },
                DirectoryError::Foreign(found) => StoreError::NotAStore { dir: dir(), found },
                DirectoryError::File(path, source) => StoreError::File { path, source },
            })?;
        match (FORMAT_OLDEST..=FORMAT).find(|known| format_line(*known) == actual) {
            Some(found) => Ok(Self { locked, found }),
            None => Err(StoreError::Format { dir: dir(), expected: format_line(FORMAT), actual }),
        }
    }

    /// The format in which the store was found, unless that is the current one.
    pub(crate) fn earlier_format(&self) -> Option<u8> {
        (self.found < FORMAT).then_some(self.found)
    }

    /// Marks the store durably as one of the current format.
    pub(crate) fn raise_format(&self) -> Result<(), StoreError> {
        let written = self.locked.write_format(&format_line(FORMAT));
        written.map_err(|source| StoreError::File { path: self.path().join("format"), source })
    }

    pub(crate) fn path(&self) -> &Path {
        self.locked.path()
    }

    pub(crate) fn database(&self) -> PathBuf {
        self.path().join("data")
    }

    pub(crate) fn witness(&self) -> PathBuf {
        self.path().join("witness")
    }
}

fn format_line(format: u8) -> String {
    format!("weft-store {format}")
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, fs};

    use super::*;

    #[test]
    fn a_new_directory_is_initialised_once() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("a/b");
        drop(Directory::open(&path).unwrap());
        assert_eq!(fs::read(path.join("format")).unwrap(), b"weft-store 14\n");
        Directory::open(&path).unwrap();
    }

    #[test]
    fn recovers_from_a_crash_while_initialising() {
        let temp = tempfile::tempdir().unwrap();
        fs::write(temp.path().join("lock"), "").unwrap();
        fs::write(temp.path().join("format.new"), "weft-st").unwrap();
        Directory::open(temp.path()).unwrap();
    }

    #[test]
    fn two_processes_cannot_share_a_directory() {
        let temp = tempfile::tempdir().unwrap();
        let first = Directory::open(temp.path()).unwrap();
        let second = Directory::open(temp.path());
        assert_matches!(second, Err(StoreError::Locked { .. }));
        drop(first);
        Directory::open(temp.path()).unwrap();
    }

    #[test]
    fn rejects_another_format_without_changes() {
        let others = ["weft-store 3\n", "weft-store 99\n", "weft-store 44", "", "something else"];
        for found in others {
            let temp = tempfile::tempdir().unwrap();
            fs::write(temp.path().join("format"), found).unwrap();
            let refused = Directory::open(temp.path()).unwrap_err();
            assert_matches!(refused, StoreError::Format { .. }, "{found:?}: {refused}");
            assert_eq!(fs::read(temp.path().join("format")).unwrap(), found.as_bytes());
        }
    }

    #[test]
    fn rejects_a_foreign_directory_without_changes() {
        let temp = tempfile::tempdir().unwrap();
        fs::write(temp.path().join("thesis.tex"), "..").unwrap();
        let refused = Directory::open(temp.path()).unwrap_err().to_string();
        assert!(refused.contains("thesis.tex"), "{refused}");
        assert!(!temp.path().join("format").exists());
    }
}
