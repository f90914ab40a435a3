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

mod blinding;
mod check;
mod chunker;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{DIGEST_BYTES, Domain, Hasher},
    market::batch::{Chunk, SealLevel, SealedBatch, ciphertext_digest, key_commitment},
    time::Time,
};
use zeroize::Zeroizing;

pub(crate) use blinding::{blind, random};
pub use check::{BatchMismatch, check_chunk, check_ciphertext, ticks};
pub use chunker::{ChunkLimits, Chunker, ChunkerError};

// Names of earlier versions.
#[doc(hidden)]
pub use self::{
    check::BatchMismatch as NotAsSealed,
    chunker::{ChunkLimits as Cut, Chunker as Cutter, ChunkerError as CutterError},
};

/// Length of the authentication tag that sealing adds, in bytes.
pub const TAG_BYTES: usize = 16;

/// Secret of a stream. All chunk keys are derived from it, so its owner can read the whole stream.
#[derive(Clone)]
pub struct StreamSecret(Zeroizing<[u8; 32]>);

impl StreamSecret {
    /// Wraps 32 secret random bytes. Each stream needs its own.
    pub fn new(bytes: [u8; 32]) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Derives the key of chunk `sequence`.
    pub fn key(&self, sequence: u64) -> [u8; 32] {
        let hasher = Hasher::new(Domain::ChunkKey).chain(self.0.as_slice());
        hasher.chain(&sequence.to_le_bytes()).finish()
    }
}

impl core::fmt::Debug for StreamSecret {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("StreamSecret(..)")
    }
}

/// Sealed chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// Batch for the ledger.
    pub batch: SealedBatch,
    /// Ciphertext for the buyers, [`TAG_BYTES`] longer than the plaintext.
    pub ciphertext: Bytes,
}

/// Seals `chunk` with the given sequence.
///
/// # Panics
/// If the cipher fails, which is impossible for a valid chunk.
pub fn seal(secret: &StreamSecret, sequence: u64, level: SealLevel, chunk: &Chunk) -> Sealed {
    let key = secret.key(sequence);
    let (first, last) = span(chunk);
    let mut batch = SealedBatch {
        level,
        chunk: sequence,
        first,
        last,
        count: u16::try_from(chunk.readings().len()).expect("a chunk has at most 4,096 readings"),
        plain_root: chunk.root(),
        ciphertext: [0; DIGEST_BYTES],
        key_commitment: key_commitment(&key),
    };
    let mut bytes = chunk.to_bytes();
    cipher(&key)
        .seal_in_place_append_tag(nonce(&batch), Aad::from(additional_data(&batch)), &mut bytes)
        .expect("a chunk is far below the 256 GiB that the cipher takes");
    batch.ciphertext = ciphertext_digest(&bytes);
    Sealed { batch, ciphertext: bytes.into() }
}

/// Decrypts a chunk that has passed [`check_ciphertext`], and verifies the readings against the
/// batch. Checks the key commitment first.
pub fn open(batch: &SealedBatch, key: &[u8; 32], ciphertext: &[u8]) -> Result<Chunk, OpenError> {
    if key_commitment(key) != batch.key_commitment {
        return Err(OpenError::WrongKey);
    }
    let mut bytes = ciphertext.to_vec();
    let plain = cipher(key)
        .open_in_place(nonce(batch), Aad::from(additional_data(batch)), &mut bytes)
        .map_err(|_| OpenError::Garbage("invalid authentication tag"))?;
    let chunk = Chunk::from_bytes(plain).map_err(|_| OpenError::Garbage("not a chunk"))?;
    if chunk.root() != batch.plain_root {
        return Err(OpenError::Garbage("wrong root"));
    }
    if chunk.readings().len() != usize::from(batch.count) {
        return Err(OpenError::Garbage("wrong number of readings"));
    }
    if span(&chunk) != (batch.first, batch.last) {
        return Err(OpenError::Garbage("wrong times"));
    }
    Ok(chunk)
}

/// Failure to open a chunk. Always a fault of the seller, who has signed the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The key does not match the commitment in the batch.
    #[error("the key does not match the commitment in the batch")]
    WrongKey,
    /// The key is right, but the content does not match the batch.
    #[error("the readings do not match the batch: {0}")]
    Garbage(&'static str),
}

/// Times of the earliest and the latest reading of a chunk.
fn span(chunk: &Chunk) -> (Time, Time) {
    let times = || chunk.readings().iter().map(|reading| reading.time);
    (times().min().unwrap_or_default(), times().max().unwrap_or_default())
}

fn cipher(key: &[u8; 32]) -> LessSafeKey {
    let key = UnboundKey::new(&CHACHA20_POLY1305, key).expect("the cipher takes keys of 32 bytes");
    LessSafeKey::new(key)
}

fn nonce(batch: &SealedBatch) -> Nonce {
    let (nonce, _) = batch.plain_root.split_first_chunk::<NONCE_LEN>().expect("12 of 32 bytes");
    Nonce::assume_unique_for_key(*nonce)
}

/// Additional data of the cipher. Binds a ciphertext to its batch.
fn additional_data(batch: &SealedBatch) -> Vec<u8> {
    let mut bytes = batch.to_bytes();
    bytes.truncate(SealedBatch::BYTES - 2 * DIGEST_BYTES);
    bytes
}

#[cfg(test)]
mod tests;
