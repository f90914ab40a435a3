//! Keccak-f\[1600\] and SHAKE256 (FIPS 202), generic over the type of a lane.
//!
//! The permutation is half of a check with an expanded key. Each backend instantiates
//! [`permute_with`] with its own instructions, for one state or for four interleaved states.

#![expect(clippy::indexing_slicing, reason = "indices are constants or offsets below the rate")]

use std::array::from_fn;

use crate::backend::Backend;

/// Bytes per block of SHAKE128.
pub(crate) const SHAKE128_RATE: usize = 168;
/// Bytes per block of SHAKE256.
pub(crate) const SHAKE256_RATE: usize = 136;
/// First byte of the padding: the suffix of SHAKE and the first bit of pad10*1.
pub(crate) const PADDING_START: u8 = 0x1f;
/// Last byte of the padding.
pub(crate) const PADDING_END: u8 = 0x80;

/// A state; lane (x, y) has the index x + 5 y.
pub(crate) type State = [u64; 25];
/// Four states, interleaved lane by lane.
pub(crate) type FourStates = [[u64; 4]; 25];

const ROUND_CONSTANTS: [u64; 24] = round_constants();
const ROTATIONS: [u32; 25] = rotations();

/// Evaluates `$body` with a constant index from 0 to 4, into an array. The compiler does not unroll
/// such a loop for all types of lanes, and the permutation then takes four times as long.
macro_rules! five {
    (|$index:ident| $body:expr) => {
        five!($index, $body, 0 1 2 3 4)
    };
    ($index:ident, $body:expr, $($value:literal)*) => {
        [$({
            const $index: usize = $value;
            $body
        }),*]
    };
}

/// SHAKE256 while it absorbs input.
pub(crate) struct Shake256 {
    backend: Backend,
    state: State,
    block: [u8; SHAKE256_RATE],
    /// Bytes of `block` that hold input; below the rate.
    filled: usize,
}

impl Shake256 {
    pub(crate) const fn new(backend: Backend) -> Self {
        Self { backend, state: [0; 25], block: [0; SHAKE256_RATE], filled: 0 }
    }

    /// Appends `input` to the message.
    pub(crate) fn absorb(&mut self, mut input: &[u8]) {
        while let Some((head, rest)) = input.split_at_checked(SHAKE256_RATE - self.filled) {
            self.block[self.filled..].copy_from_slice(head);
            self.add_block();
            self.backend.0.permute(&mut self.state);
            self.filled = 0;
            input = rest;
        }
        self.block[self.filled..][..input.len()].copy_from_slice(input);
        self.filled += input.len();
    }

    /// Ends the message and returns the endless output, block by block.
    pub(crate) fn finish(mut self) -> impl FnMut() -> [u8; SHAKE256_RATE] {
        self.block[self.filled..].fill(0);
        self.block[self.filled] = PADDING_START;
        self.block[SHAKE256_RATE - 1] |= PADDING_END;
        self.add_block();
        move || {
            self.backend.0.permute(&mut self.state);
            let mut block = [0; SHAKE256_RATE];
            for (bytes, lane) in block.as_chunks_mut().0.iter_mut().zip(&self.state) {
                *bytes = lane.to_le_bytes();
            }
            block
        }
    }

    /// Returns the first 64 bytes of the output.
    pub(crate) fn digest(self) -> [u8; 64] {
        let block = self.finish()();
        from_fn(|index| block[index])
    }

    fn add_block(&mut self) {
        for (lane, bytes) in self.state.iter_mut().zip(self.block.as_chunks().0) {
            *lane ^= u64::from_le_bytes(*bytes);
        }
    }
}

/// The operations of a round on lanes.
///
/// Closures, because a closure inherits the CPU features of the function that defines it. The
/// method of a trait would need `unsafe` for each instruction.
pub(crate) struct LaneOps<Xor3, Rotate, Chi, Iota> {
    /// `a ^ (b ^ c)`
    pub(crate) xor3: Xor3,
    /// Rotation to the left, by 0 to 63 bits.
    pub(crate) rotate: Rotate,
    /// `a ^ (!b & c)`
    pub(crate) chi: Chi,
    /// `a ^ constant`
    pub(crate) iota: Iota,
}

/// Applies Keccak-f\[1600\] with 64-bit integers, with the CPU features of the caller.
#[inline(always)]
pub(crate) fn permute_scalar(state: &mut State) {
    let ops = LaneOps {
        xor3: |a: u64, b: u64, c: u64| a ^ (b ^ c),
        rotate: u64::rotate_left,
        chi: |a: u64, b: u64, c: u64| a ^ (!b & c),
        iota: |a: u64, constant: u64| a ^ constant,
    };
    permute_with(state, &ops);
}

/// Applies Keccak-f\[1600\] (FIPS 202 Algorithm 7).
#[inline(always)]
pub(crate) fn permute_with<L: Copy>(
    state: &mut [L; 25],
    ops: &LaneOps<
        impl Fn(L, L, L) -> L,
        impl Fn(L, u32) -> L,
        impl Fn(L, L, L) -> L,
        impl Fn(L, u64) -> L,
    >,
) {
    let mut other = *state;
    // Two rounds per iteration, so that no round copies the state.
    for [first, second] in ROUND_CONSTANTS.as_chunks().0 {
        round(state, &mut other, ops);
        other[0] = (ops.iota)(other[0], *first);
        round(&other, state, ops);
        state[0] = (ops.iota)(state[0], *second);
    }
}

/// Applies theta, rho, pi and chi, one plane of the result after the other.
#[inline(always)]
fn round<L: Copy, Iota>(
    from: &[L; 25],
    to: &mut [L; 25],
    ops: &LaneOps<impl Fn(L, L, L) -> L, impl Fn(L, u32) -> L, impl Fn(L, L, L) -> L, Iota>,
) {
    let LaneOps { xor3, rotate, chi, .. } = ops;
    let parity =
        five!(|X| xor3(xor3(from[X], from[X + 5], from[X + 10]), from[X + 15], from[X + 20]));
    let rotated = five!(|X| rotate(parity[X], 1));
    five!(|Y| {
        let plane = five!(|X| {
            const COLUMN: usize = (X + 3 * Y) % 5;
            let lane = from[COLUMN + 5 * X];
            let mixed = xor3(lane, parity[(COLUMN + 4) % 5], rotated[(COLUMN + 1) % 5]);
            rotate(mixed, ROTATIONS[COLUMN + 5 * X])
        });
        five!(|X| to[X + 5 * Y] = chi(plane[X], plane[(X + 1) % 5], plane[(X + 2) % 5]));
    });
}

/// The offsets of rho (FIPS 202 Algorithm 2).
const fn rotations() -> [u32; 25] {
    let mut offsets = [0; 25];
    let mut x = 1;
    let mut y = 0;
    let mut step = 0;
    while step < 24 {
        offsets[x + 5 * y] = (step + 1) * (step + 2) / 2 % 64;
        (x, y, step) = (y, (2 * x + 3 * y) % 5, step + 1);
    }
    offsets
}

/// The constants of iota, from their shift register (FIPS 202 Algorithms 5 and 6).
const fn round_constants() -> [u64; 24] {
    let mut constants = [0; 24];
    let mut register = 1_u8;
    let mut step = 0;
    while step < 24 * 7 {
        constants[step / 7] |= (register as u64 & 1) << ((1 << (step % 7)) - 1);
        register = (register << 1) ^ ((register >> 7) * 0x71);
        step += 1;
    }
    constants
}
