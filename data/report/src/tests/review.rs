//! Tests of the rules of format 2, with a sensor that is read live.

use super::*;
use crate::{
    Tone,
    stamp_list::{Signer, Stamp, StampList},
};

/// The period is the third and the fourth hour after [`START`].
const FROM: u64 = 120;
const TO: u64 = 240;

const COLD: i32 = -18;
const WARM: i32 = -6;

/// A private reading. Times are minutes after [`START`].
#[derive(Clone, Copy, Debug)]
struct Posted {
    time: u64,
    value: i32,
    committed: u64,
    is_withheld: bool,
}

/// All that an owner has recorded, and the choices for its report.
#[derive(Clone, Debug, Default)]
struct Record {
    readings: Vec<Posted>,
    /// The proof leaves out earlier commits.
    proof_since: u64,
    /// Earlier commits are in another count.
    counted_since: u64,
    tolerance: Option<u64>,
}

const fn at(minute: u64) -> u64 {
    START + minute * MINUTE_MS
}

const fn posted(time: u64, value: i32, committed: u64) -> Posted {
    Posted { time, value, committed, is_withheld: false }
}

impl Record {
    /// A reading every five minutes for five hours, which is warm in each of the spans.
    fn new(thaws: &[(u64, u64)]) -> Self {
        let is_warm = |time| thaws.iter().any(|(from, to)| (*from..*to).contains(&time));
        let reading = |time| posted(time, if is_warm(time) { WARM } else { COLD }, time);
        Self { readings: (3..310).step_by(5).map(reading).collect(), ..Self::default() }
    }

    fn with(mut self, readings: impl IntoIterator<Item = Posted>) -> Self {
        self.readings.extend(readings);
        self
    }

    /// The report as format 1 shows it.
    fn shown(&self) -> Report {
        let mut counted = self.readings.clone();
        counted.retain(|one| one.committed >= self.counted_since);
        counted.sort_by_key(|one| one.committed);
        let first = counted.partition_point(|one| one.committed < self.proof_since);
        let (omitted, proved) = counted.split_at(first);
        let (mut evidence, mut log) = imported(proved.iter().map(|one| (at(one.time), one.value)));
        for (entry, one) in log.entries.iter_mut().zip(proved) {
            entry.committed = Time::from_millis(at(one.committed));
            seal(entry);
            if one.is_withheld {
                entry.chunk = None;
            }
        }
        log.span = Period { from: at(self.proof_since.max(self.counted_since)), to: at(400) };
        evidence.span = log.span;
        evidence.counted_since = at(self.counted_since);
        evidence.earlier_until = omitted.last().map(|one| at(one.committed) + HOUR_MS);
        let choices = Choices {
            max_gap_ms: Some(30 * MINUTE_MS),
            tolerance_ms: self.tolerance.map(|minutes| minutes * MINUTE_MS),
            ..at_most(-15.0)
        };
        let period = Period { from: at(FROM), to: at(TO) };
        Report::new(evidence, log, Settings::new(period, Clock::default(), choices)).unwrap()
    }

    fn report(&self) -> Report {
        self.shown().reviewed(Annexes::default())
    }

    /// Whether the newest readings up to `minute` include a warm one, among the commits up to
    /// `committed`.
    fn is_warm(&self, minute: u64, committed: u64) -> bool {
        let known = || self.readings.iter().filter(|one| one.committed <= committed);
        let newest = known().map(|one| one.time).filter(|time| *time <= minute).max();
        known().any(|one| Some(one.time) == newest && one.value == WARM)
    }

    /// The objection of a reader who knows the whole ledger, and looks at each minute.
    fn objection(&self) -> Option<&'static str> {
        let of_period = || self.readings.iter().filter(|one| (FROM..TO).contains(&one.time));
        // The first two minutes need no evidence.
        let minutes = || FROM + 2..TO;
        let is_warm = |minute: &u64| self.is_warm(*minute, u64::MAX);
        let is_too_long = |minute: u64| {
            let before = (0..minute).rev().take_while(is_warm).count();
            let after = (minute..400).take_while(is_warm).count();
            after > 0 && (before + after) as u64 > self.tolerance.unwrap_or(0)
        };
        let was_recorded_warm = |minute: u64| {
            let is_past = |one: &&Posted| one.time > minute && one.time <= one.committed;
            let closed = self.readings.iter().filter(is_past).map(|one| one.committed).min();
            closed.is_some_and(|committed| self.is_warm(minute, committed))
        };
        if minutes().any(is_too_long) {
            Some("a thaw")
        } else if minutes().any(|minute| was_recorded_warm(minute) && !is_warm(&minute)) {
            Some("a thaw that later readings took back")
        } else if minutes().filter(is_warm).count() as u64 > (TO - FROM) / 2 + 15 {
            Some("mostly warm")
        } else if of_period().any(|one| one.time > one.committed + 10) {
            Some("a reading from the future")
        } else if self.counted_since > FROM + 2 {
            Some("a late count")
        } else {
            None
        }
    }
}

fn finding<'a>(report: &'a Report, topic: &str) -> &'a str {
    let found = report.findings().iter().find(|finding| finding.topic == topic);
    &found.unwrap_or_else(|| panic!("no {topic}: {:?}", report.findings())).text
}

/// Five cold readings, each a minute after a warm one, which are posted after the thaw.
fn rewritten() -> Record {
    Record::new(&[(150, 175)]).with((154..175).step_by(5).map(|time| posted(time, COLD, 185)))
}

fn posted_in_advance() -> Record {
    let mut record = Record::new(&[]);
    record.readings.iter_mut().for_each(|one| one.committed = one.committed.min(100));
    record
}

#[test]
fn a_cold_record_is_green_and_names_what_it_cannot_rule_out() {
    let report = Record::new(&[]).report();
    assert_eq!(report.tone, Tone::Good);
    assert_eq!(report.findings().len(), 1);
    assert!(report.findings()[0].text.contains("cannot rule out"));
}

#[test]
fn the_last_earlier_reading_holds_at_the_start() {
    let report = Record::new(&[(110, 120)]).report();
    assert!(report.verdict.starts_with("Limits exceeded;"));
    assert_eq!(report.figures.series[0].outside_ms, 3 * MINUTE_MS);
    assert!(finding(&report, "Start").ends_with("was -6, at 2026-12-01 01:58."));

    let mut hidden = Record::new(&[(110, 120)]);
    hidden.readings.iter_mut().for_each(|one| one.is_withheld = one.value == WARM);
    let report = hidden.report();
    assert_eq!(report.tone, Tone::Warning);
    assert!(finding(&report, "Start").starts_with("The value in the first 3 min is unknown"));
}

#[test]
fn readings_from_the_future_are_questionable() {
    let report = posted_in_advance().report();
    assert!(report.verdict.starts_with("Questionable evidence."));
    assert!(finding(&report, "Future").starts_with("24 readings were on the ledger up to 2 h 18"));
}

#[test]
fn inserted_readings_show_the_thaw_that_they_shorten() {
    let report = Record { tolerance: Some(22), ..rewritten() }.report();
    assert!(report.verdict.starts_with("Questionable evidence. Limits exceeded beyond"));
    let text = finding(&report, "Inserted");
    assert!(text.starts_with("5 values were added") && text.contains("25 min are outside"));
}

#[test]
fn a_backlog_in_a_cold_record_is_a_warning_and_a_repeat_is_none() {
    assert_eq!(Record::new(&[]).with([posted(160, COLD, 190)]).report().tone, Tone::Warning);
    assert_eq!(Record::new(&[]).with([posted(158, COLD, 190)]).report().tone, Tone::Good);
}

#[test]
fn a_count_that_began_in_the_period_is_a_warning() {
    let report = Record { counted_since: 140, ..Record::new(&[(125, 135)]) }.report();
    assert!(finding(&report, "Late count").contains("only since 2026-12-01 02:20"));
}

#[test]
fn a_tolerance_excuses_whole_short_episodes() {
    for (thaws, is_excused) in [
        (&[(150, 160), (200, 215)][..], true),
        (&[(115, 125), (235, 245)], true),
        (&[(150, 170)], false),
        (&[(105, 125)], false),
        (&[(235, 255)], false),
        (&[(150, 160), (165, 175)], false),
    ] {
        let report = Record { tolerance: Some(15), ..Record::new(thaws) }.report();
        assert_eq!(report.tone == Tone::Good, is_excused, "{thaws:?}");
        assert!(report.verdict.contains("the tolerance of 15 min"));
        let page = report.document().to_string();
        assert_eq!(page.contains("<h2>Tolerated excursions"), is_excused);
    }
}

#[test]
fn format_1_fails_only_if_its_proof_overturns_its_verdict() {
    for (record, is_overturned) in [
        (Record::new(&[(110, 120)]), true),
        (posted_in_advance(), true),
        (rewritten(), true),
        (Record::new(&[]), false),
        (Record::new(&[(110, 140)]), false),
        (Record::new(&[]).with([posted(160, COLD, 190)]), false),
        (Record { counted_since: 140, ..Record::new(&[]) }, false),
        (Record { proof_since: 60, ..Record::new(&[]) }, false),
    ] {
        let result = file::review_format_1(record.shown(), Signatures::default());
        assert_eq!(matches!(result, Err(ReportError::Overturned(_))), is_overturned, "{record:?}");
    }
}

#[test]
fn format_1_takes_no_tolerance() {
    let choices = Choices { tolerance_ms: Some(HOUR_MS), ..at_most(0.0) };
    let json = serde_json::to_vec(&Settings::new(DECEMBER, Clock::default(), choices)).unwrap();
    assert_eq!(Settings::read(&json, crate::Format::V1).unwrap().choices, at_most(0.0));
}

#[test]
fn the_heading_has_the_title_and_shows_invisible_characters() {
    let (mut evidence, log) = imported([(START, serde_json::json!({ "t\u{200b}": 1 }))]);
    evidence.stream = "room/te\u{200b}mp".to_owned();
    let [title, company, value_name, unit] =
        ["Freezer 2", "acme", "Air", "degC"].map(|text| Some(text.to_owned()));
    let choices = Choices { title, company, value_name, unit, ..at_most(0.0) };
    let report = december((evidence, log), choices).unwrap();
    assert_eq!(report.value().unwrap(), r#"t\u{200b}; "Air" in °C according to the author"#);
    assert_eq!(report.ownership(), r#"not proved; "acme" according to the author"#);
    let page = report.document().to_string();
    assert!(page.contains("<h1>Freezer 2<") && page.contains(r"room/te\u{200b}mp"));
    assert!(!page.contains("&#8203;"));
}

/// Public readings with their times and their commits, in the period of the other tests.
fn public_report(readings: &[(u64, String, u64)], halts: &[Halt], choices: Choices) -> Report {
    let (mut evidence, mut log) = imported(readings.iter().map(|one| (at(one.0), &one.1)));
    for (entry, (.., committed)) in log.entries.iter_mut().zip(readings) {
        entry.committed = Time::from_millis(at(*committed));
    }
    log.halts = halts.to_vec();
    log.span = Period { from: START, to: at(400) };
    evidence.span = log.span;
    evidence.counted_since = START;
    let choices = Choices { max_gap_ms: Some(DAY_MS), ..choices };
    let settings = Settings::new(Period { from: at(FROM), to: at(TO) }, Clock::default(), choices);
    Report::new(evidence, log, settings).unwrap().reviewed(Annexes::default())
}

fn halt(from: u64, to: u64) -> Halt {
    Halt { from: Time::from_millis(at(from)), to: Time::from_millis(at(to)) }
}

/// Whether stamps at these minutes, each on all earlier commits, cover `record` within two hours.
fn is_stamped_in_time(record: &Record, minutes: impl Iterator<Item = u64>) -> bool {
    let signer = Signer { name: "authority".to_owned(), certificates: Vec::new() };
    let mut stamps = StampList::default();
    let shown = record.shown();
    for minute in minutes {
        let earlier = record.readings.iter().filter(|one| one.committed < minute).count();
        let leaves = shown.evidence.before.count() + earlier as u64;
        let time = at(minute);
        stamps.push(Stamp { time, as_of: time, leaves, ..Stamp::default() }, &signer);
    }
    let report = shown.reviewed(Annexes { stamps, ..Annexes::default() });
    assert!(!report.exceeds_limits());
    let stamps = &report.stamps;
    stamps.until >= Some(stamps.needed_until)
        && stamps.unstamped_readings == 0
        && stamps.reading_wait_ms.max(stamps.moment_wait_ms) <= 2 * HOUR_MS
}

#[test]
fn halts_must_follow_each_other() {
    for (second, is_ordered) in [(halt(30, 50), true), (halt(29, 50), false), (halt(0, 5), false)] {
        assert_eq!(crate::log::check_halts(&[halt(10, 30), second]).is_ok(), is_ordered);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn no_selection_hides_a_thaw_unnoticed(thaw in FROM..TO - 5, length in 5..60u64) {
        let reading = |time| {
            let is_warm = (thaw..thaw + length).contains(&time);
            let (door, value) = if is_warm { ("open", WARM) } else { ("closed", COLD) };
            (time, format!("air,room=freezer,door={door} temp={value},setpoint=-20"), time)
        };
        let readings = Vec::from_iter((3..310).step_by(5).map(reading));
        let select = |field: &str, name: &str, value: &str| Choices {
            fields: vec![format!("air.{field}")],
            tags: [(name, value)].into_iter().collect(),
            ..at_most(-15.0)
        };
        let closed = select("temp", "door", "closed");
        let report = public_report(&readings, &[], closed.clone());
        prop_assert!(finding(&report, "Other series").ends_with("outside the limits."));
        let omitted = report.omitted_series(&select("temp", "room", "freezer").selector());
        prop_assert!(omitted.unwrap().contains("door=open"));
        prop_assert_eq!(report.omitted_series(&closed.selector()), None);

        let report = public_report(&readings, &[], select("setpoint", "door", "closed"));
        prop_assert!(report.omitted_series(&closed.selector()).is_some());
    }

    /// The first commit after a halt has the backlog, and the time from before the halt.
    #[test]
    fn no_omitted_halt_turns_a_thaw_green(
        start in 40..170u64,
        thaw in 62..70u64,
        tolerance in prop::option::of(5..20u64),
    ) {
        let thaw = (start + thaw).max(FROM);
        let end = thaw + 30;
        let reading = |time| {
            let value = if (thaw..end).contains(&time) { WARM } else { COLD };
            (time, value.to_string(), if (start..end).contains(&time) { start } else { time })
        };
        let readings = Vec::from_iter((0..310).map(reading));
        let tolerance_ms = tolerance.map(|minutes| minutes * MINUTE_MS);
        let choices = Choices { tolerance_ms, ..at_most(-15.0) };
        let honest = public_report(&readings, &[halt(start, end)], choices.clone());
        prop_assert!(honest.exceeds_limits());
        prop_assert_eq!(honest.review.unwrap().redated.readings, 0);
        let forged = public_report(&readings, &[], choices);
        prop_assert!(finding(&forged, "Redated").contains("omits a halt"));
        prop_assert_ne!(forged.tone, Tone::Good);
    }

    /// A long thaw begins before the end of the period. The forger returns to the first stamp after
    /// that end, and hours later adds the reading that ends the thaw in time.
    #[test]
    fn no_late_reading_excuses_a_thaw_at_the_end(
        thaw in TO - 10..TO - 2,
        stamp in TO..TO + 3,
        is_restamped: bool,
    ) {
        let tolerance = Some(15);
        let honest = Record { tolerance, ..Record::new(&[(thaw, TO + 2)]) };
        let hourly = |last| (stamp - 120..=last).step_by(60);
        prop_assert!(is_stamped_in_time(&honest, hourly(stamp + 60)));

        let mut forged = Record { tolerance, ..Record::new(&[(thaw, 400)]) };
        forged.readings.retain(|one| one.committed < stamp);
        let forged = forged.with([posted(TO + 3, COLD, TO + 3)]);
        let minutes = hourly(stamp).chain(is_restamped.then_some(TO + 180));
        prop_assert!(!is_stamped_in_time(&forged, minutes));
    }
}

/// A freezer with some thaws, whose owner tries some of the ways to hide them.
fn records() -> impl Strategy<Value = Record> {
    let thaw = (90..260u64, 1..30u64).prop_map(|(from, length)| (from, from + length));
    let added = (90..260u64, any::<bool>(), 0..50u64, any::<bool>());
    let added = added.prop_map(|(time, is_warm, shift, is_early)| {
        let committed = if is_early { time - shift } else { time + shift };
        posted(time, if is_warm { WARM } else { COLD }, committed)
    });
    let rarely = |minutes| prop::option::weighted(0.2, minutes);
    let thaws = prop::collection::vec(thaw, 0..3);
    let additions = prop_oneof![Just(Vec::new()), prop::collection::vec(added, 0..3)];
    let omissions = (rarely(90..300u64), rarely(0..130), rarely(100..150));
    (thaws, additions, omissions, prop::option::of(5..30u64)).prop_map(
        |(thaws, additions, (withheld, proof_since, counted_since), tolerance)| {
            let mut readings = Record::new(&thaws).with(additions).readings;
            for one in &mut readings {
                one.is_withheld = withheld.is_some_and(|time| one.time.abs_diff(time) < 5);
            }
            // No proof can show the readings of an earlier count that has ended before the period.
            let counted_since = counted_since.filter(|time| *time > FROM + 2).unwrap_or(0);
            Record { readings, proof_since: proof_since.unwrap_or(0), counted_since, tolerance }
        },
    )
}

#[test]
fn no_report_is_green_if_a_reader_of_the_ledger_would_object() {
    let mut runner = proptest::test_runner::TestRunner::new(ProptestConfig::with_cases(600));
    let green = std::cell::Cell::new(0);
    let checked = runner.run(&records(), |record| {
        if record.report().tone == Tone::Good {
            green.set(green.get() + 1);
            prop_assert_eq!(record.objection(), None);
        }
        Ok(())
    });
    checked.unwrap();
    assert!(green.get() > 50, "only {} reports were green", green.get());
}
