//! Trigger: the alarm of one limit or state in one series, which changes after a minimum duration.
//!
//! A value holds until the next reading. So a change is confirmed by the time of a later reading,
//! which serves a backlog, or by the clock, which serves a sensor that sends only changes.
//!
//! A series of several probes is beyond its limit while the newest value of one of them is.

use std::{collections::BTreeMap, ops::RangeInclusive};

use serde::{Deserialize, Serialize};

use crate::{
    backlog::QUIET_MS,
    clock::AHEAD_MAX_MS,
    incidents::Correction,
    report::{Peak, Side},
    rules::Rules,
};

/// Observed time after a notice of a late value in which the series gives no further one.
const LATE_PAUSE_MS: u64 = 3_600_000;

/// Silence after which a probe hands its alarm over to another one that is beyond the limit.
const PROBE_SILENCE_MS: u64 = 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Trigger {
    pub(crate) is_raised: bool,
    /// Rank of the newest reading.
    pub(crate) newest: u64,
    pending: Option<Pending>,
    /// Observed time of the last notice of a late value.
    noticed: Option<u64>,
    /// The worst number of the present excursion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) peak: Option<Peak>,
    /// The newest value, if it is beyond the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last: Option<Point>,
    /// The probes of the series, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    probes: BTreeMap<String, Probe>,
}

/// The newest reading of one probe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Probe {
    rank: u64,
    is_beyond: bool,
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

/// The circumstances under which a trigger gets a value.
#[derive(Clone, Copy)]
pub(crate) struct Arrival<'a> {
    /// In observed time.
    pub(crate) now: u64,
    pub(crate) rules: &'a Rules,
    /// `None` for the state.
    pub(crate) side: Option<Side>,
    /// Whether the reading is one of long ago.
    pub(crate) is_old: bool,
    /// The name of its probe, if the series has several.
    pub(crate) probe: Option<&'a str>,
}

/// A result of a value.
pub(crate) enum Outcome {
    Change(Change),
    /// An excursion of long ago, from and until these times.
    Old(RangeInclusive<u64>),
}

/// An alarm or a recovery.
pub(crate) struct Change {
    pub(crate) first: Point,
    /// Of the excursion that a recovery ends.
    pub(crate) peak: Option<Peak>,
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
    pub(crate) fn is_late(&self, point: &Point, probe: Option<&str>, rank_max: u64) -> bool {
        let newest = match probe {
            Some(probe) => self.probes.get(probe).map_or(0, |probe| probe.rank),
            None => self.newest,
        };
        point.rank < newest && newest <= rank_max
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

    /// Takes the newest value.
    pub(crate) fn handle_newest(&mut self, point: Point, arrival: Arrival<'_>) -> Vec<Outcome> {
        let rank = point.rank;
        match arrival.probe {
            Some(name) => {
                self.probes.insert(name.to_owned(), Probe { rank, is_beyond: point.is_beyond });
            }
            None => self.probes.clear(),
        }
        if !point.is_beyond && self.probes.values().any(|probe| probe.is_beyond) {
            return Vec::new();
        }
        let mut outcomes = Vec::from_iter(self.confirm_at(&point, arrival));
        if self.replaces_silent_probe(&point, arrival) || self.is_recurrence(&point, arrival) {
            outcomes.push(match arrival.is_old {
                true => Outcome::Old(point.time..=point.time),
                false => Outcome::Change(Change { first: point.clone(), peak: None }),
            });
        }
        // A reading from the future ranks at its arrival, when the next one can be on its way.
        let earliest = if point.time > rank { rank.saturating_sub(AHEAD_MAX_MS) } else { rank };
        self.newest = self.newest.clamp(earliest, rank);
        self.follow_excursion(&point, arrival.side);
        if self.is_confirmed_by(&point, arrival.rules) {
            self.pending = None;
        } else if self.pending.is_none() {
            let mut delay = self.delay(arrival.rules);
            if arrival.is_old && !self.is_raised {
                // The rest of the backlog can end the excursion.
                delay = delay.max(QUIET_MS);
            }
            let deadline = arrival.now.saturating_add(delay);
            self.pending = Some(Pending { first: point.clone(), deadline });
            outcomes.extend(self.confirm_at(&point, arrival));
        }
        outcomes
    }

    /// Whether the state rests on a reading whose time `is_erased`.
    pub(crate) fn rests_on(&self, is_erased: impl Fn(u64) -> bool) -> bool {
        let has_erased_value = self.pending.as_ref().is_some_and(|it| is_erased(it.first.time));
        has_erased_value || is_erased(self.newest)
    }

    /// Forgets the earlier values of the excursion whose time `is_erased`.
    pub(crate) fn erase(&mut self, is_erased: impl Fn(u64) -> bool) {
        self.peak.take_if(|peak| is_erased(peak.time));
        self.last.take_if(|last| is_erased(last.time));
        self.probes.retain(|_, probe| !is_erased(probe.rank));
    }

    /// Corrects the times of the readings that the trigger remembers.
    pub(crate) fn redate(&mut self, correction: Correction) {
        correction.apply(&mut self.newest);
        for point in self.pending.iter_mut().map(|it| &mut it.first).chain(&mut self.last) {
            correction.apply(&mut point.time);
            correction.apply(&mut point.rank);
        }
        if let Some(peak) = &mut self.peak {
            correction.apply(&mut peak.time);
        }
        for probe in self.probes.values_mut() {
            correction.apply(&mut probe.rank);
        }
    }

    /// Continues under other rules. The caller then passes the newest reading again.
    pub(crate) fn adapt(&mut self, side: Option<Side>, before: &Rules, after: &Rules) {
        let delay_before = self.delay(before);
        let delay_after = self.delay(after);
        let Some(pending) = &mut self.pending else { return };
        pending.deadline =
            pending.deadline.saturating_add(delay_after).saturating_sub(delay_before);
        let still_holds = match (side, &pending.first.value) {
            (Some(side), PointValue::Number(value)) => after
                .limit(side)
                .is_some_and(|limit| side.is_beyond(*value, limit) == pending.first.is_beyond),
            _ => before.is == after.is && before.is_not == after.is_not,
        };
        if !still_holds {
            self.pending = None;
        }
    }

    /// The newest value of a raised alarm, unless that value is no longer beyond its limit.
    pub(crate) fn present(&self) -> Option<&Point> {
        if self.is_raised { self.last.as_ref() } else { None }
    }

    /// The observed time after which the pending change holds.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.pending.as_ref().map(|pending| pending.deadline)
    }

    /// Applies a pending recovery that has begun by `time`.
    pub(crate) fn confirm_recovery(&mut self, time: u64) -> Option<Change> {
        let has_begun = self.is_raised && self.pending.as_ref()?.first.time <= time;
        if has_begun { self.confirm() } else { None }
    }

    /// Applies the pending change.
    pub(crate) fn confirm(&mut self) -> Option<Change> {
        let first = self.pending.take()?.first;
        self.is_raised = first.is_beyond;
        if self.is_raised {
            return Some(Change { first, peak: None });
        }
        Some(Change { first, peak: self.peak.take() })
    }

    /// Applies the pending change if it has lasted until `point`.
    fn confirm_at(&mut self, point: &Point, arrival: Arrival<'_>) -> Option<Outcome> {
        let first = &self.pending.as_ref()?.first;
        if point.rank.saturating_sub(first.rank) < self.delay(arrival.rules) {
            return None;
        }
        if arrival.is_old && !self.is_raised {
            return (!point.is_beyond).then_some(Outcome::Old(first.time..=point.time));
        }
        self.confirm().map(Outcome::Change)
    }

    /// Whether `point` leaves the alarm as it is. A value beyond the other limit is no recovery.
    fn is_confirmed_by(&self, point: &Point, rules: &Rules) -> bool {
        match point.value {
            PointValue::Number(value) if self.is_raised => {
                rules.limits().any(|(side, limit)| side.is_beyond(value, limit))
            }
            _ => point.is_beyond == self.is_raised,
        }
    }

    /// Whether the alarm has only rested on probes that are silent, and now rests on `point`. A
    /// probe that has died while it was warm would otherwise hide each later thaw of the others.
    fn replaces_silent_probe(&mut self, point: &Point, arrival: Arrival<'_>) -> bool {
        let Some(own) = arrival.probe else { return false };
        let is_silent = |probe: &Probe| point.rank.saturating_sub(probe.rank) > PROBE_SILENCE_MS;
        let others = self.probes.iter().filter(|(name, probe)| *name != own && probe.is_beyond);
        let silences = Vec::from_iter(others.map(|(_, probe)| is_silent(probe)));
        if !self.is_raised || !point.is_beyond || silences.is_empty() || silences.contains(&false) {
            return false;
        }
        self.probes.retain(|_, probe| !is_silent(probe));
        true
    }

    /// Whether a sensor that sends no good state, such as a leak detector, has a further event.
    fn is_recurrence(&self, point: &Point, arrival: Arrival<'_>) -> bool {
        let Arrival { rules, side, .. } = arrival;
        // A rule with a minimum duration, or with an instant recovery, is about a lasting state.
        let is_event = side.is_none() && rules.raise_after_ms == 0 && rules.recover_after_ms > 0;
        let previous = self.last.as_ref().map_or(self.newest, |last| last.rank);
        let is_same_reading = self.last.as_ref().is_some_and(|last| last.time == point.time);
        is_event
            && point.is_beyond
            && self.is_raised
            && self.pending.is_none()
            && !is_same_reading
            && point.rank.saturating_sub(previous) >= rules.recover_after_ms
    }

    fn follow_excursion(&mut self, point: &Point, side: Option<Side>) {
        if !point.is_beyond {
            self.last = None;
            if !self.is_raised {
                self.peak = None;
            }
            return;
        }
        if let Some(side) = side
            && let PointValue::Number(value) = &point.value
            && self.peak.is_none_or(|peak| side.is_beyond(*value, peak.value))
        {
            self.peak = Some(Peak { time: point.time, value: *value });
        }
        self.last = Some(point.clone());
    }

    const fn delay(&self, rules: &Rules) -> u64 {
        if self.is_raised { rules.recover_after_ms } else { rules.raise_after_ms }
    }
}
