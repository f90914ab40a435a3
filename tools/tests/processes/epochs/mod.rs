//! Tests of `weft committee` and `weft network`, and the steps that they share.

mod changes;
mod recovery;

use serde_json::Value;

use crate::support::{Ended, Nodes, Process, ended, json, weft};

/// Runs a command line against node 0.
fn command(nodes: &Nodes, line: &str) -> Ended {
    let args: Vec<_> = line.split_whitespace().collect();
    ended(weft(nodes.dir(), &args).env("WEFT_NODE", nodes.url(0)))
}

/// The result of a command line that must succeed.
#[track_caller]
fn result(nodes: &Nodes, line: &str) -> Value {
    json(&command(nodes, &format!("{line} --json")).ok())
}

/// A text field of the result of a command line.
#[track_caller]
fn field(nodes: &Nodes, line: &str, name: &str) -> String {
    result(nodes, line)[name].as_str().unwrap().to_owned()
}

/// The id of the node with its key in `folder`.
fn node_id(nodes: &Nodes, folder: &str) -> String {
    field(nodes, &format!("key show {folder}/node.key"), "key")
}

/// Creates a further node in `folder`.
fn join(nodes: &Nodes, folder: &str) {
    let port: u16 = nodes.url(0).rsplit(':').next().unwrap().parse().unwrap();
    let peer = format!("{}@127.0.0.1:{}", node_id(nodes, "net/node0"), port + 100);
    let ports = "--set api.listen=127.0.0.1:0 --set p2p.listen=127.0.0.1:0";
    result(nodes, &format!("init --join net/genesis.toml --peer {peer} --out {folder} {ports}"));
}

/// Starts the node in `folder`. Returns the process and its API address.
fn start(nodes: &Nodes, folder: &str, more: &[&str]) -> (Process, String) {
    let config = format!("{folder}/node.toml");
    let args = [&["node", "--json", "--config", &config], more].concat();
    let process = Process::start(nodes.dir(), folder, &args);
    let api = process.json()["api"].as_str().unwrap().to_owned();
    (process, api)
}

/// Makes a payment at `api` and waits until the payment is final. Returns its id.
fn pay(nodes: &Nodes, api: &str) -> String {
    let receiver = field(nodes, "key show net/demo1.key", "address");
    field(nodes, &format!("send {receiver} 5 --key net/demo0.key --node {api}"), "id")
}
