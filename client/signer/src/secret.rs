//! The secret vectors s1 and s2 (FIPS 204 Algorithm 33), with 4 bits per coefficient.
//!
//! A word holds one coefficient of all eight polynomials. A product with the challenge fits in a
//! byte, so one addition of words serves the four polynomials of a vector.

use zeroize::Zeroize;

use crate::{
    challenge::Challenge,
    field::{N, Poly, RANK},
    shake::{RATE_256, Shake},
};

/// Bound of the magnitude of a coefficient (eta).
const ETA: i32 = 2;
/// Bound of the magnitude of a coefficient of a product with the challenge (beta).
pub(crate) const BETA: i32 = 78;
/// A word with a 1 in each byte.
const EACH_BYTE: i32 = 0x0101_0101;

/// One of the two vectors, as the position of its bits in a byte.
#[derive(Clone, Copy)]
pub(crate) enum Vector {
    S1 = 0,
    S2 = 4,
}

/// Both vectors. Byte `i` of a word belongs to the polynomials with index `i`, and holds each
/// coefficient plus [`ETA`].
pub(crate) struct Secrets([i32; N]);

impl Secrets {
    pub(crate) const EMPTY: Self = Self([0; N]);

    /// Samples both vectors from `seed` (rho'). `scratch` is overwritten.
    #[inline(never)]
    pub(crate) fn sample(&mut self, seed: &[u8], scratch: &mut Poly) {
        self.0.fill(0);
        let shifts = [Vector::S1, Vector::S2].map(|vector| [0, 1, 2, 3].map(|i| shift(vector, i)));
        for (shift, nonce) in shifts.as_flattened().iter().zip(0..) {
            sample_nibbles(seed, nonce, scratch);
            for (word, nibble) in self.0.iter_mut().zip(&*scratch) {
                // 13 / 64 is slightly above 1 / 5.
                let remainder = nibble - 5 * ((nibble * 13) >> 6);
                *word |= (2 * ETA - remainder) << shift;
            }
        }
    }

    /// Writes the polynomial of `vector` with this `index`.
    #[inline(never)]
    pub(crate) fn load(&self, vector: Vector, index: u8, out: &mut Poly) {
        for (coefficient, word) in out.iter_mut().zip(&self.0) {
            *coefficient = ((word >> shift(vector, index)) & 0xf) - ETA;
        }
    }

    /// Writes the products of `challenge` with all polynomials of `vector`, for [`product_at`].
    #[inline(never)]
    pub(crate) fn multiply(&self, vector: Vector, challenge: &Challenge, out: &mut Poly) {
        let read = |word: i32| ((word >> vector as u8) & (0xf * EACH_BYTE)) - ETA * EACH_BYTE;
        challenge.multiply(&self.0, read, out);
    }
}

impl Zeroize for Secrets {
    fn zeroize(&mut self) {
        self.0.zeroize();
    }
}

/// Returns the coefficient of the polynomial with this `index` from a word of a product.
#[inline(always)]
pub(crate) const fn product_at(word: i32, index: u8) -> i32 {
    // With the bias, no byte is negative and borrows from the next.
    ((word.wrapping_add(BETA * EACH_BYTE) >> (8 * index)) & 0xff) - BETA
}

const fn shift(vector: Vector, index: u8) -> u8 {
    8 * index + vector as u8
}

/// Fills `out` with values below 15 (FIPS 204 Algorithm 31). Branches on the rejection of a value,
/// which says nothing about the accepted values.
#[inline(never)]
fn sample_nibbles(seed: &[u8], nonce: u16, out: &mut Poly) {
    let mut shake = Shake::new(RATE_256);
    shake.absorb(seed);
    shake.absorb(&nonce.to_le_bytes());
    shake.finish();
    let mut out = out.iter_mut();
    loop {
        let [byte] = shake.next_bytes();
        for nibble in [byte & 0xf, byte >> 4] {
            if nibble < 15 {
                let Some(value) = out.next() else { return };
                *value = i32::from(nibble);
            }
        }
    }
}

const _: () = assert!(RANK == size_of::<i32>() && 2 * BETA <= 0xff);
