//! Tests of the delivery and its quota in virtual time, and of the texts that arrive.

use std::{
    cell::{Cell, RefCell},
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use futures_util::FutureExt as _;
use jiff::tz::TimeZone;
use proptest::prelude::*;
use serde_json::{Value, json};
use weft_watch::{
    Event, Finding, Report,
    webhook::{Format, Target},
};

use super::*;
use crate::{
    Folder,
    alarms::{
        message::Writer,
        outbox::{Audience, IncidentRef, Notification},
    },
    values::Descriptions,
};

/// 15 January 2027, 08:00 UTC.
const START: u64 = 1_800_000_000_000;
const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// The outboxes of a site, with a virtual clock.
struct VirtualSite {
    store: Arc<AlarmStore>,
    receivers: Vec<Receiver>,
    now: AtomicU64,
}

impl VirtualSite {
    fn new(receivers: Vec<Receiver>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = AlarmStore::open(&Folder::at(dir.path()).unwrap()).unwrap();
        store
            .state()
            .outboxes
            .keep(receivers.iter().map(|it| (it.clone(), Audience::Site)).collect());
        Self { store, receivers, now: START.into() }
    }

    fn now(&self) -> u64 {
        self.now.load(Relaxed)
    }

    fn post(&self, notification: Notification) {
        let outboxes = &mut self.store.state().outboxes;
        outboxes.post_to_all(notification);
        outboxes.released = outboxes.reported;
    }

    fn post_standstill(&self, event: Event, time: u64) {
        self.post(Notification::of_site(Report { event, time, finding: Finding::Standstill }));
    }

    /// Lets each receiver get what is due, and then `step_ms` pass.
    fn tick(&self, step_ms: u64, send: impl Fn(usize, Vec<Entry>) -> Result<(), FailedAttempt>) {
        for (index, receiver) in self.receivers.iter().enumerate() {
            let send = |entries| ready(send(index, entries));
            let now = || self.now();
            let service = receiver.service();
            let delivery = Delivery { store: &self.store, receiver, service, now: &now, send };
            delivery.run().now_or_never().unwrap();
        }
        self.now.fetch_add(step_ms, Relaxed);
    }

    fn is_done(&self) -> bool {
        self.store.state().outboxes.waiting().next().is_none()
    }

    fn restart(&self) {
        let outboxes = &mut self.store.state().outboxes;
        let run = format!("{}", self.now());
        *outboxes = serde_json::from_value(json!(outboxes)).unwrap();
        outboxes.run = run;
    }

    /// Delivers all reports to a receiver that refuses its first `outage` messages.
    fn deliver(&self, outage: u32, is_taken: impl Fn(&Entry) -> bool) -> Vec<Entry> {
        let attempts = Cell::new(0);
        let accepted = RefCell::new(Vec::new());
        let deadline = self.now() + 3 * DAY;
        while !self.is_done() {
            assert!(self.now() < deadline);
            self.tick(5 * MINUTE, |_, entries| {
                if attempts.replace(attempts.get() + 1) < outage || !entries.iter().all(&is_taken) {
                    let failed = FailedAttempt::new("refused".to_owned());
                    return Err(FailedAttempt { is_refusal: true, ..failed });
                }
                accepted.borrow_mut().extend(entries);
                Ok(())
            });
        }
        assert_eq!(self.store.warnings(), [""; 0]);
        accepted.take()
    }
}

fn mailbox() -> Receiver {
    let mailbox = json!({ "kind": "email", "to": "a@example.org", "server": "smtp://[::1]" });
    serde_json::from_value(mailbox).unwrap()
}

/// No test connects to it.
fn hook(kind: &str, url: &str) -> Receiver {
    serde_json::from_value(json!({ "kind": kind, "url": url })).unwrap()
}

fn writer() -> Writer {
    Writer {
        site: "acme".to_owned(),
        zone: TimeZone::get("Europe/Berlin").unwrap(),
        descriptions: Descriptions::default(),
        console_url: Some("https://acme.example.org/console".to_owned()),
    }
}

fn of_rule(rule: &str, report: Value) -> Notification {
    let report = serde_json::from_value(report).unwrap();
    Notification { rule: Some(rule.to_owned()), subject: "#".to_owned(), report, incident: None }
}

fn limit(rule: &str, event: Event, stream: &str, time: u64) -> Notification {
    let report = json!({
        "event": event, "time": time, "kind": "limit", "stream": stream, "tags": {},
        "field": "t", "value": -6.5, "side": "above", "limit": -15,
    });
    of_rule(rule, report)
}

fn silence(rule: &str, event: Event, stream: &str, time: u64) -> Notification {
    let report = json!({
        "event": event, "time": time, "kind": "silence", "stream": stream, "tags": {},
        "last_reading": time,
    });
    of_rule(rule, report)
}

fn entries_of(notifications: impl IntoIterator<Item = Notification>) -> Vec<Entry> {
    let mut outboxes = crate::alarms::outbox::Outboxes::default();
    notifications.into_iter().map(|it| outboxes.new_entry(it)).collect()
}

#[test]
fn each_alarm_arrives_in_order_or_has_a_notice_whenever_an_outage_ends() {
    for receiver in [mailbox(), hook("slack", ""), hook("webhook", "")] {
        let site = VirtualSite::new(vec![receiver]);
        for (refused_bits, outage) in (0..32).flat_map(|bits| (0..9).map(move |it| (bits, it))) {
            (0..5).for_each(|time| site.post_standstill(Event::Alarm, time));
            let is_acceptable = |time: &u64| refused_bits & (1_u32 << time) == 0;
            let time_of = |entry: &Entry| entry.report.time;
            let is_taken = |entry: &Entry| entry.is_notice() || is_acceptable(&time_of(entry));
            let accepted = site.deliver(outage, is_taken);

            let alarms = accepted.iter().filter(|entry| entry.is_alarm()).map(time_of);
            assert_eq!(Vec::from_iter(alarms), Vec::from_iter((0..5).filter(is_acceptable)));
            let mut times = Vec::from_iter(accepted.iter().map(time_of));
            times.dedup();
            assert_eq!(times, [0, 1, 2, 3, 4]);
        }
    }
}

#[test]
fn refused_notices_block_no_alarm() {
    let site = VirtualSite::new(vec![mailbox()]);
    (0..20).for_each(|time| site.post_standstill(Event::Notice, time));
    site.post_standstill(Event::Alarm, 20);
    assert_eq!(site.deliver(0, Entry::is_alarm).len(), 1);
}

#[test]
fn a_flood_stays_within_the_daily_quota_across_restarts_and_each_receiver_gets_its_turn() {
    let public = |topic: &str| hook("ntfy", &format!("https://ntfy.sh/{topic}"));
    for (receivers, quota) in [
        (vec![mailbox()], 383),
        (vec![public("a")], 239),
        (vec![public("a"), public("b"), public("c")], 241),
    ] {
        let site = VirtualSite::new(receivers);
        let sent = RefCell::new(vec![0; site.receivers.len()]);
        for minute in 0..1_440 {
            site.post(limit(&format!("r{}", minute % 100), Event::Alarm, "hall/t", site.now()));
            site.tick(MINUTE, |index, _| {
                sent.borrow_mut()[index] += 1;
                Ok(())
            });
            if minute % 60 == 59 {
                site.restart();
            }
        }
        let sent = sent.take();
        let total: usize = sent.iter().sum();
        assert!((quota - 5..=quota).contains(&total), "{sent:?}");
        assert!(sent.iter().all(|count| count * sent.len() * 10 > total * 9), "{sent:?}");
    }
}

#[test]
fn a_clock_that_steps_back_holds_no_message_up() {
    let site = VirtualSite::new(vec![hook("ntfy", "")]);
    for _ in 0..100 {
        site.post_standstill(Event::Notice, 0);
        site.tick(10_000, |_, _| Ok(()));
    }
    assert!(!site.is_done());
    site.now.store(START - DAY, Relaxed);
    site.tick(0, |_, _| Ok(()));
    assert!(site.is_done());
}

#[test]
fn each_service_gets_only_the_retries_that_it_allows() {
    for (kind, status, retry_after_s, attempts_in_an_hour) in [
        ("discord", 404, None, 1),
        ("discord", 401, None, 1),
        ("slack", 410, None, 1),
        ("webhook", 410, None, 1),
        ("slack", 404, None, 2),
        ("ntfy", 403, None, 2),
        ("ntfy", 429, None, 19),
        ("slack", 429, Some(900), 4),
        ("webhook", 503, Some(1_000_000), 1),
        ("webhook", 404, None, 20),
    ] {
        let site = VirtualSite::new(vec![hook(kind, "")]);
        let receiver = &site.receivers[0];
        site.post_standstill(Event::Alarm, 0);
        let attempts = Cell::new(0);
        for _ in 0..3_600 {
            site.tick(1_000, |_, _| {
                attempts.set(attempts.get() + 1);
                let failed = FailedAttempt::new(format!("HTTP {status}"));
                Err(receiver.classify(failed, status, retry_after_s.map(Duration::from_secs)))
            });
        }
        assert_eq!(attempts.get(), attempts_in_an_hour, "{kind} {status}");
        site.store.state().outboxes.resume(receiver);
        site.tick(0, |_, _| Ok(()));
        assert!(site.is_done(), "{kind} {status}");
    }
}

#[test]
fn a_message_leads_with_the_alarm_of_a_value_and_links_to_its_incident() {
    let incident = |reminder| Some(IncidentRef { id: "7".to_owned(), start: START, reminder });
    let thaw =
        || Notification { incident: incident(0), ..limit("thaw", Event::Alarm, "box", START) };
    let silent = |number| silence("quiet", Event::Alarm, &format!("r{number}"), START + HOUR);
    let back = silence("quiet", Event::Recovery, "r0", START);
    let entries = entries_of([back, thaw()].into_iter().chain((0..130).map(silent)));
    let message = writer().chat(&entries);
    assert_eq!(message.title.unwrap(), "[acme] ALARM thaw: box, and 131 more");
    assert_eq!(message.link.unwrap(), "https://acme.example.org/console#/incident/7");
    assert_eq!(
        message.lines[0],
        "ALARM box: t -6.5 is above -15 (Fri 15 Jan 09:00 CET, rule thaw)"
    );
    assert_eq!(
        message.lines[1],
        "ALARM r129 has been silent since Fri 15 Jan 10:00 CET (rule quiet)"
    );
    assert_eq!(message.lines[8], "Not shown: 123 alarms of silent sensors, 1 recovery");
    assert_eq!(writer().mail(&entries).text.matches(" rule ").count(), 2);

    let zone = TimeZone::fixed(jiff::tz::offset(2));
    assert!(Writer { zone, ..writer() }.chat(&entries).lines[0].contains("10:00 +02"));

    let reminder = entries_of([Notification { incident: incident(2), ..thaw() }]);
    let data = writer().webhook(&reminder[0]).data;
    assert_eq!(data["message"], "box: t=-6.5 is above -15");
    assert_eq!(json!([data["incident"], data["reminder"]]), json!(["7", 2]));
    let text = data["text"].as_str().unwrap();
    assert!(
        text.starts_with("REMINDER") && text.contains("not acknowledged since Fri 15"),
        "{text}"
    );
}

#[test]
fn a_rule_without_a_reading_is_a_notice_for_a_person() {
    for event in [Event::Alarm, Event::Recovery] {
        let report = json!({ "event": event, "time": START, "kind": "no_match" });
        let entries = entries_of([of_rule("warm", report)]);
        let message = writer().chat(&entries);
        assert!(!message.has_alarm);
        assert_eq!(message.title.unwrap(), "[acme] NOTICE warm");
    }
}

#[test]
fn a_quiet_rule_and_a_lasting_alarm_come_before_newer_noise() {
    let of_incident = |id: &str, rule, event| Notification {
        incident: Some(IncidentRef { id: id.to_owned(), start: START, reminder: 0 }),
        ..limit(rule, event, "box", START)
    };
    let entries = entries_of([
        of_incident("1", "leak", Event::Alarm),
        of_incident("2", "hall", Event::Recovery),
        of_incident("3", "hall", Event::Alarm),
        of_incident("4", "door", Event::Alarm),
        of_incident("4", "door", Event::Recovery),
    ]);
    let message = writer().chat(&entries);
    assert!(message.lines[0].ends_with("rule leak)"), "{:?}", message.lines);
    assert!(message.lines[2].ends_with("ended Fri 15 Jan 09:00 CET, rule door)"));
    assert!(message.link.unwrap().ends_with("#/alarms"));
}

/// Five power cuts in a day, with a thaw and a leak at any time after each of the first four.
#[derive(Debug)]
struct BadDay {
    /// The console makes one rule per sensor.
    has_rule_per_sensor: bool,
    /// Time over which the 130 sensors fall silent, or return.
    spread_ms: u64,
    /// The intervals of the rules that flap all day.
    flapping_ms: Vec<u64>,
    delays_ms: [u64; 8],
}

impl BadDay {
    /// Sorted by time.
    fn notifications(&self, start: u64) -> Vec<Notification> {
        let mut all = Vec::new();
        let cut_at = |cut: u64| start + cut * 4 * HOUR;
        for (cut, sensor) in (0..5).flat_map(|cut| (0..130).map(move |sensor| (cut, sensor))) {
            let stream = format!("hall/r{sensor}");
            let rule = if self.has_rule_per_sensor { format!("r{sensor}") } else { "all".into() };
            let time = cut_at(cut) + self.spread_ms * sensor / 130;
            all.push(silence(&rule, Event::Alarm, &stream, time));
            all.push(silence(&rule, Event::Recovery, &stream, time + HOUR));
        }
        for (rule, interval) in self.flapping_ms.iter().enumerate() {
            for turn in 0..DAY / interval {
                let time = start + turn * interval;
                all.push(limit(&format!("noisy{rule}"), Event::of(turn % 2 == 0), "door", time));
            }
        }
        for (number, delay) in (0..).zip(self.delays_ms) {
            let rule = if number % 2 == 0 { "thaw" } else { "leak" };
            let time = cut_at(number / 2) + delay;
            all.push(limit(rule, Event::Alarm, &format!("urgent{number}"), time));
            all.push(limit(rule, Event::Recovery, &format!("urgent{number}"), time + MINUTE));
        }
        all.sort_by_key(|it| it.report.time);
        all
    }
}

prop_compose! {
    fn bad_day()(
        has_rule_per_sensor in any::<bool>(),
        spread_ms in prop_oneof![Just(0), 0..HOUR],
        flapping_ms in prop::collection::vec(20_000..HOUR, 0..=3),
        delays_ms in prop::array::uniform8(prop_oneof![0..MINUTE, 0..4 * HOUR]),
    ) -> BadDay {
        BadDay { has_rule_per_sensor, spread_ms, flapping_ms, delays_ms }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_thaw_and_a_leak_arrive_within_a_minute_at_the_limits_of_ntfy(day in bad_day()) {
        let site = VirtualSite::new(vec![hook("ntfy", "")]);
        let notifications = day.notifications(START);
        let reported = notifications.len();
        let mut notifications = notifications.into_iter().peekable();
        let times = RefCell::new(Vec::new());
        let delivered = Cell::new(0);
        let urgent = Cell::new(0);
        while site.now() < START + DAY + HOUR {
            while let Some(due) = notifications.next_if(|it| it.report.time <= site.now()) {
                site.post(due);
            }
            site.tick(5_000, |_, entries| {
                times.borrow_mut().push(site.now());
                delivered.set(delivered.get() + entries.len());
                let text = writer().chat(&entries).lines.join("\n");
                for entry in &entries {
                    let waited_ms = site.now() - entry.report.time;
                    assert!(waited_ms <= 11 * MINUTE, "{entry:?}");
                    if entry.is_alarm() && matches!(entry.rule.as_deref(), Some("thaw" | "leak")) {
                        let stream = entry.content().data["stream"].as_str().unwrap().to_owned();
                        assert!(waited_ms <= MINUTE && text.contains(&format!("ALARM {stream}")));
                        urgent.set(urgent.get() + 1);
                    }
                }
                Ok(())
            });
        }
        prop_assert_eq!([delivered.get(), urgent.get()], [reported, 8]);
        let times = times.take();
        prop_assert!(times.windows(251).all(|it| it[250] - it[0] > DAY));
        prop_assert!(times.windows(2).all(|it| it[1] - it[0] >= 5_000));
    }

    #[test]
    fn each_message_fits_its_chat_and_stays_text(
        streams in prop::collection::vec("(<!here>|@all|`|&{1,900}|ü|\n){1,9}", 1..40),
    ) {
        let entries = entries_of(streams.iter().map(|it| limit("m", Event::Alarm, it, START)));
        let console_url = Some(format!("https://{}/console", "h".repeat(300)));
        let message = Writer { console_url, ..writer() }.chat(&entries);
        let body = |format| {
            let target = Target::new("http://127.0.0.1:9/t", format, Default::default(), None);
            target.unwrap().chat_body(&message)
        };
        let parsed = |format| serde_json::from_str::<Value>(&body(format)).unwrap();
        prop_assert!(body(Format::Ntfy).len() <= 4_096);
        let discord = parsed(Format::Discord)["content"].as_str().unwrap().to_owned();
        prop_assert!(discord.chars().count() <= 2_000);
        prop_assert_eq!(discord.matches('`').count(), 2 * (discord.lines().count() - 1));
        let slack = parsed(Format::Slack);
        let (_, blocks) = slack["blocks"].as_array().unwrap().split_last().unwrap();
        for text in blocks.iter().map(|block| block["text"]["text"].as_str().unwrap()) {
            prop_assert!(text.chars().count() <= 3_000 && !text.contains(['<', '>']));
        }
    }
}
