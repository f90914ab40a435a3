//! Records of a seller with the proofs of its batches, for buyers whose nodes lack them.
//!
//! ```text
//! Single     "proofs"     first chunk to sweep 8 | first chunk to prove 8 | bytes of all proofs 8
//! Purchase   sequence 8   proof file of the chunk's batch
//! ```
//!
//! Invariant: one task writes these records, and each write includes the cursor.

use bytes::Bytes;
use weft_core::codec::Reader;

use super::{SellerRecords, StoreError, Table, WriteBatch};

/// A seller has no other use for this table of buyers.
const PROOFS: Table = Table::Purchase;

const CURSOR: &[u8] = b"proofs";

/// Maximum number of deleted proofs per write.
const SWEEP_MAX: usize = 64;

/// Progress of the stored proofs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProofCursor {
    /// No deleted chunk below this sequence has a proof.
    pub(crate) swept: u64,
    /// First chunk whose proof was not requested yet.
    pub(crate) next: u64,
    /// Length of all proofs, in bytes.
    pub(crate) bytes: u64,
}

impl ProofCursor {
    /// Adds the proof of chunk `sequence` to `writes`.
    pub(crate) fn put_proof(&mut self, writes: &mut WriteBatch, sequence: u64, proof: Vec<u8>) {
        self.bytes = self.bytes.saturating_add(proof.len() as u64);
        writes.put(PROOFS, &sequence.to_be_bytes(), proof);
    }

    /// Adds the cursor to `writes`.
    pub(crate) fn put(self, writes: &mut WriteBatch) {
        let value = [self.swept, self.next, self.bytes].map(u64::to_le_bytes).concat();
        writes.put(Table::Single, CURSOR, value);
    }
}

impl SellerRecords {
    pub(crate) fn proof_cursor(&self) -> Result<ProofCursor, StoreError> {
        let Some(value) = self.store().read(Table::Single, CURSOR)? else {
            return Ok(ProofCursor::default());
        };
        let mut reader = Reader::new(&value);
        match (reader.u64(), reader.u64(), reader.u64()) {
            (Ok(swept), Ok(next), Ok(bytes)) => Ok(ProofCursor { swept, next, bytes }),
            _ => Err(StoreError::Damaged { what: "the position of the proofs" }),
        }
    }

    /// Reads the first proof of a chunk at or after `from`, with the sequence of that chunk.
    pub(crate) fn proof_from(&self, from: u64) -> Result<Option<(u64, Bytes)>, StoreError> {
        let Some((key, proof)) = self.store().list(PROOFS, &from.to_be_bytes(), 1)?.pop() else {
            return Ok(None);
        };
        let key = key.try_into().map_err(|_| StoreError::Damaged { what: "a proof" })?;
        Ok(Some((u64::from_be_bytes(key), proof)))
    }

    /// Adds the removal of some proofs of deleted chunks to `writes`. The free sample keeps its
    /// chunks, and so its proofs.
    pub(crate) fn sweep_proofs(
        &self,
        cursor: &mut ProofCursor,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        let end = self.dropped_below()?.min(cursor.next);
        for _ in 0..SWEEP_MAX {
            if cursor.swept >= end {
                break;
            }
            let found = self.proof_from(cursor.swept)?.filter(|(sequence, _)| *sequence < end);
            let Some((sequence, proof)) = found else {
                cursor.swept = end;
                break;
            };
            let key = sequence.to_be_bytes();
            if self.store().read(Table::Chunk, &key)?.is_none() {
                cursor.bytes = cursor.bytes.saturating_sub(proof.len() as u64);
                writes.remove(PROOFS, &key);
            }
            cursor.swept = sequence + 1;
        }
        Ok(())
    }
}
