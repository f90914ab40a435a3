//! Clock of a watch: ledger time, without the time in which no reading could arrive.
//!
//! Invariant: observed time never runs backwards, and never runs faster than ledger time.

use serde::{Deserialize, Serialize};

use super::LedgerTime;

/// Ledger time per commit above which the network stood still. An idle one commits each second.
const COMMIT_INTERVAL_MAX_MS: u64 = 2_000;

/// Time without progress from which on a wait is an outage.
pub(super) const OUTAGE_MIN_MS: u64 = 5_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Clock {
    pub(super) ledger: LedgerTime,
    /// The time of all deadlines, which begins at the ledger time of the first start.
    pub(super) observed: u64,
    /// Time on this machine since the last progress.
    pub(super) waited_ms: u64,
    /// Length of the outages that ledger time has not passed yet.
    excused_ms: u64,
}

impl Clock {
    pub(super) const fn new(ledger: LedgerTime) -> Self {
        Self { ledger, observed: ledger.time, waited_ms: 0, excused_ms: 0 }
    }

    /// Advances to `to`. A standstill and an outage of the same time are omitted once.
    pub(super) fn advance(&mut self, to: LedgerTime) {
        if self.waited_ms >= OUTAGE_MIN_MS {
            self.excused_ms += self.waited_ms;
        }
        let passed = to.time.saturating_sub(self.ledger.time);
        let commits = to.commit.saturating_sub(self.ledger.commit);
        let standstill = passed.saturating_sub(commits.saturating_mul(COMMIT_INTERVAL_MAX_MS));
        let omitted = standstill.max(passed.min(self.excused_ms));
        self.excused_ms = self.excused_ms.saturating_sub(omitted);
        self.observed = self.observed.saturating_add(passed - omitted);
        self.ledger = self.ledger.max(to);
        self.waited_ms = 0;
    }

    /// Converts a ledger time. A time in the future gives the present.
    pub(super) const fn to_observed(&self, time: u64) -> u64 {
        self.observed.saturating_sub(self.ledger.time.saturating_sub(time))
    }

    /// Converts an observed time that has passed.
    pub(super) const fn to_ledger(&self, observed: u64) -> u64 {
        self.ledger.time.saturating_sub(self.observed.saturating_sub(observed))
    }
}
