//! Sealing: one ciphertext per chunk for all buyers, and the key that a payment buys.
//!
//! ```text
//! Kc         = H("weft.chk", stream secret | sequence 8)
//! commitment = H("weft.kcm", Kc)                                  on the ledger
//! ciphertext = ChaCha20-Poly1305 (RFC 8439) under Kc
//!              nonce: the first 12 bytes of the plaintext root
//!              data:  the batch's bytes before its ciphertext digest
//! ```
//!
//! Each key seals one chunk, so a fixed nonce would suffice if a sequence were never sealed twice.
//! A crash between sealing and storing can cause exactly that. The nonce is therefore derived from
//! the readings, so a nonce is never reused for other readings. This costs no space, because the
//! root is on the ledger. The cipher does not commit to its key; the digest on the ledger does.
//!
//! Invariant: [`open`] returns exactly the readings that the batch on the ledger commits to.
//!
//! Left out on purpose: the source of secrets, and the storage of ciphertexts (`store`).

#[cfg(not(target_family = "wasm"))]
mod blinding;
#[cfg(not(target_family = "wasm"))]
mod chunker;
#[cfg(not(target_family = "wasm"))]
mod cipher;
#[cfg(target_family = "wasm")]
mod portable_cipher;
#[cfg(not(target_family = "wasm"))]
mod secret;

use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::DIGEST_BYTES,
    market::batch::{Chunk, SealedBatch, key_commitment},
    time::Time,
};

#[cfg(target_family = "wasm")]
use self::portable_cipher as cipher;
#[cfg(not(target_family = "wasm"))]
pub use self::{
    chunker::{ChunkLimits, Chunker, ChunkerError},
    secret::{Sealed, StreamSecret, seal},
};
#[cfg(not(target_family = "wasm"))]
pub use blinding::{blind, blind_with_signatures, random};
#[cfg(not(target_family = "wasm"))]
pub(crate) use secret::{ciphertext_of, seal_with_key};

/// Length of the authentication tag that sealing adds, in bytes.
pub const TAG_BYTES: usize = 16;

/// Decrypts a chunk, and verifies the readings against the batch.
/// Checks the key commitment first.
pub fn open(batch: &SealedBatch, key: &[u8; 32], ciphertext: &[u8]) -> Result<Chunk, OpenError> {
    if key_commitment(key) != batch.key_commitment {
        return Err(OpenError::WrongKey);
    }
    let plain = cipher::decrypt(key, nonce(batch), &additional_data(batch), ciphertext)
        .ok_or(OpenError::InvalidTag)?;
    let chunk = Chunk::from_bytes(&plain).map_err(|_| OpenError::NotAChunk)?;
    if chunk.root() != batch.plain_root {
        return Err(OpenError::WrongRoot);
    }
    if chunk.readings().len() != usize::from(batch.count) {
        return Err(OpenError::WrongCount);
    }
    if span(&chunk) != (batch.first, batch.last) {
        return Err(OpenError::WrongTimes);
    }
    Ok(chunk)
}

/// Failure to open a chunk. Always a fault of the seller, who has signed the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The key does not match the commitment in the batch.
    #[error("the key does not match the commitment in the batch")]
    WrongKey,
    /// The key is right, but the ciphertext was not sealed for this batch.
    #[error("the readings do not match the batch: invalid authentication tag")]
    InvalidTag,
    /// The plaintext is no list of readings.
    #[error("the readings do not match the batch: not a chunk")]
    NotAChunk,
    /// The readings have another root than the batch states.
    #[error("the readings do not match the batch: wrong root")]
    WrongRoot,
    /// The chunk has another number of readings than the batch states.
    #[error("the readings do not match the batch: wrong number of readings")]
    WrongCount,
    /// The readings span other times than the batch states.
    #[error("the readings do not match the batch: wrong times")]
    WrongTimes,
}

/// Times of the earliest and the latest reading of a chunk.
fn span(chunk: &Chunk) -> (Time, Time) {
    let times = || chunk.readings().iter().map(|reading| reading.time);
    (times().min().unwrap_or_default(), times().max().unwrap_or_default())
}

fn nonce(batch: &SealedBatch) -> [u8; 12] {
    *batch.plain_root.first_chunk().expect("12 of 32 bytes")
}

/// Additional data of the cipher. Binds a ciphertext to its batch.
fn additional_data(batch: &SealedBatch) -> Vec<u8> {
    let mut bytes = batch.to_bytes();
    bytes.truncate(SealedBatch::BYTES - 2 * DIGEST_BYTES);
    bytes
}

#[cfg(test)]
mod tests;
