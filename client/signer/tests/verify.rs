//! The verifier against libcrux, `fips204` and the vectors of Wycheproof.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test may panic")]

use std::env;

use fips204::{
    ml_dsa_44, ml_dsa_65,
    traits::{SerDes as _, Verifier as _},
};
use shake::{Shake128, digest::ExtendableOutput as _};
use weft_core::keys::{
    DeviceKey, DeviceVerifier, PublicKey, Scheme, Sign as _, Signature, Verify as _,
};
use weft_signer::verify;
use wycheproof::{
    TestResult,
    mldsa_verify::{TestName, TestSet},
};

/// Returns our verdict, after comparing it with those of the libraries.
#[track_caller]
fn compare(scheme: Scheme, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let ours = verify(scheme, key, message, signature);
    let public_key = PublicKey::new(scheme, key.to_vec().into()).unwrap();
    let signed = Signature::new(scheme, signature.to_vec().into()).unwrap();
    assert_eq!(ours, DeviceVerifier.verify(&public_key, message, &signed).is_ok(), "libcrux");
    let fips204 = match scheme {
        Scheme::MlDsa44 => ml_dsa_44::PublicKey::try_from_bytes(key.try_into().unwrap())
            .is_ok_and(|key| key.verify(message, signature.try_into().unwrap(), &[])),
        Scheme::MlDsa65 => ml_dsa_65::PublicKey::try_from_bytes(key.try_into().unwrap())
            .is_ok_and(|key| key.verify(message, signature.try_into().unwrap(), &[])),
        Scheme::Dilithium2 => return ours,
    };
    assert_eq!(ours, fips204, "fips204");
    ours
}

fn flipped(bytes: &[u8], bit: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let bit = bit % (8 * bytes.len());
    bytes[bit / 8] ^= 1 << (bit % 8);
    bytes
}

/// `SIGNER_KEYS=FIRST..END` selects other keys; `testing/firmware` runs 10,000.
#[test]
fn verdicts_equal_those_of_two_libraries() {
    let keys = env::var("SIGNER_KEYS").unwrap_or_else(|_| "0..16".to_owned());
    let (first, end) = keys.split_once("..").unwrap();
    for number in first.parse::<usize>().unwrap()..end.parse().unwrap() {
        let mut bytes = [0; 332];
        Shake128::digest_xof(number.to_string(), &mut bytes);
        let (seed, text) = bytes.split_first_chunk().unwrap();
        let message = &text[..1 + number * 37 % text.len()];
        let bit = usize::from(u16::from_le_bytes([text[0], text[1]]));
        let scheme = [Scheme::MlDsa44, Scheme::MlDsa65][number % 2];
        let signer = DeviceKey::from_seed(scheme, seed).unwrap();
        let signed = signer.sign(message).unwrap();
        let (key, signature) = (signer.public_key().as_bytes(), signed.as_bytes());
        let hint_bit = 8 * signature.len() - 1 - bit % (8 * 61);

        assert!(compare(scheme, key, message, signature), "key {number}");
        assert!(!compare(scheme, &flipped(key, bit), message, signature), "key {number}");
        assert!(!compare(scheme, key, &flipped(message, bit), signature), "key {number}");
        assert!(!compare(scheme, key, message, &flipped(signature, bit)), "key {number}");
        assert!(!compare(scheme, key, message, &flipped(signature, hint_bit)), "key {number}");
        if scheme == Scheme::MlDsa44 {
            // Dilithium2 signs the bare message.
            let prefixed = [&[0; 2], message].concat();
            assert!(compare(Scheme::Dilithium2, key, &prefixed, signature), "key {number}");
            assert!(!compare(Scheme::Dilithium2, key, message, signature), "key {number}");
        }
    }
}

/// The vectors have the cases that random inputs miss: bounds, hint encodings and wrong lengths.
#[test]
fn verdicts_equal_those_of_wycheproof() {
    for (scheme, name) in
        [(Scheme::MlDsa44, TestName::MlDsa44Verify), (Scheme::MlDsa65, TestName::MlDsa65Verify)]
    {
        let mut counts = [0; 2];
        for group in TestSet::load(name).unwrap().test_groups {
            let has_no_context = |context: &Option<wycheproof::ByteString>| {
                context.as_ref().is_none_or(|context| context.is_empty())
            };
            for test in group.tests.iter().filter(|test| has_no_context(&test.ctx)) {
                let is_valid = verify(scheme, &group.pubkey, &test.msg, &test.sig);
                let expected = test.result == TestResult::Valid;
                assert_eq!(is_valid, expected, "{scheme} {}: {}", test.tc_id, test.comment);
                counts[usize::from(is_valid)] += 1;
            }
        }
        assert!(counts.iter().all(|count| *count >= 50), "{scheme}: only {counts:?} vectors");
    }
}
