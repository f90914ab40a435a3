//! Verification (FIPS 204 Algorithm 8) for all schemes of Weft, with three polynomials in memory.
//!
//! Each row of w = A z - c t1 2^d is computed and hashed before the next one. So z is transformed
//! once per row, which trades time for memory. All inputs are public, and the code branches freely.
//!
//! Invariant: the verdict equals that of `weft_core::keys::DeviceVerifier`.

use weft_core::keys::Scheme;

use crate::{
    field::{Factor, N, OPERAND_BOUND, PRODUCT_BOUND, Poly, Q, reduce},
    matrix, ntt,
    packing::{pack, packed_bytes, unpack},
    shake::{RATE_256, Shake, hash},
};

/// Length of the seed of the matrix (rho), in bytes.
const MATRIX_SEED_BYTES: usize = 32;
/// Bits of a coefficient of t1.
const T1_BITS: usize = 10;
/// Bits of t that the public key omits (d).
const T0_BITS: usize = 13;

/// A parameter set (FIPS 204 table 1).
struct Parameters {
    /// Columns of the matrix (l).
    columns: usize,
    /// Length of the commitment hash (lambda / 4), in bytes.
    commitment_bytes: usize,
    /// Coefficients of the challenge that are not zero (tau).
    weight: usize,
    /// Bits of a coefficient of z, whose range gamma1 is half of 2^bits.
    response_bits: usize,
    /// Required distance of z from gamma1.
    beta: i32,
    /// Values of a coefficient of w1, which are (q - 1) / (2 gamma2).
    high_values: i32,
    /// Bits of a coefficient of w1.
    high_bits: usize,
    /// Maximum number of hints (omega).
    hints_max: usize,
}

const ML_DSA_44: Parameters = Parameters {
    columns: 4,
    commitment_bytes: 32,
    weight: 39,
    response_bits: 18,
    beta: 78,
    high_values: 44,
    high_bits: 6,
    hints_max: 80,
};

const ML_DSA_65: Parameters = Parameters {
    columns: 5,
    commitment_bytes: 48,
    weight: 49,
    response_bits: 20,
    beta: 196,
    high_values: 16,
    high_bits: 4,
    hints_max: 55,
};

const _: () = assert!((ML_DSA_65.columns + 1) * PRODUCT_BOUND as usize <= OPERAND_BOUND as usize);

/// Returns whether `key` has signed `message` with an empty context string.
///
/// A key or a signature with another length than that of `scheme` is invalid.
pub fn verify(scheme: Scheme, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    if key.len() != scheme.public_key_bytes() || signature.len() != scheme.signature_bytes() {
        return false;
    }
    // The two zeros stand for a message without pre-hashing and an empty context string.
    let (parameters, prefix): (_, &[u8]) = match scheme {
        Scheme::MlDsa44 => (&ML_DSA_44, &[0; 2]),
        Scheme::MlDsa65 => (&ML_DSA_65, &[0; 2]),
        Scheme::Dilithium2 => (&ML_DSA_44, &[]),
    };
    let mut key_hash = [0; 64];
    hash(&[key], &mut key_hash);
    let mut digest = [0; 64];
    hash(&[&key_hash, prefix, message], &mut digest);
    parameters.check(key, &digest, signature).is_some()
}

impl Parameters {
    fn check(&self, key: &[u8], digest: &[u8], signature: &[u8]) -> Option<()> {
        let (seed, t1) = key.split_at_checked(MATRIX_SEED_BYTES)?;
        let (commitment, rest) = signature.split_at_checked(self.commitment_bytes)?;
        let response_bytes = packed_bytes(self.response_bits);
        let (responses, hints) = rest.split_at_checked(self.columns * response_bytes)?;
        let (positions, ends) = hints.split_at_checked(self.hints_max)?;

        let [mut challenge, mut poly, mut sum] = [[0; N]; 3];
        self.sample_challenge(commitment, &mut challenge)?;
        ntt::forward(&mut challenge);
        let mut shake = Shake::new(RATE_256);
        shake.absorb(digest);
        let mut used = 0;
        let (rows, _) = t1.as_chunks::<{ packed_bytes(T1_BITS) }>();
        for ((t1, end), row) in rows.iter().zip(ends).zip(0..) {
            multiply_key(t1, &challenge, &mut sum);
            for (response, column) in responses.chunks_exact(response_bytes).zip(0..) {
                self.unpack_response(response, &mut poly)?;
                ntt::forward(&mut poly);
                matrix::add_product(seed, [column, row], &poly, &mut sum);
            }
            sum.iter_mut().for_each(|value| *value = reduce(*value));
            ntt::inverse(&mut sum);
            self.absorb_high_bits(&mut sum, positions.get(used..usize::from(*end))?, &mut shake)?;
            used = usize::from(*end);
        }
        shake.finish();
        let mut expected = [0; ML_DSA_65.commitment_bytes];
        shake.squeeze(&mut expected);
        // Unused positions are zero, so that nobody can turn one signature into two.
        let is_canonical = positions.iter().skip(used).all(|position| *position == 0);
        (is_canonical && expected.starts_with(commitment)).then_some(())
    }

    /// Sets the coefficients of the challenge in a zero polynomial (FIPS 204 Algorithm 29).
    #[inline(never)]
    fn sample_challenge(&self, commitment: &[u8], out: &mut Poly) -> Option<()> {
        let mut shake = Shake::new(RATE_256);
        shake.absorb(commitment);
        shake.finish();
        let mut signs = u64::from_le_bytes(shake.next_bytes());
        for last in N - self.weight..N {
            let mut position = N;
            while position > last {
                position = usize::from(u8::from_le_bytes(shake.next_bytes()));
            }
            *out.get_mut(last)? = *out.get(position)?;
            *out.get_mut(position)? = if signs & 1 == 1 { -1 } else { 1 };
            signs >>= 1;
        }
        Some(())
    }

    /// Unpacks a polynomial of z. Fails if a coefficient is too large.
    fn unpack_response(&self, bytes: &[u8], out: &mut Poly) -> Option<()> {
        let gamma1 = 1 << (self.response_bits - 1);
        unpack(bytes, self.response_bits, out);
        out.iter_mut().for_each(|value| *value = gamma1 - *value);
        out.iter().all(|value| value.abs() < gamma1 - self.beta).then_some(())
    }

    /// Absorbs the high bits of `row`, corrected at the positions `hints` (FIPS 204 Algorithm 40).
    /// Fails unless the positions ascend.
    #[inline(never)]
    fn absorb_high_bits(&self, row: &mut Poly, hints: &[u8], shake: &mut Shake) -> Option<()> {
        let gamma2 = (Q - 1) / (2 * self.high_values);
        let mut hints = hints.iter().peekable();
        for (value, position) in row.iter_mut().zip(0..=u8::MAX) {
            let high = (*value + gamma2 - 1) / (2 * gamma2);
            let step = match hints.next_if_eq(&&position) {
                None => 0,
                Some(_) if *value > high * 2 * gamma2 => 1,
                Some(_) => -1,
            };
            // The values next to q have the high bits `high_values`, which wrap to 0.
            *value = (high + step + self.high_values) % self.high_values;
        }
        let mut packed = [0; packed_bytes(ML_DSA_44.high_bits)];
        let packed = packed.get_mut(..packed_bytes(self.high_bits))?;
        pack(row, self.high_bits, packed);
        shake.absorb(packed);
        hints.next().is_none().then_some(())
    }
}

/// Sets `out` to the NTT of -c t1 2^d, for a packed polynomial of t1 and the NTT of c.
fn multiply_key(t1: &[u8], challenge: &Poly, out: &mut Poly) {
    unpack(t1, T1_BITS, out);
    out.iter_mut().for_each(|value| *value = -(*value << T0_BITS));
    ntt::forward(out);
    for (value, factor) in out.iter_mut().zip(challenge) {
        *value = Factor::new(reduce(*factor)).multiply(*value);
    }
}
