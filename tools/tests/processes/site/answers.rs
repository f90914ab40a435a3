//! Each way of reading gives the recorded answer for public, private, mixed, erased and unproved
//! readings, and the owner's query needs two requests.

use std::{
    fmt::Write as _,
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    sync::{Arc, Mutex},
};

use rumqttc::{Client, Event, MqttOptions, Packet, QoS};
use serde_json::json;

use super::*;
use crate::support::proxy;

/// The stated time of the first reading: 2026-01-01 00:00 UTC, in s.
const START: u64 = 1_767_225_600;

const DEVICES: [&str; 5] = ["public", "private", "mixed", "erased", "fresh"];

/// The ways to read the stream `{}`. A path is a GET with the login.
const READS: [&str; 16] = [
    "read {}",
    "read {} --json",
    "read {} --live --json",
    "read {} --since 2025-12-31",
    "read {} --since 2025-12-31 --json",
    "read {} --last 3 --json",
    "read {} --last 1 --per-series --json",
    "read {} --at 2026-01-01T00:02:30Z --json",
    "read {} --since 2025-12-31 --tag room=a",
    "read {} --count --sum --field t",
    "read {} --count --sum --field t --json",
    "/v1/series?stream={}&fields=t",
    "/query?epoch=s&q=SELECT+t+FROM+%22{}%22",
    "/v1/readings.csv?stream={}",
    "/site/v1/readings.csv?stream={}",
    "/site/v1/series?stream={}&fields=t",
];

/// Members whose values differ from run to run.
const UNSTABLE: [&str; 9] =
    ["id", "body", "cursor", "sequence", "commit", "leaf", "committed", "item", "age_ms"];

/// Parts of the notes that tell a reader what an answer lacks.
const NOTES: [&str; 3] = ["erased", "not proved yet", "in their batch"];

/// The answers so far, in the form of `answers.txt`.
struct Record<'a> {
    site: &'a TestSite,
    gateway: String,
    text: String,
}

/// Sends the value `t` with the tag `room`, and with a time `minute` minutes after [`START`].
fn send(site: &TestSite, sensor: &Sensor, stream: &str, minute: u64, room: &str, t: f64) {
    let body = json!({ "ts": START + 60 * minute, "room": room, "t": t }).to_string();
    let path = format!("/up/{}/{stream}", sensor.name);
    assert_eq!(site.http("POST", &path, &sensor.token, &body).unwrap().0, 201);
}

fn add_sensor(site: &TestSite, name: &str, flags: &str) -> Sensor {
    site.add_sensor(&format!("{name} --time-field ts --tag-field room --retain last {flags}"))
}

fn switch(site: &TestSite, sensor: &mut Sensor, kind: &str) {
    site.flush();
    let changed = site.value(&format!("device set {} --{kind}", sensor.name));
    changed["token"].as_str().unwrap().clone_into(&mut sensor.token);
}

/// Gives each device the stream `air`, whose readings arrive out of order.
fn fill(site: &TestSite) {
    let public = add_sensor(site, "public", "--public");
    let [private, mut mixed, erased, fresh] =
        ["private", "mixed", "erased", "fresh"].map(|name| add_sensor(site, name, ""));
    for sensor in [&public, &private, &mixed, &erased, &fresh] {
        send(site, sensor, "air", 3, "a", 3.5);
        send(site, sensor, "air", 1, "b", 0.1 + 0.2);
        send(site, sensor, "air", 2, "a", 2.5);
        // The order of equal times in a pattern depends on the places in the ledger.
        site.flush();
    }
    send(site, &private, "door", 2, "a", 20.0);
    switch(site, &mut mixed, "public");
    send(site, &private, "air", 2, "a", 2.75);
    send(site, &private, "air", 0, "b", 0.5);
    site.flush();
    send(site, &mixed, "air", 5, "b", 5.5);
    send(site, &mixed, "air", 0, "c", 0.5);
    send(site, &mixed, "door", 7, "a", 70.0);
    switch(site, &mut mixed, "private");
    send(site, &mixed, "air", 4, "a", 4.5);
    site.flush();
    site.run("device erase erased --since 2026-01-01T00:02:00Z --until 2026-01-01T00:03:00Z --yes")
        .ok();
    site.await_output("read erased/air --count", "count=1");
    send(site, &fresh, "air", 6, "a", 6.5);
    send(site, &fresh, "door", 6, "a", 60.0);
}

impl Record<'_> {
    fn add(&mut self, title: &str, answer: &str) {
        writeln!(self.text, "> {title}").unwrap();
        for line in answer.replace(&self.gateway, "GATEWAY").lines() {
            match serde_json::from_str::<Value>(line) {
                Ok(mut value) if line.starts_with(['{', '[']) => {
                    blank(&mut value);
                    writeln!(self.text, "{value}").unwrap();
                }
                _ => writeln!(self.text, "{line}").unwrap(),
            }
        }
    }

    fn read(&mut self, line: &str) {
        if line.starts_with('/') {
            return self.add(line, &get(self.site, line));
        }
        let Ended { code, out, err } = self.site.run(line);
        let notes = Vec::from_iter(NOTES.into_iter().filter(|note| err.contains(note)));
        self.add(&format!("{line}: exit {code}, notes {notes:?}"), &out);
    }
}

/// Replaces the values of [`UNSTABLE`].
fn blank(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(blank),
        Value::Object(members) => {
            for (name, member) in members {
                if UNSTABLE.contains(&name.as_str()) {
                    *member = json!("_");
                }
                blank(member);
            }
        }
        _ => {}
    }
}

/// The body of an answer. HTTP 1.0 has no chunks.
fn get(site: &TestSite, path: &str) -> String {
    let mut link = TcpStream::connect(("127.0.0.1", site.port)).unwrap();
    link.set_read_timeout(Some(DEADLINE)).unwrap();
    write!(link, "GET {path} HTTP/1.0\r\nAuthorization: Bearer {}\r\n\r\n", site.login()).unwrap();
    let mut answer = String::new();
    link.read_to_string(&mut answer).unwrap();
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn gateway_of(site: &TestSite) -> String {
    json(&get(site, "/site/v1/status"))["gateway"].as_str().unwrap().to_owned()
}

/// The retained message of a stream for an MQTT reader.
fn retained(site: &TestSite, token: &str, stream: &str) -> String {
    let mut options = MqttOptions::new("reader", "127.0.0.1", site.port + 2);
    options.set_credentials("reader", token);
    let (client, mut connection) = Client::new(options, 8);
    client.subscribe(format!("weft/{stream}"), QoS::AtMostOnce).unwrap();
    loop {
        let event = connection.recv_timeout(DEADLINE).unwrap().unwrap();
        if let Event::Incoming(Packet::Publish(message)) = event {
            return String::from_utf8(message.payload.to_vec()).unwrap();
        }
    }
}

#[test]
#[ignore = "long"]
fn each_way_of_reading_gives_the_recorded_answer() {
    let site = TestSite::start("--name acme --set gateway.queue.proof_interval=1h");
    fill(&site);
    let mut record = Record { site: &site, gateway: gateway_of(&site), text: String::new() };
    for device in DEVICES {
        READS.iter().for_each(|line| record.read(&line.replace("{}", &format!("{device}/air"))));
        let details = json(&get(&site, &format!("/site/v1/devices/{device}")));
        for it in details["streams"].as_array().unwrap() {
            let shown = json!([it["stream"], it["issuer"], it["time"], it["tags"], it["values"]]);
            record.add(&format!("tile of {device}"), &shown.to_string());
        }
        let search = json!({ "stream": format!("{device}/#"), "last": 2 }).to_string();
        let found = site.http("POST", "/site/v1/readings/search", &site.login(), &search);
        record.add(&format!("search {search}"), &found.unwrap().1);
    }
    for stream in ["mixed/door", "fresh/door", "private/none", "+/+"] {
        record.read(&format!("read {stream} --since 2025-12-31"));
        record.read(&format!("read {stream} --since 2025-12-31 --json"));
        record.read(&format!("read {stream} --count --field t --json"));
    }
    record.read("/v1/readings.csv?stream=mixed/*");
    for query in [
        "%23&until=2026-02-01",
        "%2B/air&last=1&per=series&columns=stream,room,t",
        "*&at=2026-01-01T00:01Z",
    ] {
        record.read(&format!("/v1/readings.csv?stream={query}"));
    }
    let rule = site.value("alarm add warm # --field t --above 3");
    record.add("open alarms of a new rule", &rule["open_count"].to_string());
    let token = site.value("token new dashboard --all")["token"].as_str().unwrap().to_owned();
    for device in DEVICES {
        record.add(&format!("MQTT {device}"), &retained(&site, &token, &format!("{device}/air")));
    }
    // These commands end the proof interval.
    for device in DEVICES {
        record.read(&format!("export {device}/*"));
    }
    let proof = site.value("proof private/air --out air.range");
    record.add("readings in a proof", &proof["count"].to_string());

    let actual = Path::new(env!("CARGO_TARGET_TMPDIR")).join("answers.txt");
    fs::write(&actual, &record.text).unwrap();
    let recorded = include_str!("answers.txt").lines();
    assert!(record.text.lines().eq(recorded), "compare answers.txt with {}", actual.display());
}

#[test]
fn a_table_for_any_device_has_private_values_and_the_streams_of_others() {
    let site = TestSite::start("--name acme --set gateway.queue.proof_interval=1h");
    let sensor = add_sensor(&site, "shop", "");
    send(&site, &sensor, "air", 1, "a", 1.5);
    site.flush();
    send(&site, &sensor, "air", 2, "a", 2.5);
    // The owner's account is no device, so this reading stands for one of another company.
    site.run(r#"post weather/air --public --data {"t":7}"#).ok();

    let table = get(&site, "/v1/readings.csv?stream=%2B/air&columns=stream,t");
    assert_eq!(table, "stream,t\nshop/air,1.5\nshop/air,2.5\nweather/air,7\n");
    let of_devices = get(&site, "/site/v1/readings.csv?stream=%2B/air");
    assert!(of_devices.contains("2.5") && !of_devices.contains("weather"), "{of_devices}");
}

#[test]
#[ignore = "long"]
fn no_sealed_batch_displaces_a_public_reading_for_any_reader() {
    let site = TestSite::start("--name acme --set gateway.queue.proof_interval=1h");
    let mut sensor = add_sensor(&site, "shop", "");
    send(&site, &sensor, "air", 1, "a", 1.5);
    switch(&site, &mut sensor, "public");
    send(&site, &sensor, "air", 3, "a", 3.5);
    switch(&site, &mut sensor, "private");
    send(&site, &sensor, "air", 5, "a", 5.5);
    site.flush();
    site.run("device erase shop --since 2026-01-01T00:05:00Z --until 2026-01-01T00:06:00Z --yes")
        .ok();
    site.await_output("read shop/air --count", "count=2");

    // A named issuer selects the protocol for readers.
    let issuer = gateway_of(&site);
    for selection in ["--last 1", "--last 2", "--last 1 --per-series", "--since 2025-12-31"] {
        let of_site = site.run(&format!("read shop/air {selection} --json")).ok();
        assert!(of_site.lines().last().unwrap().contains("3.5"), "{selection}: {of_site}");
        let verified = site.run(&format!("read shop/air {selection} --json --issuer {issuer}"));
        assert_eq!(verified.ok(), of_site, "{selection}");
    }
}

#[test]
fn the_owner_gets_in_two_requests_what_the_protocol_for_readers_proves() {
    let site = TestSite::start("--name acme --set gateway.queue.proof_interval=1h");
    let sensor = add_sensor(&site, "shop", "");
    // The batches overlap in time, and both streams have each time.
    for (air, door) in [([3, 1], [1, 3]), ([2, 3], [0, 2])] {
        air.into_iter().for_each(|minute| send(&site, &sensor, "air", minute, "a", 0.1 + 0.2));
        door.into_iter().for_each(|minute| send(&site, &sensor, "door", minute, "b", 1e-7));
        site.flush();
    }
    send(&site, &sensor, "air", 4, "a", 4.5);

    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = requests.clone();
    let url = format!("http://127.0.0.1:{}", site.port);
    let counting = proxy(&url, move |line, forward| {
        seen.lock().unwrap().push(line.to_owned());
        forward()
    });
    let url_file = site.folder().join("site.url");
    fs::write(&url_file, fs::read_to_string(&url_file).unwrap().replace(&url, &counting)).unwrap();

    let line = "read shop/air --since 2025-12-31 --json";
    assert_eq!(site.run(line).ok().lines().count(), 4);
    let expected = ["GET /site/v1/keys/owner HTTP/1.1", "POST /site/v1/readings/rows HTTP/1.1"];
    assert_eq!(*requests.lock().unwrap(), expected);

    // A named issuer selects the protocol for readers, which proves each batch.
    let issuer = gateway_of(&site);
    for selection in ["shop/air --since 2025-12-31", "shop/* --since 2025-12-31", "shop/* --last 3"]
    {
        let verified = site.run(&format!("read {selection} --json --issuer {issuer}")).ok();
        assert_eq!(site.run(&format!("read {selection} --json")).ok(), verified);
    }
    requests.lock().unwrap().clear();
    site.run(&format!("{line} --issuer {issuer}")).ok();
    let proofs = requests.lock().unwrap().iter().filter(|it| it.contains("/v1/proofs/")).count();
    assert_eq!(proofs, 2, "one for each batch");
}

#[test]
#[ignore = "long"]
fn a_range_beyond_the_memory_of_a_read_comes_by_time_from_any_order() {
    const POINTS: u64 = 24_000;
    let site = TestSite::start("--name acme");
    let sensor = site.add_sensor("shop");
    // The step is coprime with the count, so each time occurs once, and all batches overlap.
    let numbers = Vec::from_iter((0..POINTS).map(|number| number * 7_919 % POINTS));
    for numbers in numbers.chunks(4_000) {
        let lines = Vec::from_iter(numbers.iter().map(|it| format!("air t={it} {}", START + it)));
        let written = site.http("POST", "/write?precision=s", &sensor.token, &lines.join("\n"));
        assert_eq!(written.unwrap().0, 204);
    }
    let expected = Vec::from_iter((0..POINTS).map(|number| number.to_string()));
    for flags in [String::new(), format!("--issuer {}", gateway_of(&site))] {
        let table = site.run(&format!("export shop/air --columns t {flags}")).ok();
        assert!(table.lines().skip(1).eq(&expected), "{flags}");
    }
}
