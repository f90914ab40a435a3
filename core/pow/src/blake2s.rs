//! BLAKE2s-256 (RFC 7693): the initial state, and the compression of one block in each lane.
//!
//! The variables have the names of the RFC.

#![expect(clippy::indexing_slicing, reason = "all indices are constants after inlining")]

use crate::simd::Simd;

/// Size of a block, in bytes.
pub(crate) const BLOCK_BYTES: usize = 64;

/// The chained state `h` between two blocks. The last state is the digest, in little-endian words.
pub(crate) type State = [u32; 8];

/// Initialisation vector (section 2.6).
const IV: State = [
    0x6a09_e667,
    0xbb67_ae85,
    0x3c6e_f372,
    0xa54f_f53a,
    0x510e_527f,
    0x9b05_688c,
    0x1f83_d9ab,
    0x5be0_cd19,
];

/// Order of the message words in each round (section 2.7).
const SIGMA: [[usize; 16]; 10] = [
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15],
    [14, 10, 4, 8, 9, 15, 13, 6, 1, 12, 0, 2, 11, 7, 5, 3],
    [11, 8, 12, 0, 5, 2, 15, 13, 10, 14, 3, 6, 7, 1, 9, 4],
    [7, 9, 3, 1, 13, 12, 11, 14, 2, 6, 5, 10, 4, 0, 15, 8],
    [9, 0, 5, 7, 2, 4, 10, 15, 14, 1, 11, 12, 6, 8, 3, 13],
    [2, 12, 6, 10, 0, 11, 8, 3, 4, 13, 7, 5, 15, 14, 1, 9],
    [12, 5, 1, 15, 14, 13, 4, 10, 0, 7, 6, 3, 9, 2, 8, 11],
    [13, 11, 7, 14, 12, 1, 3, 9, 5, 0, 15, 4, 8, 6, 2, 10],
    [6, 15, 14, 9, 11, 3, 0, 8, 12, 2, 13, 7, 1, 4, 10, 5],
    [10, 2, 8, 4, 7, 6, 1, 5, 15, 11, 9, 14, 3, 12, 13, 0],
];

/// First word of the parameter block: a digest of 32 bytes, no key, fanout 1 and depth 1.
const PARAMETERS: u32 = u32::from_le_bytes([32, 0, 1, 1]);

/// Position of a block in its message.
#[derive(Clone, Copy)]
pub(crate) struct BlockPosition {
    /// Length of the message up to the end of the block, without padding.
    pub(crate) end_bytes: u32,
    pub(crate) is_last: bool,
}

/// Returns the state before the first block. `personal` is the end of the parameter block.
pub(crate) fn initial_state(personal: &[u8; 8]) -> State {
    let [first, second] = read_words(personal);
    let mut h = IV;
    h[0] ^= PARAMETERS;
    h[6] ^= first;
    h[7] ^= second;
    h
}

/// Reads `bytes` as little-endian words.
pub(crate) fn read_words<const BYTES: usize, const WORDS: usize>(
    bytes: &[u8; BYTES],
) -> [u32; WORDS] {
    const { assert!(BYTES == 4 * WORDS) };
    let (words, _) = bytes.as_chunks();
    std::array::from_fn(|at| u32::from_le_bytes(words[at]))
}

/// The function F (section 3.2). All lanes start from `h`, and each has its own block in `m`.
#[inline(always)]
pub(crate) fn compress<const WIDTH: usize, S: Simd<WIDTH>>(
    simd: S,
    h: &State,
    m: &[S::Vector; 16],
    position: BlockPosition,
) -> [S::Vector; 8] {
    let mut v = [simd.splat(0); 16];
    for i in 0..8 {
        v[i] = simd.splat(h[i]);
        v[i + 8] = simd.splat(IV[i]);
    }
    v[12] = simd.splat(IV[4] ^ position.end_bytes);
    if position.is_last {
        v[14] = simd.splat(!IV[6]);
    }

    // Without a loop, the compiler omits additions of zero words and results that nobody reads.
    round(simd, &mut v, m, &SIGMA[0]);
    round(simd, &mut v, m, &SIGMA[1]);
    round(simd, &mut v, m, &SIGMA[2]);
    round(simd, &mut v, m, &SIGMA[3]);
    round(simd, &mut v, m, &SIGMA[4]);
    round(simd, &mut v, m, &SIGMA[5]);
    round(simd, &mut v, m, &SIGMA[6]);
    round(simd, &mut v, m, &SIGMA[7]);
    round(simd, &mut v, m, &SIGMA[8]);
    round(simd, &mut v, m, &SIGMA[9]);

    let mut next = [simd.splat(0); 8];
    for i in 0..8 {
        next[i] = simd.xor(simd.splat(h[i]), simd.xor(v[i], v[i + 8]));
    }
    next
}

/// Mixes the four columns of `v`, then its four diagonals.
#[inline(always)]
fn round<const WIDTH: usize, S: Simd<WIDTH>>(
    simd: S,
    v: &mut [S::Vector; 16],
    m: &[S::Vector; 16],
    s: &[usize; 16],
) {
    mix(simd, v, [0, 4, 8, 12], m[s[0]], m[s[1]]);
    mix(simd, v, [1, 5, 9, 13], m[s[2]], m[s[3]]);
    mix(simd, v, [2, 6, 10, 14], m[s[4]], m[s[5]]);
    mix(simd, v, [3, 7, 11, 15], m[s[6]], m[s[7]]);
    mix(simd, v, [0, 5, 10, 15], m[s[8]], m[s[9]]);
    mix(simd, v, [1, 6, 11, 12], m[s[10]], m[s[11]]);
    mix(simd, v, [2, 7, 8, 13], m[s[12]], m[s[13]]);
    mix(simd, v, [3, 4, 9, 14], m[s[14]], m[s[15]]);
}

/// The function G (section 3.1).
#[inline(always)]
fn mix<const WIDTH: usize, S: Simd<WIDTH>>(
    simd: S,
    v: &mut [S::Vector; 16],
    [a, b, c, d]: [usize; 4],
    x: S::Vector,
    y: S::Vector,
) {
    v[a] = simd.add(simd.add(v[a], x), v[b]);
    v[d] = simd.rotate::<16, 16>(simd.xor(v[d], v[a]));
    v[c] = simd.add(v[c], v[d]);
    v[b] = simd.rotate::<12, 20>(simd.xor(v[b], v[c]));
    v[a] = simd.add(simd.add(v[a], y), v[b]);
    v[d] = simd.rotate::<8, 24>(simd.xor(v[d], v[a]));
    v[c] = simd.add(v[c], v[d]);
    v[b] = simd.rotate::<7, 25>(simd.xor(v[b], v[c]));
}
