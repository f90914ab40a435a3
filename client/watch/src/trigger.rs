//! Trigger: the alarm of one limit or state in one series, which changes after a minimum duration.
//!
//! A value holds until the next reading. So a change is confirmed by the time of a later reading,
//! which serves a backlog, or by the clock, which serves a sensor that sends only changes.

use serde::{Deserialize, Serialize};

use crate::{clock::AHEAD_MAX_MS, rules::Rules};

/// Observed time after a notice of a late value in which the series gives no further one.
const LATE_PAUSE_MS: u64 = 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Trigger {
    pub(crate) is_raised: bool,
    /// Rank of the newest reading.
    newest: u64,
    pending: Option<Pending>,
    /// Observed time of the last notice of a late value.
    noticed: Option<u64>,
}

/// A value of the series.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Point {
    /// The time that the reading states.
    pub(crate) time: u64,
    /// The time by which readings are ordered.
    pub(crate) rank: u64,
    pub(crate) value: PointValue,
    pub(crate) is_beyond: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum PointValue {
    Number(f64),
    State(String),
}

/// A change that has not lasted long enough yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Pending {
    first: Point,
    /// In observed time.
    deadline: u64,
}

impl Trigger {
    /// A newest reading above `rank_max` is from before the clock was set back, and does not count.
    pub(crate) const fn is_late(&self, point: &Point, rank_max: u64) -> bool {
        point.rank < self.newest && self.newest <= rank_max
    }

    /// Whether a late value needs a notice, because no alarm shows that the limit was passed.
    pub(crate) fn handle_late(&mut self, point: &Point, now: u64) -> bool {
        let is_paused = self.noticed.is_some_and(|at| now.saturating_sub(at) < LATE_PAUSE_MS);
        let is_news = point.is_beyond && !self.is_raised && self.pending.is_none() && !is_paused;
        if is_news {
            self.noticed = Some(now);
        }
        is_news
    }

    /// Takes the newest value. Returns the first value of each change that it confirms.
    pub(crate) fn handle_newest(&mut self, point: Point, now: u64, rules: &Rules) -> Vec<Point> {
        let rank = point.rank;
        // A reading from the future ranks at its arrival, when the next one can be on its way.
        let earliest = if point.time > rank { rank.saturating_sub(AHEAD_MAX_MS) } else { rank };
        self.newest = self.newest.clamp(earliest, rank);
        let mut changes = Vec::from_iter(self.confirm_at(rank, rules));
        if point.is_beyond == self.is_raised {
            self.pending = None;
        } else if self.pending.is_none() {
            let deadline = now.saturating_add(self.delay(rules));
            self.pending = Some(Pending { first: point, deadline });
            changes.extend(self.confirm_at(rank, rules));
        }
        changes
    }

    /// Whether the state rests on a reading whose time `is_erased`.
    pub(crate) fn rests_on(&self, is_erased: impl Fn(u64) -> bool) -> bool {
        let has_erased_value = self.pending.as_ref().is_some_and(|it| is_erased(it.first.time));
        has_erased_value || is_erased(self.newest)
    }

    /// The observed time after which the pending change holds.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.pending.as_ref().map(|pending| pending.deadline)
    }

    /// Applies the pending change, and returns its first value.
    pub(crate) fn confirm(&mut self) -> Option<Point> {
        let first = self.pending.take()?.first;
        self.is_raised = first.is_beyond;
        Some(first)
    }

    fn confirm_at(&mut self, rank: u64, rules: &Rules) -> Option<Point> {
        let lasted = rank.saturating_sub(self.pending.as_ref()?.first.rank);
        if lasted >= self.delay(rules) { self.confirm() } else { None }
    }

    const fn delay(&self, rules: &Rules) -> u64 {
        if self.is_raised { rules.recover_after_ms } else { rules.raise_after_ms }
    }
}
