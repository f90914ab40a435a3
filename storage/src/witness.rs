//! Witness file: the totals of the last sync, stored beside the database.
//!
//! The database ends its journal at the first unreadable entry, since a crash in the middle of a
//! write leaves one. A flipped bit on the disk looks the same and silently truncates everything
//! after it. The totals of each durable commit are therefore also written here, after the sync.
//! **Invariant: the database may be ahead of the witness, never behind.**
//!
//! Writes alternate between two slots of 512 bytes, so a write torn by a crash leaves the previous
//! one intact:
//!
//! ```text
//! magic 8 | number 8 | totals 40 | checksum 32 | zero
//! ```
//!
//! Left out on purpose: syncing the file. A lost write leaves an older witness, which is also
//! valid.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use weft_core::{
    codec::{Decode as _, Encode as _, Reader},
    digest::{Domain, digest},
};

use crate::{StoreError, Totals};

const MAGIC: [u8; 8] = *b"weft.wit";
const RECORD_BYTES: usize = 56 + 32;
/// The smallest atomic write of a disk: no write touches both slots.
const SLOT_BYTES: usize = 512;

/// The open file and its totals.
#[derive(Debug)]
pub(crate) struct Witness {
    file: File,
    path: PathBuf,
    number: u64,
    last: Totals,
    is_lost: bool,
}

impl Witness {
    /// Opens or creates the file at `path`.
    pub(crate) fn open(path: PathBuf) -> Result<Self, StoreError> {
        Self::try_open(&path).map_err(|source| StoreError::File { path, source })
    }

    fn try_open(path: &Path) -> io::Result<Self> {
        let is_missing = !path.try_exists()?;
        let mut file =
            File::options().create(true).truncate(false).read(true).write(true).open(path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let slots = bytes.chunks(SLOT_BYTES).filter_map(parse);
        let (number, last) = slots.max_by_key(|(number, _)| *number).unwrap_or_default();
        let is_damaged = number == 0 && !bytes.is_empty();
        let is_lost = is_missing || is_damaged;
        Ok(Self { file, path: path.to_path_buf(), number, last, is_lost })
    }

    /// Whether the file was missing or damaged when it was opened. An empty file is neither:
    /// nothing was synced yet.
    pub(crate) const fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// The totals of the last sync.
    pub(crate) const fn last(&self) -> Totals {
        self.last
    }

    /// Records the totals of a sync. A round without transactions leaves the file unchanged.
    pub(crate) fn write(&mut self, totals: Totals) -> Result<(), StoreError> {
        if self.number > 0 && totals == self.last {
            return Ok(());
        }
        let number = self.number + 1;
        self.try_write(number, totals)
            .map_err(|source| StoreError::File { path: self.path.clone(), source })?;
        self.number = number;
        self.last = totals;
        Ok(())
    }

    fn try_write(&mut self, number: u64, totals: Totals) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(number % 2 * SLOT_BYTES as u64))?;
        self.file.write_all(&record(number, totals))
    }
}

fn record(number: u64, totals: Totals) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&number.to_le_bytes());
    totals.encode(&mut bytes);
    let checksum = digest(Domain::Content, &bytes);
    bytes.extend_from_slice(&checksum);
    bytes
}

fn parse(slot: &[u8]) -> Option<(u64, Totals)> {
    let found = slot.get(..RECORD_BYTES)?;
    let mut reader = Reader::new(found);
    reader.array::<8>().ok()?;
    let number = reader.u64().ok()?;
    let totals = Totals::decode(&mut reader).ok()?;
    (record(number, totals) == found).then_some((number, totals))
}

/// Torn, damaged and missing witnesses: an older one is accepted, a damaged one never.
#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn totals(n: u64) -> Totals {
        let sum: Vec<u8> = n.to_le_bytes().repeat(4);
        Totals::decode_sum(n, &mut Reader::new(&sum)).unwrap()
    }

    fn reopened(path: &Path) -> Totals {
        Witness::open(path.to_path_buf()).unwrap().last()
    }

    #[test]
    fn reads_the_last_written_totals() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("witness");
        assert_eq!(reopened(&path), Totals::ZERO);
        let mut witness = Witness::open(path.clone()).unwrap();
        // Totals can also decrease: after a loss the store continues from fewer transactions.
        for n in [1, 2, 3, 300, 7, 8] {
            witness.write(totals(n)).unwrap();
            assert_eq!(witness.last(), totals(n));
            assert_eq!(reopened(&path), totals(n));
        }
    }

    #[test]
    fn a_torn_write_leaves_the_previous_witness() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("witness");
        for count in 2..5 {
            let mut witness = Witness::open(path.clone()).unwrap();
            for n in 1..=count {
                witness.write(totals(n)).unwrap();
            }
            let before = fs::read(&path).unwrap();
            witness.write(totals(count + 1)).unwrap();
            let after = fs::read(&path).unwrap();
            let start = before.iter().zip(&after).position(|(a, b)| a != b).unwrap();
            let end = start / SLOT_BYTES * SLOT_BYTES + RECORD_BYTES;
            for torn in start..end {
                let mut bytes = after.clone();
                bytes[torn..end].copy_from_slice(&before[torn..end]);
                fs::write(&path, &bytes).unwrap();
                let found = reopened(&path);
                assert!(found == totals(count) || bytes == after, "torn at {torn}: {found}");
            }
            fs::write(&path, &after).unwrap();
        }
    }

    #[test]
    fn damage_is_always_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("witness");
        let mut witness = Witness::open(path.clone()).unwrap();
        witness.write(totals(5)).unwrap();
        let good = fs::read(&path).unwrap();
        for at in SLOT_BYTES..good.len() {
            let mut bytes = good.clone();
            bytes[at] ^= 4;
            fs::write(&path, bytes).unwrap();
            assert_eq!(reopened(&path), Totals::ZERO, "byte {at}");
        }
        for garbage in [vec![0xff; 3], vec![7; 88], vec![0; 2_000]] {
            fs::write(&path, garbage).unwrap();
            assert_eq!(reopened(&path), Totals::ZERO);
        }
    }

    #[test]
    fn a_record_is_frozen() {
        let bytes = record(0x0102, totals(3));
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let lane = "0300000000000000";
        let expected = format!("776566742e7769740201000000000000{lane}{}", lane.repeat(4));
        assert_eq!(hex.get(..112), Some(expected.as_str()));
        assert_eq!(bytes.len(), RECORD_BYTES);
        assert_eq!(parse(&bytes), Some((0x0102, totals(3))));
    }
}
