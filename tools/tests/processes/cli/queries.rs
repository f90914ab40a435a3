//! Tests of `weft streams`, `weft read` and `weft export`.

use std::{
    fs,
    io::{self, Write as _},
    net::TcpStream,
    process::Command,
};

use serde_json::Value;

use super::posts::SingleNode;
use crate::support::{Process, base_port, ended, http, json, run, weft};

/// 2025-10-26T00:30:00Z and one hour later: both are 02:30 in Berlin.
const PACK: &str = r#"[{"bt":1761438600,"n":"temp","u":"Cel","v":-0.5,"t":3600},
    {"n":"temp","u":"Cel","v":21.4},{"n":"hum","v":48},{"n":"hum","v":49}]"#;

const LATE: &str = r#"{"time":1761436800,"=a":"=1+1, \"x\"","id":12345678901234567890}"#;

impl SingleNode {
    /// Status and body of a CSV request. HTTP/1.0 has no chunks.
    fn download(&self, query: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(self.url.trim_start_matches("http://")).unwrap();
        write!(stream, "GET /v1/readings.csv?stream={query} HTTP/1.0\r\n\r\n").unwrap();
        let answer = io::read_to_string(stream).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// Waits until the body with this id is final.
    pub(super) fn await_final(&self, id: &str) {
        while json(&self.run(&["get", id, "--json"]).ok())["outcome"].is_null() {}
    }
}

#[test]
fn finds_and_exports_readings_by_time() {
    let mut node = SingleNode::start();
    node.write("late.jsonl", LATE.as_bytes());
    let pack = node.post(&["hall/room", "--data", PACK, "--content-type", "senml-json"]);
    node.post(&["hall/room", "--lines", "late.jsonl", "--time", "time"]);
    run(node.nodes.dir(), &["key", "new", "other.key"]).ok();
    node.await_final(&pack[0]);
    node.await_final(&node.post(&["hall/room", "--data", "a\nb", "--key", "other.key"])[0]);
    node.nodes.take(0).kill();
    node.nodes.start(0);

    assert!(node.run(&["get", &pack[0]]).ok().contains("01:30:00.000 UTC  temp=-0.5 Cel"));
    let streams = node.run(&["streams", "hall/*"]).ok();
    assert!(streams.contains("temp=-0.5 Cel") && streams.contains("and 1 more"), "{streams}");
    let read = node.run(&["read", "hall/room", "--at", "2025-10-26 01:29"]);
    assert!(read.err.contains("other accounts post to this name"), "{read:?}");
    assert_eq!(read.ok(), "2025-10-26T00:30:00.000Z  temp=21.4 Cel  hum=48  hum=49\n");
    assert!(node.run(&["read", "hall/room", "--all-issuers"]).ok().ends_with("  a\\nb\n"));
    check_formats(&node);
    check_refusals(&node);
    check_ambiguity(&node);
}

/// A third account has posted neither to `hall/room` nor to the stream named `hall/*`.
fn check_ambiguity(node: &SingleNode) {
    run(node.nodes.dir(), &["key", "new", "third.key"]).ok();
    node.await_final(&node.post(&["hall/*", "--data", "7", "--key", "other.key"])[0]);
    let third = |args: &[&str]| node.run(&[args, &["--key", "third.key"]].concat());
    third(&["read", "hall/room"]).fails(2, &["hall/room is ambiguous", "readings or batches: 1"]);
    assert!(third(&["streams", "hall/r*"]).ok().contains("ambiguous: 2 accounts"));
    let matches = third(&["read", "hall/*"]);
    assert!(matches.err.contains("omitted, because hall/room is ambiguous"), "{matches:?}");
    assert!(matches.ok().ends_with("  hall/*  7\n"));
    assert_eq!(node.run(&["read", "hall/*"]).ok().lines().count(), 2);
    assert_eq!(node.download("hall/room").0, 409);
}

fn check_formats(node: &SingleNode) {
    let issuer = json(&node.run(&["streams", "--json"]).ok())["issuer"].clone();
    let origin = format!("hall/room,{}", issuer.as_str().unwrap());
    let export = |args: &[&str]| node.run(&[&["export", "hall/room"], args].concat()).ok();
    assert!(export(&["--out", "a.csv"]).starts_with("wrote a.csv: 4 rows, 2025-10-26T00:00:00"));
    let csv = fs::read_to_string(node.nodes.dir().join("a.csv")).unwrap();
    let expected = [
        "time,stream,issuer,'=a,hum,id,temp (Cel),time (field)",
        r#"2025-10-26T00:00:00.000Z,_,"'=1+1, ""x""",,12345678901234567890,,1761436800"#,
        "2025-10-26T00:30:00.000Z,_,,48,,21.4,",
        "2025-10-26T00:30:00.000Z,_,,49,,,",
        "2025-10-26T01:30:00.000Z,_,,,,-0.5,",
    ];
    assert_eq!(csv.replace(&origin, "_").lines().collect::<Vec<_>>(), expected);
    assert_eq!(export(&["--raw"]), csv.replace('\'', ""));
    assert_eq!(export(&["--until", "2020-01-01"]), "time,stream,issuer\n");
    let long = export(&["--long"]);
    assert!(long.lines().count() == 8 && long.contains(",temp,-0.5,Cel,,110,,"), "{long}");
    let lines = export(&["--jsonl", "--all-issuers"]);
    assert!(lines.lines().next().unwrap().ends_with(&format!("\"content\":{LATE}}}")), "{lines}");
    let lines: Vec<Value> = lines.lines().map(json).collect();
    assert!(lines[2]["content"][0]["v"] == -0.5 && lines[3]["content"] == "a\nb", "{lines:?}");

    let mut local =
        weft(node.nodes.dir(), &["export", "hall/room", "--local", "--node", &node.url]);
    local.args(["--last", "2", "--columns", "temp (Cel), time"]).env("TZ", "Europe/Berlin");
    let expected =
        "temp (Cel),time\n21.4,2025-10-26T02:30:00.000+02:00\n-0.5,2025-10-26T02:30:00.000+01:00\n";
    assert_eq!(ended(&mut local).ok(), expected);
    ended(local.args(["--since", "2025-10-26 02:30"])).fails(2, &["add the offset"]);
}

fn check_refusals(node: &SingleNode) {
    node.write("kept.csv", b"earlier export");
    for (args, code, cause) in [
        (&["hall/rom"][..], 5, "unknown stream hall/rom"),
        (&["hall/room", "--since", "03/04/2026"], 2, "write 2026-12-15"),
        (&["hall/room", "--since", "1h", "--until", "2h"], 2, "is empty"),
        (&["hall/room", "--issuer", "nobody"], 2, "address"),
    ] {
        node.run(&[&["read"], args].concat()).fails(code, &[cause]);
        node.run(&[&["export", "--out", "kept.csv"], args].concat()).fails(code, &[cause]);
        assert_eq!(fs::read(node.nodes.dir().join("kept.csv")).unwrap(), b"earlier export");
        assert!(!node.nodes.dir().join("kept.csv.part").exists());
    }
    node.run(&["read", "hall/room", "--at", "2020-01-01"]).fails(5, &["no reading at or before"]);
    node.run(&["export", "hall/room", "--out", "a.xlsx"]).fails(2, &["FILE.csv"]);
    node.run(&["export", "hall/room", "--out", "no/a.csv"]).fails(1, &["cannot write no/a.csv"]);
    if cfg!(target_os = "linux") {
        node.run(&["export", "hall/room", "--out", "/dev/full"]).fails(1, &["No space left"]);
    }
}

#[test]
fn indexes_a_store_of_the_first_release() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port());
    let sample =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/compat/samples/ccb3971/files.tar.gz");
    ended(Command::new("tar").current_dir(&dir).args(["-xzf", sample])).ok();
    let store = dir.path().join("net/node0/store");
    assert!(!store.join("index").exists());
    let url = format!("127.0.0.1:{port}");
    let config = format!(
        "[node]\ndata_dir = 'net/node0'\ngenesis_file = 'net/genesis.toml'\n\
         key_file = 'net/node0/node.key'\n[api]\nlisten = '{url}'\n[p2p]\nlisten = '127.0.0.1:0'\n"
    );
    fs::write(dir.path().join("node.toml"), config).unwrap();
    let node = Process::start(dir.path(), "node", &["node", "--config", "node.toml"]);
    node.line();
    let lines = |args: &[&str]| -> Vec<Value> {
        let args = [args, &["--json", "--node", &url]].concat();
        run(dir.path(), &args).ok().lines().map(json).collect()
    };
    let streams = lines(&["streams"]);
    assert!(streams.len() >= 3, "{streams:?}");
    for stream in &streams {
        let name = stream["name"].as_str().unwrap();
        let by_time = lines(&["read", name, "--since", "0", "--all-issuers"]);
        let mut by_time: Vec<_> = by_time.iter().map(|row| row["body"].to_string()).collect();
        let path = format!("/v1/readings?limit=1000&issuer=all&stream={name}");
        let page = json(&http(&url, "GET", &path, "", "").unwrap().1);
        let rows =
            |it: &Value| vec![it["body"].to_string(); it["decoded"].as_array().unwrap().len()];
        let mut stored: Vec<_> =
            page["readings"].as_array().unwrap().iter().flat_map(rows).collect();
        by_time.sort();
        stored.sort();
        assert_eq!(by_time, stored, "{name}");
    }
    assert_eq!(fs::read(store.join("format")).unwrap(), b"weft-store 14\n");
}

#[test]
fn patterns_merge_streams_in_commands_and_in_csv_over_http() {
    let node = SingleNode::start();
    // Several pages of the command and of the node.
    let points = |first: u32| {
        let line = |number| format!("env t={number} {}", 1_760_000_000 + number);
        Vec::from_iter((first..first + 1_200).step_by(2).map(line)).join("\n")
    };
    for first in [0, 1, 1_200, 1_201] {
        node.post(&[&format!("hall/{}/env", first % 2), "--data", &points(first)]);
    }
    node.post(&["hall/*", "--data", "5"]);
    node.await_final(&node.post(&["hall", "--data", r#"{"id":"007","p":["-1.50"]}"#])[0]);
    let run = |line: &str| node.run(&Vec::from_iter(line.split(' ')));
    while run("export # --jsonl").ok().lines().count() < 2_402 {}

    let merged = run("export hall/+/env --columns t").ok();
    assert!(merged.lines().skip(1).eq((0..2_400).map(|number| number.to_string())));
    let at =
        "2025-10-09T08:53:21.000Z  hall/1/env  t=1\n2025-10-09T08:53:22.000Z  hall/0/env  t=2\n";
    assert_eq!(run("read */env --at 1760000002").ok(), at);
    for (line, count) in [
        ("read hall/#", 4),
        ("read hall/*", 1),
        ("read hall/* --pattern", 3),
        ("streams +/+ --json", 1),
    ] {
        assert_eq!(run(line).ok().lines().count(), count, "{line}");
    }
    assert_eq!(json(&run("tail + --from 0 --limit 1").ok())["stream"], "hall");
    run("export yard/#").fails(5, &["no stream matches"]);

    let download = |query: &str| node.download(query);
    for (query, line) in [
        ("hall/%23", "export hall/#"),
        ("*&long=1", "export * --long"),
        ("hall/+/env&last=2&columns=t,time", "export hall/+/env --last 2 --columns t,time"),
        ("hall&text=spreadsheet", "export hall --spreadsheet"),
        ("hall&until=2020-01-01", "export hall --until 2020-01-01"),
    ] {
        assert_eq!(download(query), (200, run(line).ok()), "{query}");
    }
    assert_eq!(
        download("*/env&order=desc&until=1760000020&every=10000&columns=t").1,
        "t\n19\n18\n9\n8\n"
    );
    assert_eq!(
        ["yard", "hall&from=2h", "hall&limit=5"].map(|query| download(query).0),
        [404, 400, 400]
    );
}
