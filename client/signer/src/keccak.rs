//! Keccak-f\[1600\] (FIPS 202) for processors with 32 bits, by bit interleaving.
//!
//! A lane is stored as its even bits and its odd bits. A rotation of the lane is then one rotation
//! of each word, which an Arm instruction applies to its operand at no cost.

#![expect(clippy::indexing_slicing, reason = "indices are constants")]

use core::hint::black_box;

const ROUNDS: usize = 24;
const LANES: usize = 25;

/// The bits of a lane with even and with odd positions.
type Halves = [u32; 2];
/// Lane (x, y) has the index x + 5 y.
type Grid = [Halves; LANES];

const ROTATIONS: [u32; LANES] = rotations();
static ROUND_CONSTANTS: [Halves; ROUNDS] = round_constants();

/// Evaluates `$body` with each constant index from 0 to 4, into an array. A build for size would
/// keep a loop, and compute indices and rotations at run time.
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

/// The state of a sponge.
pub(crate) struct State(Grid);

impl State {
    pub(crate) const ZERO: Self = Self([[0; 2]; LANES]);

    /// Adds whole lanes to the start of the state.
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        for (lane, bytes) in self.0.iter_mut().zip(bytes.as_chunks().0) {
            *lane = xor(*lane, split(u64::from_le_bytes(*bytes)));
        }
    }

    /// Copies whole lanes from the start of the state.
    pub(crate) fn read(&self, out: &mut [u8]) {
        for (lane, bytes) in self.0.iter().zip(out.as_chunks_mut().0) {
            *bytes = join(*lane).to_le_bytes();
        }
    }

    /// Applies the permutation.
    #[inline(never)]
    pub(crate) fn permute(&mut self) {
        let mut between = Self::ZERO.0;
        for [first, second] in ROUND_CONSTANTS.as_chunks().0 {
            round(&self.0, &mut between, first);
            round(&between, &mut self.0, second);
        }
    }
}

/// Without the calls of `black_box`, the compiler loads all lanes first, and copies most of them to
/// the stack for lack of registers.
#[inline(never)]
fn round(from: &Grid, to: &mut Grid, constant: &Halves) {
    let parities = five!(|X| {
        let [a, b, c, d, e] = five!(|Y| from[X + 5 * Y]);
        black_box(xor(xor(xor(xor(a, b), c), d), e))
    });
    let theta = five!(|X| xor(parities[(X + 4) % 5], rotate(parities[(X + 1) % 5], 1)));
    let from = black_box(from);
    five!(|Y| {
        write_row::<Y, 0>(from, &theta, to);
        write_row::<Y, 1>(from, &theta, to);
    });
    to[0] = xor(to[0], *constant);
}

/// Computes the even or the odd words of row `Y`.
#[inline(always)]
fn write_row<const Y: usize, const HALF: usize>(from: &Grid, theta: &[Halves; 5], to: &mut Grid) {
    // Rho and pi move lane (x + 3 y, x) to (x, y).
    let row = five!(|X| {
        let column = (X + 3 * Y) % 5;
        let bits = const { ROTATIONS[(X + 3 * Y) % 5 + 5 * X] };
        rotate(xor(from[column + 5 * X], theta[column]), bits)[HALF]
    });
    five!(|X| to[X + 5 * Y][HALF] = row[X] ^ (!row[(X + 1) % 5] & row[(X + 2) % 5]));
}

#[inline(always)]
const fn xor(a: Halves, b: Halves) -> Halves {
    [a[0] ^ b[0], a[1] ^ b[1]]
}

#[inline(always)]
const fn rotate([even, odd]: Halves, bits: u32) -> Halves {
    if bits.is_multiple_of(2) {
        [even.rotate_left(bits / 2), odd.rotate_left(bits / 2)]
    } else {
        [odd.rotate_left(bits / 2 + 1), even.rotate_left(bits / 2)]
    }
}

/// Masks and distances of the exchanges that sort the bits of a word into even and odd ones.
const EXCHANGES: [(u32, u32); 4] =
    [(0x2222_2222, 1), (0x0c0c_0c0c, 2), (0x00f0_00f0, 4), (0xff00, 8)];

#[inline(always)]
const fn exchange(word: u32, (mask, distance): (u32, u32)) -> u32 {
    let change = (word ^ (word >> distance)) & mask;
    word ^ change ^ (change << distance)
}

/// Exchanges the upper half of the first word with the lower half of the second.
#[inline(always)]
const fn transpose([a, b]: [u32; 2]) -> [u32; 2] {
    [(a & 0xffff) | (b << 16), (a >> 16) | (b & 0xffff_0000)]
}

#[inline(always)]
#[expect(clippy::cast_possible_truncation, reason = "takes the halves of a lane")]
const fn split(lane: u64) -> Halves {
    #[inline(always)]
    const fn sort(word: u32) -> u32 {
        let [a, b, c, d] = EXCHANGES;
        exchange(exchange(exchange(exchange(word, a), b), c), d)
    }
    transpose([sort(lane as u32), sort((lane >> 32) as u32)])
}

#[inline(always)]
const fn join(lane: Halves) -> u64 {
    #[inline(always)]
    const fn shuffle(word: u32) -> u64 {
        let [a, b, c, d] = EXCHANGES;
        exchange(exchange(exchange(exchange(word, d), c), b), a) as u64
    }
    let [low, high] = transpose(lane);
    shuffle(low) | (shuffle(high) << 32)
}

/// The offsets of rho (FIPS 202 Algorithm 2).
const fn rotations() -> [u32; LANES] {
    let mut offsets = [0; LANES];
    let mut x = 1;
    let mut y = 0;
    let mut step = 1;
    while step <= 24 {
        offsets[x + 5 * y] = step * (step + 1) / 2 % 64;
        (x, y) = (y, (2 * x + 3 * y) % 5);
        step += 1;
    }
    offsets
}

/// The constants of iota, from their shift register (FIPS 202 Algorithms 5 and 6).
const fn round_constants() -> [Halves; ROUNDS] {
    let mut constants = [[0; 2]; ROUNDS];
    let mut register = 1_u64;
    let mut step = 0;
    while step < 7 * ROUNDS {
        let bit = (register & 1) << ((1 << (step % 7)) - 1);
        constants[step / 7] = xor(constants[step / 7], split(bit));
        register = (register << 1) ^ ((register >> 7) * 0x171);
        step += 1;
    }
    constants
}
