//! Round time: the pause of a round under load, and the limits that follow from it.
//!
//! Invariant: a scaled limit lasts at least as long as its constant does with rounds of 50 ms.

use super::{GC_DEPTH, REF_LAG};
use crate::time::Span;

/// Pause of a round while transactions wait: the network parameter `round_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundTime(u8);

impl RoundTime {
    /// The shortest round time. A shorter one saves little latency and costs much CPU time.
    pub const MIN: Self = Self(5);
    /// The longest round time, and the only one before protocol 3.
    pub const MAX: Self = Self(50);

    /// The round time of `millis` ms, if it lies between [`Self::MIN`] and [`Self::MAX`].
    pub const fn from_millis(millis: u8) -> Option<Self> {
        if Self::MIN.0 <= millis && millis <= Self::MAX.0 { Some(Self(millis)) } else { None }
    }

    /// The default for a committee. The cost of a round grows with the square of its size.
    pub fn default_for(validators: usize) -> Self {
        Self::clamped(validators.saturating_mul(validators).div_ceil(8))
    }

    /// The shortest round time for a committee. This limit bounds the memory for checkpoints above
    /// the gc round to that of 100 validators with rounds of 50 ms.
    pub fn min_for(validators: usize) -> Self {
        Self::clamped(validators.div_ceil(2))
    }

    fn clamped(millis: usize) -> Self {
        Self(u8::try_from(millis).unwrap_or(u8::MAX)).clamp(Self::MIN, Self::MAX)
    }

    /// The round time in ms.
    pub const fn as_millis(self) -> u8 {
        self.0
    }

    /// The round time as a duration.
    pub const fn span(self) -> Span {
        Span::from_millis(self.0 as u64)
    }

    /// The number of rounds or commits that last as long as `count` do with [`Self::MAX`].
    pub const fn scale(self, count: u64) -> u64 {
        (count * Self::MAX.0 as u64).div_ceil(self.0 as u64)
    }

    /// [`GC_DEPTH`], scaled.
    pub const fn gc_depth(self) -> u64 {
        self.scale(GC_DEPTH)
    }

    /// [`REF_LAG`], scaled.
    pub const fn ref_lag(self) -> u64 {
        self.scale(REF_LAG)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scaled_limits_last_as_long_and_keep_their_order() {
        for time in (0..=u8::MAX).filter_map(RoundTime::from_millis) {
            for count in 1..2_000 {
                assert!(time.scale(count) * u64::from(time.0) >= count * 50);
            }
            assert!(time.ref_lag() < time.gc_depth());
        }
        assert_eq!((RoundTime::MAX.gc_depth(), RoundTime::MIN.gc_depth()), (64, 640));
    }

    #[test]
    fn each_committee_may_use_its_default_and_keeps_few_checkpoints() {
        for validators in 1..=100 {
            let min = RoundTime::min_for(validators);
            assert!(min <= RoundTime::default_for(validators));
            assert!(validators as u64 * min.gc_depth() <= 101 * GC_DEPTH + validators as u64);
        }
        assert_eq!([4, 6, 7, 10, 20].map(|n| RoundTime::default_for(n).0), [5, 5, 7, 13, 50]);
    }
}
