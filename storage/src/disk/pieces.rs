//! Pieces: a checkpoint is stored as several values that are too short for a blob file.
//!
//! Checkpoints are nine tenths of the writes of a quiet node, and are soon deleted. In blob files
//! they would lie between bodies, which keep those files alive. In tables, ordinary merges free
//! their space (`docs/decisions/storage.md`).
//!
//! The first piece has the key of the record. A piece of exactly [`PIECE_BYTES`] can have a
//! successor, so the whole values of earlier formats need no mark and no migration.
//!
//! Invariant: one batch writes or removes all pieces of a record.

use bytes::Bytes;
use fjall::{OwnedWriteBatch, Readable as _, Snapshot};
use weft_core::machine::Table;

use super::Disk;
use crate::record;

/// Length of each piece but the last, in bytes. fjall moves values from 1,024 bytes on to blob
/// files. Part of the store format.
pub(super) const PIECE_BYTES: usize = 1_000;

/// Whether the records of `table` are stored in pieces.
pub(super) const fn covers(table: Table) -> bool {
    matches!(table, Table::Checkpoint)
}

impl Disk {
    /// Replaces or removes the record with the database key `key`. The single writer calls this.
    pub(super) fn write_pieces(
        &self,
        key: &[u8],
        value: Option<&[u8]>,
        records: &mut OwnedWriteBatch,
    ) -> fjall::Result<()> {
        let stored = self.count_pieces(key)?;
        let mut pieces = value.into_iter().flat_map(split);
        for number in 0.. {
            match pieces.next() {
                Some(piece) => records.insert(&self.records, record::piece(key, number), piece),
                None if number < stored => {
                    records.remove(&self.records, record::piece(key, number))
                }
                None => break,
            }
        }
        Ok(())
    }

    /// The record with the database key `key` that begins with the piece `first`.
    pub(super) fn join_pieces(
        &self,
        at: &Snapshot,
        key: &[u8],
        first: &[u8],
    ) -> fjall::Result<Bytes> {
        let mut value = first.to_vec();
        let mut last_bytes = first.len();
        let mut number = 1;
        while last_bytes == PIECE_BYTES
            && let Some(piece) = at.get(&self.records, record::piece(key, number))?
        {
            value.extend_from_slice(&piece);
            last_bytes = piece.len();
            number += 1;
        }
        Ok(value.into_boxed_slice().into())
    }

    /// Whether the keys from `first` to `last` are those of deleted pieces, as an estimate:
    /// checkpoints are deleted in the order of their keys.
    pub(super) fn are_deleted_pieces(&self, first: &[u8], last: &[u8]) -> bool {
        let prefixes = record::piece_prefixes(Table::Checkpoint);
        prefixes.iter().any(|prefix| first.starts_with(prefix) && last.starts_with(prefix))
            && self.records.contains_key(last).is_ok_and(|is_stored| !is_stored)
    }

    fn count_pieces(&self, key: &[u8]) -> fjall::Result<u32> {
        let mut count = 0;
        while let Some(bytes) = self.records.size_of(record::piece(key, count))? {
            count += 1;
            if bytes as usize != PIECE_BYTES {
                break;
            }
        }
        Ok(count)
    }
}

/// An empty value has one piece too.
fn split(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.chunks(PIECE_BYTES).chain(value.is_empty().then_some(value))
}
