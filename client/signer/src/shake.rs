//! SHAKE128 and SHAKE256 (FIPS 202), with one copy of the code for both.

#![expect(clippy::indexing_slicing, reason = "a position is at most the rate")]

use crate::keccak::State;

/// Bytes per block of SHAKE128.
pub(crate) const RATE_128: usize = 168;
/// Bytes per block of SHAKE256.
pub(crate) const RATE_256: usize = 136;

/// A sponge. It absorbs until [`Self::finish`], and is squeezed afterwards.
pub(crate) struct Shake {
    state: State,
    block: [u8; RATE_128],
    rate: usize,
    /// Bytes of `block` that hold input, or that were squeezed.
    position: usize,
}

impl Shake {
    /// Starts the function with this `rate`: [`RATE_128`] or [`RATE_256`].
    #[inline(always)]
    pub(crate) const fn new(rate: usize) -> Self {
        Self { state: State::ZERO, block: [0; RATE_128], rate, position: 0 }
    }

    /// Appends `input` to the message.
    #[inline(never)]
    pub(crate) fn absorb(&mut self, input: &[u8]) {
        for &byte in input {
            self.block[self.position] = byte;
            self.position += 1;
            if self.position == self.rate {
                self.add_block();
                self.state.permute();
                self.position = 0;
            }
        }
    }

    /// Ends the message.
    #[inline(never)]
    pub(crate) fn finish(&mut self) {
        self.block[self.position..].fill(0);
        self.block[self.position] = 0x1f;
        self.block[self.rate - 1] |= 0x80;
        self.add_block();
        self.position = self.rate;
    }

    /// Returns the next bytes of the output. `COUNT` divides the rate and the bytes read so far.
    #[inline(always)]
    pub(crate) fn next_bytes<const COUNT: usize>(&mut self) -> [u8; COUNT] {
        if self.position == self.rate {
            self.next_block();
        }
        let mut bytes = [0; COUNT];
        bytes.copy_from_slice(&self.block[self.position..self.position + COUNT]);
        self.position += COUNT;
        bytes
    }

    /// Fills `out` with the next bytes of the output. Its length is a multiple of 8.
    #[inline(never)]
    pub(crate) fn squeeze(&mut self, out: &mut [u8]) {
        for bytes in out.as_chunks_mut::<8>().0 {
            *bytes = self.next_bytes();
        }
    }

    #[inline(never)]
    fn next_block(&mut self) {
        self.state.permute();
        self.state.read(&mut self.block[..self.rate]);
        self.position = 0;
    }

    fn add_block(&mut self) {
        self.state.add(&self.block[..self.rate]);
    }
}

/// Fills `out` with SHAKE256 of the concatenated `parts` (the function H of FIPS 204).
#[inline(never)]
pub(crate) fn hash(parts: &[&[u8]], out: &mut [u8]) {
    let mut shake = Shake::new(RATE_256);
    parts.iter().for_each(|part| shake.absorb(part));
    shake.finish();
    shake.squeeze(out);
}

#[cfg(test)]
mod tests {
    use ::shake::{Shake256, digest::ExtendableOutput as _};

    use super::*;

    #[test]
    fn the_hash_equals_that_of_a_library_at_each_length_and_split() {
        let input: [u8; 300] = core::array::from_fn(|index| (index * 7).to_le_bytes()[0]);
        for length in 0..input.len() {
            let (mut ours, mut theirs) = ([0; 304], [0; 304]);
            let (first, second) = input[..length].split_at(length / 3);
            hash(&[first, second], &mut ours);
            Shake256::digest_xof(&input[..length], &mut theirs);
            assert_eq!(ours, theirs, "{length}");
        }
    }
}
