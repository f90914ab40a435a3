//! Tests of each backend against direct transcriptions of FIPS 204 and against `shake`.
//!
//! Verdicts on published vectors and on malicious signatures are in `core/tests/schemes`.

#![expect(clippy::cast_possible_truncation, reason = "the models compute with wide integers")]

mod arithmetic;
mod cache;
mod encodings;
mod sampling;

use crate::{Backend, ParameterSet};

const SETS: [ParameterSet; 2] = [ParameterSet::MlDsa44, ParameterSet::MlDsa65];

#[test]
fn each_backend_of_the_cpu_is_tested() {
    let mut expected = vec!["portable"];
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") && is_x86_feature_detected!("bmi2") {
        expected.push("avx2");
        expected.extend(is_x86_feature_detected!("avx512vl").then_some("avx512"));
    }
    assert_eq!(Backend::supported().map(Backend::name).collect::<Vec<_>>(), expected);
    assert_eq!(expected.pop(), Some(Backend::fastest().name()));
}
