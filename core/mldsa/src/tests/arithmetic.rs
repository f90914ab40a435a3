//! NTT, dot product and inverse NTT against their definitions, up to the documented bounds.

use std::{array::from_fn, sync::LazyLock};

use proptest::prelude::*;

use crate::{
    Backend,
    field::{FORWARD, INVERSE, N, NTT_BOUND, Poly, Q, ROOT, SCALE, power},
    params::COLUMNS_MAX,
};

const MODULUS: i64 = Q as i64;

/// Entry (i, j) is the j-th power of the i-th root of X^256 + 1, in the order of FIPS 204.
static POWERS: LazyLock<Vec<[i64; N]>> = LazyLock::new(|| {
    let roots = (0..=u8::MAX).map(|index| power(ROOT, 2 * u32::from(index.reverse_bits()) + 1));
    roots.map(|root| from_fn(|exponent| power(root, exponent as u32))).collect()
});

fn residues(values: impl Fn(usize) -> i64) -> Poly {
    Poly(from_fn(|index| values(index).rem_euclid(MODULUS) as i32))
}

/// The NTT by its definition: the values of `poly` at the roots, in the order of `backend`.
fn evaluate(backend: Backend, poly: &Poly) -> Poly {
    let at = |root: usize| POWERS[root].iter().zip(poly.0).map(|(x, c)| x * i64::from(c)).sum();
    let mut values = residues(at);
    backend.0.reorder(&mut values);
    values
}

/// Polynomials with magnitudes below `bound`: uniform, or only the two extremes.
fn polys(bound: i32) -> impl Strategy<Value = Poly> {
    let extreme = any::<bool>().prop_map(move |low| if low { 1 - bound } else { bound - 1 });
    let of = |values: Vec<i32>| Poly(values.try_into().unwrap());
    prop_oneof![
        prop::collection::vec(1 - bound..bound, N).prop_map(of),
        prop::collection::vec(extreme, N).prop_map(of),
    ]
}

/// Extremes whose signs follow one bit of the index, or none. Each maximizes the sums or the
/// differences of one layer.
fn extremes(bound: i32) -> impl Iterator<Item = Poly> {
    let pattern = |bit: u32, value: i32| {
        Poly(from_fn(|index| if index >> bit & 1 == 0 { value } else { -value }))
    };
    (0..=8).flat_map(move |bit| [pattern(bit, bound - 1), pattern(bit, 1 - bound)])
}

fn check_ntt(poly: &Poly) {
    for backend in Backend::supported() {
        let mut actual = poly.clone();
        backend.0.ntt(&mut actual);
        assert!(actual.0.iter().all(|value| value.abs() < NTT_BOUND), "{backend:?}");
        assert_eq!(residues(|at| actual.0[at].into()), evaluate(backend, poly), "{backend:?}");
    }
}

fn check_inverse_ntt(values: &Poly) {
    for backend in Backend::supported() {
        let mut actual = values.clone();
        backend.0.inverse_ntt(&mut actual);
        assert!(actual.0.iter().all(|value| (0..Q).contains(value)), "{backend:?}");
        let expected = residues(|at| i64::from(values.0[at]) << 32);
        assert_eq!(evaluate(backend, &actual), expected, "{backend:?}");
    }
}

fn check_dot_product(left: &[Poly], right: &[Poly]) {
    let term = |at: usize, (a, b): (&Poly, &Poly)| i64::from(a.0[at]) * i64::from(b.0[at]);
    let expected = residues(|at| left.iter().zip(right).map(|pair| term(at, pair)).sum());
    for backend in Backend::supported() {
        let mut actual = Poly([1; N]);
        backend.0.dot_product(left, right, &mut actual);
        assert!(actual.0.iter().all(|value| value.abs() < Q), "{backend:?}");
        assert_eq!(residues(|at| i64::from(actual.0[at]) << 32), expected, "{backend:?}");
    }
}

#[test]
fn extreme_coefficients_do_not_overflow() {
    for poly in extremes(Q).chain([Poly::ZERO]) {
        check_ntt(&poly);
        check_inverse_ntt(&poly);
    }
    for (entry, t1) in extremes(Q).zip(extremes(NTT_BOUND)) {
        let row = [vec![entry; COLUMNS_MAX], vec![t1]].concat();
        for factor in extremes(NTT_BOUND) {
            check_dot_product(&row, &vec![factor; COLUMNS_MAX + 1]);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_product_with_a_factor_stays_within_its_bounds(random: i32) {
        for factor in FORWARD.iter().chain(&INVERSE).chain([&SCALE]) {
            for x in [random, i32::MIN, i32::MAX, 0, -1, Q, -Q] {
                let product = i64::from(factor.multiply(x));
                prop_assert!(-MODULUS < 4 * product && 4 * product < 5 * MODULUS);
                prop_assert_eq!((i64::from(x) * i64::from(factor.value) - product) % MODULUS, 0);
            }
        }
    }

    #[test]
    fn the_ntt_evaluates_at_the_roots(poly in polys(Q)) {
        check_ntt(&poly);
    }

    #[test]
    fn the_inverse_ntt_interpolates(values in polys(Q)) {
        check_inverse_ntt(&values);
    }

    #[test]
    fn the_dot_product_is_exact(
        mut row in prop::collection::vec(polys(Q), COLUMNS_MAX - 1..=COLUMNS_MAX),
        t1 in polys(NTT_BOUND),
        vector in prop::collection::vec(polys(NTT_BOUND), COLUMNS_MAX + 1),
    ) {
        row.push(t1);
        check_dot_product(&row, &vector[..row.len()]);
    }

    #[test]
    fn the_transforms_multiply_like_the_schoolbook(a in polys(Q), b in polys(Q)) {
        let expected = residues(|at| {
            let sign = |index: usize| if index <= at { 1 } else { -1 };
            (0..N).map(|i| sign(i) * i64::from(a.0[i]) * i64::from(b.0[(N + at - i) % N])).sum()
        });
        for backend in Backend::supported() {
            let (mut a, mut b, mut product) = (a.clone(), b.clone(), Poly::ZERO);
            backend.0.ntt(&mut a);
            backend.0.ntt(&mut b);
            backend.0.dot_product(&[a], &[b], &mut product);
            backend.0.inverse_ntt(&mut product);
            prop_assert_eq!(&product, &expected, "{:?}", backend);
        }
    }
}
