//! Tests of a validator and a gateway whose agent is killed.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{AGENT, address, serve};
use crate::support::{DEADLINE, Nodes, Process, http, json, run};

/// Waits until `service` has logged the start of `count` outages of its key.
async fn waits_for_key(service: &Process, count: usize) {
    let outages = || {
        let log = service.errors();
        log.split("key signs again").filter(|part| part.contains("key does not sign")).count()
    };
    let logged = timeout(DEADLINE, async {
        while outages() < count {
            sleep(Duration::from_millis(20)).await;
        }
    });
    logged.await.unwrap();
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
    let log = std::fs::read_to_string(dir.join("node0.log")).unwrap();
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
    let free = ["mqtt", "http", "coap"].map(|name| format!("{name}.listen=127.0.0.1:0"));
    let mut args = vec!["gateway", "--json", "--node", &node, "--key", AGENT];
    args.extend(free.iter().flat_map(|listen| ["--set", listen.as_str()]));
    let start = || serve(dir, "key", &["--allow", "data"]);
    let agent = start();
    let gateway = Process::start(dir, "gateway", &args);
    let listener = gateway.json()["http"].as_str().unwrap().replace("http://", "");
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
    let _gateway = Process::start(dir, "gateway", &args);
    arrives("k/second");
}
