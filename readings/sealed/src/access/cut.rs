//! Cut chunks: the readings of a private chunk that remain beside erased or too early ones.
//!
//! Invariant: a cut chunk has no key, no blinding and no Merkle path. Private readings have no
//! salts, so each of the three would confirm a guess of the missing readings. So would the
//! signature of a message that lacks a reading, and only whole messages keep theirs.

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::BodyId,
    keys::Verify,
    market::batch::{CHUNK_READINGS_MAX, Reading, SealedBatch},
};
use weft_formats::signed::{Mark, SignatureFault, Signatures};

use super::ReleasedChunk;
use crate::seal::OpenError;

/// Readings of a chunk, without a proof that the batch contains them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CutChunk {
    /// Body that contains the batch.
    pub body: BodyId,
    /// The batch, as on the ledger.
    pub batch: SealedBatch,
    /// The readings with their indexes in the chunk, ascending.
    pub readings: Vec<(u16, Reading)>,
    /// Their indexes are places in [`Self::readings`]. Only a frame encodes them.
    pub signatures: Signatures,
    /// Whether a restore has lost the chunk, and has kept these readings. Never set in a frame.
    pub is_rescued: bool,
}

impl CutChunk {
    /// Opens all readings of `chunk`.
    pub fn of(chunk: &ReleasedChunk) -> Result<Self, OpenError> {
        let (readings, signatures) = chunk.open_signed()?;
        let readings = (0..).zip(readings).collect();
        let batch = chunk.batch.clone();
        Ok(Self { body: chunk.body, batch, readings, signatures, is_rescued: false })
    }

    /// Keeps the readings for which `is_kept` is true, and the signatures of whole messages.
    pub fn retain(&mut self, is_kept: &[bool]) {
        self.signatures = self.signatures.of_kept(is_kept);
        let mut is_kept = is_kept.iter();
        self.readings.retain(|_| is_kept.next() == Some(&true));
    }

    /// Verifies the signatures, and returns the mark of each reading.
    pub fn marks(&self, stream: &str, verify: &dyn Verify) -> Result<Vec<Mark>, SignatureFault> {
        let readings = Vec::from_iter(self.readings.iter().map(|(_, reading)| reading.clone()));
        self.signatures.check_cut(stream, &readings, verify)
    }

    /// Approximate size of the readings and their signatures, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let readings: usize = self.readings.iter().map(|(_, one)| one.bytes.len() + 16).sum();
        readings + self.signatures.encoded_bytes()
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
        Ok(Self { body, batch, readings, signatures: Signatures::default(), is_rescued: false })
    }
}
