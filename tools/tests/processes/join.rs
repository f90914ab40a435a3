//! Tests of `weft init --join`: a further node of a running network.

use crate::support::{Nodes, Process, json, run};

#[test]
fn joined_node_gets_the_history_and_serves_clients() {
    let nodes = Nodes::start_all(1);
    let (dir, url) = (nodes.dir(), nodes.url(0));
    run(dir, &["post", "hall/temp", "--data", "before", "--node", &url]).ok();
    let status = json(&run(dir, &["--json", "status", "--node", &url]).ok())["status"].take();
    let port: u16 = url.rsplit(':').next().unwrap().parse().unwrap();
    let peer = format!("{}@127.0.0.1:{}", status["node"].as_str().unwrap(), port + 100);
    let ports = ["--set", "api.listen=127.0.0.1:0", "--set", "p2p.listen=127.0.0.1:0"];
    let join = [&["init", "--join", &url, "--peer", &peer, "--out", "new"][..], &ports].concat();

    run(dir, &join).fails(2, &[status["genesis"].as_str().unwrap(), "not confirmed", "--yes"]);
    assert!(!dir.join("new").exists());
    let mut asking = Process::start(dir, "init", &join);
    asking.write("y");
    assert!(asking.wait().success());
    run(dir, &join).fails(2, &["is not empty"]);
    weft_durable::rename(&dir.join("new"), &dir.join("moved")).unwrap();

    let node = Process::start(dir, "joined", &["node", "--json", "--config", "moved/node.toml"]);
    let ready = node.json();
    let api = ready["api"].as_str().unwrap();
    let tail = Process::start(dir, "tail", &["tail", "hall/temp", "--from", "0", "--node", api]);
    assert_eq!(tail.json()["text"], "before");
    let receiver = run(dir, &["address"]).ok();
    run(dir, &["send", receiver.trim(), "5000", "--key", "net/demo0.key", "--node", api]).ok();
    let joined = json(&run(dir, &["--json", "status", "--node", api]).ok());
    assert_eq!(joined["status"]["finality"]["signing"], "follower");
    assert!(!dir.join("new").exists(), "the store moved with the folder");
    let unasked = json(&run(dir, &[&join[..], &["--yes", "--json"]].concat()).ok());
    assert_eq!(unasked["genesis"], status["genesis"]);
}

#[test]
fn invalid_input_creates_nothing() {
    let nodes = Nodes::init(1);
    let (dir, peer) = (nodes.dir(), format!("{}@127.0.0.1:1", "ab".repeat(32)));
    let join = |source: &str, more: &[&str]| {
        run(dir, &[&["init", "--out", "new", "--join", source, "--peer", &peer], more].concat())
    };
    let genesis = "net/genesis.toml";
    run(dir, &["init", "--out", "new", "--join", genesis]).fails(2, &["--peer"]);
    run(dir, &["init", "--out", "new", "--peer", &peer]).fails(2, &["--join"]);
    join(genesis, &["--peer", "node0:4810"]).fails(2, &["is not a peer"]);
    join(genesis, &["--nodes", "2"]).fails(2, &["--nodes"]);
    join(genesis, &["--set", "api.listen=4811"]).fails(2, &["\"4811\"", "127.0.0.1:4811"]);
    join(genesis, &["--set", "node.key_file=k"]).fails(2, &["node.key_file", "next:"]);
    join("net/node0.toml", &[]).fails(2, &["net/node0.toml", "next:"]);
    join(&nodes.url(0), &[]).fails(3, &["a running node"]);
    assert!(!dir.join("new").exists());
    join(genesis, &[]).ok();
    run(dir, &["config", "check", "--config", "new/node.toml"]).ok();
}
