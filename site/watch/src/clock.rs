//! Clock of a watch: ledger time, without the time in which no reading could arrive.
//!
//! A site uses the time of its machine in place of ledger time, and a tick in place of a commit.
//!
//! Invariant: observed time never runs backwards, and never runs faster than ledger time.

use serde::{Deserialize, Serialize};

use crate::sample::Sample;

/// Ledger time per commit above which the network stood still. An idle one commits each second.
pub(crate) const COMMIT_INTERVAL_MAX_MS: u64 = 2_000;

/// The same for a site, which commits once in 10 s at rest.
pub(crate) const RESTING_INTERVAL_MAX_MS: u64 = 12_000;

/// Time without progress from which on a wait is an outage.
pub(crate) const OUTAGE_MIN_MS: u64 = 5_000;

/// Time by which a reading can be ahead of the ledger, which lags the clocks.
pub(crate) const AHEAD_MAX_MS: u64 = 5_000;

/// A commit and its ledger time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LedgerTime {
    pub commit: u64,
    pub time: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    pub(crate) ledger: LedgerTime,
    /// The time of all deadlines, which begins at the ledger time of the first start.
    pub(crate) observed: u64,
    /// Time on this machine since the last progress.
    pub(crate) waited_ms: u64,
    /// Length of the outages that ledger time has not passed yet.
    excused_ms: u64,
}

impl Clock {
    pub const fn new(ledger: LedgerTime) -> Self {
        Self { ledger, observed: ledger.time, waited_ms: 0, excused_ms: 0 }
    }

    /// The time of the last commit or tick.
    pub const fn time(&self) -> u64 {
        self.ledger.time
    }

    /// Advances to the `time` of this machine, about once per second. A stop of the process and a
    /// step of the time are omitted. Returns the observed time that has passed, in ms.
    pub fn tick(&mut self, time: u64) -> u64 {
        let before = self.observed;
        self.advance(LedgerTime { commit: self.ledger.commit + 1, time }, COMMIT_INTERVAL_MAX_MS);
        self.observed - before
    }

    /// Advances to `to`. A standstill and an outage of the same time are omitted once.
    pub(crate) fn advance(&mut self, to: LedgerTime, interval_max_ms: u64) {
        if self.waited_ms >= OUTAGE_MIN_MS {
            self.excused_ms += self.waited_ms;
        }
        let passed = to.time.saturating_sub(self.ledger.time);
        let commits = to.commit.saturating_sub(self.ledger.commit);
        let standstill = passed.saturating_sub(commits.saturating_mul(interval_max_ms));
        let omitted = standstill.max(passed.min(self.excused_ms));
        self.excused_ms = self.excused_ms.saturating_sub(omitted);
        self.observed = self.observed.saturating_add(passed - omitted);
        self.ledger = self.ledger.max(to);
        self.waited_ms = 0;
    }

    /// The time of a reading, or of its arrival if its clock is ahead. A wrong clock must not make
    /// the following readings late.
    pub(crate) fn rank(&self, sample: &Sample) -> u64 {
        if sample.time > self.rank_max(sample) { self.arrival(sample) } else { sample.time }
    }

    /// The highest rank that a reading can have at the arrival of `sample`.
    pub(crate) fn rank_max(&self, sample: &Sample) -> u64 {
        self.arrival(sample).saturating_add(AHEAD_MAX_MS)
    }

    pub(crate) fn arrival(&self, sample: &Sample) -> u64 {
        self.ledger.time.max(sample.arrived.unwrap_or(0))
    }

    /// Converts a ledger time. A time in the future gives the present.
    pub(crate) const fn to_observed(&self, time: u64) -> u64 {
        self.observed.saturating_sub(self.ledger.time.saturating_sub(time))
    }

    /// Converts an observed time that has passed.
    pub(crate) const fn to_ledger(&self, observed: u64) -> u64 {
        self.ledger.time.saturating_sub(self.observed.saturating_sub(observed))
    }
}
