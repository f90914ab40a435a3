//! SHAKE and rejection sampling against `shake` and FIPS 204 section 7.3.

use std::{array::from_fn, iter::repeat_with};

use proptest::prelude::*;
use shake::digest::{ExtendableOutput, XofReader as _};

use super::SETS;
use crate::{
    Backend,
    field::{N, Poly, Q},
    keccak::{SHAKE128_RATE, SHAKE256_RATE, Shake256},
    sample::{MatrixEntry, sample_challenge, sample_matrix},
};

/// The endless output of a function of `shake`.
fn output<H: ExtendableOutput + Default>(input: &[u8]) -> impl Iterator<Item = u8> + use<H> {
    let mut hasher = H::default();
    hasher.update(input);
    let mut reader = hasher.finalize_xof();
    repeat_with(move || {
        let mut byte = [0];
        reader.read(&mut byte);
        byte[0]
    })
}

/// The candidates that `CoeffFromThreeBytes` (Algorithm 14) accepts.
fn accepted(bytes: &[u8]) -> impl Iterator<Item = i32> {
    let candidates = bytes.as_chunks::<3>().0.iter().map(|three| {
        i32::from(three[2] % 128) * 65_536 + i32::from(three[1]) * 256 + i32::from(three[0])
    });
    candidates.filter(|candidate| *candidate < Q)
}

#[test]
fn shake256_is_right_for_each_length_and_split() {
    let input: Vec<u8> = output::<shake::Shake128>(b"input").take(3 * SHAKE256_RATE + 2).collect();
    for length in 0..input.len() {
        let input = &input[..length];
        let expected: Vec<u8> = output::<shake::Shake256>(input).take(2 * SHAKE256_RATE).collect();
        for backend in Backend::supported() {
            for split in [0, 1, 64, 135, 136, 137].map(|split| length.min(split)) {
                let mut shake = Shake256::new(backend);
                shake.absorb(&input[..split]);
                shake.absorb(&input[split..]);
                let mut next_block = shake.finish();
                assert_eq!([next_block(), next_block()].concat(), expected, "{backend:?} {length}");
            }
        }
    }
}

proptest! {
    #[test]
    fn matrix_entries_are_sampled_as_specified(seed: [u8; 32], row: u8, count in 1..=6_u8) {
        for backend in Backend::supported() {
            let mut polys = vec![Poly::ZERO; count.into()];
            let entry = |(column, poly)| MatrixEntry { row, column, poly };
            let entries = (0..).zip(&mut polys).map(entry);
            sample_matrix(backend, &seed, &mut entries.collect::<Vec<_>>());
            for (column, actual) in (0..).zip(polys) {
                let input = [&seed[..], &[column, row]].concat();
                let bytes: Vec<u8> = output::<shake::Shake128>(&input).take(900).collect();
                let coefficients: Vec<i32> = accepted(&bytes).take(N).collect();
                let mut expected = Poly(coefficients.try_into().unwrap());
                backend.0.reorder(&mut expected);
                prop_assert_eq!(actual, expected, "{:?}", backend);
            }
        }
    }

    #[test]
    fn candidates_from_q_upwards_are_rejected(
        candidates in prop::collection::vec(
            prop_oneof![12 => 0..Q, 2 => Q - 1..=Q, 1 => Q..1 << 23],
            SHAKE128_RATE / 3,
        ),
        ignored_bits: u64,
        filled in prop_oneof![0..=N, N - 60..=N],
    ) {
        let block = from_fn(|at| {
            let ignored = (ignored_bits >> (at / 3) & 1) as i32;
            (candidates[at / 3] | ignored << 23).to_le_bytes()[at % 3]
        });
        let mut expected = vec![-1; filled];
        expected.extend(accepted(&block).take(N - filled));
        for backend in Backend::supported() {
            let mut poly = Poly([-1; N]);
            let filled = backend.0.sample_uniform(&block, &mut poly, filled);
            prop_assert_eq!(&poly.0[..filled], &expected, "{:?}", backend);
        }
    }

    #[test]
    fn the_challenge_is_sampled_as_specified(random in prop::collection::vec(any::<u8>(), 48)) {
        for set in SETS {
            let commitment = &random[..set.commitment_bytes()];
            let mut bytes = output::<shake::Shake256>(commitment);
            let signs: Vec<u8> = bytes.by_ref().take(8).collect();
            let mut expected = Poly::ZERO;
            for (bit, i) in (N - set.challenge_weight()..N).enumerate() {
                let j = bytes.by_ref().map(usize::from).find(|j| *j <= i).unwrap();
                expected.0[i] = expected.0[j];
                expected.0[j] = 1 - 2 * i32::from(signs[bit / 8] >> (bit % 8) & 1);
            }
            for backend in Backend::supported() {
                let mut actual = Poly::ZERO;
                sample_challenge(backend, set, commitment, &mut actual);
                prop_assert_eq!(&actual, &expected, "{:?}", backend);
            }
        }
    }
}
