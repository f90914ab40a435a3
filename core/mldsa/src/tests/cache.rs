//! The key cache: verdicts, the limit in bytes, and floods.
//!
//! The cache trusts the id, so one key under many ids stands for many signers.

use std::{ops::Range, thread};

use fips204::traits::{KeyGen as _, SerDes as _, Signer as _};

use crate::{KeyCache, ParameterSet};

const MESSAGE: &[u8] = b"message";
/// Room for about 50 keys of ML-DSA-44.
const LIMIT_BYTES: u64 = 1 << 20;

struct Signed {
    set: ParameterSet,
    key: Vec<u8>,
    signature: Vec<u8>,
}

impl Signed {
    fn ml_dsa_44() -> Self {
        let (key, secret) = fips204::ml_dsa_44::KG::keygen_from_seed(&[1; 32]);
        let signature = secret.try_sign_with_seed(&[0; 32], MESSAGE, &[]).unwrap().to_vec();
        Self { set: ParameterSet::MlDsa44, key: key.into_bytes().to_vec(), signature }
    }

    fn ml_dsa_65() -> Self {
        let (key, secret) = fips204::ml_dsa_65::KG::keygen_from_seed(&[1; 32]);
        let signature = secret.try_sign_with_seed(&[0; 32], MESSAGE, &[]).unwrap().to_vec();
        Self { set: ParameterSet::MlDsa65, key: key.into_bytes().to_vec(), signature }
    }

    /// Checks one valid or invalid signature of each of `signers`, and returns the hits.
    fn check(&self, cache: &KeyCache, signers: Range<u32>, is_valid: bool) -> u64 {
        let (before, message) = (cache.stats().hits, if is_valid { MESSAGE } else { b"other" });
        for signer in signers {
            let mut id = [self.set as u8; 32];
            id[..4].copy_from_slice(&signer.to_le_bytes());
            assert_eq!(cache.verify(&id, self.set, &self.key, message, &self.signature), is_valid);
        }
        cache.stats().hits - before
    }
}

#[test]
fn only_a_valid_signature_inserts_its_key() {
    for (signed, kib) in [(Signed::ml_dsa_44(), 20), (Signed::ml_dsa_65(), 36)] {
        let cache = KeyCache::new(LIMIT_BYTES);
        let hits = [false, false, true, true, false].map(|valid| signed.check(&cache, 0..1, valid));
        assert_eq!(hits, [0, 0, 0, 1, 1]);
        let stats = cache.stats();
        assert_eq!((stats.bytes >> 10, stats.hits, stats.misses), (kib, 2, 3));
    }
}

#[test]
fn the_cache_stays_within_its_limit() {
    let both = [Signed::ml_dsa_44(), Signed::ml_dsa_65()];
    for limit in [0, 1, 20 << 10, 30 << 10, 100 << 10, LIMIT_BYTES] {
        let cache = KeyCache::new(limit);
        for signer in 0..300 {
            // Some signers return, so that keys leave probation.
            let signer = if signer % 3 == 0 { signer / 4 } else { signer };
            both[signer as usize % 2].check(&cache, signer..signer + 1, true);
            assert!(cache.stats().bytes <= limit, "{:?} above {limit}", cache.stats());
        }
        assert!(limit < 100 << 10 || cache.stats().bytes > limit / 2, "{:?}", cache.stats());
    }
}

#[test]
fn floods_do_not_evict_frequent_signers() {
    let (signed, cache) = (Signed::ml_dsa_44(), KeyCache::new(LIMIT_BYTES));
    signed.check(&cache, 0..40, true);
    signed.check(&cache, 0..40, true);
    signed.check(&cache, 1_000..2_000, true);
    for _ in 0..3 {
        signed.check(&cache, 1_900..2_100, false);
    }
    assert_eq!(signed.check(&cache, 0..40, true), 40);
}

#[test]
fn new_frequent_signers_enter_a_full_cache_during_a_flood() {
    let (signed, cache) = (Signed::ml_dsa_44(), KeyCache::new(LIMIT_BYTES));
    signed.check(&cache, 1_000..1_200, true);
    for round in 0..5 {
        signed.check(&cache, 0..10, true);
        signed.check(&cache, 2_000 + 10 * round..2_010 + 10 * round, true);
    }
    assert_eq!(signed.check(&cache, 0..10, true), 10);
}

#[test]
fn threads_share_a_cache() {
    let (signed, cache) = (Signed::ml_dsa_44(), KeyCache::new(LIMIT_BYTES));
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| signed.check(&cache, 0..100, true));
        }
    });
    let stats = cache.stats();
    assert!(stats.bytes <= LIMIT_BYTES && stats.hits + stats.misses == 400, "{stats:?}");
}
