//! Signing (FIPS 204 Algorithm 7), with one vector and one further polynomial in memory.
//!
//! The mask y has the encoding of the response z. So an attempt keeps y in the signature, and
//! turns it into z there. Each check reads all its coefficients before it returns.

use crate::{
    SIGNATURE_BYTES, SigningKey,
    challenge::Challenge,
    field::{N, Poly, RANK, canonical, margin, sign_mask},
    matrix,
    packing::{pack, packed_bytes, unpack},
    rounding::{GAMMA2, decompose},
    secret::{BETA, Vector, product_at},
    shake::{RATE_256, Shake, hash},
    workspace::Workspace,
};

/// Attempts after which signing fails. The probability is below 2^-256 (FIPS 204 appendix C).
const ATTEMPTS_MAX: u16 = 814;
/// Length of the commitment hash, in bytes.
const COMMITMENT_BYTES: usize = 32;
/// Bits of a coefficient of y or z.
const RESPONSE_BITS: usize = 18;
/// Length of a polynomial of y or z, in bytes.
const RESPONSE_BYTES: usize = packed_bytes(RESPONSE_BITS);
/// Range of a coefficient of y.
const GAMMA1: i32 = 1 << (RESPONSE_BITS - 1);
/// Bits of a coefficient of w1.
const HIGH_BITS: usize = 6;
/// Maximum number of hints (omega).
const HINTS_MAX: usize = 80;
/// Coefficients of the response that are unpacked at a time.
const CHUNK: usize = 32;

/// The encoded polynomials of y or z.
type Responses = [[u8; RESPONSE_BYTES]];

/// Writes the signature. Returns false if each attempt was rejected; `signature` is then secret.
///
/// Branches on the rejection of an attempt.
#[inline(never)]
pub(crate) fn sign(
    key: &SigningKey,
    message: &[u8],
    workspace: &mut Workspace,
    signature: &mut [u8; SIGNATURE_BYTES],
) -> bool {
    let mut digest = [0; 64];
    // The two zeros stand for a message without pre-hashing and an empty context string.
    hash(&[&key.public_hash, &[0; 2], message], &mut digest);
    let mut seed = [0; 64];
    hash(&[&key.mask_seed, &[0; 32], &digest], &mut seed);

    let (commitment, rest) = signature.split_at_mut(COMMITMENT_BYTES);
    let (responses, hints) = rest.as_chunks_mut();
    for attempt in 0..ATTEMPTS_MAX {
        multiply_mask(key, &seed, attempt, responses, workspace);
        commit(&digest, workspace, commitment);
        let challenge = Challenge::sample(commitment);
        // The check that rejects most often is first.
        if subtract_secret(key, &challenge, workspace) >= 0
            && respond(key, &challenge, &mut workspace.poly, responses) >= 0
            && make_hints(key, &challenge, workspace) >= 0
            && pack_hints(&workspace.vector, hints)
        {
            return true;
        }
    }
    false
}

/// Writes the mask y of this attempt to `masks`, and w = A y to the workspace.
#[inline(never)]
#[expect(clippy::indexing_slicing, reason = "the index is below the rank")]
#[expect(clippy::cast_possible_truncation, reason = "the rank is 4")]
fn multiply_mask(
    key: &SigningKey,
    seed: &[u8],
    attempt: u16,
    masks: &mut Responses,
    workspace: &mut Workspace,
) {
    matrix::multiply(key.matrix_seed(), workspace, &mut |index, y| {
        let nonce = attempt * RANK as u16 + u16::from(index);
        let mask = &mut masks[usize::from(index)];
        hash(&[seed, &nonce.to_le_bytes()], mask);
        unpack(mask, RESPONSE_BITS, y);
        y.iter_mut().for_each(|value| *value = GAMMA1 - *value);
    });
}

/// Writes the hash of the message digest and the high bits of w.
#[inline(never)]
fn commit(digest: &[u8], workspace: &mut Workspace, out: &mut [u8]) {
    let mut shake = Shake::new(RATE_256);
    shake.absorb(digest);
    for row in &workspace.vector {
        for (high, value) in workspace.poly.iter_mut().zip(row) {
            (*high, _) = decompose(*value);
        }
        let mut packed = [0; packed_bytes(HIGH_BITS)];
        pack(&workspace.poly, HIGH_BITS, &mut packed);
        shake.absorb(&packed);
    }
    shake.finish();
    shake.squeeze(out);
}

/// Replaces w by w - c s2. Returns a negative number if its low bits are too large.
#[inline(never)]
fn subtract_secret(key: &SigningKey, challenge: &Challenge, workspace: &mut Workspace) -> i32 {
    key.secrets.multiply(Vector::S2, challenge, &mut workspace.poly);
    let mut margins = 0;
    for (row, index) in workspace.vector.iter_mut().zip(0..) {
        for (value, products) in row.iter_mut().zip(&workspace.poly) {
            *value = canonical(*value - product_at(*products, index));
            margins |= margin(decompose(*value).1, GAMMA2 - BETA);
        }
    }
    margins
}

/// Replaces y by z = y + c s1. Returns a negative number if z is too large.
#[inline(never)]
fn respond(
    key: &SigningKey,
    challenge: &Challenge,
    products: &mut Poly,
    responses: &mut Responses,
) -> i32 {
    key.secrets.multiply(Vector::S1, challenge, products);
    let mut margins = 0;
    let mut values = [0; CHUNK];
    for (response, index) in responses.iter_mut().zip(0..) {
        let chunks = response.as_chunks_mut::<{ CHUNK * RESPONSE_BITS / 8 }>().0;
        for (bytes, products) in chunks.iter_mut().zip(products.as_chunks::<CHUNK>().0) {
            unpack(bytes, RESPONSE_BITS, &mut values);
            for (value, products) in values.iter_mut().zip(products) {
                let z = GAMMA1 - *value + product_at(*products, index);
                margins |= margin(z, GAMMA1 - BETA);
                *value = (GAMMA1 - z) & (2 * GAMMA1 - 1);
            }
            pack(&values, RESPONSE_BITS, bytes);
        }
    }
    margins
}

/// Replaces w - c s2 by the hints: -1 where adding c t0 changes the high bits, and 0 elsewhere.
/// Returns a negative number if c t0 is too large.
#[inline(never)]
fn make_hints(key: &SigningKey, challenge: &Challenge, workspace: &mut Workspace) -> i32 {
    let mut margins = 0;
    for (row, t0) in workspace.vector.iter_mut().zip(&key.t0) {
        challenge.multiply(t0, i32::from, &mut workspace.poly);
        for (value, product) in row.iter_mut().zip(&workspace.poly) {
            margins |= margin(*product, GAMMA2);
            let change = decompose(*value).0 ^ decompose(canonical(*value + product)).0;
            *value = sign_mask(-change);
        }
    }
    margins
}

/// Encodes the hints (FIPS 204 Algorithm 20). Returns false if they are too many.
///
/// Branches on the hints, which depend on t0. The security of ML-DSA needs no secret t0.
#[inline(never)]
fn pack_hints(hints: &[Poly; RANK], out: &mut [u8]) -> bool {
    out.fill(0);
    let (positions, ends) = out.split_at_mut(HINTS_MAX);
    let mut count = 0;
    for (row, end) in hints.iter().zip(ends) {
        for (_, position) in row.iter().zip(0..=u8::MAX).filter(|(hint, _)| **hint != 0) {
            let Some(free) = positions.get_mut(usize::from(count)) else { return false };
            *free = position;
            count += 1;
        }
        *end = count;
    }
    true
}

const _: () =
    assert!(SIGNATURE_BYTES == COMMITMENT_BYTES + RANK * RESPONSE_BYTES + HINTS_MAX + RANK);
const _: () = assert!(N.is_multiple_of(CHUNK) && (CHUNK * RESPONSE_BITS).is_multiple_of(8));
