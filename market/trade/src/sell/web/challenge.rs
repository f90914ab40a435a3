//! Challenges of a seller over HTTP: each one opens at most one session.
//!
//! ```text
//! challenge   seconds since the start 8 | number 8 | the first 16 bytes of their HMAC-SHA256
//! ```
//!
//! Invariant: only used challenges take memory, and only until they expire.

use std::{collections::BTreeSet, time::Instant};

use aws_lc_rs::{constant_time::verify_slices_are_equal, hmac};

/// Lifetime of a challenge, in seconds.
pub(super) const LIFETIME_S: u64 = 60;

/// Maximum number of used challenges within their lifetime. Further ones are refused.
const USED_MAX: usize = 65_536;

/// Issues and redeems the challenges of one run.
pub(super) struct Challenges {
    key: hmac::Key,
    start: Instant,
    count: u64,
    /// Second and number of each used challenge.
    used: BTreeSet<(u64, u64)>,
}

impl Challenges {
    pub(super) fn new(secret: [u8; 32]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        Self { key, start: Instant::now(), count: 0, used: BTreeSet::new() }
    }

    pub(super) fn issue(&mut self, now: Instant) -> [u8; 32] {
        self.count += 1;
        self.tagged(self.second(now), self.count)
    }

    /// Whether `challenge` is an own, fresh and unused one. It is used afterwards.
    pub(super) fn redeem(&mut self, challenge: &[u8; 32], now: Instant) -> bool {
        let [second, number, ..] = challenge.as_chunks::<8>().0 else { return false };
        let second = u64::from_le_bytes(*second);
        let number = u64::from_le_bytes(*number);
        let oldest = self.second(now).saturating_sub(LIFETIME_S);
        self.used = self.used.split_off(&(oldest, 0));
        verify_slices_are_equal(&self.tagged(second, number), challenge).is_ok()
            && second >= oldest
            && self.used.len() < USED_MAX
            && self.used.insert((second, number))
    }

    fn second(&self, now: Instant) -> u64 {
        now.duration_since(self.start).as_secs()
    }

    fn tagged(&self, second: u64, number: u64) -> [u8; 32] {
        let head = [second.to_le_bytes(), number.to_le_bytes()].concat();
        let all = [&head, hmac::sign(&self.key, &head).as_ref()].concat();
        *all.first_chunk().expect("32 of 48 bytes")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_challenge_counts_once_within_its_lifetime_at_its_own_seller() {
        let [mut own, mut other] = [[1; 32], [2; 32]].map(Challenges::new);
        let now = Instant::now();
        let [first, late] = [(); 2].map(|()| own.issue(now));
        for at in 0..32 {
            let mut changed = first;
            changed[at] ^= 1;
            assert!(!own.redeem(&changed, now));
        }
        assert!(!other.redeem(&first, now));
        assert!(own.redeem(&first, now) && !own.redeem(&first, now));
        let later = now + Duration::from_secs(LIFETIME_S + 1);
        assert!(!own.redeem(&late, later) && !own.redeem(&first, later) && own.used.is_empty());
    }
}
