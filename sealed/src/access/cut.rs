//! Cut chunks: the readings of a private chunk that remain beside erased or too early ones.
//!
//! Invariant: a cut chunk has no key, no blinding and no Merkle path. Private readings have no
//! salts, so each of the three would confirm a guess of the missing readings.

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::BodyId,
    market::batch::{CHUNK_READINGS_MAX, Reading, SealedBatch},
};

use super::ReleasedChunk;
use crate::seal::OpenError;

/// Readings of a chunk, without a proof that the batch contains them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CutChunk {
    /// Body that contains the batch.
    pub body: BodyId,
    /// The batch, as on the ledger.
    pub batch: SealedBatch,
    /// The readings with their indexes in the chunk, ascending.
    pub readings: Vec<(u16, Reading)>,
}

impl CutChunk {
    /// Opens all readings of `chunk`.
    pub(super) fn of(chunk: &ReleasedChunk) -> Result<Self, OpenError> {
        let readings = (0..).zip(chunk.open()?).collect();
        Ok(Self { body: chunk.body, batch: chunk.batch.clone(), readings })
    }

    /// Approximate size of the readings, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.readings.iter().map(|(_, one)| one.bytes.len() + 16).sum()
    }
}

impl Encode for CutChunk {
    fn encode(&self, out: &mut Vec<u8>) {
        self.body.encode(out);
        self.batch.encode(out);
        let (items, readings): (Vec<u16>, Vec<_>) = self.readings.iter().cloned().unzip();
        encode_list(&readings, out);
        out.extend(items.into_iter().flat_map(u16::to_le_bytes));
    }
}

impl Decode for CutChunk {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let body = BodyId::decode(reader)?;
        let batch = SealedBatch::decode(reader)?;
        let readings: Vec<Reading> = reader.list("readings", CHUNK_READINGS_MAX)?;
        let readings = readings.into_iter().map(|reading| Ok((reader.u16()?, reading)));
        let readings: Vec<_> = readings.collect::<Result<_, DecodeError>>()?;
        let items = readings.iter().map(|(item, _)| *item).chain([batch.count]);
        if !items.is_sorted_by(|one, next| one < next) {
            let rule = "ascending indexes below the count of the batch";
            return Err(DecodeError::NotCanonical { field: "readings", rule });
        }
        Ok(Self { body, batch, readings })
    }
}
