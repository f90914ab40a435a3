//! Stream secret: derives the keys of chunks, and seals the chunks with them.

use bytes::Bytes;
use weft_core::{
    codec::Encode as _,
    digest::{DIGEST_BYTES, Domain, Hasher},
    market::batch::{Chunk, SealLevel, SealedBatch, ciphertext_digest, key_commitment},
};
use zeroize::Zeroizing;

use super::{additional_data, cipher::encrypt, nonce, span};

/// Secret of a stream. All chunk keys are derived from it, so its owner can read the whole stream.
#[derive(Clone)]
pub struct StreamSecret {
    first: Zeroizing<[u8; 32]>,
    /// Later secrets in their order, each after the first chunk for which it holds.
    renewals: Vec<(u64, Zeroizing<[u8; 32]>)>,
}

impl StreamSecret {
    /// Wraps 32 secret random bytes. Each stream needs its own.
    pub fn new(bytes: [u8; 32]) -> Self {
        Self { first: Zeroizing::new(bytes), renewals: Vec::new() }
    }

    /// Derives the keys from chunk `from` on from other `bytes`.
    pub fn renew(&mut self, from: u64, bytes: [u8; 32]) {
        self.renewals.push((from, Zeroizing::new(bytes)));
    }

    /// Derives the key of chunk `sequence`.
    pub fn key(&self, sequence: u64) -> [u8; 32] {
        let renewal = self.renewals.iter().rfind(|(from, _)| *from <= sequence);
        let secret = renewal.map_or(&self.first, |(_, secret)| secret);
        let hasher = Hasher::new(Domain::ChunkKey).chain(secret.as_slice());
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
    /// Ciphertext for the buyers, [`TAG_BYTES`](super::TAG_BYTES) longer than the plaintext.
    pub ciphertext: Bytes,
}

/// Seals `chunk` with the given sequence.
///
/// # Panics
/// If the cipher fails, which is impossible for a valid chunk.
pub fn seal(secret: &StreamSecret, sequence: u64, level: SealLevel, chunk: &Chunk) -> Sealed {
    seal_with_key(&secret.key(sequence), sequence, level, chunk)
}

/// As [`seal`], with the key of the chunk. Equal arguments give equal bytes.
pub(crate) fn seal_with_key(
    key: &[u8; 32],
    sequence: u64,
    level: SealLevel,
    chunk: &Chunk,
) -> Sealed {
    let (first, last) = span(chunk);
    let mut batch = SealedBatch {
        level,
        chunk: sequence,
        first,
        last,
        count: u16::try_from(chunk.readings().len()).expect("a chunk has at most 4,096 readings"),
        plain_root: chunk.root(),
        ciphertext: [0; DIGEST_BYTES],
        key_commitment: key_commitment(key),
    };
    let ciphertext = ciphertext_of(&batch, key, chunk);
    batch.ciphertext = ciphertext_digest(&ciphertext);
    Sealed { batch, ciphertext }
}

/// The ciphertext from which [`open`](super::open) returns `chunk`.
pub(crate) fn ciphertext_of(batch: &SealedBatch, key: &[u8; 32], chunk: &Chunk) -> Bytes {
    let mut bytes = chunk.to_bytes();
    encrypt(key, nonce(batch), &additional_data(batch), &mut bytes);
    bytes.into()
}
