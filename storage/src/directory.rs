//! Store directory: exclusive lock and format version.
//!
//! ```text
//! lock      held by the process that has the store open
//! format    the line `weft-store 4`; 5 to 10 with data of protocol 2 to 7; 11 with pieces;
//!           12 with data of protocol 8; 13 with compressed bundles; 14 with blocks of leaves
//! witness   totals of the last sync (`witness.rs`)
//! data/     the database
//! index/    the time index, which is derived from the database (`time_index`)
//! ```
//!
//! Invariant: no file in the directory is changed before the lock is held and the format is
//! verified.

use std::{
    io::{self},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU8, Ordering},
};

use weft_core::{
    epoch::{
        PROTOCOL_AGREEMENTS, PROTOCOL_BUNDLES, PROTOCOL_CORRECTIONS, PROTOCOL_DEVICES,
        PROTOCOL_RECOVERY, PROTOCOL_ROUND_TIME,
    },
    machine::Batch,
};
use weft_durable::{DirectoryError, LockedDirectory};

use crate::StoreError;

/// The format of a new store. Any change of a record needs a new one.
const FORMAT: u8 = 4;
/// The same records, and further ones that programs of protocol 1 cannot read. A store gets this
/// format as late as possible, so that an operator can return to such a program until then.
const FORMAT_EPOCHS: u8 = 5;
/// The same records, and configs and consensus states that programs of protocol 2 cannot read.
const FORMAT_ROUND_TIME: u8 = 6;
/// The same records, and Devices and Grants, which programs of protocol 3 cannot read.
const FORMAT_DEVICES: u8 = 7;
/// The same records, and objects that programs of protocol 4 cannot read.
const FORMAT_RECOVERY: u8 = 8;
/// The same records, and modules and agreements, which programs of protocol 5 cannot read.
const FORMAT_AGREEMENTS: u8 = 9;
/// The same records, and votes, outcomes and objects that programs of protocol 6 cannot read.
const FORMAT_CORRECTIONS: u8 = 10;
/// Any of the above, and checkpoints in pieces, of which earlier programs would read only the
/// first. A store gets this format with its first new checkpoint, under each protocol.
const FORMAT_PIECES: u8 = 11;
/// Format 11, and bundles, counts and other data that programs of protocol 7 cannot read.
const FORMAT_BUNDLES: u8 = 12;
/// Format 12, and compressed bodies. A store gets this format with its first large bundle.
const FORMAT_COMPRESSION: u8 = 13;
/// Format 13, and the leaves of counts in blocks. A store gets this format with its first new leaf.
const FORMAT_LEAF_BLOCKS: u8 = 14;

/// A directory that this process alone uses.
#[derive(Debug)]
pub(crate) struct Directory {
    locked: LockedDirectory,
    format: AtomicU8,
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
        match (FORMAT..=FORMAT_LEAF_BLOCKS).find(|known| format_line(*known) == actual) {
            Some(format) => Ok(Self { locked, format: AtomicU8::new(format) }),
            None => Err(StoreError::Format {
                dir: dir(),
                expected: format_line(FORMAT_LEAF_BLOCKS),
                actual,
            }),
        }
    }

    /// Raises the format durably if `batch` needs that. The single writer calls this first.
    pub(crate) fn raise_format_for(&self, batch: &Batch) -> io::Result<()> {
        if self.format.load(Ordering::Relaxed) < FORMAT_EPOCHS && batch.needs_epochs() {
            self.raise_format(FORMAT_EPOCHS)?;
        }
        if batch.needs_leaf_blocks() {
            self.raise_format(FORMAT_LEAF_BLOCKS)?;
        }
        batch.newest_protocol().map_or(Ok(()), |protocol| self.raise_format_for_protocol(protocol))
    }

    /// Raises the format durably for a handover to `protocol`.
    pub(crate) fn raise_format_for_protocol(&self, protocol: u16) -> io::Result<()> {
        match protocol {
            PROTOCOL_BUNDLES.. => self.raise_format(FORMAT_BUNDLES),
            PROTOCOL_CORRECTIONS => self.raise_format(FORMAT_CORRECTIONS),
            PROTOCOL_AGREEMENTS => self.raise_format(FORMAT_AGREEMENTS),
            PROTOCOL_RECOVERY => self.raise_format(FORMAT_RECOVERY),
            PROTOCOL_DEVICES => self.raise_format(FORMAT_DEVICES),
            PROTOCOL_ROUND_TIME => self.raise_format(FORMAT_ROUND_TIME),
            _ => Ok(()),
        }
    }

    /// Whether the format of the store has records in several pieces.
    pub(crate) fn has_pieces(&self) -> bool {
        self.format.load(Ordering::Relaxed) >= FORMAT_PIECES
    }

    /// Raises the format durably for a record in several pieces.
    pub(crate) fn raise_format_for_pieces(&self) -> io::Result<()> {
        self.raise_format(FORMAT_PIECES)
    }

    /// Whether the format of the store has compressed bodies.
    pub(crate) fn has_compression(&self) -> bool {
        self.format.load(Ordering::Relaxed) >= FORMAT_COMPRESSION
    }

    /// Raises the format durably for a compressed body, once the network has bundles.
    pub(crate) fn raise_format_for_compression(&self) -> io::Result<()> {
        if self.format.load(Ordering::Relaxed) < FORMAT_BUNDLES {
            return Ok(());
        }
        self.raise_format(FORMAT_COMPRESSION)
    }

    /// Raises the format durably, unless it is `format` already.
    fn raise_format(&self, format: u8) -> io::Result<()> {
        if self.format.load(Ordering::Relaxed) < format {
            self.locked.write_format(&format_line(format))?;
            self.format.store(format, Ordering::Relaxed);
            tracing::info!(format, "store format raised: older programs refuse this store");
        }
        Ok(())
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
        assert_eq!(fs::read(path.join("format")).unwrap(), b"weft-store 4\n");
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
