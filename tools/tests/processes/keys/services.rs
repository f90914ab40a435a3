//! Tests of a validator and a gateway whose key changes, or whose agent fails.

use std::fs;

use weft_testing::WAIT;

use super::{AGENT, address, serve};
use crate::support::{Gateway, Nodes, Process, http, json, run};

/// Waits until `service` has logged the start of `count` outages of its key.
async fn waits_for_key(service: &Process, count: usize) {
    let outages = || {
        let log = service.errors();
        log.split("key signs again").filter(|part| part.contains("key does not sign")).count()
    };
    WAIT.every_ms(20).until_async(async || outages() >= count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn validator_waits_for_its_agent_without_an_alarm() {
    let mut nodes = Nodes::init(2);
    nodes.start(1);
    let (dir, other) = (nodes.dir(), nodes.url(1));
    let setting = format!("node.key_file={AGENT}");
    let args = ["node", "--json", "--config", "net/node0.toml", "--set", &setting];
    // Not 2: systemd must restart a node that starts before its agent.
    run(dir, &args).fails(1, &["cannot reach the agent"]);
    let agent = serve(dir, "net/node0/node.key", &["--allow", "data"]);
    run(dir, &args).fails(4, &["--allow message"]);
    agent.kill();

    let start = |kinds| serve(dir, "net/node0/node.key", &["--allow", kinds]);
    let agent = start("message,governance-proposal,governance-approval");
    let node = Process::start(dir, "node0", &args);
    assert_eq!(node.json()["event"], "ready");
    nodes.wait_for_first_upgrade();
    // A commit needs the checkpoints of both validators.
    let receiver = address(dir, "net/faucet.key");
    let pay = || run(dir, &["send", &receiver, "5", "--key", "net/demo1.key", "--node", &other]);
    pay().ok();
    agent.kill();
    waits_for_key(&node, 1).await;
    let agent = start("message");
    pay().ok();
    agent.kill();
    waits_for_key(&node, 2).await;
    assert!(node.terminate().success());
    let log = fs::read_to_string(dir.join("node0.log")).unwrap();
    assert!(log.contains("shutdown ends the wait for the key") && !log.contains("alarm"), "{log}");

    let _agent = start("message");
    let node = Process::start(dir, "node0", &args);
    assert_eq!(node.json()["event"], "ready");
    pay().ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_keeps_readings_while_its_agent_is_down() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    run(dir, &["key", "new", "key"]).ok();
    let device = json(&run(dir, &["device", "new", "k", "--json"]).ok());
    let flags = format!("--json --node {node} --key {AGENT}");
    let start = || serve(dir, "key", &["--allow", "data"]);
    let agent = start();
    let (gateway, listener) = Gateway::start(dir, &flags).with_http();
    let post = |path| http(&listener, "POST", path, device["token"].as_str().unwrap(), "21.4");
    let arrives = |stream| {
        let tail = ["tail", stream, "--from", "0", "--limit", "1", "--node", &node];
        let reading = json(&Process::start(dir, "tail", &tail).line());
        assert_eq!(reading["issuer"], address(dir, "key"));
    };

    // The first body registers the account, so its sequence must not be skipped.
    agent.kill();
    assert_eq!(post("/up/k/first").unwrap().0, 201);
    waits_for_key(&gateway, 1).await;
    let agent = start();
    arrives("k/first");
    agent.kill();
    assert_eq!(post("/up/k/second").unwrap().0, 201);
    waits_for_key(&gateway, 2).await;
    assert!(gateway.terminate().success());
    let _agent = start();
    let _gateway = Gateway::start(dir, &flags);
    arrives("k/second");
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_has_posted_for_two_accounts_waits_for_the_choice() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    let at_node = |args: &[&str]| run(dir, &[args, &["--node", &node]].concat());
    let (account, device) =
        (address(dir, "net/demo1.key"), json(&run(dir, &["device", "new", "k", "--json"]).ok()));
    run(dir, &["key", "new", "key"]).ok();
    at_node(&["post", "x", "--data", "1", "--key", "net/demo1.key"]).ok();
    at_node(&["rotate", "--key", "net/demo1.key", "--to", "key"]).ok();
    let flags = format!("--json --node {node} --key key");
    let start_and_post = |path| {
        let (gateway, listener) = Gateway::start(dir, &flags).with_http();
        let posted = http(&listener, "POST", path, device["token"].as_str().unwrap(), "21.4");
        assert_eq!(posted.unwrap().0, 201);
        (gateway, listener)
    };
    let issuer = |stream| {
        let tail = ["tail", stream, "--from", "0", "--limit", "1", "--node", &node];
        json(&Process::start(dir, "tail", &tail).line())["issuer"].take()
    };

    // Earlier programs ignored this file.
    weft_durable::rename(&dir.join("key.account"), &dir.join("hidden")).unwrap();
    let (gateway, _) = start_and_post("/up/k/first");
    assert_ne!(issuer("k/first"), account);
    assert!(gateway.terminate().success());
    weft_durable::rename(&dir.join("hidden"), &dir.join("key.account")).unwrap();
    fs::remove_file(dir.join("weft-gateway/account")).unwrap();

    let (gateway, listener) = start_and_post("/up/k/second");
    let health = || http(&listener, "GET", "/healthz", "", "").unwrap().1;
    WAIT.every_ms(20).until_async(async || health().contains("--account")).await;
    assert!(gateway.terminate().success());
    let choose = |account| at_node(&["gateway", "--key", "key", "--account", account]);
    let stranger = address(dir, "net/faucet.key");
    choose(&stranger).fails(4, &["not in force"]);
    choose(&account).ok();
    let _gateway = Gateway::start(dir, &flags);
    assert_eq!(issuer("k/second"), account);
}

#[test]
fn login_ends_with_the_permission_that_the_agent_lacks() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    for key in ["key", "sensor.key"] {
        run(dir, &["key", "new", key]).ok();
    }
    let claim = ["device", "claim", "--device-key", "sensor.key", "--key", "net/demo1.key"];
    run(dir, &[&claim[..], &["--node", &node]].concat()).ok();
    run(dir, &["device", "new", "k"]).ok();
    let _agent = serve(dir, "key", &["--allow", "data"]);
    let owners = format!("--set=devices.owners={}", address(dir, "net/demo1.key"));
    let gateway = Gateway::start(dir, &format!("--json --node {node} --key {AGENT} {owners}"));
    let (url, account) = (format!("http://{}", gateway.address("http")), address(dir, "key"));
    let login = ["device", "login", &account, "--key=sensor.key", "--committee=net/genesis.toml"];
    run(dir, &[&login[..], &["--gateway", &url]].concat()).fails(4, &["--allow"]);
}
