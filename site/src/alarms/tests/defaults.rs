//! Tests of rules without optional arguments: whom they reach, and which absences they report.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::{alarms::awaited::Expected, backup::BackupHealth};

const MINUTE: u64 = 60_000;

fn bare_rule(name: &str, stream: &str) -> NewRule {
    let rule = json!({ "name": name, "stream": stream, "when": { "above": 0 } });
    serde_json::from_value(json!({ "rule": rule })).unwrap()
}

fn named(name: &str) -> Receiver {
    Receiver::Named { name: name.to_owned() }
}

fn silent(devices: impl IntoIterator<Item = String>) -> BTreeMap<String, Expected> {
    devices.into_iter().map(|name| (name.clone(), Expected::device(&name, 100_000))).collect()
}

impl VirtualSite {
    /// Has the receiver `phone`, the receiver `auditor` of a schedule, and no rule.
    fn with_receivers() -> Self {
        let mut site =
            Self { state: State::new(START), now: START, has_commits: true, queue_problem: None };
        site.set_receivers(&["phone"]);
        site
    }

    fn set_receivers(&mut self, names: &[&str]) {
        let general = names.iter().map(|name| ((*name).to_owned(), Purpose::Alarms));
        self.state.set_named(general.chain([("auditor".to_owned(), Purpose::Reports)]).collect());
    }

    fn restart(&mut self) {
        self.state = serde_json::from_value(json!(self.state)).unwrap();
        self.state.resume(self.now);
        self.state.upgrade();
        self.state.outboxes.run = self.state.log.recorded().to_string();
    }

    /// Looks for overdue sensors, each of which has this patience.
    fn look(&mut self, patience_ms: Option<u64>) {
        self.state.set_patience(|_, _| patience_ms);
        self.state.summarise_upgrade();
        self.pass(1);
    }
}

proptest! {
    /// Each step changes the receivers or the rule, and is followed by a thaw and a problem.
    #[test]
    fn each_report_reaches_exactly_its_audience(steps in prop::collection::vec(0..7_u8, 1..12)) {
        let mut site = VirtualSite::with_receivers();
        site.add(bare_rule("thaw", "#"));
        let mut general = vec!["phone"];
        let mut chosen: Option<Vec<&str>> = None;
        for (number, step) in steps.into_iter().enumerate() {
            let mut new = NewRule { replace: true, ..bare_rule("thaw", "#") };
            match step {
                0 => general = vec!["phone", "later"],
                1 => (new.receivers, chosen) = (Some(vec![named("phone")]), Some(vec!["phone"])),
                2 => {
                    new.receivers = Some(vec![named("auditor")]);
                    chosen = Some(vec!["auditor"]);
                }
                3 => (new.receivers, chosen) = (Some(Vec::new()), None),
                4 => (new.quiet, chosen) = (true, Some(Vec::new())),
                5 => site.restart(),
                _ => {}
            }
            site.set_receivers(&general);
            site.add(new);
            site.send(&format!("freezer/{number}"), "1");
            let problem = BackupHealth::Problem("full".to_owned());
            site.state.handle_problem(site.now, &format!("disk {number}"), problem);
            for name in ["phone", "later", "auditor"] {
                let got = site.receive(&format!("@{name}"), &["event", "kind"]);
                let is_chosen = chosen.as_ref().unwrap_or(&general).contains(&name);
                let count = |kind: &str| got.iter().filter(|it| *it == kind).count();
                prop_assert_eq!(count("alarm limit"), usize::from(is_chosen), "{}", name);
                let hears_site = is_chosen || general.contains(&name);
                prop_assert_eq!(count("alarm site"), usize::from(hears_site), "{}", name);
            }
        }
    }
}

#[test]
fn a_problem_of_the_site_needs_no_rule_and_outlasts_the_last_one() {
    let mut site = VirtualSite::with_receivers();
    site.state.handle_problem(site.now, "disk", BackupHealth::Problem("full".to_owned()));
    site.add(bare_rule("thaw", "#"));
    site.state.remove("thaw").unwrap();
    assert_eq!(site.steps(), ["opened site"]);
    site.state.handle_problem(site.now, "disk", BackupHealth::Fine);
    assert_eq!(site.receive("@phone", &["event", "subject"]), ["alarm disk", "recovery disk"]);
}

#[test]
fn a_later_receiver_hears_once_of_the_open_alarms() {
    let mut site = VirtualSite::with_receivers();
    site.add(bare_rule("thaw", "#"));
    site.send("freezer/t", "1");
    for _ in 0..2 {
        site.set_receivers(&["phone", "later"]);
        site.restart();
    }
    assert_eq!(site.receive("@later", &["event", "subject"]), ["notice open alarms"]);
    assert_eq!(site.receive("@phone", &["kind"]), ["limit"]);
}

#[test]
fn an_overdue_sensor_is_one_alarm_until_it_sends_or_gets_more_time() {
    let mut site = VirtualSite::with_receivers();
    site.add(bare_rule("thaw", "#"));
    site.send("freezer/t", "-1");
    site.pass(120);
    site.look(None);
    assert_eq!(site.receive("@phone", &["kind"]), [""; 0]);
    for _ in 0..2 {
        site.look(Some(MINUTE));
        site.restart();
        site.set_receivers(&["phone"]);
        site.add(NewRule { replace: true, ..bare_rule("thaw", "#") });
    }
    site.send("freezer/t", "-1");
    assert_eq!(site.receive("@phone", &["event", "kind"]), ["alarm silence", "recovery silence"]);
    site.pass(120);
    site.look(None);
    assert_eq!(site.steps(), ["opened silence", "closed silence"].repeat(2));
}

#[test]
fn an_upgrade_is_one_message_however_many_sensors_are_dead() {
    let mut site = VirtualSite::with_receivers();
    (0..100).for_each(|number| site.add(bare_rule(&format!("r{number}"), "#")));
    site.send("dead/a", "-1");
    site.send("dead/b", "-1");
    site.pass(120);
    site.send("alive/t", "-1");
    site.state.began = None;
    for _ in 0..2 {
        site.restart();
        site.set_receivers(&["phone", "unused"]);
        site.look(Some(MINUTE));
    }
    for receiver in ["@phone", "@unused"] {
        let [summary] = &site.receive(receiver, &["subject", "cause"])[..] else { panic!() };
        assert!(summary.starts_with("upgrade") && summary.contains("dead/a, dead/b;"), "{summary}");
    }
    assert_eq!(site.state.open_incidents().count(), 1);
    assert!(site.state.warnings().concat().contains("dead/a, dead/b;"));

    site.send("dead/a", "-1");
    site.state.forget(
        &parse_filter("dead/b").unwrap(),
        &weft_sdk::Tags::default(),
        Entry::default(),
    );
    site.look(Some(MINUTE));
    assert_eq!(site.receive("@phone", &["event", "subject"]), ["recovery upgrade"]);
    site.pass(61);
    assert_eq!(
        site.receive("@phone", &["stream"]).iter().filter(|it| *it == "dead/a").count(),
        100
    );
}

#[test]
fn a_device_that_never_sends_is_one_alarm_across_restarts() {
    let mut site = VirtualSite::with_receivers();
    let mut counts = Vec::new();
    for _ in 0..4 {
        site.state.await_first_readings(silent(["fridge".to_owned()]));
        counts.push(site.receive("@phone", &["subject"]).len());
        site.restart();
        site.pass(60);
    }
    assert_eq!(counts, [0, 0, 1, 0]);
    assert!(site.state.warnings().concat().contains("fridge has not sent"));
    site.state.await_first_readings(BTreeMap::new());
    assert_eq!(site.receive("@phone", &["event"]), ["recovery"]);
}

#[test]
fn the_end_of_a_login_ends_only_its_own_pauses() {
    let mut site = VirtualSite::with_receivers();
    for (rule, login) in [("a", Some("laptop")), ("b", Some("night")), ("c", None)] {
        site.add(bare_rule(rule, "#"));
        site.state.pause(rule, Some(START + HOUR), login.map(str::to_owned)).unwrap();
    }
    site.send("freezer/t", "1");
    site.restart();
    assert_eq!(site.state.end_pauses(&["laptop".to_owned()].into()), ["a"]);
    site.pass(1);
    assert_eq!(site.receive("@phone", &["rule"]), ["a"]);
}

#[test]
fn a_roll_out_of_many_devices_is_a_few_messages() {
    let mut site = VirtualSite::with_receivers();
    for installed in [0, 0].into_iter().chain(0..=300) {
        site.state.await_first_readings(silent((installed..300).map(|it| format!("d{it:03}"))));
        site.pass(60);
    }
    assert_eq!(site.receive("@phone", &["event"]).len(), 2 * 17);
}

#[test]
fn a_rule_that_never_sees_its_sensor_behind_a_bridge_says_so() {
    let mut site = VirtualSite::with_receivers();
    site.add(bare_rule("thaw", "hall/freezer"));
    for rule in site.state.unstarted() {
        site.state.start(&rule, Vec::new());
    }
    for _ in 0..2 {
        site.state.await_first_readings(BTreeMap::new());
        site.pass(3 * 3_600);
    }
    let expected = ["no_match", "site first reading of rule thaw"];
    assert_eq!(site.receive("@phone", &["kind", "subject"]), expected);
}

#[test]
fn only_a_batch_that_reaches_the_present_counts_and_only_until_readings_come_at_once() {
    let mut site = VirtualSite::with_receivers();
    site.add(bare_rule("thaw", "#"));
    let upload = |site: &mut VirtualSite, ages_h: &[u64]| {
        site.pass(3_600);
        for age_h in ages_h {
            let rows = decode("logger/t", ContentType::TEXT, b"-1", site.now - age_h * HOUR);
            site.state.handle_message("logger/t", Some(site.now), || rows);
        }
        site.state.quiet().next().unwrap().1.batch_ms.map(|ms| ms / HOUR)
    };
    assert_eq!(upload(&mut site, &[20, 19]), None);
    assert_eq!(upload(&mut site, &[6, 3, 0]), Some(6));
    assert_eq!(upload(&mut site, &[0, 3, 5]), Some(5));
    assert_eq!(upload(&mut site, &[0]), None);
}

#[test]
fn a_pause_keeps_its_length_when_a_wrong_clock_is_set_back() {
    let mut site = VirtualSite::with_receivers();
    site.add(bare_rule("thaw", "#"));
    site.state.now = START + 1_000 * HOUR;
    site.state.pause("thaw", Some(site.state.now + MINUTE), None).unwrap();
    site.pass(1);
    site.send("freezer/t", "1");
    site.pass(50);
    assert_eq!(site.receive("@phone", &["kind"]), [""; 0]);
    site.pass(20);
    assert_eq!(site.receive("@phone", &["kind"]), ["limit"]);
}

#[test]
fn a_thaw_before_a_start_far_ahead_is_an_alarm_and_its_incident_follows_the_correction() {
    let mut site = VirtualSite::with_receivers();
    site.add(bare_rule("thaw", "#"));
    site.pass(5);
    let thawed = site.now;
    let error = 400 * 24 * HOUR;
    site.now += error;
    site.state.resume(site.now);
    site.pass(1);
    let rows = decode("freezer/t", ContentType::TEXT, b"1", thawed);
    site.state.handle_earlier_message("freezer/t", site.now, || rows);
    site.pass(600);
    site.send("cellar/t", "1");
    site.pass(60);
    site.state.follow_doubt(site.now, true);
    assert_eq!(site.receive("@phone", &["event", "kind"]), ["alarm limit"; 2]);

    site.state.follow_doubt(site.now - error, false);
    let waiting = Vec::from_iter(site.state.log.waiting().map(|it| it.facts.start));
    assert_eq!(waiting, [thawed, thawed + 601_000]);
    let mut open = Vec::from_iter(site.state.open_incidents().map(|it| it.incident.facts.start));
    open.sort_unstable();
    assert_eq!(open, waiting);
    assert!(site.state.log.waiting().all(|it| it.time <= site.now - error));
    let peak = site.state.open_incidents().filter_map(|it| it.evidence()?.time).max();
    assert_eq!(peak, Some(thawed + 601_000));
}
