//! Tests of the incidents of one rule, in virtual time.

use proptest::prelude::*;
use weft_core::tx::ContentType;
use weft_formats::series::Selector;

use super::*;
use crate::{Erasures, LedgerTime, Sample};

const START: u64 = 1_800_000_000_000;
const MINUTE: u64 = 60_000;
const DAY: u64 = 1_440 * MINUTE;

#[derive(Serialize, Deserialize)]
struct Rule {
    rules: Rules,
    remind_ms: Option<u64>,
    monitor: Monitor,
    clock: Clock,
    incidents: Incidents,
    log: Log,
    now: u64,
    #[serde(skip)]
    sent: Vec<Dispatch>,
}

fn fridge() -> Rules {
    Rules { above: Some(8.0), below: Some(2.0), ..Rules::default() }
}

fn leak() -> Rules {
    Rules { is: vec!["leak".into()], ..Rules::default() }
}

impl Rule {
    fn new(rules: Rules) -> Self {
        Self {
            rules,
            remind_ms: None,
            monitor: Monitor::default(),
            clock: Clock::new(LedgerTime { commit: 0, time: START }),
            incidents: Incidents::default(),
            log: Log::default(),
            now: START,
            sent: Vec::new(),
        }
    }

    fn sample(&self, time: u64, payload: &str) -> Sample {
        let decoded = weft_formats::decode("a/t", ContentType::TEXT, payload.as_bytes(), time);
        Sample::new("a/t", time, &decoded[0].series(), &Selector::default(), &self.rules).unwrap()
    }

    fn send(&mut self, payload: &str) {
        self.send_at(self.now, payload);
    }

    fn send_at(&mut self, time: u64, payload: &str) {
        let sample = self.sample(time, payload);
        let mut context = Context { rule: Some("r"), now: self.now, log: &mut self.log };
        let reports =
            self.incidents.take(sample, &mut self.monitor, &self.clock, &self.rules, &mut context);
        self.post(reports);
    }

    fn post(&mut self, reports: Vec<Report>) {
        let mut context = Context { rule: Some("r"), now: self.now, log: &mut self.log };
        for report in reports {
            self.sent.extend(self.incidents.handle(report, Some(&self.monitor), &mut context));
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 1_000 {
            self.now += 1_000;
            self.clock.tick(self.now);
            let reports = self.monitor.expire(&self.clock, &self.rules);
            self.post(reports);
            let watch = Watch { monitor: &self.monitor, clock: &self.clock, rules: &self.rules };
            self.sent.extend(self.incidents.tick(self.now, self.remind_ms, watch));
        }
    }

    fn acknowledge(&mut self) {
        let statement = Acknowledgement { time: self.now, by: "night".into(), note: None };
        for id in Vec::from_iter(self.incidents.open().map(|(_, it)| it.facts.incident)) {
            assert!(self.incidents.acknowledge(id, &statement, &mut self.log));
        }
    }

    fn change(&mut self, ending: Ending, change: impl FnOnce(&mut Monitor)) {
        let mut context = Context { rule: Some("r"), now: self.now, log: &mut self.log };
        self.incidents.change(&mut self.monitor, ending, &mut context, change);
    }

    fn edit(&mut self, after: Rules, newest: (u64, &str)) {
        let before = mem::replace(&mut self.rules, after.clone());
        self.change(Ending::RuleChanged, |it| it.adapt(&before, &after, &Selector::default()));
        let sample = self.sample(newest.0, newest.1);
        let reports = self.monitor.take_stored(&[sample], &self.clock, &self.rules);
        self.post(reports);
    }

    fn restart(&mut self) {
        let sent = mem::take(&mut self.sent);
        *self = Self { sent, ..serde_json::from_value(serde_json::json!(self)).unwrap() };
    }

    /// The messages since the last call, up to their first comma.
    fn told(&mut self) -> Vec<String> {
        let text = |Dispatch { report, reminder, .. }| {
            let event =
                if reminder > 0 { "Reminder".into() } else { format!("{:?}", report.event) };
            format!("{event} {}", report.text().split(',').next().unwrap())
        };
        self.sent.drain(..).map(text).collect()
    }

    /// The newest record of each incident.
    fn history(&self) -> Vec<&Record> {
        let newest = self.log.waiting().map(|record| (record.facts.incident, record));
        BTreeMap::from_iter(newest).into_values().collect()
    }
}

#[test]
fn an_excursion_is_one_incident_with_start_peak_and_end() {
    let mut rule = Rule::new(Rules { raise_after_ms: 2 * MINUTE, ..fridge() });
    for value in ["20", "5", "9", "12", "10", "7", "9", "6"] {
        rule.send(value);
        rule.pass(MINUTE);
    }
    rule.pass(5 * MINUTE);
    let Finding::Limit { peak, .. } = rule.sent[1].report.finding else { panic!() };
    assert_eq!(peak.map(|peak| peak.value), Some(12.0));
    assert_eq!(rule.told(), ["Alarm t=9 is above 8", "Recovery t=6 is no longer above 8"]);
    let [Record { facts, evidence, .. }] = rule.history()[..] else { panic!() };
    assert_eq!((facts.start, facts.end), (START + 2 * MINUTE, Some(START + 7 * MINUTE)));
    assert_eq!(evidence.as_ref().unwrap().time, Some(START + 3 * MINUTE));
}

#[test]
fn reminders_have_the_newest_value_and_stop_at_the_acknowledgement() {
    let mut rule = Rule::new(fridge());
    rule.remind_ms = Some(10 * MINUTE);
    rule.send("9");
    rule.pass(15 * MINUTE);
    rule.send("11");
    rule.pass(10 * MINUTE);
    rule.acknowledge();
    rule.pass(60 * MINUTE);
    rule.send("5");
    rule.pass(6 * MINUTE);
    let escalated = Vec::from_iter(rule.sent.iter().map(|it| it.is_escalated));
    assert_eq!(escalated, [false, true, true, true]);
    assert_eq!(rule.told()[1..3], ["Reminder t=9 is above 8", "Reminder t=11 is above 8"]);
}

#[test]
fn an_event_that_recurs_is_reported_again_and_is_new_after_an_acknowledgement() {
    let mut rule = Rule::new(leak());
    for pause in [MINUTE, 4 * MINUTE, 6 * MINUTE, 6 * MINUTE] {
        rule.send("leak");
        rule.pass(pause);
    }
    assert_eq!((rule.told().len(), rule.history().len()), (2, 1));
    rule.acknowledge();
    rule.pass(MINUTE);
    rule.send("leak");
    assert_eq!(rule.history()[0].facts.end, Some(rule.now));
    assert_eq!(rule.told(), ["Alarm t is \"leak\""]);
    let endings = Vec::from_iter(rule.history().iter().map(|it| it.facts.ending));
    assert_eq!(endings, [Some(Ending::Recurred), None]);
}

#[test]
fn a_state_that_returns_after_an_acknowledgement_is_reported_once() {
    for (raise_after_ms, expected) in [
        (0, &["Alarm t is \"leak\""][..]),
        (1_000, &["Recovery t is now \"dry\"", "Alarm t is \"leak\""]),
    ] {
        let mut rule = Rule::new(Rules { raise_after_ms, ..leak() });
        rule.send("leak");
        rule.pass(5_000);
        rule.acknowledge();
        rule.pass(35_000);
        rule.told();
        for state in ["leak", "dry", "leak", "dry", "leak", "dry", "leak"] {
            rule.send(state);
            rule.pass(3_000);
            rule.restart();
        }
        assert_eq!(rule.told(), expected);
        let spans = Vec::from_iter(rule.history().iter().map(|it| (it.facts.start, it.facts.end)));
        assert_eq!(spans, [(START, Some(START + 43_000)), (START + 46_000, None)]);
    }
}

#[test]
fn a_lasting_state_is_no_event() {
    for rules in
        [Rules { raise_after_ms: 1_000, ..leak() }, Rules { recover_after_ms: 0, ..leak() }]
    {
        let mut rule = Rule::new(rules);
        for _ in 0..3 {
            rule.send("leak");
            rule.pass(10 * MINUTE);
        }
        assert_eq!(rule.told().len(), 1);
    }
}

#[test]
fn a_pause_records_incidents_and_reports_those_that_outlast_it() {
    let mut rule = Rule::new(fridge());
    rule.remind_ms = Some(10 * MINUTE);
    rule.incidents.paused_until = Some(START + 60 * MINUTE);
    for value in ["9", "5", "1"] {
        rule.send(value);
        rule.pass(19 * MINUTE);
    }
    assert_eq!(rule.told(), [""; 0]);
    rule.pass(14 * MINUTE);
    assert_eq!(rule.told(), ["Alarm t=1 is below 2", "Reminder t=1 is below 2"]);
    assert_eq!(Vec::from_iter(rule.history().iter().map(|it| it.facts.is_paused)), [true, true]);
}

#[test]
fn a_value_beyond_the_other_limit_is_no_recovery() {
    let mut rule = Rule::new(fridge());
    for value in ["9.5", "0.5"] {
        rule.send(value);
        rule.pass(30 * MINUTE);
    }
    assert_eq!(rule.told(), ["Alarm t=9.5 is above 8", "Alarm t=0.5 is below 2"]);
    rule.send("5");
    rule.pass(6 * MINUTE);
    assert_eq!((rule.told().len(), rule.incidents.open().count()), (2, 0));
}

#[test]
fn no_reminder_states_a_value_that_is_over() {
    let mut rule = Rule::new(fridge());
    rule.remind_ms = Some(MINUTE);
    rule.send("9.5");
    rule.send("0.5");
    rule.pass(MINUTE);
    assert_eq!(rule.told()[2..], ["Reminder t=0.5 is below 2"]);
}

#[test]
fn a_clock_that_stays_wrong_is_an_incident_and_hides_no_thaw() {
    for behind in [60 * MINUTE, 1_000 * DAY] {
        let mut rule = Rule::new(Rules { silence_ms: Some(10 * MINUTE), ..fridge() });
        rule.send("5");
        for minute in 0..30 {
            rule.pass(MINUTE);
            rule.send_at(rule.now - behind, if minute < 29 { "5" } else { "9" });
        }
        let told = rule.told();
        assert!(told[0].starts_with("Alarm its clock is") && told[0].ends_with("behind"));
        assert_eq!(told[1..], ["Alarm t=9 is above 8"]);
        assert_eq!(rule.history()[1].facts.start, rule.now);
        rule.send("9");
        assert_eq!(rule.told(), ["Recovery its clock is right again"]);
    }
}

#[test]
fn readings_of_long_ago_give_one_summary_and_no_alarm_about_the_clock() {
    for has_newer in [false, true] {
        let mut rule = Rule::new(fridge());
        if has_newer {
            rule.send("5");
        }
        for number in 0..3_000 {
            rule.send_at(
                START - 400 * DAY + number * 10_000,
                if number % 72 < 2 { "9" } else { "5" },
            );
            if number % 500 == 499 {
                rule.pass(20_000);
            }
        }
        rule.pass(10 * MINUTE);
        let told = rule.told();
        assert!(told.len() == 1 && told[0].contains("more than a day late"), "{told:?}");
        assert_eq!(rule.history()[0].facts.cause, AlarmCause::Backlog);
    }
}

#[test]
fn a_backlog_that_ends_beyond_the_limit_raises_its_alarm() {
    let mut rule = Rule::new(fridge());
    (0..5).for_each(|hour| rule.send_at(START - 3 * DAY + hour * 60 * MINUTE, "9"));
    rule.pass(MINUTE);
    assert_eq!(rule.told(), ["Alarm t=9 is above 8"]);
}

#[test]
fn an_edit_keeps_the_incidents_that_the_rule_still_checks() {
    let mut rule = Rule::new(Rules { silence_ms: Some(MINUTE), ..fridge() });
    rule.send("9");
    rule.pass(2 * MINUTE);
    assert_eq!(rule.told().len(), 2);
    rule.edit(Rules { above: Some(7.0), ..Rules::default() }, (START, "9"));
    rule.pass(10 * MINUTE);
    assert_eq!(rule.told(), [""; 0]);
    let endings = Vec::from_iter(rule.history().iter().map(|it| it.facts.ending));
    assert_eq!(endings, [None, Some(Ending::RuleChanged)]);
    rule.edit(Rules { above: Some(10.0), ..Rules::default() }, (START, "9"));
    rule.pass(6 * MINUTE);
    assert_eq!(rule.told(), ["Recovery t=9 is no longer above 10"]);
}

#[test]
fn an_edit_keeps_the_time_that_has_counted_towards_an_alarm() {
    let mut rule = Rule::new(Rules { raise_after_ms: 60 * MINUTE, ..fridge() });
    rule.send("9");
    rule.pass(20 * MINUTE);
    rule.edit(Rules { raise_after_ms: 30 * MINUTE, ..fridge() }, (START, "9"));
    rule.pass(11 * MINUTE);
    assert_eq!(rule.told(), ["Alarm t=9 is above 8"]);
}

struct Erasure(u64);

impl Erasures for Erasure {
    fn contains(&self, _: &str, time: u64) -> bool {
        time <= self.0
    }

    fn can_contain(&self, _: &str) -> bool {
        true
    }
}

#[test]
fn an_erasure_reaches_the_peak_and_then_the_tags() {
    let mut rule = Rule::new(fridge());
    for payload in ["air,person=Secret t=77.25", "air,person=Secret t=9"] {
        rule.send(payload);
        rule.pass(MINUTE);
    }
    for (until, text, open) in [(START, "77.25", 1), (rule.now, "Secret", 0)] {
        assert!(serde_json::json!(rule).to_string().contains(text));
        rule.change(Ending::Erased, |monitor| _ = monitor.erase(&Erasure(until)));
        rule.log.erase(&Erasure(until));
        assert!(!serde_json::json!(rule).to_string().contains(text));
        assert_eq!(rule.incidents.open().count(), open);
    }
}

proptest! {
    /// Values, pauses, acknowledgements and restarts in any order.
    #[test]
    fn each_excursion_is_one_incident(steps in prop::collection::vec((0..12_i32, 0..6_u8), 1..40)) {
        let mut rule = Rule::new(Rules { below: None, recover_after_ms: 0, ..fridge() });
        rule.remind_ms = Some(3_000);
        let mut excursions: Vec<(u64, Option<u64>)> = Vec::new();
        for (value, deed) in steps {
            match (excursions.last_mut(), value > 8) {
                (Some((_, end @ None)), false) => *end = Some(rule.now),
                (None | Some((_, Some(_))), true) => excursions.push((rule.now, None)),
                _ => {}
            }
            rule.send(&value.to_string());
            match deed {
                0 => rule.restart(),
                1 => rule.acknowledge(),
                2 => rule.incidents.paused_until = Some(rule.now + 5_000),
                _ => {}
            }
            rule.pass(2_000);
        }
        let incidents = rule.history().into_iter().map(|it| (it.facts.start, it.facts.end));
        prop_assert_eq!(Vec::from_iter(incidents), excursions);
        let events = rule.sent.iter().filter(|it| it.reminder == 0).map(|it| it.report.event);
        for (event, expected) in events.zip([Event::Alarm, Event::Recovery].into_iter().cycle()) {
            prop_assert_eq!(event, expected);
        }
    }
}
