//! Private chunks: each has a key of its own, and a blinding as its last reading.
//!
//! Invariant: a blinding without signatures follows from the key of its chunk alone, which decrypts
//! that blinding anyway. So the store keeps only the key, whose deletion destroys both.

use weft_core::{
    codec::DecodeError,
    digest::{Domain, Hasher},
    market::batch::{Chunk, Reading, SealLevel},
    time::Time,
    tx::ContentType,
};
use weft_formats::signed::Signatures;

use super::{ReleasedChunk, random};
use crate::seal::{self, OpenError, Sealed};

/// Seals `readings` under a new random key, with their `signatures` in the blinding. Returns the
/// sealed chunk and its key.
///
/// The key derives from nothing, so that no secret which outlives an erasure opens the chunk.
pub(super) fn seal_blinded(
    sequence: u64,
    mut readings: Vec<Reading>,
    signatures: &Signatures,
) -> Result<(Sealed, [u8; 32]), DecodeError> {
    let key = random();
    let chunk = if signatures.is_empty() {
        readings.extend(readings.last().map(|last| blinding_of(&key, last.time)));
        Chunk::new(readings)?
    } else {
        seal::blind_with_signatures(readings, signatures)?
    };
    Ok((seal::seal_with_key(&key, sequence, SealLevel::Gateway, &chunk), key))
}

/// The blinding of the chunk with this key, after a last reading at `time`.
pub(super) fn blinding_of(key: &[u8; 32], time: Time) -> Reading {
    let bytes = Hasher::new(Domain::ChunkKey).chain(key).chain(b"blinding").finish();
    Reading { time, content_type: ContentType::RAW, bytes: bytes.into() }
}

impl ReleasedChunk {
    /// Decrypts the readings, and verifies them against [`Self::batch`]. The caller compares that
    /// batch with the ledger.
    pub fn open(&self) -> Result<Vec<Reading>, OpenError> {
        self.open_signed().map(|(readings, _)| readings)
    }

    /// As [`Self::open`], and also returns the signatures in the blinding.
    pub(super) fn open_signed(&self) -> Result<(Vec<Reading>, Signatures), OpenError> {
        let mut readings = seal::open(&self.batch, &self.key, &self.ciphertext)?.into_readings();
        let signatures = readings.pop().as_ref().map(Signatures::of);
        Ok((readings, signatures.unwrap_or_default()))
    }
}
