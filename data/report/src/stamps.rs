//! Stamps: how soon an outside authority has fixed the readings, and what a report cannot rule out.
//!
//! Invariant: each moment of the period waits for a stamp, as each reading does. Otherwise an
//! operator could drop a reading together with the stamps that have it. And the proof begins at a
//! stamp from before the period, because a lone validator can misstate which entries precede it.
//!
//! Left out on purpose: the check of the tokens. All times here are claims of the attachment.

use serde::Serialize;
use weft_core::codec::Decode as _;
use weft_formats::{CLOCK_AHEAD_MAX, foreign};

use crate::{
    Finding, Period, Report, ReportError, Settings,
    order::ascending,
    stamp_list::{Stamp, StampList},
    text::{counted, duration},
};

/// Maximum signers that the page names.
const SIGNERS_MAX: usize = 3;

/// The statement of the attachment `stamps`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Stamps {
    pub count: usize,
    /// The names in their certificates.
    pub signers: Vec<String>,
    /// The stamps have each reading that the site had recorded before this time.
    pub until: Option<u64>,
    /// The time up to which the verdict needs stamps: see [`crate::Review::assessed_until`].
    pub needed_until: u64,
    /// The longest time from a reading to its first stamp.
    pub reading_wait_ms: u64,
    /// The same for any moment of the period before `until`.
    pub moment_wait_ms: u64,
    pub unstamped_readings: usize,
    /// Readings with a stamp from before their own time, by more than a clock can be ahead.
    pub early_readings: usize,
    /// Whether the proof has each entry since a stamp from before the period, or all of its count.
    pub is_anchored: bool,
    #[serde(skip)]
    pub list: StampList,
}

/// A reading of the proof.
struct Sample {
    /// The number of its leaf in the count, from 0.
    leaf: u64,
    time: u64,
    is_selected: bool,
}

impl Stamps {
    pub(crate) fn read(attachment: &[u8]) -> Result<StampList, ReportError> {
        if attachment.is_empty() {
            return Ok(StampList::default());
        }
        let list = StampList::from_bytes(attachment).ok().filter(|list| !list.stamps.is_empty());
        list.ok_or(ReportError::Attachment("stamps"))
    }

    /// The verdict of `report` rests on the readings before `needed_until`.
    pub(crate) fn new(list: StampList, report: &Report, needed_until: u64) -> Self {
        if list.stamps.is_empty() {
            return Self::default();
        }
        let Report { evidence, log, settings, .. } = report;
        let selector = settings.choices.selector();
        let mut samples = Vec::new();
        for (leaf, entry) in (evidence.before.count()..).zip(&log.entries) {
            samples.extend(log.decode(entry).iter().map(|row| Sample {
                leaf,
                time: row.time,
                is_selected: selector.matches(row),
            }));
        }
        let period = Period { to: needed_until, ..settings.period };
        Self::assess(list, evidence.before.count(), &samples, period, settings.choices.tolerance_ms)
    }

    /// The longest time from a moment of `period` to the first stamp that fixes the record of that
    /// moment. Moments after [`Self::until`] do not count.
    pub fn longest_wait_ms(&self, period: Period) -> u64 {
        let mut reached = period.from;
        let mut longest = 0;
        for stamp in &self.list.stamps {
            if reached < period.to && stamp.reach() > reached {
                longest = longest.max(stamp.time.saturating_sub(reached));
                reached = stamp.reach();
            }
        }
        longest
    }

    /// `samples` are in ledger order, and follow the `omitted` leaves that precede the proof.
    fn assess(
        list: StampList,
        omitted: u64,
        samples: &[Sample],
        period: Period,
        tolerance: Option<u64>,
    ) -> Self {
        let anchors = |stamp: &Stamp| stamp.precedes(period.from) && stamp.leaves >= omitted;
        let mut signers = ascending(list.stamps.iter().map(|it| &list.signer(it).name).collect());
        signers.dedup();
        let mut result = Self {
            count: list.stamps.len(),
            signers: signers.into_iter().cloned().collect(),
            until: list.stamps.iter().map(|stamp| stamp.reach()).max(),
            needed_until: period.to,
            is_anchored: omitted == 0 || list.stamps.iter().any(anchors),
            ..Self::default()
        };
        // The value at the start of the period, and the length of its excursion, rest on these.
        let lead = period.from.saturating_sub(tolerance.unwrap_or(0));
        let earlier = samples.iter().filter(|sample| sample.is_selected && sample.time < lead);
        let from = earlier.map(|sample| sample.time).max().unwrap_or(lead);

        let mut stamps = list.stamps.iter().peekable();
        for Sample { leaf, time, is_selected } in samples {
            while stamps.next_if(|stamp| stamp.leaves <= *leaf).is_some() {}
            let stamped = stamps.peek().map(|stamp| stamp.time);
            // Also outside of the period, where a forged halt can have moved a reading.
            let latest = stamped.map(|stamped| stamped.saturating_add(CLOCK_AHEAD_MAX.as_millis()));
            result.early_readings += usize::from(latest.is_some_and(|latest| *time > latest));
            if !is_selected || !(from..period.to).contains(time) {
                continue;
            }
            let Some(stamped) = stamped else {
                result.unstamped_readings += 1;
                continue;
            };
            let wait_ms = stamped.saturating_sub(period.from.max(*time));
            result.reading_wait_ms = result.reading_wait_ms.max(wait_ms);
        }
        result.list = list;
        result.moment_wait_ms = result.longest_wait_ms(period);
        result
    }

    fn signer_names(&self) -> String {
        let names = self.signers.iter().map(|name| format!("\"{}\"", foreign::name(name)));
        let names = Vec::from_iter(names.take(SIGNERS_MAX)).join(" and ");
        if self.signers.len() > SIGNERS_MAX { names + " and others" } else { names }
    }
}

/// The sentences for the first screen.
pub(crate) fn finding(report: &Report) -> Finding {
    let forgers = match report.evidence.validators.len() {
        1 => "the operator of the only validator has".to_owned(),
        count => format!("the operators of the {count} validators have together"),
    };
    let Report { stamps, settings: Settings { period, clock, .. }, .. } = report;
    let Some(until) = stamps.until else {
        let text = format!(
            "This report has no time stamp of an outside authority. So it cannot rule out that \
             {forgers} replaced the readings afterwards, or kept a second record."
        );
        return Finding::remark("Not stamped", text);
    };
    let is_whole = until >= stamps.needed_until && stamps.unstamped_readings == 0;
    let mut text = format!(
        "According to {} of {}, each moment of the period{} was stamped within {}",
        counted(stamps.count, "time stamp", "time stamps"),
        stamps.signer_names(),
        if until < period.to { format!(" up to {}", clock.time(until)) } else { String::new() },
        duration(stamps.moment_wait_ms),
    );
    if report.figures.readings > stamps.unstamped_readings {
        let kind = if is_whole { "" } else { "stamped " };
        text += &format!(", and each {kind}reading within {}", duration(stamps.reading_wait_ms));
    }
    text += ".";
    if !stamps.is_anchored {
        text += " No stamp from before the period fixes the entries that precede the proof.";
    }
    if until < period.to {
        text += " The rest of the period has no stamp.";
    } else if until < stamps.needed_until {
        text += " The end of the last tolerated excursion has no stamp.";
    }
    if let unstamped @ 1.. = stamps.unstamped_readings {
        text += &format!(" {} not stamped.", counted(unstamped, "reading is", "readings are"));
    }
    if let early @ 1.. = stamps.early_readings {
        let early = counted(early, "reading was", "readings were");
        text += &format!(" {early} stamped before the stated time, and so not measured then.");
    }
    text += &format!(
        " They cannot rule out that {forgers} changed readings before their stamp, dropped \
         readings that arrived after {}, or kept a second record from the start. Only \
         weft verify --stamp-authority checks the stamps.",
        clock.time(until)
    );
    match (stamps.early_readings, is_whole && stamps.is_anchored) {
        (1.., _) => Finding::warning("Stamped early", text),
        (0, true) => Finding::remark("Stamped", text),
        (0, false) => Finding::remark("Part stamped", text),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        stamp_list::Signer,
        text::{HOUR_MS, MINUTE_MS},
    };

    const DAY: Period = Period { from: 24 * HOUR_MS, to: 48 * HOUR_MS };

    fn stamp(time: u64, leaves: usize) -> Stamp {
        Stamp { time, as_of: time, leaves: leaves as u64, ..Stamp::default() }
    }

    /// `times` are those of the readings, in ledger order.
    fn assess(stamps: impl IntoIterator<Item = Stamp>, times: &[u64]) -> Stamps {
        assess_from(0, stamps, times)
    }

    /// The same for a proof that leaves out the first readings.
    fn assess_from(first: usize, stamps: impl IntoIterator<Item = Stamp>, times: &[u64]) -> Stamps {
        let signer = Signer { name: "authority".to_owned(), certificates: Vec::new() };
        let mut list = StampList::default();
        stamps.into_iter().for_each(|stamp| list.push(stamp, &signer));
        let sample = |(leaf, time): (u64, &u64)| Sample { leaf, time: *time, is_selected: true };
        let samples = Vec::from_iter((0..).zip(times).skip(first).map(sample));
        Stamps::assess(list, first as u64, &samples, DAY, None)
    }

    fn is_within_two_hours(stamps: &Stamps) -> bool {
        stamps.until >= Some(DAY.to)
            && stamps.is_anchored
            && stamps.unstamped_readings + stamps.early_readings == 0
            && stamps.reading_wait_ms.max(stamps.moment_wait_ms) <= 2 * HOUR_MS
    }

    /// The stamps of a site that has recorded `times` at once, from `phase` on.
    fn hourly(phase: u64, times: &[u64]) -> impl Iterator<Item = Stamp> {
        let time = move |hour| DAY.from + phase + hour * HOUR_MS;
        (0..30).map(time).map(|time| stamp(time, times.partition_point(|it| *it < time)))
    }

    #[test]
    fn a_reading_waits_for_its_first_stamp_from_the_start_of_the_period_on() {
        let [old, start, first, added] = [0, DAY.from - HOUR_MS, DAY.from + 1, DAY.from + 2];
        let wait = |times: &[u64], stamped_first| {
            let stamps = [stamp(DAY.from + HOUR_MS, stamped_first), stamp(DAY.to, times.len())];
            assess(stamps, times).reading_wait_ms
        };
        assert_eq!(wait(&[start, first], 2), HOUR_MS);
        assert_eq!(wait(&[start, first, added], 2), 24 * HOUR_MS - 2);
        assert_eq!(wait(&[first, start], 1), 24 * HOUR_MS, "a value for the start, added later");
        assert_eq!(wait(&[start, first, old], 2), HOUR_MS, "an import of earlier history");
    }

    #[test]
    fn unstamped_and_early_readings_are_counted() {
        let times = [DAY.from, DAY.from + 2 * HOUR_MS + 1, DAY.to + HOUR_MS, DAY.from + 1, DAY.to];
        let stamps = assess([stamp(DAY.from + HOUR_MS, 3)], &times);
        assert_eq!((stamps.early_readings, stamps.unstamped_readings), (2, 1));
    }

    #[test]
    fn a_clock_that_is_ahead_stamps_no_later_moment() {
        let ahead = Stamp { as_of: DAY.to, ..stamp(DAY.from, 0) };
        assert_eq!(assess([ahead], &[]).until, Some(DAY.from + 1_000));
    }

    proptest! {
        /// The forger keeps any of the honest stamps without the thaw, posts readings of any time
        /// in place of the rest, and gets any stamps once the thaw is two hours old.
        #[test]
        fn no_history_without_a_thaw_of_two_hours_ago_is_stamped_in_time(
            minutes in prop::collection::btree_set(0..24 * 60_u64, 1..60),
            phase in 0..HOUR_MS,
            thaw: prop::sample::Index,
            omitted: u32,
            forged in prop::collection::vec(DAY.from..DAY.to, 0..3),
            delay in 1..20 * MINUTE_MS,
            claimed in prop::option::of(0..2 * DAY.to),
        ) {
            let honest = Vec::from_iter(minutes.iter().map(|it| DAY.from + it * MINUTE_MS));
            prop_assert!(is_within_two_hours(&assess(hourly(phase, &honest), &honest)));

            let kept = thaw.index(honest.len());
            let times = [&honest[..kept], &forged].concat();
            let earlier = hourly(phase, &honest).filter(|stamp| stamp.leaves <= kept as u64);
            let earlier = earlier.enumerate().filter(|(place, _)| omitted >> place & 7 != 0);
            let later = (0..30).map(|hour| {
                let honest = stamp(honest[kept] + (2 + hour) * HOUR_MS + delay, times.len());
                Stamp { as_of: claimed.unwrap_or(honest.as_of), ..honest }
            });
            let stamps = assess(earlier.map(|(_, stamp)| stamp).chain(later), &times);
            prop_assert!(!is_within_two_hours(&stamps));
        }

        /// The forger keeps the true history, misstates its halts, and begins the proof anywhere.
        /// Each stamp whose tally the proof has is available.
        #[test]
        fn a_proof_is_stamped_in_time_only_if_it_has_each_reading_of_the_period(
            minutes in prop::collection::btree_set(21 * 60..27 * 60_u64, 1..30),
            phase in 0..HOUR_MS,
            first: prop::sample::Index,
        ) {
            let times = Vec::from_iter(minutes.iter().map(|it| it * MINUTE_MS));
            let at = |time| stamp(time, times.partition_point(|it| *it < time));
            let all = Vec::from_iter((22..50).map(|hour| at(hour * HOUR_MS + phase)));
            let passes = |first: usize| {
                let fitting = all.iter().filter(|stamp| stamp.leaves >= first as u64).cloned();
                is_within_two_hours(&assess_from(first, fitting, &times))
            };
            let anchor = all.iter().rfind(|stamp| stamp.precedes(DAY.from)).unwrap();
            prop_assert!(passes(usize::try_from(anchor.leaves).unwrap()));

            let first = first.index(times.len() + 1);
            prop_assert!(!passes(first) || times[..first].iter().all(|time| *time < DAY.from));
        }
    }
}
