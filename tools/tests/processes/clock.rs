//! Tests with wrong system clocks (`clock.c`): readings get the correct time.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    time::{SystemTime, UNIX_EPOCH},
};

use serde_json::Value;

use crate::support::{Ended, Nodes, Process, ended, http, json, run, weft};

const HOUR_S: u64 = 3_600;

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Runs a program with a clock that is wrong by `seconds` as long as the file `wrong` exists.
fn wrong_clock(dir: &Path, seconds: i64, command: &mut Command) {
    let library = dir.join("clock.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/processes/clock/clock.c");
    let mut compiler = Command::new("cc");
    ended(compiler.args(["-O1", "-shared", "-fPIC", "-o"]).arg(&library).arg(source)).ok();
    fs::write(dir.join("wrong"), "").unwrap();
    command
        .env("LD_PRELOAD", library)
        .env("CLOCK_WRONG", dir.join("wrong"))
        .env("CLOCK_SECONDS", seconds.to_string());
}

/// Fails unless the first reading of `stream` has the current time.
fn is_dated_now(dir: &Path, stream: &str, node: &str) {
    let args = ["tail", stream, "--from", "0", "--limit", "1", "--node", node];
    let reading: Value = json(&run(dir, &args).ok());
    let time = reading["time"].as_u64().unwrap() / 1_000;
    assert!(time.abs_diff(now_s()) < HOUR_S / 2, "{reading}");
}

#[test]
fn readings_get_the_network_time_if_the_clock_is_wrong() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    for (stream, seconds) in [("ahead", 3 * 3_600), ("boot", -i64::try_from(now_s()).unwrap() + 60)]
    {
        let mut command = weft(dir, &["post", stream, "--data", "21.4", "--node", &node]);
        wrong_clock(dir, seconds, command.stdin(Stdio::null()));
        let posted: Ended = ended(&mut command);
        assert!(posted.err.contains("the clock of this machine is"), "{posted:?}");
        posted.ok();
        is_dated_now(dir, stream, &node);
    }
}

#[test]
fn gateway_corrects_times_from_before_its_clock_was_set() {
    let mut nodes = Nodes::init(1);
    let node = nodes.url(0);
    let dir = tempfile::tempdir().unwrap();
    let token = json(&run(dir.path(), &["device", "new", "k", "--json"]).ok())["token"].to_string();
    let free = ["mqtt", "http", "coap"].map(|name| format!("{name}.listen=127.0.0.1:0"));
    let mut args = vec!["gateway", "--json", "--node", &node];
    args.extend(free.iter().flat_map(|listen| ["--set", listen.as_str()]));
    let mut command = weft(dir.path(), &args);
    wrong_clock(dir.path(), 60 - i64::try_from(now_s()).unwrap(), &mut command);
    let gateway = Process::spawn(dir.path(), "gateway", command);
    let address = gateway.json()["http"].as_str().unwrap().replace("http://", "");
    let (status, answer) =
        http(&address, "POST", "/up/k/boot", token.trim_matches('"'), "21.4").unwrap();
    assert_eq!(status, 201, "{answer}");

    fs::remove_file(dir.path().join("wrong")).unwrap();
    nodes.start(0);
    is_dated_now(dir.path(), "k/boot", &node);
    assert!(gateway.terminate().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wrong_clock_of_one_node_misdates_nothing() {
    let mut nodes = Nodes::init(4);
    (1..4).for_each(|index| nodes.start(index));
    let (dir, node) = (nodes.dir(), nodes.url(0));
    let mut command = weft(dir, &["node", "--json", "--config", "net/node0.toml"]);
    wrong_clock(dir, 3_000, &mut command);
    let wrong = Process::spawn(dir, "node0", command);
    wrong.json();
    nodes.reach(3).await;
    let posted = run(dir, &["post", "t", "--data", "1", "--node", &node]);
    assert!(posted.err.contains("the clock of node"), "{posted:?}");
    is_dated_now(dir, "t", &node);
}
