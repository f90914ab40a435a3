//! Fuel rate: limits the computing that a node admits, and exempts modest issuers from the wait.
//!
//! Fuel is counted in bytes, as in fair queueing. An issuer that computes without pause keeps the
//! bucket empty, so each other body would wait for that issuer's last one. A funded issuer within
//! its *allowance* therefore borrows from the bucket. The allowance is a leaky bucket over all fuel
//! that the issuer offers (the generic cell rate algorithm of ITU-T I.371).
//!
//! Modules run on the thread of consensus, so the full rate delays all commits of slow nodes. Fuel
//! beyond the allowances therefore yields to queueing delay, as background traffic does in LEDBAT
//! (RFC 6817): its *price* in tokens rises with the delay.
//!
//! Invariant: all allowances together take at most half of the tokens, so the issuers that wait get
//! the other half.

use alloc::collections::BTreeMap;

use super::token_bucket::TokenBucket;
use crate::{
    address::Address,
    time::{Span, Time},
};

/// The allowance of an issuer is the rate divided by this number.
const ALLOWANCE_DIVISOR: u64 = 4;

/// Time by which an issuer may be ahead of its allowance. With the default burst, one issuer can
/// then take half of the saved tokens of all allowances.
const TOLERANCE: Span = Span::from_millis(125);

/// Longest time for which offered fuel is remembered.
const MEMORY: Span = Span::from_millis(1_000);

/// Queueing delay that does not raise the price.
const DELAY_FREE: Span = Span::from_millis(30);

/// Further queueing delay that raises the price by 1.
const DELAY_STEP: Span = Span::from_millis(10);

/// Maximum price. A delay can have other causes, and must not stop the issuers that wait.
const PRICE_MAX: u64 = 8;

/// Limit of the debt, in bursts. Several nodes can each admit a large body at the same time, and
/// each node pays for all of these bodies.
const DEBT_BURSTS: u64 = 4;

#[derive(Debug)]
pub(super) struct FuelRate {
    bucket: TokenBucket,
    /// The part of the rate for all allowances.
    allowances: TokenBucket,
    allowance_per_s: u64,
    /// Time at which the allowance of an issuer has paid for its fuel. Has the funded issuers that
    /// were queued within twice [`MEMORY`].
    paid_at: BTreeMap<Address, Time>,
    swept_at: Time,
}

impl FuelRate {
    pub(super) fn new(per_s: u64, burst: u64) -> Self {
        Self {
            bucket: TokenBucket::new(per_s, burst, burst.saturating_mul(DEBT_BURSTS)),
            allowances: TokenBucket::new(per_s / 2, burst / 2, burst),
            allowance_per_s: (per_s / ALLOWANCE_DIVISOR).max(1),
            paid_at: BTreeMap::new(),
            swept_at: Time::ZERO,
        }
    }

    /// Records that a funded issuer offers `fuel`. If the allowance covers the fuel, spends the
    /// fuel and returns true.
    pub(super) fn try_allow(&mut self, now: Time, issuer: Address, fuel: u64) -> bool {
        if now.since(self.swept_at) >= MEMORY {
            self.paid_at.retain(|_, paid_at| *paid_at > now);
            self.swept_at = now;
        }
        let paid_at = self.paid_at.entry(issuer).or_insert(now);
        let cost_ms = (fuel * 1_000).div_ceil(self.allowance_per_s);
        let ahead = Span::from_millis(paid_at.since(now).as_millis() + cost_ms);
        *paid_at = now + ahead.min(MEMORY);
        let is_allowed = ahead <= TOLERANCE && self.allowances.has_tokens(now);
        if is_allowed {
            self.allowances.spend(now, fuel);
            self.bucket.spend(now, fuel);
        }
        is_allowed
    }

    /// Whether fuel beyond the allowances may be admitted at `now`.
    pub(super) fn has_tokens(&mut self, now: Time) -> bool {
        self.bucket.has_tokens(now)
    }

    /// Spends `fuel` beyond the allowances at the price for `delay`, also if the bucket is empty.
    pub(super) fn spend(&mut self, now: Time, fuel: u64, delay: Span) {
        let excess_ms = delay.as_millis().saturating_sub(DELAY_FREE.as_millis());
        let price = (1 + excess_ms / DELAY_STEP.as_millis()).min(PRICE_MAX);
        self.bucket.spend(now, fuel * price);
    }

    /// The time at which tokens are available again.
    pub(super) fn due(&self) -> Time {
        self.bucket.due()
    }
}
