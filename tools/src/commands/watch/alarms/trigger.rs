//! Trigger: the alarm of one limit in one series, which changes after a minimum duration.
//!
//! A value holds until the next reading. So a change is confirmed by the time of a later reading,
//! which serves a backlog, or by the clock, which serves a sensor that sends only changes.

use serde::{Deserialize, Serialize};

use super::Rules;

/// Observed time after a notice of a late value in which the series gives no further one.
const LATE_PAUSE_MS: u64 = 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Trigger {
    is_raised: bool,
    /// Rank of the newest reading.
    newest: u64,
    pending: Option<Pending>,
    /// Observed time of the last notice of a late value.
    noticed: Option<u64>,
}

/// A value of the series.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Point {
    /// The time that the reading states.
    pub(super) time: u64,
    /// The time by which readings are ordered.
    pub(super) rank: u64,
    pub(super) value: f64,
    pub(super) is_beyond: bool,
}

/// A change that has not lasted long enough yet.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Pending {
    first: Point,
    /// In observed time.
    deadline: u64,
}

impl Trigger {
    pub(super) const fn is_late(&self, point: Point) -> bool {
        point.rank < self.newest
    }

    /// Whether a late value needs a notice, because no alarm shows that the limit was passed.
    pub(super) fn handle_late(&mut self, point: Point, now: u64) -> bool {
        let is_paused = self.noticed.is_some_and(|at| now.saturating_sub(at) < LATE_PAUSE_MS);
        let is_news = point.is_beyond && !self.is_raised && self.pending.is_none() && !is_paused;
        if is_news {
            self.noticed = Some(now);
        }
        is_news
    }

    /// Takes the newest value. Returns the first value of each change that it confirms.
    pub(super) fn handle_newest(&mut self, point: Point, now: u64, rules: &Rules) -> Vec<Point> {
        self.newest = point.rank;
        let mut changes = Vec::from_iter(self.confirm_at(point.rank, rules));
        if point.is_beyond == self.is_raised {
            self.pending = None;
        } else if self.pending.is_none() {
            let deadline = now.saturating_add(self.delay(rules));
            self.pending = Some(Pending { first: point, deadline });
            changes.extend(self.confirm_at(point.rank, rules));
        }
        changes
    }

    /// The observed time after which the pending change holds.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.pending.map(|pending| pending.deadline)
    }

    /// Applies the pending change, and returns its first value.
    pub(super) fn confirm(&mut self) -> Option<Point> {
        let first = self.pending.take()?.first;
        self.is_raised = first.is_beyond;
        Some(first)
    }

    fn confirm_at(&mut self, rank: u64, rules: &Rules) -> Option<Point> {
        let lasted = rank.saturating_sub(self.pending?.first.rank);
        if lasted >= self.delay(rules) { self.confirm() } else { None }
    }

    const fn delay(&self, rules: &Rules) -> u64 {
        if self.is_raised { rules.recover_after_ms } else { rules.raise_after_ms }
    }
}
