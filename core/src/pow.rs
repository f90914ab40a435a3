//! Proof of work: required zero bits of a transaction id, and the search for a nonce.
//!
//! An id is `H(parents || anchor || body id || nonce)`: [`WORK_PREFIX_BYTES`] bytes, which fill two
//! BLAKE2s blocks, then the nonce. A search therefore compresses the prefix once and then one block
//! per try. Zero bits are counted at the end of the id, so that ids remain uniformly distributed as
//! ordered keys.
//!
//! Invariant: a nonce that [`Search::step`] returns yields an id that ends in enough zero bits.
//!
//! With the feature `simd`, `weft-pow` skips the nonces that fail. The result stays the same.
//! Left out on purpose: threads and time. The caller chooses the number of tries per step, and one
//! search with its own start per core.

use crate::{
    digest::{Domain, Hasher, TxId},
    tx::WORK_PREFIX_BYTES,
};

/// Additional zero bits for a body that registers its account.
pub const REGISTRATION_BITS: u8 = 10;

/// Payload content without additional work, in bytes. Each doubling beyond costs one bit.
pub const FREE_BYTES: usize = 1_024;

/// Distance between the nonces of one [`Search`]: all bytes but the lowest vary.
pub const STRIDE: u64 = 256;

#[cfg(feature = "simd")]
const _: () = assert!(STRIDE == weft_pow::STRIDE as u64);

/// Required zero bits of a transaction: `base`, one bit for each doubling of `content_bytes` beyond
/// [`FREE_BYTES`] (rounded up), and [`REGISTRATION_BITS`] if the body has sequence 0.
///
/// Key and signature bytes do not count, so post-quantum signatures cost no extra work. At
/// most 255.
pub const fn required_bits(base: u8, content_bytes: usize, registers: bool) -> u8 {
    let registration = if registers { REGISTRATION_BITS } else { 0 };
    base.saturating_add(size_bits(content_bytes)).saturating_add(registration)
}

/// `max(0, ceil(log2(content_bytes / FREE_BYTES)))`, in integers.
const fn size_bits(content_bytes: usize) -> u8 {
    let mut bits = 0;
    let mut above = content_bytes.saturating_sub(1) / FREE_BYTES;
    while above > 0 {
        above /= 2;
        bits += 1;
    }
    bits
}

/// Zero bits at the end of `id`, from bit 0 of byte 31 upwards: the trailing zeros of `id` read as
/// a big-endian number. At most 255.
pub fn trailing_zero_bits(id: &TxId) -> u8 {
    let mut bits = 0_u8;
    for byte in id.as_bytes().iter().rev() {
        // At most 8 fit a byte.
        let zeros = u8::try_from(byte.trailing_zeros()).unwrap_or(8);
        bits = bits.saturating_add(zeros);
        if zeros < 8 {
            break;
        }
    }
    bits
}

/// A resumable search for a nonce.
///
/// Tries `start`, `start + STRIDE`, `start + 2 * STRIDE` .., wrapping: 2^56 nonces with the lowest
/// byte of `start`. Searches that start with different lowest bytes never try the same nonce.
#[derive(Clone)]
pub struct Search {
    /// The prefix and the lowest byte of the nonce: BLAKE2s compresses its second block only when
    /// a third begins, so without that byte each try would compress two.
    begun: Hasher,
    bits: u8,
    next: u64,
    #[cfg(feature = "simd")]
    filter: weft_pow::NonceFilter,
}

impl Search {
    /// Creates a search for `bits` zero bits after `prefix` (see [`Attachment::work_prefix`]), from
    /// `start`.
    ///
    /// [`Attachment::work_prefix`]: crate::tx::Attachment::work_prefix
    pub fn new(prefix: &[u8; WORK_PREFIX_BYTES], bits: u8, start: u64) -> Self {
        let [lowest, ..] = start.to_le_bytes();
        let begun = Hasher::new(Domain::Transaction).chain(prefix).chain(&[lowest]);
        Self {
            begun,
            bits,
            next: start,
            #[cfg(feature = "simd")]
            filter: weft_pow::NonceFilter::new(Domain::Transaction.personal(), prefix, bits),
        }
    }

    /// Tries the next `tries` nonces, one compression each, and returns the first match. The next
    /// step continues after it. About 2^`bits` tries find a match; three times as many fail once
    /// in 20.
    pub fn step(&mut self, tries: u32) -> Option<u64> {
        #[cfg(feature = "simd")]
        let tries = self.skip_misses(tries);
        for _ in 0..tries {
            let nonce = self.next;
            self.next = nonce.wrapping_add(STRIDE);
            let [_, higher @ ..] = nonce.to_le_bytes();
            let id = TxId(self.begun.clone().chain(&higher).finish());
            if trailing_zero_bits(&id) >= self.bits {
                return Some(nonce);
            }
        }
        None
    }

    /// The first nonce of the next step.
    pub const fn next_nonce(&self) -> u64 {
        self.next
    }

    /// Advances to the first nonce that passes the filter, and returns the remaining tries.
    ///
    /// The nonce is a match for up to [`weft_pow::FILTER_BITS_MAX`] bits, which is more than a
    /// network can demand. With more bits it may fail, and the step ends without the filter.
    #[cfg(feature = "simd")]
    fn skip_misses(&mut self, tries: u32) -> u32 {
        let misses = self.filter.count_misses(self.next, tries);
        self.next = self.next.wrapping_add(u64::from(misses) * STRIDE);
        tries - misses
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::digest::digest;

    fn id_of(prefix: &[u8; WORK_PREFIX_BYTES], nonce: u64) -> TxId {
        let mut bytes = prefix.to_vec();
        bytes.extend_from_slice(&nonce.to_le_bytes());
        TxId(digest(Domain::Transaction, &bytes))
    }

    #[test]
    fn zeros_are_counted_from_the_end() {
        let id = |tail: [u8; 4]| {
            let mut bytes = [0xff; 32];
            bytes[28..].copy_from_slice(&tail);
            TxId(bytes)
        };
        for (tail, expected) in [
            ([0, 0, 0, 1], 0),
            ([0, 0, 0, 2], 1),
            ([0, 0, 0, 0x80], 7),
            ([0, 0, 1, 0], 8),
            ([0, 0x10, 0, 0], 20),
            ([0, 0, 0, 0], 32),
        ] {
            assert_eq!(trailing_zero_bits(&id(tail)), expected, "{tail:?}");
        }
        assert_eq!(trailing_zero_bits(&TxId::ZERO), 255);
    }

    #[test]
    fn each_doubling_of_the_content_costs_a_bit() {
        for (bytes, expected) in [
            (0, 0),
            (1, 0),
            (1_024, 0),
            (1_025, 1),
            (2_048, 1),
            (2_049, 2),
            (4_096, 2),
            (4_097, 3),
            (24 * 1_024, 5),
        ] {
            assert_eq!(required_bits(12, bytes, false), 12 + expected, "{bytes} bytes");
            assert_eq!(required_bits(12, bytes, true), 22 + expected, "{bytes} bytes");
        }
        assert_eq!(required_bits(u8::MAX, usize::MAX, true), u8::MAX);
    }

    #[test]
    fn a_search_matches_a_plain_digest() {
        let prefix = [7; WORK_PREFIX_BYTES];
        let start = 0x0123_4567_89ab_cdef;
        let nonces = (0..).map(|step| start + step * STRIDE);
        let expected =
            nonces.clone().find(|nonce| trailing_zero_bits(&id_of(&prefix, *nonce)) >= 9);
        assert_eq!(Search::new(&prefix, 9, start).step(u32::MAX), expected);

        // Steps of one find the same nonce, and the search continues after it.
        let mut search = Search::new(&prefix, 9, start);
        let found = (0..).find_map(|_| search.step(1));
        assert_eq!(found, expected);
        assert_eq!(search.next_nonce(), found.unwrap() + STRIDE);
        assert!(search.step(u32::MAX) > found);
    }

    #[test]
    fn a_step_makes_a_bounded_number_of_tries() {
        let mut search = Search::new(&[0; WORK_PREFIX_BYTES], u8::MAX, u64::MAX);
        assert_eq!(search.step(0), None);
        assert_eq!(search.next_nonce(), u64::MAX);
        assert_eq!(search.step(3), None);
        assert_eq!(search.next_nonce(), 3 * STRIDE - 1, "wraps, and keeps the lowest byte");
    }

    #[cfg(feature = "simd")]
    #[test]
    fn a_step_continues_after_a_nonce_that_only_passes_the_filter() {
        let prefix = [7; WORK_PREFIX_BYTES];
        let mut exact = Search::new(&prefix, 9, 0);
        // A filter for fewer bits passes too many nonces, as each filter does above its limit.
        let mut weak = Search { filter: Search::new(&prefix, 2, 0).filter, ..exact.clone() };
        for tries in [20, u32::MAX] {
            assert_eq!(weak.step(tries), exact.step(tries));
            assert_eq!(weak.next_nonce(), exact.next_nonce());
        }
    }

    proptest! {
        #[test]
        fn each_step_returns_the_first_match_of_its_nonces(
            prefix in any::<[[u8; 32]; 4]>(),
            bits in 0_u8..6,
            // The last two ranges reach the carry into the fifth byte, and the wrap.
            start in prop_oneof![any::<u64>(), 0xffff_e000..1_u64 << 32, u64::MAX - 0x2000..],
            steps in any::<[u8; 4]>(),
        ) {
            let prefix = prefix.as_flattened().try_into().unwrap();
            let mut search = Search::new(prefix, bits, start);
            let mut next = start;
            for tries in steps.map(|tries| u32::from(tries % 32)) {
                let expected = (0..tries).find_map(|_| {
                    let nonce = next;
                    next = next.wrapping_add(STRIDE);
                    (trailing_zero_bits(&id_of(prefix, nonce)) >= bits).then_some(nonce)
                });
                prop_assert_eq!(search.step(tries), expected);
                prop_assert_eq!(search.next_nonce(), next);
            }
        }

        #[test]
        fn found_nonces_satisfy_the_difficulty(
            prefix in any::<[[u8; 32]; 4]>(),
            bits in 0_u8..10,
            start in any::<u64>(),
        ) {
            let prefix = prefix.as_flattened().try_into().unwrap();
            let nonce = Search::new(prefix, bits, start).step(1 << 16).unwrap();
            prop_assert!(trailing_zero_bits(&id_of(prefix, nonce)) >= bits);
            prop_assert_eq!(nonce % STRIDE, start % STRIDE);
        }
    }
}
