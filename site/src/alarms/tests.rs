//! Tests of the rules of a site in virtual time, and of their file.

mod defaults;

use serde_json::{Value, json};
use weft_api::content::decode;
use weft_sdk::ContentType;
use weft_watch::{Sample, incidents::Acknowledgement};

use super::{
    outbox::ENTRIES_MAX,
    receivers::Purpose,
    state::{CHECKS_MAX, State},
    *,
};
use crate::Folder;

const START: u64 = 1_800_000_000_000;
const HOUR: u64 = 3_600_000;

/// A site whose streams are private, except those below `public/`.
struct VirtualSite {
    state: State,
    now: u64,
    has_commits: bool,
    queue_problem: Option<String>,
}

fn hook(name: &str) -> Receiver {
    Receiver::Slack { url: format!("http://127.0.0.1:9/{name}") }
}

fn mail(to: &str, server: &str) -> Value {
    json!({ "kind": "email", "to": to, "server": server, "user": "u", "password": "SECRET" })
}

fn new_rule(name: &str, stream: &str, when: &Value) -> NewRule {
    let rule = json!({ "name": name, "stream": stream, "when": when });
    serde_json::from_value(json!({ "rule": rule, "receivers": [hook("a"), hook("b")] })).unwrap()
}

impl VirtualSite {
    fn new(when: &Value) -> Self {
        let state = State::new(START);
        let mut site = Self { state, now: START, has_commits: true, queue_problem: None };
        site.add(new_rule("m", "#", when));
        site
    }

    fn add(&mut self, new: NewRule) {
        let name = new.rule.name.clone();
        self.state.admit(&new.rule, new.replace, Positions::default()).unwrap();
        self.state.edit(&name, new.into(), |_| true).unwrap();
    }

    fn send(&mut self, stream: &str, payload: &str) {
        let arrived = (!stream.starts_with("public/")).then_some(self.now);
        let decoded = || decode(stream, ContentType::TEXT, payload.as_bytes(), self.now);
        self.state.handle_message(stream, arrived, decoded);
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += 1_000;
            if self.has_commits {
                self.state.health.handle_commit(self.now);
            }
            self.state.handle_tick(self.now, self.queue_problem.clone());
        }
    }

    /// Delivers all reports for a receiver. Returns the values of `members` for each one.
    fn receive(&mut self, receiver: &str, members: &[&str]) -> Vec<String> {
        let receiver = match receiver.strip_prefix('@') {
            Some(name) => Receiver::Named { name: name.to_owned() },
            None => hook(receiver),
        };
        let outboxes = &mut self.state.outboxes;
        outboxes.released = outboxes.reported;
        let mut texts = Vec::new();
        while let entries @ [entry] = outboxes.oldest(&receiver, 1).as_slice() {
            let data = entry.content().data;
            let values = members.iter().filter_map(|member| data.get(member)).map(Value::to_string);
            texts.push(Vec::from_iter(values).join(" ").replace('"', ""));
            outboxes.handle_attempt(&receiver, entries, None);
        }
        texts
    }

    /// Takes the steps of incidents that wait for the journal.
    fn steps(&mut self) -> Vec<String> {
        let waiting = self.state.log.waiting();
        let steps = waiting.map(|it| format!("{} {}", it.action.name(), it.facts.cause)).collect();
        self.state.log.confirm(u64::MAX);
        steps
    }

    fn reports(&mut self) -> Vec<String> {
        self.receive("a", &["event", "kind", "stream"])
    }
}

#[test]
fn a_standstill_is_one_alarm_and_stops_only_the_silence_of_public_sensors() {
    let when = json!({ "above": 0, "raise_after_ms": 60_000, "silence_ms": 120_000 });
    let mut site = VirtualSite::new(&when);
    site.send("public/t", "-1");
    site.has_commits = false;
    site.send("freezer/t", "5");
    site.pass(3_600);
    let expected = ["alarm limit freezer/t", "alarm silence freezer/t", "alarm standstill"];
    assert_eq!(site.reports(), expected);
    site.has_commits = true;
    site.pass(100);
    assert_eq!(site.reports(), ["recovery standstill"]);
    site.pass(10);
    assert_eq!(site.reports(), ["alarm silence public/t"]);
}

#[test]
fn a_stop_or_a_step_of_the_clock_is_no_silence_and_hides_no_value() {
    for later in [START + HOUR, START - HOUR] {
        let mut site = VirtualSite::new(&json!({ "is": ["open"], "silence_ms": 60_000 }));
        site.send("door/state", "closed");
        site.state = serde_json::from_value(json!(site.state)).unwrap();
        site.now = later;
        site.pass(50);
        site.send("door/state", "open");
        site.pass(60);
        assert_eq!(site.reports(), ["alarm state door/state"]);
        site.pass(1);
        assert_eq!(site.reports(), ["alarm silence door/state"]);
    }
}

#[test]
fn a_queue_that_flaps_is_one_alarm() {
    let mut site = VirtualSite::new(&json!({ "above": 0 }));
    for minute in 0..10 {
        site.queue_problem = (minute % 2 == 0).then(|| "full".to_owned());
        site.pass(60);
    }
    assert_eq!(site.reports(), ["alarm queue"]);
    site.pass(300);
    assert_eq!(site.reports(), ["recovery queue"]);
}

#[test]
fn a_feed_that_keeps_failing_is_an_alarm_and_a_warning() {
    let mut site = VirtualSite::new(&json!({ "above": 0 }));
    for (pause, expected) in [(100, &[][..]), (30, &["alarm feed"])] {
        for _ in 0..10 {
            site.state.health.handle_feed_failure("bad block");
            site.pass(pause);
        }
        assert_eq!(site.reports(), expected);
        assert_eq!(site.state.warnings().len(), expected.len());
    }
    site.pass(60);
    assert_eq!(site.reports(), ["recovery feed"]);
    assert!(site.state.warnings().is_empty());
}

#[test]
fn endless_series_fill_only_the_rules_that_match_them() {
    let when = json!({ "above": 0, "below": -9, "is": ["x"], "silence_ms": HOUR });
    let mut site = VirtualSite::new(&when);
    (1..50).for_each(|number| site.add(new_rule(&format!("r{number}"), "hall/#", &when)));
    site.add(new_rule("thaw", "freezer/t", &when));
    (0..CHECKS_MAX / (50 * 4)).for_each(|sensor| site.send(&format!("hall/{sensor}"), "-1"));
    site.pass(1);
    site.send("freezer/t", "1");
    assert_eq!(site.receive("a", &["rule", "kind"]), ["m overflow", "thaw limit"]);
}

#[test]
fn a_receiver_that_is_down_delays_no_other_and_learns_of_dropped_reports() {
    let mut site = VirtualSite::new(&json!({ "above": 0 }));
    for sensor in 0..ENTRIES_MAX + 5 {
        site.send(&format!("hall/{sensor}"), "1");
        assert!(site.state.outboxes.oldest(&hook("a"), 1).is_empty(), "not stored yet");
        assert_eq!(site.reports(), [format!("alarm limit hall/{sensor}")]);
    }
    let late = site.receive("b", &["kind", "count", "stream"]);
    assert_eq!(late.len(), ENTRIES_MAX);
    assert_eq!(late[..2], ["dropped 6", "limit hall/6"]);
}

#[test]
fn a_reading_reaches_exactly_the_present_rules_of_its_stream() {
    let when = json!({ "above": 0 });
    let mut site = VirtualSite::new(&when);
    site.send("hall/t", "1");
    for (name, stream) in [("a", "hall/+"), ("b", "hall/t/#"), ("c", "hall/tt"), ("z", "*/t")] {
        site.add(new_rule(name, stream, &when));
    }
    site.state.remove("m").unwrap();
    site.send("hall/t", "1");
    assert_eq!(site.receive("a", &["rule"]), ["a", "b", "z"]);
    site.state.handle_message("yard/h", None, || panic!("no rule needs this reading"));
}

#[test]
fn a_rule_shows_a_stream_that_it_misses_for_its_shortened_name() {
    let when = json!({ "above": 0 });
    let mut site = VirtualSite::new(&when);
    for (pattern, is_shown) in
        [("z/cellar/+/t", true), ("z/+/pump/#", true), ("z/attic/#", false), ("z/+/+/t", false)]
    {
        site.add(NewRule { replace: true, ..new_rule("m", pattern, &when) });
        site.send("z/cel~f0c513d3a111/~/t", "1");
        let problems = site.state.listed(&site.state.rules()[0]).problems;
        assert_eq!(problems.concat().contains("shortened"), is_shown, "{pattern}");
    }
}

#[test]
fn refused_reports_keep_their_warning_and_move_to_a_corrected_receiver() {
    let when = json!({ "above": 0 });
    let mut site = VirtualSite::new(&when);
    site.send("hall/t", "1");
    site.state.outboxes.handle_attempt(&hook("a"), &[], Some("refused"));
    site.state.outboxes.handle_attempt(&hook("a"), &[], None);
    assert_eq!(site.state.outboxes.warnings().count(), 1);

    let receivers = Some(vec![hook("b"), hook("corrected")]);
    site.add(NewRule { receivers, replace: true, ..new_rule("m", "#", &when) });
    for receiver in ["b", "corrected"] {
        assert_eq!(site.receive(receiver, &["stream"]), ["hall/t"]);
    }
}

#[test]
fn no_name_or_refusal_of_a_receiver_has_its_secret() {
    for (receiver, is_valid) in [
        (json!({ "kind": "ntfy", "url": "http://u:SECRET@127.0.0.1/SECRET?a=@SECRET" }), true),
        (json!({ "kind": "ntfy", "url": "HTTP://u:SECRET@example.org/topic" }), false),
        (json!({ "kind": "slack", "url": "127.0.0.1/SECRET" }), false),
        (json!({ "kind": "webhook", "url": "http://127.0.0.1", "secret": "SECRET" }), false),
        (mail("a@example.org", "smtps://[::1]:2465"), true),
        (mail("a@example.org", "smtp://u:SECRET@127.0.0.1"), false),
        (mail("a@example.org", "smtp://127.0.0.1:99999"), false),
        (mail("a@example.org", "smtp+plain://127.0.0.1"), false),
        (mail("a@example.org>\r\nDATA", "smtp://127.0.0.1"), false),
    ] {
        let parsed: Receiver = serde_json::from_value(receiver.clone()).unwrap();
        let refusal = parsed.open().err();
        assert_eq!(refusal.is_none(), is_valid, "{receiver}: {refusal:?}");
        assert!(!refusal.unwrap_or_else(|| parsed.name()).contains("SECRET"), "{receiver}");
    }
}

#[tokio::test]
async fn the_sample_opens_whole_and_a_failed_write_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let folder = Folder::at(dir.path()).unwrap();
    let sample = std::fs::read_to_string("../testing/compat/files/alarms.json").unwrap();
    std::fs::write(folder.alarms(), &sample).unwrap();
    let store = AlarmStore::open(&folder).unwrap();
    let parsed: State = serde_json::from_str(&sample).unwrap();
    assert_eq!(json!(parsed), serde_json::from_str::<Value>(&sample).unwrap());
    let opened = json!(*store.state());

    std::fs::remove_file(folder.alarms()).unwrap();
    std::fs::create_dir(folder.alarms()).unwrap();
    store.change(|state| state.remove("thaw")).await.unwrap_err();
    assert_eq!(json!(*store.state()), opened);
}

/// The erasure of `since..until` in all streams of the device `office`.
struct Erasure(std::ops::Range<u64>);

impl weft_watch::Erasures for Erasure {
    fn contains(&self, stream: &str, time: u64) -> bool {
        self.can_contain(stream) && self.0.contains(&time)
    }

    fn can_contain(&self, series: &str) -> bool {
        series.starts_with("office/")
    }
}

#[test]
fn an_erasure_leaves_no_tag_or_value_of_its_readings_and_keeps_the_other_alarms() {
    let mut site = VirtualSite::new(&json!({ "above": 1000, "silence_ms": 20_000 }));
    let late = json!({ "above": 1000, "raise_after_ms": HOUR });
    site.add(new_rule("pending", "#", &late));
    site.add(new_rule("state", "#", &json!({ "is": ["Secret"] })));
    site.send("office/air", "air,person=Earlier co2=1500");
    site.pass(10);
    let since = site.now;
    for stream in ["office/air", "hall/air"] {
        let person = if stream == "hall/air" { "Other" } else { "Secret" };
        site.send(stream, &format!("air,person={person} co2=1{}", person.len() * 111));
    }
    site.send("office/air", "air,person=SecretWord co2=\"Secret\"");
    site.pass(30);
    let stored = |site: &VirtualSite| serde_json::to_string(&site.state).unwrap();
    assert!(stored(&site).contains("SecretWord") && stored(&site).contains("1666.0"));
    for definition in site.state.unstarted() {
        site.state.start(&definition, Vec::new());
    }
    site.state.erase(&Erasure(since..since + 1));
    let text = stored(&site).replace("[\"Secret\"]", "the rule");
    assert!(!text.contains("Secret") && !text.contains("1666.0"), "{text}");
    let open = site.state.listed(site.state.rule("m").unwrap()).open;
    assert_eq!(open.len(), 4, "limit and silence of Earlier and of Other: {open:?}");
    assert!(site.state.unstarted().iter().any(|rule| rule.name == "m"));
}

#[test]
fn a_failed_backup_is_one_alarm_until_a_backup_succeeds() {
    use crate::backup::BackupHealth::{Fine, Pending, Problem};

    let mut site = VirtualSite::new(&json!({ "above": 1 }));
    let failed = || Problem("full".to_owned());
    for health in [Fine, Pending, failed(), Pending, failed(), Fine, Fine] {
        site.state.handle_backups(site.now, health);
        site.state = serde_json::from_str(&serde_json::to_string(&site.state).unwrap()).unwrap();
    }
    let stored = serde_json::to_value(&site.state.outboxes).unwrap();
    let entries = stored[0]["entries"].as_array().unwrap().iter();
    let events = Vec::from_iter(entries.map(|entry| entry["report"]["event"].clone()));
    assert_eq!(events, ["alarm", "recovery"]);
}

#[test]
fn a_full_disk_is_one_incident_whatever_it_stops() {
    use crate::disk::Shortage::{Filling, NotRecording};

    let mut site = VirtualSite::new(&json!({ "above": 8 }));
    let mut now = START;
    for found in [Some(Filling), Some(Filling), Some(NotRecording), Some(Filling), None] {
        if let Some(report) = site.state.health.check_disk(now, found.map(|it| (it, "x".into()))) {
            site.state.report_to_all(report);
        }
        if found != Some(NotRecording) {
            continue;
        }
        for _ in 0..600 {
            now += 1_000;
            site.state.health.handle_feed_failure("the store stopped");
            site.state.handle_tick(now, Some("disk full".to_owned()));
        }
    }
    let reports = site.receive("b", &["event", "subject"]);
    assert_eq!(reports, ["alarm disk", "alarm disk", "notice disk", "recovery disk"]);
}

#[test]
fn each_problem_of_a_device_is_reported_once_and_ends() {
    let mut site = VirtualSite::new(&json!({ "above": 8 }));
    let problem = |device: &str, subject| {
        let text = format!("{device} has a problem; repair it");
        weft_gateway::device::DeviceProblem { device: device.to_owned(), subject, text }
    };
    for (passed_ms, problems) in [
        (0, vec![problem("a", "quota")]),
        (1_000, vec![problem("a", "quota"), problem("b", "time")]),
        // After a restart.
        (60_000, vec![]),
        (HOUR / 2, vec![problem("b", "time")]),
        (HOUR + 2_000, vec![problem("b", "time")]),
    ] {
        site.state.handle_devices(START + passed_ms, problems);
    }
    let reports = site.receive("b", &["event", "kind", "device", "subject"]).join("\n");
    let expected = "alarm device a quota\nalarm device b time\nrecovery device a quota";
    assert_eq!(reports, expected);
}

#[test]
fn the_open_alarms_of_a_release_become_incidents_without_a_message_and_can_end() {
    let sample = std::fs::read_to_string("../testing/compat/files/alarms.json").unwrap();
    let mut site = VirtualSite::new(&json!({ "above": 0 }));
    site.state = serde_json::from_str(&sample).unwrap();
    let outboxes = json!(site.state.outboxes);
    for _ in 0..2 {
        site.state.resume(START);
        site.state = serde_json::from_value(json!(site.state)).unwrap();
    }
    assert_eq!(json!(site.state.outboxes), outboxes);
    assert_eq!(site.steps(), ["opened above", "opened silence"]);
    site.send("home/freezer", r#"{"t":-20}"#);
    assert_eq!(site.steps(), ["closed silence", "closed above"]);
}

#[test]
fn the_samples_with_incidents_and_with_words_open_whole() {
    for name in ["alarms-incidents.json", "alarms-words.json", "alarms-defaults.json"] {
        let sample = std::fs::read_to_string(format!("../testing/compat/files/{name}")).unwrap();
        let mut state: State = serde_json::from_str(&sample).unwrap();
        state.resume(START);
        assert_eq!(json!(state), serde_json::from_str::<Value>(&sample).unwrap(), "{name}");
    }
}

#[test]
fn reminders_also_reach_the_second_receiver_until_the_acknowledgement() {
    let mut site = VirtualSite::new(&json!({ "above": 0, "recover_after_ms": 0 }));
    let second = Receiver::Named { name: "boss".to_owned() };
    let reminders = Some(ListedReminders { every_ms: 60_000, to: vec!["boss".to_owned()] });
    site.state.edit("m", RuleChange { reminders, ..RuleChange::default() }, |_| true).unwrap();
    let waiting = |site: &VirtualSite| site.state.outboxes.listed(&second).unwrap().waiting;
    site.send("hall/t", "1");
    site.pass(59);
    assert_eq!(waiting(&site), 0);
    site.pass(200);
    assert_eq!(waiting(&site), 1, "a newer reminder replaces one that waits");
    assert_eq!(site.receive("a", &["event", "reminder"]), ["alarm", "alarm 4"]);

    let id = site.state.log.last_id();
    let statement = Acknowledgement { time: site.now, by: "night".to_owned(), note: None };
    assert!(!site.state.acknowledge(id + 1, &statement, None));
    assert!(site.state.acknowledge(id, &statement, None));
    site.pass(600);
    assert_eq!((waiting(&site), site.reports().len()), (0, 0));
    site.send("hall/t", "-1");
    assert_eq!(waiting(&site), 1);
    assert_eq!(site.steps(), ["opened above", "acknowledged above", "closed above"]);
}

#[test]
fn a_forgotten_sensor_stays_away_from_each_rule_until_it_sends_again() {
    let when = json!({ "silence_ms": 10_000 });
    let mut site = VirtualSite::new(&when);
    let old = "air,id=111 t=1";
    for payload in [old, "air,id=222 t=1"] {
        site.send("radio/air", payload);
    }
    site.pass(20);
    assert_eq!(site.reports().len(), 2);
    let filter = parse_filter("radio/air").unwrap();
    for (by, count) in [("night", 1), ("day", 0)] {
        let entry = Entry { by: Some(by.to_owned()), ..Entry::default() };
        assert_eq!(site.state.forget(&filter, &"id=111".parse().unwrap(), entry).len(), count);
    }
    let stored: State = serde_json::from_value(json!(site.state)).unwrap();
    assert_eq!(Vec::from_iter(stored.unsent.iter().map(|it| it.by.as_deref())), [Some("night")]);

    site.add(new_rule("later", "#", &when));
    let stored = decode("radio/air", ContentType::TEXT, old.as_bytes(), START);
    for rule in site.state.unstarted() {
        let series = stored[0].series();
        let sample = Sample::new("radio/air", START, &series, &rule.selector(), &rule.when);
        site.state.start(&rule, Vec::from_iter(sample));
    }
    site.pass(20);
    assert_eq!(site.state.open_incidents().count(), 1);
    site.send("radio/air", old);
    site.pass(20);
    assert_eq!(site.state.open_incidents().count(), 3);
}

#[test]
fn a_problem_of_the_site_is_an_incident_and_chosen_pruning_is_one_notice() {
    use crate::backup::BackupHealth::{Fine, Pending, Problem};

    let mut site = VirtualSite::new(&json!({ "above": 1 }));
    for health in [Fine, Problem("full".to_owned()), Pending, Problem("fuller".to_owned()), Fine] {
        site.state.handle_problem(site.now, "disk", health);
        site.state.handle_pruning(site.now, Some("after 30 days".to_owned()));
    }
    let reports = site.receive("a", &["event", "subject"]);
    assert_eq!(reports, ["notice pruning", "alarm disk", "recovery disk"]);
    assert_eq!(site.steps(), ["opened site", "closed site"]);
}

#[test]
fn the_problems_of_a_group_begin_and_end_one_by_one() {
    let mut site = VirtualSite::new(&json!({ "above": 1 }));
    let problem = || crate::backup::BackupHealth::Problem("failed".to_owned());
    site.state.handle_problem(site.now, "disk", problem());
    for subjects in [&["job a"][..], &["job a", "job b"], &["job b"]] {
        let subjects = subjects.iter().map(|it| ((*it).to_owned(), problem())).collect();
        site.state.handle_problems(site.now, "job ", subjects);
    }
    let reports = site.receive("a", &["event", "subject"]);
    assert_eq!(reports, ["alarm disk", "alarm job a", "alarm job b", "recovery job a"]);
}

#[test]
fn the_cause_of_a_problem_reaches_the_receivers_but_not_the_journal() {
    let mut site = VirtualSite::new(&json!({ "above": 1 }));
    let cause = || "550 qa@example.org".to_owned();
    for finding in [
        Finding::Queue { cause: cause() },
        Finding::Backup { cause: cause() },
        Finding::Device { device: "hall".to_owned(), subject: "format".to_owned(), cause: cause() },
        Finding::Site { subject: "time stamps".to_owned(), cause: cause() },
    ] {
        site.state.report_to_all(Report { event: Event::Alarm, time: START, finding });
    }
    assert_eq!(site.receive("a", &["cause"]), vec![cause(); 4]);
    assert!(!json!(site.state.log).to_string().contains("example.org"));
    assert_eq!(site.steps().len(), 4);
}
