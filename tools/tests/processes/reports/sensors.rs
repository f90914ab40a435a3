//! Agreements on the JSON payloads of claimed sensors, which a gateway reports by itself.

use std::fs;

use serde_json::Value;
use weft_api::machine_time;
use weft_testing::WAIT;

use crate::{
    devices::{ACME, ANN, BOB},
    support::{Dev, http},
};

const COLD: &str = "cold-chain --min 0 --max 4 --pay 5000 --arrival-by 3d";

/// A sensor of Bob.
struct Sensor<'a> {
    dev: &'a Dev,
    name: &'a str,
    token: String,
}

impl<'a> Sensor<'a> {
    fn claim(dev: &'a Dev, name: &'a str, flags: &str) -> Self {
        Self { dev, name, token: dev.field(&format!("device new {name} {flags} {BOB}"), "token") }
    }

    fn post(&self, stream: &str, payload: &str) {
        let address = self.dev.gateway["http"].as_str().unwrap().trim_start_matches("http://");
        let path = format!("/up/{}/{stream}", self.name);
        WAIT.until(|| http(address, "POST", &path, &self.token, payload).unwrap().0 == 201);
    }

    /// Repeats a reading until the gateway has seen the start of the agreement.
    fn post_first(&self, id: &str, stream: &str, payload: &str) {
        WAIT.until(|| {
            self.post(stream, payload);
            tally(self.dev, id)["counted"].as_u64() > Some(0)
        });
    }
}

fn start(dev: &Dev, terms: &str, payee: &str) -> String {
    let id =
        dev.field(&format!("agree new {terms} --to {} {ANN}", dev.address(payee)), "agreement");
    dev.run(&format!("agree accept {id} --yes {payee}")).ok();
    id
}

fn show(dev: &Dev, id: &str) -> Value {
    dev.lines(&format!("agree show {}", &id[..8])).remove(0)
}

fn tally(dev: &Dev, id: &str) -> Value {
    show(dev, id)["readings"]["sources"][0].take()
}

#[test]
#[ignore = "long"]
fn only_the_accepted_field_of_a_sensor_decides() {
    let dev = Dev::start();
    let sensor = Sensor::claim(&dev, "box", "--claim");
    ship(&dev, &sensor);
    bill(&dev, &sensor);
    sort_backlog(&dev, &sensor);
    present_private(&dev);
    select_sensor(&dev, &sensor);
    change_tag(&dev, &sensor);
    stop_and_warn(&dev, &sensor);
    declare_tag(&dev);
}

/// Two meters that no common name tells apart are refused, until their member is a tag.
fn declare_tag(dev: &Dev) {
    let sensor = Sensor::claim(dev, "radio", "--claim");
    let post = |meter: u32, total: u32| {
        sensor.post("scm", &format!(r#"{{"Message":{{"ID":{meter},"Total":{total}}}}}"#));
    };
    for (meter, total) in [(11, 3100), (12, 3240), (11, 3110)] {
        post(meter, total);
    }
    WAIT.until(|| dev.run("export radio/scm --jsonl").out.lines().count() == 3);
    let terms = "metered --price 30 --rated 14 --deposit 900 --until 4d --sensor radio/scm \
                 --field Message.Total";
    for tag in ["", " --tag Message.ID=11"] {
        dev.run(&format!("agree new {terms}{tag} --to {} {ANN}", dev.address(BOB)))
            .fails(4, &["--tag-field Message.ID"]);
    }
    dev.run("device set radio --tag-field Message.ID").ok();
    WAIT.until(|| {
        post(11, 3110);
        dev.run("export radio/scm --jsonl --tag ID=11").out.contains("Total")
    });
    let id = start(dev, &format!("{terms} --tag ID=11"), BOB);
    WAIT.until(|| {
        post(11, 3110);
        tally(dev, &id)["counted"].as_u64() > Some(0)
    });
    post(12, 3245);
    post(11, 3111);
    WAIT.until(|| show(dev, &id)["parties"][0]["remaining"] == "870");
    assert_eq!(tally(dev, &id)["jumps"], 0);
}

/// A sensor whose tags change no longer counts, and is named.
fn change_tag(dev: &Dev, sensor: &Sensor<'_>) {
    let id = start(dev, &format!("{COLD} --sensor box/air --field temp --tag host=a"), BOB);
    sensor.post_first(&id, "air", r#"{"host":"a","temp":2}"#);
    sensor.post("air", r#"{"host":"b","temp":14.2}"#);
    WAIT.until(|| show(dev, &id)["alerts"][0]["kind"] == "new_sensor");
}

/// A mix is refused, and a supplier prepares the terms for one of its meters.
fn select_sensor(dev: &Dev, sensor: &Sensor<'_>) {
    for meter in ["flat-1", "flat-2"] {
        sensor.post("water", &format!(r#"{{"meter_id":"{meter}","total":41}}"#));
    }
    WAIT.until(|| dev.run("export box/water --jsonl").ok().contains("flat-2"));
    fs::write(dev.path("water"), dev.run("export box/water --jsonl").ok()).unwrap();
    let terms = "metered --price 400 --rated 2.5 --deposit 9000 --until 5d --field total";
    let differs = r#"meter_id is "flat-1" or "flat-2""#;
    dev.local(&format!("agree try {terms} --readings water")).fails(2, &[differs]);
    let one = dev.local(&format!("agree try {terms} --readings water --tag meter_id=flat-2"));
    assert!(one.code == 0 && one.err.contains("1 rows are not of the sensor"), "{one:?}");
    let new = format!("agree new {terms} --sensor box/water --to {}", dev.address(ANN));
    dev.run(&format!("{new} {BOB}")).fails(4, &[differs, "--tag meter_id=flat-1"]);
    dev.run(&format!("{new} --tag meter_id=flat-3 {BOB}")).fails(4, &["[meter_id=flat-2]"]);

    let before = [ANN, BOB].map(|key| dev.balance(key));
    let command = dev.field(&format!("{new} --tag meter_id=flat-2 --as supplier {BOB}"), "command");
    assert_eq!([ANN, BOB].map(|key| dev.balance(key)), before);
    let command = command.strip_prefix("weft ").unwrap();
    for (word, key) in [("cancel", ANN), ("decline", BOB)] {
        let proposed = dev.lines(&format!("{command} {ANN}")).remove(0);
        assert_eq!(proposed["parties"][0]["address"], dev.address(ANN));
        assert_eq!(proposed["payment"], "the customer pays the supplier from a deposit of 9,000");
        assert_eq!(proposed["sources"][0]["stream"], "box/water#{meter_id=flat-2}total");
        let id = proposed["agreement"].as_str().unwrap();
        assert!(dev.run(&format!("agree {word} {id} {key}")).ok().contains("returned   9,000"));
    }
}

/// The owner stops a report. The buyer sees the gap, the hidden reading and the disabled device.
fn stop_and_warn(dev: &Dev, sensor: &Sensor<'_>) {
    let id = start(dev, &format!("{COLD} --sensor box/cold --max-gap 2s"), BOB);
    dev.run(&format!("agree cancel {id} {ANN}")).fails(4, &["has started"]);
    sensor.post_first(&id, "cold", "3.9");
    dev.run("device report box/cold --stop").ok();
    sensor.post("cold", "14.2");
    let has = |kind: &str| {
        show(dev, &id)["alerts"].as_array().unwrap().iter().any(|it| it["kind"] == kind)
    };
    WAIT.until(|| ["unreported", "gap", "unknown_time", "limit_near"].into_iter().all(has));
    dev.run(&format!("device report box/cold {id}")).ok();
    sensor.post("cold", "2.2");
    WAIT.until(|| !has("limit_near"));
    dev.run(&format!("device off box {BOB}")).ok();
    assert!(has("disabled"));
    let notes = dev.run(&format!("agree say {id} arrived {ANN}")).err;
    assert!(
        notes.contains("2.2 Cel, measured") && notes.contains("the first being 14.2"),
        "{notes}"
    );
}

fn ship(dev: &Dev, sensor: &Sensor<'_>) {
    let terms = format!("{COLD} --sensor box/env --field temp");
    let [foreign, paid, refunded] = [ACME, BOB, BOB].map(|seller| start(dev, &terms, seller));
    sensor.post_first(&refunded, "env", r#"{"temp":3.1,"hum":61}"#);
    sensor.post("env", r#"{"battery":97}"#);
    WAIT.until(|| tally(dev, &paid)["ignored"]["the field is missing"] == 1);
    dev.run(&format!("agree new {terms}erature --to {} {ANN}", dev.address(BOB)))
        .fails(4, &["would never count", "battery, hum, temp"]);
    WAIT.until(|| tally(dev, &paid)["counted"] != 0);
    assert!(dev.run(&format!("agree say {paid} arrived {ANN}")).ok().contains("fulfilled"));
    sensor.post("env", r#"{"temp":14.2,"hum":61}"#);
    WAIT.until(|| show(dev, &refunded)["result"]["text"] == "violated");
    assert_eq!(tally(dev, &foreign)["counted"], 0, "the owner is no party");

    WAIT.until(|| dev.run("export box/env").ok().contains("14.2"));
    for format in ["", " --jsonl"] {
        fs::write(dev.path("trip"), dev.run(&format!("export box/env{format}")).ok()).unwrap();
        let trial = dev.local(&format!("agree try {COLD} --field temp --readings trip")).ok();
        assert!(trial.contains("violated   14.2 °C, limit 4.0 °C"), "{trial}");
    }
}

fn bill(dev: &Dev, sensor: &Sensor<'_>) {
    let stream = "shellyplus1pm-0123456789ab/status/switch:0";
    let terms = "metered --price 30 --unit kWh --rated 3.6 --deposit 5000 --until 30d";
    let id = start(dev, &format!("{terms} --sensor box/{stream} --field aenergy.total"), BOB);
    let payload = |total: u32| format!(r#"{{"apower":1840.5,"aenergy":{{"total":{total}}}}}"#);
    sensor.post_first(&id, stream, &payload(5_200));
    sensor.post(stream, &payload(900_000));
    WAIT.until(|| tally(dev, &id)["jumps"] == 1);
    sensor.post(stream, &payload(901_000));
    WAIT.until(|| show(dev, &id)["parties"][0]["remaining"] == "4970");
}

/// `cold-chain` needs the order of time, and one batch of the queue has at most 64 messages.
fn sort_backlog(dev: &Dev, sensor: &Sensor<'_>) {
    let id = start(dev, &format!("{COLD} --sensor box/log --field temp"), BOB);
    sensor.post_first(&id, "log", r#"{"temp":3.1}"#);
    let first_ms = machine_time().as_millis();
    let record = |number: u64| {
        let ms = first_ms + number;
        format!(r#"{{"n":"temp","t":{}.{:03},"v":2.5}}"#, ms / 1_000, ms % 1_000)
    };
    WAIT.until(|| machine_time().as_millis() > first_ms + 100);
    sensor.post("log", &format!("[{}]", Vec::from_iter((1..=100).rev().map(record)).join(",")));
    WAIT.until(|| tally(dev, &id)["counted"].as_u64() > Some(100));
    assert!(!tally(dev, &id)["ignored"].to_string().contains("newer"));

    sensor.post("log", &format!("[{}]", record(0)));
    WAIT.until(|| tally(dev, &id)["ignored"]["arrived after a newer reading"] == 1);
}

/// A field of a private stream is reported, and its whole readings are evidence.
fn present_private(dev: &Dev) {
    let sensor = Sensor::claim(dev, "safe", "--claim --private");
    let gateway = dev.address("--key weft-dev/gateway.key");
    let whole = start(dev, &format!("{COLD} --sensor {gateway}/safe/temp"), BOB);
    sensor.post("temp", r#"[{"n":"temp","u":"Cel","v":3.5}]"#);
    let read = || dev.run(&format!("grant read safe/temp --json {BOB}")).out;
    WAIT.until(|| read().contains("3.5"));
    fs::write(dev.path("chunks"), read()).unwrap();
    WAIT.until(|| tally(dev, &whole)["ignored"].to_string().contains("evidence"));
    let lines = dev.run(&format!("agree evidence {whole} --chunks chunks {BOB}")).ok();
    assert!(lines.contains("3.5") && !lines.contains("ignored"), "{lines}");
    let wrong = format!("{COLD} --sensor safe/temp --field hum --to {}", dev.address(ANN));
    dev.run(&format!("agree new {wrong} {BOB}")).fails(4, &["would never count", "[temp]"]);
    sensor.post_first(&start(dev, &format!("{COLD} --sensor safe/temp"), BOB), "temp", "3.6");
}
