//! Tests with wrong system clocks (`clock.c`): readings get the correct time.

mod halt;

use std::{
    fs,
    path::Path,
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

use serde_json::Value;
use weft_testing::WAIT;

use crate::support::{Ended, Gateway, Nodes, Process, ended, http, json, run, weft};

const HOUR_S: u64 = 3_600;

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Runs a program with a clock that is wrong by `seconds` as long as the file `wrong` exists.
pub(crate) fn wrong_clock(dir: &Path, seconds: i64, command: &mut Command) {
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
    is_dated(dir, stream, node, now_s());
}

fn is_dated(dir: &Path, stream: &str, node: &str, time_s: u64) {
    let args = ["tail", stream, "--from", "0", "--limit", "1", "--node", node];
    let reading: Value = json(&run(dir, &args).ok());
    let time = reading["time"].as_u64().unwrap() / 1_000;
    assert!(time.abs_diff(time_s) < HOUR_S / 2, "{reading}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn readings_get_the_network_time_if_the_clock_is_wrong() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    for (stream, seconds) in [("ahead", 3 * 3_600), ("boot", -i64::try_from(now_s()).unwrap() + 60)]
    {
        let mut command = weft(dir, &["post", stream, "--data", "21.4", "--node", &node]);
        wrong_clock(dir, seconds, &mut command);
        let posted: Ended = ended(&mut command);
        assert!(posted.err.contains("the clock of this machine is"), "{posted:?}");
        posted.ok();
        is_dated_now(dir, stream, &node);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn gateway_corrects_times_from_before_its_clock_was_set() {
    let mut nodes = Nodes::init(1);
    let node = nodes.url(0);
    let dir = tempfile::tempdir().unwrap();
    let token = json(&run(dir.path(), &["device", "new", "k", "--json"]).ok())["token"].to_string();
    let mut command = Gateway::command(dir.path(), &format!("--json --node {node}"));
    wrong_clock(dir.path(), 60 - i64::try_from(now_s()).unwrap(), &mut command);
    let (gateway, address) = Gateway::spawn(dir.path(), command).with_http();
    let (status, answer) =
        http(&address, "POST", "/up/k/boot", token.trim_matches('"'), "21.4").unwrap();
    assert_eq!(status, 201, "{answer}");

    fs::remove_file(dir.path().join("wrong")).unwrap();
    nodes.start(0);
    is_dated_now(dir.path(), "k/boot", &node);
    assert!(gateway.terminate().success());
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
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

/// A validator and a gateway on one machine, whose system clock can step.
struct Site {
    nodes: Nodes,
    /// Environment of the programs.
    stepping: Command,
}

impl Site {
    fn new(step_s: u64) -> Self {
        let (nodes, mut stepping) = (Nodes::init(1), Command::new("weft"));
        wrong_clock(nodes.dir(), step_s.try_into().unwrap(), &mut stepping);
        let site = Self { nodes, stepping };
        site.set_stepped(false);
        site
    }

    fn set_stepped(&self, is_stepped: bool) {
        let file = self.nodes.dir().join("wrong");
        if is_stepped { fs::write(file, "") } else { fs::remove_file(file) }.unwrap();
    }

    fn with_clock(&self, mut command: Command) -> Command {
        command.envs(self.stepping.get_envs().map(|(name, value)| (name, value.unwrap())));
        command
    }

    fn start(&self, name: &str, args: &[&str]) -> (Process, Value) {
        let command = weft(self.nodes.dir(), &[&[name, "--json"], args].concat());
        let process = Process::spawn(self.nodes.dir(), name, self.with_clock(command));
        let ready = process.json();
        (process, ready)
    }

    fn start_node(&self) -> Process {
        self.start("node", &["--config", "net/node0.toml"]).0
    }

    /// Returns the gateway, and a function that checks the time of a new reading.
    fn start_gateway(&self) -> (Process, impl Fn(&str, u64)) {
        let (dir, node) = (self.nodes.dir(), self.nodes.url(0));
        let device = json(&run(dir, &["device", "new", "k", "--json"]).ok());
        let command = Gateway::command(dir, &format!("--json --node {node}"));
        let (gateway, address) = Gateway::spawn(dir, self.with_clock(command)).with_http();
        (gateway, move |stream: &str, time_s| {
            let (path, token) = (format!("/up/{stream}"), device["token"].as_str().unwrap());
            assert_eq!(http(&address, "POST", &path, token, "1").unwrap().0, 201);
            is_dated(dir, stream, &node, time_s);
        })
    }

    fn get(&self, path: &str) -> (u16, String) {
        http(&self.nodes.url(0).replace("http://", ""), "GET", path, "", "").unwrap()
    }

    /// Waits for further commits, and returns the ledger time in seconds.
    fn fresh_ledger_time(&self) -> u64 {
        let finality =
            |name: &str| json(&self.get("/v1/status").1)["finality"][name].as_u64().unwrap();
        let before = finality("committed");
        WAIT.until(|| finality("committed") >= before + 5);
        finality("time") / 1_000
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
#[ignore = "long"]
fn node_and_gateway_follow_a_step_of_hours_in_both_directions() {
    let site = Site::new(8 * HOUR_S);
    let (_node, (_gateway, expect_reading)) = (site.start_node(), site.start_gateway());
    expect_reading("k/before", now_s());
    site.set_stepped(true);
    expect_reading("k/after", now_s() + 8 * HOUR_S);
    assert!(site.fresh_ledger_time() > now_s() + 7 * HOUR_S);
    site.set_stepped(false);
    expect_reading("k/back", now_s());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
#[ignore = "long"]
fn a_step_of_years_waits_for_the_operator_also_after_a_restart() {
    const STEP_S: u64 = 3 * 365 * 24 * HOUR_S;
    let site = Site::new(STEP_S);
    let (node, (_gateway, expect_reading)) = (site.start_node(), site.start_gateway());
    let is_waiting = || site.get("/readyz").1.contains("weft clock accept");
    expect_reading("k/before", now_s());
    site.set_stepped(true);
    assert!(is_waiting());
    site.set_stepped(false);
    assert!(!is_waiting());
    site.set_stepped(true);
    expect_reading("k/wrong", now_s());
    node.kill();
    let _node = site.start_node();
    assert!(site.fresh_ledger_time() < now_s() + HOUR_S && is_waiting());
    assert!(site.get("/metrics").1.contains("weft_clock_refused_step_seconds 9460"));

    let accept = |more: &[&str]| {
        run(site.nodes.dir(), &[&["clock", "accept", "--config", "net/node0.toml"], more].concat())
    };
    accept(&[]).fails(2, &["not confirmed"]);
    accept(&["--yes", "--key", "net/demo0.key"]).fails(2, &["is not the key"]);
    assert!(is_waiting());
    accept(&["--yes"]).ok();
    assert!(site.fresh_ledger_time() > now_s() + STEP_S - HOUR_S && !is_waiting());
    expect_reading("k/accepted", now_s() + STEP_S);
}
