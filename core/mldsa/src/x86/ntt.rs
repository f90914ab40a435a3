//! Number-theoretic transform with AVX2, with the arithmetic and the bounds of the module `field`.
//!
//! A polynomial is 4 blocks of 8 vectors. The first two layers combine the blocks. Within a block,
//! three layers combine vectors, a transposition turns lanes into vectors, and three more layers
//! follow. The blocks of an NTT stay transposed, since a dot product works in any order.

#![expect(clippy::indexing_slicing, reason = "all indices are loop counters with constant limits")]

use std::{arch::x86_64::*, convert::identity};

use super::vector::{high_halves, load, odd, store, transpose};
use crate::field::{FORWARD, Factor, INVERSE, N, Poly, Q, SCALE};

static FORWARD_TABLE: Table = Table::new(&FORWARD);
static INVERSE_TABLE: Table = Table::new(&INVERSE);

/// Computes the NTT, with transposed blocks.
#[target_feature(enable = "avx2")]
pub(super) fn forward(poly: &mut Poly) {
    let vectors = poly.0.as_chunks_mut::<8>().0;
    let table = &FORWARD_TABLE;
    for index in 0..8 {
        let [a, b, c, d] = load_across_blocks(vectors, index);
        let (a, c) = butterfly(a, c, &table.outer[0]);
        let (b, d) = butterfly(b, d, &table.outer[0]);
        let (a, b) = butterfly(a, b, &table.outer[1]);
        let (c, d) = butterfly(c, d, &table.outer[2]);
        for (block, vector) in [a, b, c, d].into_iter().enumerate() {
            store(&mut vectors[8 * block + index], vector);
        }
    }
    let blocks = vectors.as_chunks_mut::<8>().0;
    for (block, factors) in blocks.iter_mut().zip(&table.middle) {
        three_layers(block, factors, |vectors| transpose(vectors));
    }
    for (block, factors) in blocks.iter_mut().zip(&table.inner) {
        three_layers(block, factors, identity);
    }
}

/// Computes the inverse NTT of transposed blocks, multiplied by 2^32, with results in `0..Q`.
#[target_feature(enable = "avx2")]
pub(super) fn inverse(poly: &mut Poly) {
    let vectors = poly.0.as_chunks_mut::<8>().0;
    let table = &INVERSE_TABLE;
    let blocks = vectors.as_chunks_mut::<8>().0;
    for (block, factors) in blocks.iter_mut().zip(&table.inner) {
        three_inverse_layers(block, factors, |vectors| transpose(vectors));
    }
    for (block, factors) in blocks.iter_mut().zip(&table.middle) {
        three_inverse_layers(block, factors, identity);
    }
    for index in 0..8 {
        let [a, b, c, d] = load_across_blocks(vectors, index);
        let (a, b) = inverse_butterfly(a, b, &table.outer[1]);
        let (c, d) = inverse_butterfly(c, d, &table.outer[2]);
        let (a, c) = inverse_butterfly(a, c, &table.outer[0]);
        let (b, d) = inverse_butterfly(b, d, &table.outer[0]);
        for (block, vector) in [a, b, c, d].into_iter().enumerate() {
            let scaled = multiply(vector, &const { Factors::gather(&[SCALE], 0, 0) });
            store(&mut vectors[8 * block + index], canonical(scaled));
        }
    }
}

/// Transposes each block.
#[target_feature(enable = "avx2")]
pub(super) fn reorder(poly: &mut Poly) {
    for block in poly.0.as_chunks_mut::<8>().0.as_chunks_mut::<8>().0 {
        store_block(block, transpose(load_block(block)));
    }
}

/// Applies the layers of distance 4, 2 and 1 to the vectors of a block, then `finish`.
#[inline]
#[target_feature(enable = "avx2")]
fn three_layers(
    block: &mut [[i32; 8]; 8],
    factors: &[Factors; 7],
    finish: impl Fn([__m256i; 8]) -> [__m256i; 8],
) {
    let [a, b, c, d, e, f, g, h] = load_block(block);
    let (a, e) = butterfly(a, e, &factors[0]);
    let (b, f) = butterfly(b, f, &factors[0]);
    let (c, g) = butterfly(c, g, &factors[0]);
    let (d, h) = butterfly(d, h, &factors[0]);
    let (a, c) = butterfly(a, c, &factors[1]);
    let (b, d) = butterfly(b, d, &factors[1]);
    let (e, g) = butterfly(e, g, &factors[2]);
    let (f, h) = butterfly(f, h, &factors[2]);
    let (a, b) = butterfly(a, b, &factors[3]);
    let (c, d) = butterfly(c, d, &factors[4]);
    let (e, f) = butterfly(e, f, &factors[5]);
    let (g, h) = butterfly(g, h, &factors[6]);
    store_block(block, finish([a, b, c, d, e, f, g, h]));
}

/// Applies the inverse layers of distance 1, 2 and 4 to the vectors of a block, then `finish`.
#[inline]
#[target_feature(enable = "avx2")]
fn three_inverse_layers(
    block: &mut [[i32; 8]; 8],
    factors: &[Factors; 7],
    finish: impl Fn([__m256i; 8]) -> [__m256i; 8],
) {
    let [a, b, c, d, e, f, g, h] = load_block(block);
    let step = |low, high, group: usize| inverse_butterfly(low, high, &factors[group]);
    let (a, b) = step(a, b, 3);
    let (c, d) = step(c, d, 4);
    let (e, f) = step(e, f, 5);
    let (g, h) = step(g, h, 6);
    let (a, c) = step(a, c, 1);
    let (b, d) = step(b, d, 1);
    let (e, g) = step(e, g, 2);
    let (f, h) = step(f, h, 2);
    let (a, e) = step(a, e, 0);
    let (b, f) = step(b, f, 0);
    let (c, g) = step(c, g, 0);
    let (d, h) = step(d, h, 0);
    store_block(block, finish([a, b, c, d, e, f, g, h]));
}

/// The Cooley-Tukey butterfly.
#[inline]
#[target_feature(enable = "avx2")]
fn butterfly(low: __m256i, high: __m256i, factors: &Factors) -> (__m256i, __m256i) {
    let product = multiply(high, factors);
    (_mm256_add_epi32(low, product), _mm256_sub_epi32(low, product))
}

/// The Gentleman-Sande butterfly.
#[inline]
#[target_feature(enable = "avx2")]
fn inverse_butterfly(low: __m256i, high: __m256i, factors: &Factors) -> (__m256i, __m256i) {
    (_mm256_add_epi32(low, high), multiply(_mm256_sub_epi32(low, high), factors))
}

/// Computes [`Factor::multiply`] in each lane.
#[inline]
#[target_feature(enable = "avx2")]
fn multiply(x: __m256i, factors: &Factors) -> __m256i {
    let of_even = _mm256_mul_epi32(x, load(&factors.quotients));
    let of_odd = _mm256_mul_epi32(odd(x), load(&factors.odd_quotients));
    let multiple = _mm256_mullo_epi32(high_halves(of_even, of_odd), _mm256_set1_epi32(Q));
    _mm256_sub_epi32(_mm256_mullo_epi32(x, load(&factors.values)), multiple)
}

/// Returns the residues in `0..Q` of values in `-Q..2 * Q`: the smallest unsigned of three.
#[inline]
#[target_feature(enable = "avx2")]
fn canonical(x: __m256i) -> __m256i {
    let q = _mm256_set1_epi32(Q);
    _mm256_min_epu32(x, _mm256_min_epu32(_mm256_add_epi32(x, q), _mm256_sub_epi32(x, q)))
}

#[inline]
#[target_feature(enable = "avx2")]
fn load_across_blocks(vectors: &[[i32; 8]], index: usize) -> [__m256i; 4] {
    let of_block = |block: usize| load(&vectors[8 * block + index]);
    [of_block(0), of_block(1), of_block(2), of_block(3)]
}

#[inline]
#[target_feature(enable = "avx2")]
fn load_block([a, b, c, d, e, f, g, h]: &[[i32; 8]; 8]) -> [__m256i; 8] {
    [load(a), load(b), load(c), load(d), load(e), load(f), load(g), load(h)]
}

#[inline]
#[target_feature(enable = "avx2")]
fn store_block(block: &mut [[i32; 8]; 8], vectors: [__m256i; 8]) {
    for (values, vector) in block.iter_mut().zip(vectors) {
        store(values, vector);
    }
}

/// One [`Factor`] per lane.
#[derive(Clone, Copy)]
#[repr(align(32))]
struct Factors {
    values: [i32; 8],
    quotients: [i32; 8],
    /// The quotients of the odd lanes, at the even positions.
    odd_quotients: [i32; 8],
}

impl Factors {
    /// Takes the factor of lane i from `all[first + i * stride]`.
    const fn gather(all: &[Factor], first: usize, stride: usize) -> Self {
        let mut factors = Self { values: [0; 8], quotients: [0; 8], odd_quotients: [0; 8] };
        let mut lane = 0;
        while lane < 8 {
            factors.values[lane] = all[first + lane * stride].value;
            factors.quotients[lane] = all[first + lane * stride].quotient;
            factors.odd_quotients[lane] = all[first + (lane | 1) * stride].quotient;
            lane += 1;
        }
        factors
    }
}

/// The twiddle factors of one direction, in the order of their use.
struct Table {
    /// Distances 128 and 64.
    outer: [Factors; 3],
    /// Distances 32, 16 and 8, by block.
    middle: [[Factors; 7]; 4],
    /// Distances 4, 2 and 1, by transposed block: lane i holds the coefficients of vector i.
    inner: [[Factors; 7]; 4],
}

impl Table {
    const fn new(all: &[Factor; N]) -> Self {
        let outer =
            [Factors::gather(all, 1, 0), Factors::gather(all, 2, 0), Factors::gather(all, 3, 0)];
        let mut table = Self { outer, middle: [[outer[0]; 7]; 4], inner: [[outer[0]; 7]; 4] };
        let mut entry = 0_usize;
        while entry < 4 * 7 {
            let block = entry / 7;
            let slot = entry % 7;
            // The three layers have 1, 2 and 4 groups of butterflies per 8 vectors.
            let groups = 1 << (slot + 1).ilog2();
            let group = slot + 1 - groups;
            table.middle[block][slot] = Factors::gather(all, (4 + block) * groups + group, 0);
            table.inner[block][slot] =
                Factors::gather(all, (32 + 8 * block) * groups + group, groups);
            entry += 1;
        }
        table
    }
}
