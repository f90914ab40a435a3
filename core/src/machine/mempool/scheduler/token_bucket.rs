//! Token bucket: limits a rate, in bytes or transactions per second, with a burst after a pause.
//!
//! Invariant: saved tokens never exceed the burst, and debt never exceeds its limit.

use crate::time::{Span, Time};

/// A token bucket that permits debt: an item of any length is admitted while tokens are left, so
/// its length need not be known before.
#[derive(Debug)]
pub(super) struct TokenBucket {
    per_s: u64,
    /// All counts are in thousandths, so that the tokens of one millisecond are a whole number.
    burst: i64,
    debt_max: i64,
    tokens: i64,
    updated: Time,
}

impl TokenBucket {
    /// A full bucket.
    pub(super) fn new(per_s: u64, burst: u64, debt_max: u64) -> Self {
        let burst = thousandths(burst).max(1);
        let debt_max = thousandths(debt_max).max(1);
        Self { per_s: per_s.max(1), burst, debt_max, tokens: burst, updated: Time::ZERO }
    }

    /// Changes the rate. The burst becomes what the rate earns in `burst_time`, and at least
    /// `burst_min`.
    pub(super) fn set_rate(&mut self, per_s: u64, burst_time: Span, burst_min: u64) {
        self.per_s = per_s.max(1);
        let earned = i64::try_from(burst_time.as_millis().saturating_mul(self.per_s));
        self.burst = earned.unwrap_or(i64::MAX).max(thousandths(burst_min)).max(1);
    }

    /// Whether tokens are left at `now`.
    pub(super) fn has_tokens(&mut self, now: Time) -> bool {
        self.refill(now);
        self.tokens > 0
    }

    /// Whether no tokens are left, as of the last call of [`Self::has_tokens`] or [`Self::spend`].
    pub(super) const fn is_empty(&self) -> bool {
        self.tokens <= 0
    }

    /// Spends `count` tokens, also if the bucket is empty.
    pub(super) fn spend(&mut self, now: Time, count: u64) {
        // Otherwise the tokens of a pause would be earned after the debt, and cancel it.
        self.refill(now);
        self.tokens = self.tokens.saturating_sub(thousandths(count)).max(-self.debt_max);
    }

    fn refill(&mut self, now: Time) {
        let earned = now.since(self.updated).as_millis().saturating_mul(self.per_s);
        let earned = i64::try_from(earned).unwrap_or(i64::MAX);
        self.tokens = self.tokens.saturating_add(earned).min(self.burst);
        self.updated = now;
    }

    /// The time at which tokens are available again.
    pub(super) fn due(&self) -> Time {
        let owed = u64::try_from(self.tokens.saturating_neg().saturating_add(1)).unwrap_or(0);
        self.updated + Span::from_millis(owed.div_ceil(self.per_s))
    }
}

fn thousandths(count: u64) -> i64 {
    i64::try_from(count.saturating_mul(1_000)).unwrap_or(i64::MAX)
}
