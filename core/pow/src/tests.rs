//! Comparison of each backend that the CPU supports with the `blake2` crate.

use blake2::{
    Blake2s256,
    digest::{CustomizedInit as _, FixedOutput as _, Update as _},
};
use proptest::prelude::*;

use crate::{Backend, FILTER_BITS_MAX, NonceFilter, PREFIX_BYTES, STRIDE, kernel::zero_mask};

/// Two vectors of the widest backend, and one further nonce.
const SPAN: u32 = 17;

/// A nonce whose digest with [`Message::fixed`] ends in exactly [`RARE_BITS`] zero bits.
const RARE_NONCE: u64 = 0x0123_4567_05eb_ad89;
const RARE_BITS: u8 = 26;

/// The inputs of a digest, without the nonce.
#[derive(Debug)]
struct Message {
    personal: [u8; 8],
    prefix: [u8; PREFIX_BYTES],
}

impl Message {
    fn fixed() -> Self {
        Self { personal: *b"weft.txn", prefix: [7; PREFIX_BYTES] }
    }

    /// Counts the zero bits at the end of the digest, up to 64.
    fn zero_bits(&self, nonce: u64) -> u8 {
        let hasher = Blake2s256::new_customized(&self.personal).chain(self.prefix);
        let digest = hasher.chain(nonce.to_le_bytes()).finalize_fixed();
        u64::from_be_bytes(*digest.last_chunk().unwrap()).trailing_zeros().try_into().unwrap()
    }

    /// Asserts that each backend counts the misses of one digest after the other. Returns them.
    fn compare(&self, bits: u8, start: u64, tries: u32) -> u32 {
        let passes = |index: &u32| {
            let nonce = start.wrapping_add(distance(*index));
            self.zero_bits(nonce) >= bits.min(FILTER_BITS_MAX)
        };
        let expected = (0..tries).find(passes).unwrap_or(tries);
        for backend in Backend::supported() {
            let filter = NonceFilter::new(&self.personal, &self.prefix, bits).with_backend(backend);
            let actual = filter.count_misses(start, tries);
            assert_eq!(actual, expected, "{backend:?}: {bits} bits, {tries} tries from {start:#x}");
        }
        expected
    }
}

/// The distance that a search covers in `tries` tries.
fn distance(tries: u32) -> u64 {
    u64::from(tries) * u64::from(STRIDE)
}

fn messages() -> impl Strategy<Value = Message> {
    any::<([u8; 8], [u8; PREFIX_BYTES])>()
        .prop_map(|(personal, prefix)| Message { personal, prefix })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn backends_find_the_first_nonce_that_passes(
        message in messages(),
        bits in 0_u8..8,
        start in any::<u64>(),
        tries in 0_u32..100,
    ) {
        message.compare(bits, start, tries);
    }

    #[test]
    fn nonces_carry_into_the_high_word_and_wrap_in_each_lane(
        message in messages(),
        high_word in prop_oneof![Just(0), any::<u32>()],
        lowest_byte in any::<u8>(),
    ) {
        let boundary = u64::from(high_word) << 32 | u64::from(lowest_byte);
        for before in 1..=SPAN {
            message.compare(3, boundary.wrapping_sub(distance(before)), 2 * SPAN);
        }
    }
}

#[test]
fn a_match_counts_in_each_lane_and_only_within_the_tries() {
    for before in 0..SPAN {
        let start = RARE_NONCE - distance(before);
        for tries in 0..=SPAN {
            assert_eq!(Message::fixed().compare(RARE_BITS, start, tries), before.min(tries));
        }
    }
}

#[test]
fn a_nonce_passes_up_to_its_number_of_zero_bits() {
    for bits in 0..=u8::MAX {
        let passes = Message::fixed().compare(bits, RARE_NONCE, 1) == 0;
        assert_eq!(passes, bits <= RARE_BITS, "{bits} bits");
    }
}

#[test]
fn the_mask_covers_the_last_bits_of_a_digest() {
    for bits in 0..=u8::MAX {
        for zeros in 0..FILTER_BITS_MAX {
            let last_word = u32::from_le_bytes((1_u32 << zeros).to_be_bytes());
            assert_eq!(last_word & zero_mask(bits) == 0, zeros >= bits, "{zeros} of {bits} bits");
        }
    }
}

#[test]
fn the_largest_number_of_tries_finds_a_match() {
    assert!(Message::fixed().compare(10, 0, u32::MAX) < u32::MAX);
}

#[test]
fn the_fastest_backend_follows_the_features_of_the_cpu() {
    #[cfg(target_arch = "x86_64")]
    let expected = match (is_x86_feature_detected!("avx2"), is_x86_feature_detected!("avx512vl")) {
        (true, true) => "avx512",
        (true, false) => "avx2",
        (false, _) => "portable",
    };
    #[cfg(not(target_arch = "x86_64"))]
    let expected = if cfg!(target_arch = "aarch64") { "neon" } else { "portable" };
    assert_eq!(Backend::fastest().name(), expected);
}
