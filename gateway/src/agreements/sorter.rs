//! Backlog sorter: holds the readings after a gap, until the readings of that gap have arrived.
//!
//! A module ignores a reading that follows a later one. A device that was offline often sends its
//! newest reading first, and that reading shows nothing but the gap.
//!
//! Invariants: a reading waits at most [`WAIT_MAX`] after its arrival. A reading without a gap
//! before it never waits, and one outside of the limits waits only while the agreement cannot pay.
//!
//! Left out on purpose: the disk. After a restart, the gap counts from the start of the period.

use std::collections::{BTreeMap, VecDeque};

use weft_core::{
    digest::BodyId,
    time::{Span, Time},
};

use super::ActiveReport;

/// Wait for an older reading. It is short, because the parties can settle in the meantime.
const PAUSE: Span = Span::from_secs(15);

/// The same once a backlog has begun, for a gap that the terms do not permit.
const LONG_PAUSE: Span = Span::from_secs(120);

/// Longest wait of a reading. A slower backlog is sorted in parts.
const WAIT_MAX: Span = Span::from_secs(10 * 60);

/// Longest interval that is jitter for any sensor, in ms.
const JITTER_MS: u64 = 5_000;

/// Number of reported intervals whose median is the usual one.
const INTERVALS_KEPT: usize = 9;

/// A reading that is not reported yet. Its times are those of the network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitingReading {
    pub(crate) measured: Time,
    pub(crate) arrived: Time,
    /// Whether the device states times, without which it cannot send a backlog.
    pub(crate) has_clock: bool,
    pub(crate) is_outside_limits: bool,
}

/// The terms that define a gap, as far as the gateway knows them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GapTerms {
    /// Start of the agreed period.
    pub(crate) start: Option<Time>,
    /// Longest permitted interval.
    pub(crate) permitted_ms: Option<u64>,
    /// A longer time without a report prevents the payment. `None` while the agreement can pay.
    pub(crate) tolerated_ms: Option<u64>,
}

/// The readings that wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Delay {
    /// Time of the first reading after the gap.
    pub(crate) from: Time,
    /// End of the wait, unless a further reading arrives.
    pub(crate) until: Time,
}

/// The progress of each running report.
pub(crate) struct BacklogSorter {
    /// Devices send their backlogs after this start of the gateway.
    started: Time,
    streams: BTreeMap<String, Progress>,
}

struct Progress {
    agreement: BodyId,
    end: Time,
    /// Time of the newest released reading.
    newest: Option<Time>,
    intervals_ms: VecDeque<u64>,
    /// The last arrival of a reading that was older than a waiting one.
    backlog_arrived: Option<Time>,
}

impl BacklogSorter {
    pub(crate) const fn new(started: Time) -> Self {
        Self { started, streams: BTreeMap::new() }
    }

    /// Releases the `waiting` readings of a stream up to the first gap that may still be filled.
    /// `waiting` has the order of arrival. `None` if all are released.
    pub(crate) fn release(
        &mut self,
        stream: &str,
        report: &ActiveReport,
        terms: GapTerms,
        mut waiting: Vec<WaitingReading>,
        now: Time,
    ) -> Option<Delay> {
        if self.streams.get(stream).is_none_or(|known| known.agreement != report.agreement) {
            self.streams.retain(|_, other| now <= other.end);
            self.streams.insert(stream.to_owned(), Progress::new(report));
        }
        let progress = self.streams.get_mut(stream)?;
        progress.note_backlog(&waiting);
        waiting.sort_by_key(|reading| reading.measured);
        let usual_ms = progress.usual_interval_ms(&waiting);
        let mut rest = waiting.as_slice();
        while let [next, later @ ..] = rest {
            let until = progress.wait_end(rest, terms, usual_ms, self.started);
            if let Some(until) = until.filter(|until| now < *until) {
                return Some(Delay { from: next.measured, until });
            }
            progress.advance(next.measured);
            rest = later;
        }
        None
    }
}

impl Progress {
    const fn new(report: &ActiveReport) -> Self {
        Self {
            agreement: report.agreement,
            end: report.end,
            newest: None,
            intervals_ms: VecDeque::new(),
            backlog_arrived: None,
        }
    }

    fn note_backlog(&mut self, by_arrival: &[WaitingReading]) {
        let mut newest = Time::ZERO;
        for reading in by_arrival {
            if reading.measured < newest {
                self.backlog_arrived = self.backlog_arrived.max(Some(reading.arrived));
            }
            newest = newest.max(reading.measured);
        }
    }

    /// The median of the reported intervals, or else of those between the `sorted` readings.
    fn usual_interval_ms(&self, sorted: &[WaitingReading]) -> Option<u64> {
        let mut intervals = Vec::from_iter(self.intervals_ms.iter().copied());
        if intervals.is_empty() {
            let pairs = sorted.iter().zip(sorted.iter().skip(1));
            intervals
                .extend(pairs.map(|(one, next)| next.measured.since(one.measured).as_millis()));
            intervals.retain(|interval| *interval > 0);
        }
        intervals.sort_unstable();
        intervals.get(intervals.len().checked_sub(1)? / 2).copied()
    }

    /// The end of the wait for the gap before the `sorted` readings; `None` without a gap.
    fn wait_end(
        &self,
        sorted: &[WaitingReading],
        terms: GapTerms,
        usual_ms: Option<u64>,
        started: Time,
    ) -> Option<Time> {
        let next = sorted.first().filter(|next| next.has_clock)?;
        let reported = self.newest.or(terms.start)?;
        let gap_ms = next.measured.since(reported).as_millis();
        let breaks_terms = terms.permitted_ms.is_some_and(|permitted| gap_ms > permitted);
        let lacks_reading = usual_ms.is_some_and(|usual| gap_ms > JITTER_MS.max(usual + usual / 2));
        // The first reading can follow the start at once.
        let lacks_first = self.newest.is_none()
            && self.backlog_arrived.is_some()
            && usual_ms.is_some_and(|usual| gap_ms >= usual);
        if !breaks_terms && !lacks_reading && !lacks_first {
            return None;
        }
        let opened = sorted.iter().map(|reading| reading.arrived).min()?;
        let backlog = self.backlog_arrived.filter(|arrived| *arrived >= opened);
        let unreported_ms = sorted.last()?.measured.since(reported).as_millis();
        let can_pay = terms.tolerated_ms.is_none_or(|tolerated| unreported_ms <= tolerated);
        // The buyer could pay while the reading waits.
        if can_pay && sorted.iter().any(|it| it.is_outside_limits) {
            return None;
        }
        let pause = if breaks_terms && backlog.is_some() { LONG_PAUSE } else { PAUSE };
        Some((backlog.unwrap_or(opened).max(started) + pause).min(opened + WAIT_MAX))
    }

    fn advance(&mut self, measured: Time) {
        if let Some(newest) = self.newest.filter(|newest| *newest < measured) {
            self.intervals_ms.truncate(INTERVALS_KEPT - 1);
            self.intervals_ms.push_front(measured.since(newest).as_millis());
        }
        self.newest = self.newest.max(Some(measured));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The first arrival, in s. Each reading is older.
    const BEGIN_S: u64 = 10_000_000;

    /// The number of the reading that is outside of the limits.
    const ALARMING: u64 = 1_003;

    /// Sends the readings with these numbers, which were measured 10 minutes apart, one per
    /// `pause_s`. Returns the numbers in the order of their reports, each with its wait in s.
    fn report(numbers: &[u64], pause_s: u64) -> Vec<(u64, u64)> {
        let at = |seconds: u64| Time::from_millis(seconds * 1_000);
        let report = ActiveReport::new(BodyId::ZERO, Time::ZERO, at(2 * BEGIN_S));
        let terms = GapTerms {
            start: Some(Time::ZERO),
            permitted_ms: Some(1_800_000),
            tolerated_ms: Some(3_600_000),
        };
        let mut sorter = BacklogSorter::new(Time::ZERO);
        let mut unsent = numbers.iter();
        let mut waiting = Vec::new();
        let mut reported = Vec::new();
        for second in 0..numbers.len() as u64 * pause_s + 1_000 {
            let now = at(BEGIN_S + second);
            if second % pause_s == 0 {
                let reading = |number| WaitingReading {
                    measured: at(number * 600),
                    arrived: now,
                    has_clock: true,
                    is_outside_limits: number == ALARMING,
                };
                waiting.extend(unsent.next().copied().map(reading));
            }
            let delay = sorter.release("a/b", &report, terms, waiting.clone(), now);
            let released =
                waiting.extract_if(.., |it| delay.is_none_or(|on| it.measured < on.from));
            let mut released = Vec::from_iter(released.map(|it| {
                (it.measured.as_millis() / 600_000, now.since(it.arrived).as_millis() / 1_000)
            }));
            released.sort_unstable();
            reported.append(&mut released);
        }
        reported
    }

    #[test]
    fn only_an_open_gap_delays_readings() {
        assert_eq!(report(&[0, 1, 3, 2, 4], 1), [(0, 0), (1, 0), (2, 0), (3, 1), (4, 0)]);
        assert_eq!(report(&[0, 1, 9, 10], 1), [(0, 0), (1, 0), (9, 15), (10, 14)]);
        assert_eq!(report(&[0, 1, 9, 8], 1), [(0, 0), (1, 0), (8, 120), (9, 121)]);
        assert!(report(&[5, 4, 3, 2, 1, 0], 1).is_sorted());
    }

    #[test]
    fn a_reading_outside_of_the_limits_waits_only_if_the_gap_prevents_the_payment() {
        assert_eq!(report(&[1_000, 1_001, ALARMING], 20).pop(), Some((ALARMING, 0)));
        assert_eq!(report(&[997, 998, ALARMING], 20).pop(), Some((ALARMING, 0)));
        assert_eq!(report(&[990, 991, ALARMING], 20).pop(), Some((ALARMING, 15)));
    }

    #[test]
    fn an_endless_backlog_ends_the_wait() {
        let waits = report(&Vec::from_iter((0..200).rev()), 10).into_iter().map(|(_, wait)| wait);
        assert_eq!(waits.max(), Some(WAIT_MAX.as_millis() / 1_000));
    }

    proptest! {
        /// A live reading follows each reading of the backlog.
        #[test]
        fn a_backlog_in_any_order_is_reported_by_time(
            backlog in (3..40_u64).prop_flat_map(|end| Just(Vec::from_iter(2..end)).prop_shuffle()),
            pause_s in 1..7_u64,
        ) {
            let live = backlog.len() as u64 + 2..;
            let mixed = live.zip(backlog).flat_map(<[u64; 2]>::from);
            let sent = Vec::from_iter([0, 1].into_iter().chain(mixed));
            let numbers = report(&sent, pause_s).into_iter().map(|(number, _)| number);
            prop_assert_eq!(Vec::from_iter(numbers), Vec::from_iter(0..sent.len() as u64));
        }
    }
}
