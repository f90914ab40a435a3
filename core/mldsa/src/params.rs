//! Parameter sets of ML-DSA: FIPS 204 tables 1 and 2.

use crate::field::{N, Q};

/// Length of the seed of the matrix (rho), in bytes.
pub(crate) const SEED_BYTES: usize = 32;
/// Bits of a coefficient of t1.
pub(crate) const T1_BITS: usize = 10;
/// Low bits of t that a public key omits (d).
pub(crate) const DROPPED_BITS: usize = 13;
/// Maximum of [`ParameterSet::columns`].
pub(crate) const COLUMNS_MAX: usize = ParameterSet::MlDsa65.columns();

/// A parameter set of FIPS 204.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterSet {
    /// ML-DSA-44: keys of 1,312 bytes, signatures of 2,420 bytes.
    MlDsa44,
    /// ML-DSA-65: keys of 1,952 bytes, signatures of 3,309 bytes.
    MlDsa65,
}

impl ParameterSet {
    /// Length of a public key, in bytes.
    pub const fn public_key_bytes(self) -> usize {
        SEED_BYTES + self.rows() * packed_bytes(T1_BITS)
    }

    /// Length of a signature, in bytes.
    pub const fn signature_bytes(self) -> usize {
        self.commitment_bytes() + self.response_bytes() + self.hints_max() + self.rows()
    }

    /// Rows of the matrix (k).
    pub(crate) const fn rows(self) -> usize {
        self.select(4, 6)
    }

    /// Columns of the matrix (l).
    pub(crate) const fn columns(self) -> usize {
        self.select(4, 5)
    }

    /// Coefficients of the challenge that are not zero (tau).
    pub(crate) const fn challenge_weight(self) -> usize {
        self.select(39, 49)
    }

    /// Length of the commitment hash, in bytes (lambda / 4).
    pub(crate) const fn commitment_bytes(self) -> usize {
        self.select(32, 48)
    }

    /// Bits of a coefficient of the response z.
    pub(crate) const fn response_bits(self) -> usize {
        self.select(18, 20)
    }

    /// Length of the packed response z, in bytes.
    pub(crate) const fn response_bytes(self) -> usize {
        self.columns() * packed_bytes(self.response_bits())
    }

    /// Range of a coefficient of z.
    pub(crate) const fn gamma1(self) -> i32 {
        1 << (self.response_bits() - 1)
    }

    /// Smallest norm of z that is invalid (gamma1 - beta).
    pub(crate) const fn response_limit(self) -> i32 {
        self.gamma1() - self.select(78, 196)
    }

    /// Range of the low bits of w.
    pub(crate) const fn gamma2(self) -> i32 {
        (Q - 1) / (2 * self.high_values() as i32)
    }

    /// Number of values of the high bits of w: (q - 1) / (2 gamma2).
    pub(crate) const fn high_values(self) -> u8 {
        self.select(44, 16)
    }

    /// Maximum number of hints in a signature (omega).
    pub(crate) const fn hints_max(self) -> usize {
        self.select(80, 55)
    }

    const fn select<T: Copy>(self, ml_dsa_44: T, ml_dsa_65: T) -> T {
        match self {
            Self::MlDsa44 => ml_dsa_44,
            Self::MlDsa65 => ml_dsa_65,
        }
    }
}

/// Length of a polynomial with `bits` per coefficient, in bytes.
pub(crate) const fn packed_bytes(bits: usize) -> usize {
    N * bits / 8
}

const _: () = {
    use ParameterSet::{MlDsa44, MlDsa65};
    assert!(MlDsa44.public_key_bytes() == 1_312 && MlDsa44.signature_bytes() == 2_420);
    assert!(MlDsa65.public_key_bytes() == 1_952 && MlDsa65.signature_bytes() == 3_309);
    assert!(MlDsa44.gamma2() == 95_232 && MlDsa65.gamma2() == 261_888);
};
