//! Signing key: its derivation from a seed (FIPS 204 Algorithm 6), and its erasure.

use core::fmt;

use weft_core::{
    codec::Sink,
    digest::KeyId,
    keys::{KeyError, Scheme, Signer, key_id},
};
use zeroize::Zeroize as _;

use crate::{
    PUBLIC_KEY_BYTES, SCHEME, SEED_BYTES, SIGNATURE_BYTES,
    field::{N, RANK, canonical},
    matrix,
    packing::{pack, packed_bytes},
    secret::{Secrets, Vector},
    shake::hash,
    sign::sign,
    workspace::Workspace,
};

/// Length of the seed of the matrix (rho), which begins the public key, in bytes.
const MATRIX_SEED_BYTES: usize = 32;
/// Bits of a coefficient of t1.
const T1_BITS: usize = 10;
/// Bits of a coefficient of t0 (d).
const T0_BITS: usize = 13;

const FAILED: KeyError = KeyError::Signing { scheme: SCHEME };

/// An ML-DSA-44 key of about 4.5 kB. Erased when dropped.
///
/// The key is derived in place, because each move would leave a copy behind. So put an
/// [empty](Self::empty) key where it stays, such as in a `static`, and call [`Self::derive`] there.
pub struct SigningKey {
    is_derived: bool,
    id: KeyId,
    public_key: [u8; PUBLIC_KEY_BYTES],
    /// Hash of the public key (tr).
    pub(crate) public_hash: [u8; 64],
    /// Seed of the masks (K).
    pub(crate) mask_seed: [u8; 32],
    pub(crate) secrets: Secrets,
    /// Low bits of t, which the public key omits.
    pub(crate) t0: [[i16; N]; RANK],
}

impl SigningKey {
    /// Returns memory for a key. Each use fails until [`Self::derive`] is called.
    #[inline(always)]
    pub const fn empty() -> Self {
        // As a constant, the value is built in place.
        const {
            Self {
                is_derived: false,
                id: KeyId([0; 32]),
                public_key: [0; PUBLIC_KEY_BYTES],
                public_hash: [0; 64],
                mask_seed: [0; 32],
                secrets: Secrets::EMPTY,
                t0: [[0; N]; RANK],
            }
        }
    }

    /// Replaces the key by that of `seed`. The key does not keep the seed.
    pub fn derive(&mut self, seed: &[u8; SEED_BYTES]) {
        Workspace::lend(&mut |workspace| self.expand(seed, workspace));
        self.is_derived = true;
    }

    /// Returns the public key. Fails if the key is empty.
    pub const fn public_key(&self) -> Result<&[u8; PUBLIC_KEY_BYTES], KeyError> {
        if self.is_derived { Ok(&self.public_key) } else { Err(FAILED) }
    }

    /// Signs `message` with an empty context string, in the deterministic variant. Fails if the key
    /// is empty.
    ///
    /// `signature` holds secrets during the call, so no other task or DMA channel may read it then.
    pub fn sign(
        &self,
        message: &[u8],
        signature: &mut [u8; SIGNATURE_BYTES],
    ) -> Result<(), KeyError> {
        let mut is_signed = false;
        if self.is_derived {
            Workspace::lend(&mut |workspace| is_signed = sign(self, message, workspace, signature));
        }
        if !is_signed {
            signature.zeroize();
        }
        is_signed.then_some(()).ok_or(FAILED)
    }

    /// Overwrites the key with zeros. The key is empty afterwards.
    pub fn wipe(&mut self) {
        self.is_derived = false;
        self.id.0.zeroize();
        self.public_key.zeroize();
        self.public_hash.zeroize();
        self.mask_seed.zeroize();
        self.secrets.zeroize();
        self.t0.zeroize();
    }

    /// The seed of the matrix (rho).
    pub(crate) const fn matrix_seed(&self) -> &[u8] {
        self.public_key.split_at(MATRIX_SEED_BYTES).0
    }

    #[inline(never)]
    #[expect(clippy::cast_possible_truncation, reason = "t0 has 13 bits")]
    fn expand(&mut self, seed: &[u8; SEED_BYTES], workspace: &mut Workspace) {
        let mut seeds = [0; 128];
        hash(&[seed, &[RANK as u8; 2]], &mut seeds);
        let (matrix_seed, rest) = seeds.split_at(MATRIX_SEED_BYTES);
        let (secret_seed, mask_seed) = rest.split_at(64);
        self.mask_seed.copy_from_slice(mask_seed);
        self.secrets.sample(secret_seed, &mut workspace.poly);
        let secrets = &self.secrets;
        matrix::multiply(matrix_seed, workspace, &mut |index, s1| {
            secrets.load(Vector::S1, index, s1);
        });

        let (head, t1) = self.public_key.split_at_mut(MATRIX_SEED_BYTES);
        head.copy_from_slice(matrix_seed);
        let t1 = t1.as_chunks_mut::<{ packed_bytes(T1_BITS) }>().0;
        let rows = workspace.vector.iter_mut().zip(&mut self.t0).zip(t1);
        for (((row, t0), t1), index) in rows.zip(0..) {
            secrets.load(Vector::S2, index, &mut workspace.poly);
            for ((value, low), s2) in row.iter_mut().zip(t0).zip(&workspace.poly) {
                let t = canonical(*value + s2);
                *value = (t + (1 << (T0_BITS - 1)) - 1) >> T0_BITS;
                *low = (t - (*value << T0_BITS)) as i16;
            }
            pack(row, T1_BITS, t1);
        }
        hash(&[&self.public_key], &mut self.public_hash);
        self.id = key_id(SCHEME, &self.public_key);
    }
}

impl Signer for &SigningKey {
    fn scheme(&self) -> Scheme {
        SCHEME
    }

    fn key_id(&self) -> KeyId {
        self.id
    }

    fn put_public_key(&self, out: &mut impl Sink) -> Result<(), KeyError> {
        out.put(self.public_key()?);
        Ok(())
    }

    fn put_signature(&self, message: &[u8], out: &mut impl Sink) -> Result<(), KeyError> {
        let mut signature = [0; SIGNATURE_BYTES];
        self.sign(message, &mut signature)?;
        out.put(&signature);
        Ok(())
    }
}

impl Drop for SigningKey {
    fn drop(&mut self) {
        self.wipe();
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SigningKey").field(&self.id).finish()
    }
}

const _: () = assert!(PUBLIC_KEY_BYTES == MATRIX_SEED_BYTES + RANK * packed_bytes(T1_BITS));
