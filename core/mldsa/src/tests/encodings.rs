//! Rounding for each residue, and the encodings of z, w1 and hints, against FIPS 204 section 7.

use std::array::from_fn;

use proptest::prelude::*;

use super::SETS;
use crate::{
    Backend, ExpandedKey, ParameterSet,
    encoding::{HIGH_BYTES_MAX, SignatureParts, pack_high_bits},
    field::{N, Poly, Q},
    rounding::use_hint,
};

/// `HighBits` and `UseHint` with a hint of 1, by Algorithms 36 and 40.
fn round(set: ParameterSet, r: i32) -> (u8, u8) {
    let step = 2 * set.gamma2();
    let r0 = if r % step > step / 2 { r % step - step } else { r % step };
    let (r1, r0) = if r - r0 == Q - 1 { (0, r0 - 1) } else { ((r - r0) / step, r0) };
    let moved = if r0 > 0 { r1 + 1 } else { r1 - 1 };
    (r1 as u8, moved.rem_euclid((Q - 1) / step) as u8)
}

/// `SimpleBitPack` (Algorithm 16), bit by bit.
fn pack(values: [i32; N], bits: usize) -> Vec<u8> {
    let bit = |at: usize| (values[at / bits] >> (at % bits) & 1) as u8;
    (0..N * bits / 8).map(|byte| (0..8).map(|at| bit(8 * byte + at) << at).sum()).collect()
}

/// `HintBitUnpack` (Algorithm 21).
fn unpack_hint(omega: usize, bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut rows, mut index) = (Vec::new(), 0);
    for end in bytes[omega..].iter().map(|end| usize::from(*end)) {
        if end < index || end > omega {
            return None;
        }
        let first = index;
        while index < end {
            if index > first && bytes[index - 1] >= bytes[index] {
                return None;
            }
            index += 1;
        }
        rows.push(bytes[first..end].to_vec());
    }
    bytes[index..omega].iter().all(|byte| *byte == 0).then_some(rows)
}

fn check_response(set: ParameterSet, z: [i32; N]) {
    let bytes = pack(z.map(|coefficient| set.gamma1() - coefficient), set.response_bits());
    for backend in Backend::supported() {
        let mut poly = Poly([1; N]);
        let norm = backend.0.unpack_response(set, &bytes, &mut poly);
        assert_eq!((poly.0, Some(norm)), (z, z.map(i32::abs).into_iter().max()), "{backend:?}");
    }
}

#[test]
fn each_residue_is_rounded_as_specified() {
    for set in SETS {
        for start in (0..Q).step_by(N) {
            let poly = Poly(from_fn(|index| (start + index as i32) % Q));
            let expected = poly.0.map(|r| round(set, r));
            for backend in Backend::supported() {
                let mut high = [0; N];
                backend.0.high_bits(set, &poly, &mut high);
                let actual = from_fn(|at| (high[at], use_hint(set, poly.0[at], high[at])));
                assert_eq!(actual, expected, "{set:?} {backend:?} from {start}");
            }
        }
    }
}

#[test]
fn each_coefficient_of_z_counts_for_the_norm() {
    assert_eq!(SETS.map(ParameterSet::response_limit), [130_994, 524_092]);
    for set in SETS {
        let (limit, gamma1) = (set.response_limit(), set.gamma1());
        for value in [limit - 1, 1 - limit, limit, -limit, gamma1, 1 - gamma1] {
            (0..N).for_each(|at| check_response(set, from_fn(|i| if i == at { value } else { 0 })));
        }
    }
}

#[test]
fn other_lengths_are_rejected() {
    for set in SETS {
        let (key, signature) = (set.public_key_bytes(), set.signature_bytes());
        for length in 0..4_000 {
            let bytes = vec![0; length];
            assert_eq!(ExpandedKey::new(set, &bytes).is_some(), length == key);
            assert_eq!(SignatureParts::parse(set, &bytes).is_some(), length == signature);
        }
    }
}

proptest! {
    #[test]
    fn z_and_w1_are_packed_as_specified(random in prop::collection::vec(0..i32::MAX, N)) {
        for (set, high_bits) in SETS.into_iter().zip([6, 4]) {
            check_response(set, from_fn(|at| set.gamma1() - random[at] % (2 * set.gamma1())));
            let high = from_fn(|at| random[at] % i32::from(set.high_values()));
            let mut buffer = [0xff; HIGH_BYTES_MAX];
            let packed = pack_high_bits(set, &high.map(|value| value as u8), &mut buffer);
            prop_assert_eq!(packed, pack(high, high_bits));
        }
    }

    #[test]
    fn hints_are_decoded_as_specified(
        rows in prop::collection::vec(prop::collection::btree_set(any::<u8>(), 0..=9), 6),
    ) {
        for set in SETS {
            let (omega, rows) = (set.hints_max(), &rows[..set.rows()]);
            let mut valid: Vec<u8> = rows.iter().flatten().copied().collect();
            valid.resize(omega, 0);
            valid.extend((1..=rows.len()).map(|end| rows[..end].iter().flatten().count() as u8));
            let mut bytes = [vec![0; set.signature_bytes() - valid.len()], valid.clone()].concat();
            let start = bytes.len() - valid.len();
            for at in 0..valid.len() {
                let before = valid[at.saturating_sub(1)];
                for value in [0, before, omega as u8, omega as u8 + 1, 255, valid[at]] {
                    bytes[start + at] = value;
                    let parts = SignatureParts::parse(set, &bytes);
                    let actual = parts.map(|parts| parts.hints().map(<[u8]>::to_vec).collect());
                    prop_assert_eq!(actual, unpack_hint(omega, &bytes[start..]));
                }
            }
        }
    }
}
