//! Private chunks: each has a key of its own, and a blinding as its last reading.

use weft_core::{
    codec::DecodeError,
    market::batch::{Reading, SealLevel},
    tx::ContentType,
};
use weft_formats::signed::Signatures;

use super::{ReleasedChunk, random};
use crate::seal::{self, OpenError, Sealed, StreamSecret};

/// Seals `readings` under a new random key. Returns the sealed chunk and its key.
pub(super) fn seal_blinded(
    sequence: u64,
    readings: Vec<Reading>,
) -> Result<(Sealed, [u8; 32]), DecodeError> {
    let chunk = seal::blind(readings, ContentType::RAW)?;
    let secret = StreamSecret::new(random());
    let sealed = seal::seal(&secret, sequence, SealLevel::Gateway, &chunk);
    Ok((sealed, secret.key(sequence)))
}

/// As [`seal_blinded`], with the `signatures` of the readings in the blinding.
pub(super) fn seal_with_signatures(
    sequence: u64,
    readings: Vec<Reading>,
    signatures: &Signatures,
) -> Result<(Sealed, [u8; 32]), DecodeError> {
    if signatures.is_empty() {
        return seal_blinded(sequence, readings);
    }
    let chunk = seal::blind_with_signatures(readings, signatures)?;
    let secret = StreamSecret::new(random());
    Ok((seal::seal(&secret, sequence, SealLevel::Gateway, &chunk), secret.key(sequence)))
}

impl ReleasedChunk {
    /// Decrypts the readings, and verifies them against [`Self::batch`]. The caller compares that
    /// batch with the ledger.
    pub fn open(&self) -> Result<Vec<Reading>, OpenError> {
        let mut readings = seal::open(&self.batch, &self.key, &self.ciphertext)?.into_readings();
        readings.pop();
        Ok(readings)
    }
}
