//! Private chunks: each has a key of its own, and a blinding of raw bytes as its last reading.

use weft_core::{
    codec::DecodeError,
    market::batch::{Reading, SealLevel},
    tx::ContentType,
};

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

impl ReleasedChunk {
    /// Decrypts the readings, and verifies them against [`Self::batch`]. The caller compares that
    /// batch with the ledger.
    pub fn open(&self) -> Result<Vec<Reading>, OpenError> {
        let mut readings = seal::open(&self.batch, &self.key, &self.ciphertext)?.into_readings();
        readings.pop();
        Ok(readings)
    }
}
