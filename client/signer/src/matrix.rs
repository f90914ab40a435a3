//! Product of the public matrix A with a vector, without storing A (FIPS 204 Algorithm 32).

use crate::{
    field::{Factor, Poly, Q, RANK},
    ntt,
    shake::{RATE_128, Shake},
    workspace::Workspace,
};

/// Coefficients of an entry that are sampled at a time.
const CHUNK: usize = 16;

/// Sets the vector of `workspace` to A v, with coefficients in `0..Q`.
///
/// `seed` is the seed of the matrix (rho). `load` writes the polynomial of v with the given index.
#[inline(never)]
pub(crate) fn multiply(
    seed: &[u8],
    workspace: &mut Workspace,
    load: &mut dyn FnMut(u8, &mut Poly),
) {
    let Workspace { vector, poly } = workspace;
    vector.as_flattened_mut().fill(0);
    for column in (0..).take(RANK) {
        load(column, poly);
        ntt::forward(poly);
        for (sum, row) in vector.iter_mut().zip(0..) {
            add_product(seed, [column, row], poly, sum);
        }
    }
    vector.iter_mut().for_each(ntt::inverse);
}

/// Adds the product of `poly` and the entry of A at `position` to `sum`.
#[inline(never)]
pub(crate) fn add_product(seed: &[u8], position: [u8; 2], poly: &Poly, sum: &mut Poly) {
    let mut shake = Shake::new(RATE_128);
    shake.absorb(seed);
    shake.absorb(&position);
    shake.finish();
    let mut entry = [0; CHUNK];
    let sums = sum.as_chunks_mut::<CHUNK>().0;
    for (sums, operands) in sums.iter_mut().zip(poly.as_chunks::<CHUNK>().0) {
        sample_uniform(&mut shake, &mut entry);
        for ((sum, operand), value) in sums.iter_mut().zip(operands).zip(&entry) {
            *sum += Factor::new(*value).multiply(*operand);
        }
    }
}

/// Samples the next coefficients of an entry (FIPS 204 Algorithm 30). Branches on public data.
#[inline(never)]
fn sample_uniform(shake: &mut Shake, out: &mut [i32; CHUNK]) {
    for coefficient in out {
        *coefficient = Q;
        while *coefficient >= Q {
            let [low, middle, high] = shake.next_bytes();
            *coefficient = i32::from_le_bytes([low, middle, high & 0x7f, 0]);
        }
    }
}
