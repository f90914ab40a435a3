//! Expanded public keys, and the verification of a signature (FIPS 204 Algorithms 3 and 8).
//!
//! Row i of a key is the NTT of (A\[i\]\[0\], .., A\[i\]\[l - 1\], -t1\[i\] * 2^d). Its dot product
//! with the NTT of (z, c) is therefore row i of A z - c t1 2^d.

use std::fmt;

use crate::{
    backend::Backend,
    encoding::{HIGH_BYTES_MAX, SignatureParts, pack_high_bits, unpack},
    field::{N, Poly},
    keccak::Shake256,
    params::{COLUMNS_MAX, DROPPED_BITS, ParameterSet, T1_BITS, packed_bytes},
    rounding::use_hint,
    sample::{MatrixEntry, sample_challenge, sample_matrix},
};

/// Prefix of a message: no pre-hashing, and a context string of length 0 (Algorithm 3).
const MESSAGE_PREFIX: [u8; 2] = [0, 0];

/// A public key with all values that do not depend on a signature: 20 KiB for ML-DSA-44, 36 KiB for
/// ML-DSA-65.
#[derive(Clone)]
pub struct ExpandedKey {
    set: ParameterSet,
    backend: Backend,
    /// The hash of the encoded key (tr).
    key_hash: [u8; 64],
    /// k rows of l + 1 polynomials, in the order of `backend`.
    rows: Box<[Poly]>,
}

impl ExpandedKey {
    /// Expands an encoded key for the fastest backend. Returns `None` for a wrong length; all bytes
    /// of the right length are a key.
    pub fn new(set: ParameterSet, key: &[u8]) -> Option<Self> {
        Self::with_backend(Backend::fastest(), set, key)
    }

    /// Expands an encoded key for `backend`. Returns `None` for a wrong length.
    pub fn with_backend(backend: Backend, set: ParameterSet, key: &[u8]) -> Option<Self> {
        if key.len() != set.public_key_bytes() {
            return None;
        }
        let (seed, t1) = key.split_first_chunk()?;
        let mut rows: Box<[Poly]> = vec![Poly::ZERO; set.rows() * (set.columns() + 1)].into();
        let mut entries = Vec::with_capacity(set.rows() * set.columns());
        let sources = t1.chunks(packed_bytes(T1_BITS));
        for ((row, polys), t1) in (0..).zip(rows.chunks_mut(set.columns() + 1)).zip(sources) {
            let (last, matrix) = polys.split_last_mut()?;
            unpack::<{ T1_BITS / 2 }>(t1, last, |coefficient| -(coefficient << DROPPED_BITS));
            backend.0.ntt(last);
            entries.extend((0..).zip(matrix).map(|(column, poly)| MatrixEntry {
                row,
                column,
                poly,
            }));
        }
        sample_matrix(backend, seed, &mut entries);
        let mut shake = Shake256::new(backend);
        shake.absorb(key);
        Some(Self { set, backend, key_hash: shake.digest(), rows })
    }

    /// Whether `signature` is valid for `message` with an empty context string.
    #[must_use]
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let Some(signature) = SignatureParts::parse(self.set, signature) else {
            return false;
        };
        let mut vector = [Poly::ZERO; COLUMNS_MAX + 1];
        let vector = vector.split_at_mut(self.set.columns() + 1).0;
        // With hundreds of keys in use, a key is not in the caches of the core. Each step of the
        // check therefore requests one more polynomial; more at once would block the core.
        let mut upcoming = self.rows.iter();
        let prefetch = &mut || upcoming.next().map_or((), |poly| self.backend.0.prefetch(poly));
        self.decode_vector(&signature, vector, prefetch)
            && self
                .commitment(message, &signature, vector, prefetch)
                .starts_with(signature.commitment)
    }

    /// Returns the memory that the key takes, in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.rows)
    }

    /// Writes the NTT of (z, c) into `vector`, which is zero. Returns whether z is short enough.
    fn decode_vector(
        &self,
        signature: &SignatureParts<'_>,
        vector: &mut [Poly],
        prefetch: &mut impl FnMut(),
    ) -> bool {
        let set = self.set;
        let kernels = self.backend.0;
        let (challenge, response) = vector.split_last_mut().expect("a vector has l + 1 entries");
        let packed = signature.response.chunks(packed_bytes(set.response_bits()));
        for (poly, bytes) in response.iter_mut().zip(packed) {
            prefetch();
            if kernels.unpack_response(set, bytes, poly) >= set.response_limit() {
                return false;
            }
            prefetch();
            kernels.ntt(poly);
        }
        prefetch();
        sample_challenge(self.backend, set, signature.commitment, challenge);
        prefetch();
        kernels.ntt(challenge);
        true
    }

    /// Computes the commitment hash that the signature implies: H(mu || w1).
    #[expect(clippy::indexing_slicing, reason = "a byte is a position in 256 coefficients")]
    fn commitment(
        &self,
        message: &[u8],
        signature: &SignatureParts<'_>,
        vector: &[Poly],
        prefetch: &mut impl FnMut(),
    ) -> [u8; 64] {
        let set = self.set;
        let kernels = self.backend.0;
        let mut shake = Shake256::new(self.backend);
        prefetch();
        shake.absorb(&self.message_representative(message));
        let mut w = Poly::ZERO;
        let mut high = [0; N];
        let mut buffer = [0; HIGH_BYTES_MAX];
        for (row, hints) in self.rows.chunks(vector.len()).zip(signature.hints()) {
            kernels.dot_product(row, vector, &mut w);
            prefetch();
            kernels.inverse_ntt(&mut w);
            prefetch();
            kernels.high_bits(set, &w, &mut high);
            for position in hints.iter().map(|position| usize::from(*position)) {
                high[position] = use_hint(set, w.0[position], high[position]);
            }
            prefetch();
            shake.absorb(pack_high_bits(set, &high, &mut buffer));
        }
        shake.digest()
    }

    /// Computes mu.
    fn message_representative(&self, message: &[u8]) -> [u8; 64] {
        let mut shake = Shake256::new(self.backend);
        for part in [&self.key_hash[..], &MESSAGE_PREFIX, message] {
            shake.absorb(part);
        }
        shake.digest()
    }
}

impl fmt::Debug for ExpandedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ExpandedKey").field(&self.set).field(&self.backend).finish()
    }
}
