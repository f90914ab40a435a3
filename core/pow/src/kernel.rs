//! Search kernel: the loop over nonces, written once for all vector widths.

use crate::{
    blake2s::{BLOCK_BYTES, BlockPosition, State, compress, initial_state, read_words},
    simd::{Portable, Simd},
};

/// Length of the message before the nonce, in bytes: two blocks of BLAKE2s.
pub const PREFIX_BYTES: usize = 2 * BLOCK_BYTES;

/// Distance between two successive nonces. The lowest byte tells parallel searches apart.
pub const STRIDE: u32 = 256;

/// Zero bits that a filter tests at most: the last word of the digest. With a higher demand, one
/// nonce in 2^32 passes the filter, and the caller tests the remaining bits.
pub const FILTER_BITS_MAX: u8 = 32;

const PREFIX_BLOCKS: [BlockPosition; 2] = [
    BlockPosition { end_bytes: 64, is_last: false },
    BlockPosition { end_bytes: 128, is_last: false },
];

const NONCE_BLOCK: BlockPosition = BlockPosition { end_bytes: 136, is_last: true };

const _: () = assert!(NONCE_BLOCK.end_bytes as usize == PREFIX_BYTES + size_of::<u64>());

/// Successive nonces that share their high word, so that no lane has a carry. At most 2^24.
#[derive(Clone, Copy)]
pub(crate) struct NonceRange {
    /// The low word of the first nonce.
    low_word: u32,
    high_word: u32,
    pub(crate) count: u32,
}

impl NonceRange {
    /// Returns `count_max` nonces from `start` on, or fewer if the high word changes earlier.
    pub(crate) fn until_carry(start: u64, count_max: u32) -> Self {
        let [low_word, high_word] = read_words(&start.to_le_bytes());
        let before_carry = (u32::MAX - low_word) / STRIDE + 1;
        Self { low_word, high_word, count: before_carry.min(count_max) }
    }
}

/// The inputs that all tries of a search share.
#[derive(Clone, Debug)]
pub(crate) struct Kernel {
    /// The state after the prefix.
    midstate: State,
    /// The bits of the digest's last word that must be zero.
    mask: u32,
}

impl Kernel {
    pub(crate) fn new(personal: &[u8; 8], prefix: &[u8; PREFIX_BYTES], bits: u8) -> Self {
        let mut midstate = initial_state(personal);
        let (blocks, _) = prefix.as_chunks::<BLOCK_BYTES>();
        for (block, position) in blocks.iter().zip(PREFIX_BLOCKS) {
            midstate = compress(Portable, &midstate, &read_words(block), position);
        }
        Self { midstate, mask: zero_mask(bits) }
    }

    /// Returns the index of the first nonce that passes, or `nonces.count` if none passes.
    #[inline(always)]
    pub(crate) fn count_misses<const WIDTH: usize>(
        &self,
        simd: impl Simd<WIDTH>,
        nonces: NonceRange,
    ) -> u32 {
        let mut offsets = [0; WIDTH];
        let mut width = 0;
        for offset in &mut offsets {
            *offset = width * STRIDE;
            width += 1;
        }
        let mut block = [simd.splat(0); 16];
        block[0] = simd.add(simd.splat(nonces.low_word), simd.load(offsets));
        block[1] = simd.splat(nonces.high_word);

        let mut misses = 0;
        while misses < nonces.count {
            let [.., last_words] = compress(simd, &self.midstate, &block, NONCE_BLOCK);
            for (lane, word) in (0..).zip(simd.store(last_words)) {
                if word & self.mask == 0 {
                    // The last vector can reach beyond the range.
                    return nonces.count.min(misses + lane);
                }
            }
            block[0] = simd.add(block[0], simd.splat(width * STRIDE));
            misses += width;
        }
        nonces.count
    }
}

/// Returns the last `bits` bits of a digest, as a mask of its last word. Zeros count in the digest
/// as a big-endian number, but its words are little-endian.
pub(crate) fn zero_mask(bits: u8) -> u32 {
    (!u32::MAX.unbounded_shl(bits.into())).swap_bytes()
}
