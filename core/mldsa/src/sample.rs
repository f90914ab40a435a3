//! Rejection sampling: the matrix A from its seed, and the challenge c from the commitment hash.

use std::array::from_fn;

use crate::{
    backend::Backend,
    field::{N, Poly},
    keccak::{FourStates, PADDING_END, PADDING_START, SHAKE128_RATE, Shake256},
    params::{ParameterSet, SEED_BYTES},
};

/// An entry of the matrix, and the polynomial that receives it.
pub(crate) struct MatrixEntry<'a> {
    pub(crate) row: u8,
    pub(crate) column: u8,
    pub(crate) poly: &'a mut Poly,
}

/// Samples entries of the matrix in the order of the backend (Algorithm 32), four at a time.
pub(crate) fn sample_matrix(
    backend: Backend,
    seed: &[u8; SEED_BYTES],
    entries: &mut [MatrixEntry<'_>],
) {
    for batch in entries.chunks_mut(4) {
        let mut states = absorb_seeds(seed, batch);
        let mut filled = [0; 4];
        while filled.iter().take(batch.len()).any(|filled| *filled < N) {
            backend.0.permute_four(&mut states);
            for (stream, (entry, filled)) in batch.iter_mut().zip(&mut filled).enumerate() {
                *filled = backend.0.sample_uniform(&block(&states, stream), entry.poly, *filled);
            }
        }
        batch.iter_mut().for_each(|entry| backend.0.reorder(entry.poly));
    }
}

/// The states of SHAKE128 with the padded input `seed || column || row`.
fn absorb_seeds(seed: &[u8; SEED_BYTES], batch: &[MatrixEntry<'_>]) -> FourStates {
    let mut states = [[0; 4]; 25];
    for (lanes, bytes) in states.iter_mut().zip(seed.as_chunks().0) {
        *lanes = [u64::from_le_bytes(*bytes); 4];
    }
    for (lane, entry) in states[SEED_BYTES / 8].iter_mut().zip(batch) {
        *lane = u64::from_le_bytes([entry.column, entry.row, PADDING_START, 0, 0, 0, 0, 0]);
    }
    states[SHAKE128_RATE / 8 - 1] = [u64::from(PADDING_END) << 56; 4];
    states
}

/// The output block of one of four states.
#[expect(clippy::indexing_slicing, reason = "a batch has at most four streams")]
fn block(states: &FourStates, stream: usize) -> [u8; SHAKE128_RATE] {
    let mut block = [0; SHAKE128_RATE];
    for (bytes, lanes) in block.as_chunks_mut().0.iter_mut().zip(states) {
        *bytes = lanes[stream].to_le_bytes();
    }
    block
}

/// Samples the challenge into `poly`, which is zero (`SampleInBall`, Algorithm 29).
#[expect(clippy::indexing_slicing, reason = "positions are below 256, offsets below the rate")]
pub(crate) fn sample_challenge(
    backend: Backend,
    set: ParameterSet,
    commitment: &[u8],
    poly: &mut Poly,
) {
    let mut shake = Shake256::new(backend);
    shake.absorb(commitment);
    let mut next_block = shake.finish();
    let mut block = next_block();
    let mut signs = u64::from_le_bytes(from_fn(|index| block[index]));
    let mut offset = 8;
    let mut last = N - set.challenge_weight();
    while last < N {
        if offset == block.len() {
            block = next_block();
            offset = 0;
        }
        let position = usize::from(block[offset]);
        offset += 1;
        if position <= last {
            poly.0[last] = poly.0[position];
            poly.0[position] = if signs & 1 == 0 { 1 } else { -1 };
            signs >>= 1;
            last += 1;
        }
    }
}
