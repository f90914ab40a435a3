//! Bill file: a copy of the bill's records, for commands that cannot lock the store.
//!
//! ```text
//! file     "weft-bill 1\n" | frames           the first frame has all records
//! frame    length 4 | its complement 4 | checksum 8 | changed records
//! record   length 4 | key | length 4 | value  an empty value removes the record
//! ```
//!
//! The store decides. The file gets each change before the write returns, and each open of the
//! store corrects the file. So a payment needs no second sync.

use std::{
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use weft_core::{
    codec::{Reader, encode_blob},
    digest::Hasher,
};
use weft_sealed::store::BillRecords;

const MAGIC: &[u8] = b"weft-bill 1\n";
const HEAD_BYTES: usize = 16;

/// Bytes of changes, beyond the size of the first frame, after which the file is written anew.
const CHANGE_BYTES_MAX: usize = 256 << 10;

/// Appends to the file. It keeps no descriptor, because a process can have many stores.
pub(super) struct BillFile {
    path: PathBuf,
    written_bytes: usize,
    bytes_max: usize,
}

impl BillFile {
    /// Lets the file in `dir` have exactly `records`.
    pub(super) fn create(dir: &Path, records: &BillRecords) -> io::Result<Self> {
        let path = path(dir);
        let bytes = [MAGIC, &encode_frame(records)].concat();
        if !weft_durable::read_file(&path).is_ok_and(|found| found == bytes) {
            weft_durable::replace_file(&path, &bytes)?;
        }
        Ok(Self { path, written_bytes: bytes.len(), bytes_max: 2 * bytes.len() + CHANGE_BYTES_MAX })
    }

    pub(super) const fn is_full(&self) -> bool {
        self.written_bytes >= self.bytes_max
    }

    /// Writes the file in `dir` anew, with only the last value of each record. Fails if the file
    /// is damaged, cut or replaced.
    pub(super) fn compact(&self, dir: &Path) -> io::Result<Self> {
        if self.path.metadata()?.len() != self.written_bytes as u64 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Self::create(dir, &read(dir)?)
    }

    /// Returns the open file, for a sync.
    pub(super) fn append(&mut self, change: &BillRecords) -> io::Result<File> {
        let frame = encode_frame(change);
        self.written_bytes += frame.len();
        let mut file = File::options().append(true).open(&self.path)?;
        file.write_all(&frame)?;
        Ok(file)
    }
}

pub(super) fn path(dir: &Path) -> PathBuf {
    dir.join("bill")
}

/// Reads all records. Fails with [`io::ErrorKind::InvalidData`] for a damaged file.
pub(super) fn read(dir: &Path) -> io::Result<BillRecords> {
    let bytes = weft_durable::read_file(path(dir))?;
    decode_file(&bytes).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Ignores an incomplete change at the end, which the store may be writing.
fn decode_file(bytes: &[u8]) -> Option<BillRecords> {
    let mut file = Reader::new(bytes.strip_prefix(MAGIC)?);
    let mut records = BillRecords::new();
    while file.remaining() >= HEAD_BYTES {
        let length = file.u32().ok()?;
        if file.u32().ok()? != !length {
            return None;
        }
        let expected: [u8; 8] = file.array().ok()?;
        let Ok(content) = file.take("frame", length as usize) else { break };
        if checksum(content) != expected {
            return None;
        }
        let mut frame = Reader::new(content);
        while frame.remaining() > 0 {
            let key = frame.blob("key", content.len()).ok()?;
            let value = frame.blob("value", content.len()).ok()?;
            records.insert(key.to_vec(), value.to_vec());
        }
    }
    records.retain(|_, value| !value.is_empty());
    (!records.is_empty()).then_some(records)
}

fn encode_frame(records: &BillRecords) -> Vec<u8> {
    let mut content = Vec::new();
    for (key, value) in records {
        encode_blob(key, &mut content);
        encode_blob(value, &mut content);
    }
    let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
    [&length.to_le_bytes()[..], &(!length).to_le_bytes(), &checksum(&content), &content].concat()
}

fn checksum(content: &[u8]) -> [u8; 8] {
    let digest = Hasher::personal(b"weftbill").chain(content).finish();
    *digest.first_chunk().expect("8 of 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_change_is_ignored_and_each_wrong_byte_is_noticed() {
        let first = BillRecords::from([(vec![1], vec![1])]);
        let change = BillRecords::from([(vec![1], vec![]), (vec![2], vec![2])]);
        let start = [MAGIC, &encode_frame(&first)].concat();
        let whole = [start.clone(), encode_frame(&change)].concat();
        assert_eq!(decode_file(&whole), Some([(vec![2], vec![2])].into()));
        for at in 0..whole.len() {
            assert_eq!(decode_file(&whole[..at]), (at >= start.len()).then(|| first.clone()));
            let mut damaged = whole.clone();
            damaged[at] ^= 4;
            assert_eq!(decode_file(&damaged), None, "byte {at}");
        }
    }
}
