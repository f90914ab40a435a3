//! The signer against libcrux, `fips204` and the vectors of Wycheproof.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::env;

use fips204::{
    ml_dsa_44::KG,
    traits::{KeyGen as _, SerDes as _, Signer as _},
};
use shake::{Shake128, digest::ExtendableOutput as _};
use weft_core::{
    codec::SliceSink,
    keys::{KeyError, Scheme, SeedKey, Signer as _},
};
use weft_signer::{SEED_BYTES, SIGNATURE_BYTES, SigningKey};
use wycheproof::{TestResult, mldsa_sign};

/// Messages have each length below this one, which covers two blocks of SHAKE256.
const MESSAGE_BYTES_LIMIT: usize = 300;
/// Messages that each key signs.
const MESSAGES: usize = 10;

/// Returns the bytes that `put` writes, which must be exactly `LENGTH`.
fn written<const LENGTH: usize>(
    put: impl FnOnce(&mut SliceSink<'_>) -> Result<(), KeyError>,
) -> [u8; LENGTH] {
    let mut bytes = [0; LENGTH];
    let mut sink = SliceSink::new(&mut bytes);
    put(&mut sink).unwrap();
    assert_eq!(sink.finish(), Ok(LENGTH));
    bytes
}

/// `SIGNER_KEYS=FIRST..END` selects other keys; `testing/firmware` runs 10,000.
#[test]
fn keys_and_signatures_equal_those_of_two_libraries() {
    let keys = env::var("SIGNER_KEYS").unwrap_or_else(|_| "0..4".to_owned());
    let (first, end) = keys.split_once("..").unwrap();
    let mut key = SigningKey::empty();
    for number in first.parse::<usize>().unwrap()..end.parse().unwrap() {
        let mut bytes = [0; SEED_BYTES + MESSAGE_BYTES_LIMIT];
        Shake128::digest_xof(number.to_string(), &mut bytes);
        let (seed, text) = bytes.split_first_chunk().unwrap();
        key.derive(seed);
        let ours = &key;
        let libcrux = SeedKey::new(Scheme::MlDsa44, seed).unwrap();
        let (public_key, fips204) = KG::keygen_from_seed(seed);
        assert_eq!(ours.key_id(), libcrux.key_id(), "key {number}");
        assert!(written(|out| ours.put_public_key(out)) == public_key.into_bytes(), "key {number}");

        for input in number * MESSAGES..(number + 1) * MESSAGES {
            let message = text.split_at(input * 37 % MESSAGE_BYTES_LIMIT).0;
            let signature = written(|out| ours.put_signature(message, out));
            let expected = written(|out| libcrux.put_signature(message, out));
            assert!(signature == expected, "libcrux differs at input {input}");
            let expected = fips204.try_sign_with_seed(&[0; 32], message, &[]).unwrap();
            assert!(signature == expected, "fips204 differs at input {input}");
        }
    }
}

/// The vectors have the cases that random inputs miss, such as values at the bound of each check.
#[test]
fn signatures_equal_those_of_wycheproof() {
    let set = mldsa_sign::TestSet::load(mldsa_sign::TestName::MlDsa44SignSeed).unwrap();
    let mut key = SigningKey::empty();
    let mut count = 0;
    for group in set.test_groups {
        let Ok(seed) = group.privseed.unwrap().to_vec().try_into() else { continue };
        key.derive(&seed);
        for test in group.tests {
            let has_context = test.ctx.is_some_and(|context| !context.is_empty());
            let is_hedged = test.rnd.is_some_and(|rnd| rnd.iter().any(|byte| *byte != 0));
            let Some(message) = test.msg else { continue };
            if has_context || is_hedged || test.result != TestResult::Valid {
                continue;
            }
            let mut signature = [0xff; SIGNATURE_BYTES];
            key.sign(&message, &mut signature).unwrap();
            assert!(signature == test.sig.as_ref(), "{}: {}", test.tc_id, test.comment);
            count += 1;
        }
    }
    assert!(count >= 70, "only {count} vectors");
}

#[test]
fn an_empty_or_wiped_key_signs_nothing() {
    let mut wiped = SigningKey::empty();
    wiped.derive(&[7; SEED_BYTES]);
    wiped.wipe();
    for key in [&SigningKey::empty(), &wiped] {
        let mut signature = [0xff; SIGNATURE_BYTES];
        assert!(key.public_key().is_err());
        assert!(key.sign(b"message", &mut signature).is_err());
        assert_eq!(signature, [0; SIGNATURE_BYTES]);
    }
}
