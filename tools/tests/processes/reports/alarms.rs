//! `weft watch` with a receiver that fails, and with restarts of watcher and node.

use std::{
    process::Command,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use serde_json::{Value, json};

use super::inbox::{Inbox, secret};
use crate::support::{Nodes, Process, ended, json, weft};

fn command(nodes: &Nodes, line: &str) -> Command {
    let mut command = weft(nodes.dir(), &Vec::from_iter(line.split(' ')));
    command.env("WEFT_NODE", nodes.url(0)).env("WEFT_WEBHOOK_SECRET", secret());
    command
}

/// Posts a point of line protocol, and waits until it is final.
fn post(nodes: &Nodes, point: &str) {
    let id = ended(command(nodes, "post shop/air --data").arg(point)).ok();
    let get = format!("get {} --json", id.trim());
    while json(&ended(&mut command(nodes, &get)).ok())["outcome"].is_null() {}
}

fn summary(report: &Value) -> Value {
    json!([report["event"], report["tags"]["room"], report["value"]])
}

#[test]
#[ignore = "long"]
fn alarms_arrive_despite_failures_and_restarts() {
    let mut nodes = Nodes::start_all(1);
    post(&nodes, "air,room=freezer t=-3.5,rh=80");
    post(&nodes, "air,room=cabinet t=-20");
    check_limits(&nodes);
    check_silence(&mut nodes);
    for (arguments, cause) in [
        ("", "--silence"),
        (" --above nan", "write a number"),
        (" --above 2 --below 8", "write --below 2 --above 8"),
        (" --silence 30", "with a unit"),
        (" --silence 1m --for 1m", "--above"),
        (" --silence 1m --issuer all", "any account"),
        (" --silence 1m --state silence.state", "another watch"),
        (" --silence 1m --state net/genesis.toml", "not the state"),
    ] {
        ended(&mut command(&nodes, &format!("watch shop/air{arguments}"))).fails(2, &[cause]);
    }
}

fn check_limits(nodes: &Nodes) {
    let inbox = Inbox::open();
    let line =
        format!("watch shop/* --field t --above -15 --recover-after 0s --post {}", inbox.url);
    let watch = || Process::spawn(nodes.dir(), "limits", command(nodes, &line));
    let watcher = watch();
    let first = inbox.next();
    assert_eq!([&first.kind, &first.data["id"]], ["watch.alarm", &first.id]);
    let first = first.answer(500);
    assert!(watcher.line().ends_with("alarm     shop/air room=freezer: t=-3.5 is above -15"));
    ended(&mut command(nodes, &line)).fails(1, &["other `weft watch`"]);
    let unanswered = inbox.next();
    // A receiver that does not answer delays no line.
    post(nodes, "air,room=cabinet t=-14");
    assert!(watcher.line().contains("room=cabinet: t=-14"));
    watcher.kill();
    drop(unanswered);

    post(nodes, "air,room=cabinet t=-20 1700000000000000000");
    post(nodes, "air,room=freezer t=-18");
    let watcher = watch();
    assert_eq!(inbox.next().answer(200), first);
    assert_eq!(summary(&inbox.next().answer(200)), json!(["alarm", "cabinet", -14.0]));
    let refused = inbox.next().answer(410);
    assert_eq!(summary(&refused), json!(["recovery", "freezer", -18.0]));
    assert_eq!(watcher.wait().code(), Some(4));
    let watcher = watch();
    assert_eq!(inbox.next().answer(200), refused);
    assert!(watcher.terminate().success());
}

fn check_silence(nodes: &mut Nodes) {
    let line = "watch shop/air --tag room=cabinet --silence 1s --state silence.state --json";
    let watch = |nodes: &Nodes| Process::spawn(nodes.dir(), "silence", command(nodes, line));
    let watcher = watch(nodes);
    let next = |watcher: &Process, kind| json(&watcher.line_with(&format!("\"kind\":\"{kind}\"")));
    assert_eq!(summary(&next(&watcher, "silence")), json!(["alarm", "cabinet", null]));
    assert!(watcher.terminate().success());

    nodes.take(0).kill();
    ended(&mut command(nodes, "watch shop/air --silence 1s")).fails(3, &[]);
    let watcher = watch(nodes);
    assert_eq!(next(&watcher, "outage")["event"], "alarm");
    nodes.start(0);
    assert_eq!(next(&watcher, "outage")["event"], "recovery");
    // A slow machine could make a reading of the present older than the silence.
    let ahead = SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + Duration::from_secs(600);
    post(nodes, &format!("air,room=cabinet t=-20 {}", ahead.as_nanos()));
    for event in ["recovery", "alarm"] {
        assert_eq!(next(&watcher, "silence")["event"], event);
    }
}
