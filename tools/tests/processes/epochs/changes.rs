//! Tests of proposals: committee, parameters, governors and protocol of a running network.

use std::fs;

use serde_json::json;

use super::{command, field, join, node_id, pay, result, start};
use crate::support::{Nodes, Process, base_port, run};

const FIRST: &str = "--yes --key net/node0/node.key";
const BOTH: &str = "--yes --key net/node0/node.key --key net/node1/node.key";

#[test]
#[ignore = "long"]
fn validators_are_added_replaced_and_removed_and_proofs_span_the_epochs() {
    let mut nodes = Nodes::init_old(2).started();
    let [third, _fourth] = ["third", "fourth"].map(|folder| {
        join(&nodes, folder);
        start(&nodes, folder, &[]).0
    });
    let proposed = result(&nodes, &format!("committee add third/node.pub {FIRST}"));
    assert_eq!((&proposed["state"], &proposed["epoch"]), (&json!("open"), &json!(null)));
    let id = field(&nodes, "network proposals", "id");
    assert_eq!(proposed["proposal"], id);
    assert_eq!(result(&nodes, &format!("committee add third/node.pub {FIRST}")), proposed);
    assert!(command(&nodes, &format!("get {id}")).ok().contains(&node_id(&nodes, "third")));
    let approve = format!("committee approve {} {BOTH}", &id[..6]);
    assert_eq!(result(&nodes, &approve)["epoch"], 1);
    assert_eq!(result(&nodes, &approve)["state"], "in_force");
    command(&nodes, &format!("committee approve 0123456789 {BOTH}"))
        .fails(5, &["was applied", "weft network proposals"]);

    let old = node_id(&nodes, "net/node1");
    let replace = format!("committee replace {old} fourth/node.pub {BOTH} --key third/node.key");
    for _ in 0..2 {
        let replaced = result(&nodes, &replace);
        assert_eq!((&replaced["epoch"], &replaced["can_stop"]), (&json!(2), &json!([old])));
    }
    nodes.take(1).kill();
    let old = &node_id(&nodes, "third")[..8];
    let remove = format!("committee remove {old} {FIRST} --key third/node.key");
    let removed = command(&nodes, &format!("{remove} --key fourth/node.key")).ok();
    assert!(removed.ends_with(&format!("{old} can be stopped\n")), "{removed}");
    third.kill();
    assert!(command(&nodes, &remove).ok().contains("in force already"));

    let paid = pay(&nodes, &nodes.url(0));
    result(&nodes, &format!("proof {paid} --out long"));
    let verified = result(&nodes, "verify long --committee net/genesis.toml");
    assert_ne!(verified["handovers"], 0);
    assert_eq!(result(&nodes, "committee save saved --committee net/genesis.toml")["epoch"], 3);
    result(&nodes, &format!("proof {paid} --out short --committee saved"));
    assert_eq!(result(&nodes, "verify short --committee saved")["handovers"], 0);
    command(&nodes, "verify short --committee net/genesis.toml").fails(6, &["--committee"]);
    let mut forged = fs::read(nodes.dir().join("long")).unwrap();
    // A key of the committee in the first handover.
    forged[200] ^= 1;
    fs::write(nodes.dir().join("long"), forged).unwrap();
    command(&nodes, "verify long --committee net/genesis.toml").fails(6, &["did not hand over"]);
}

#[test]
fn governors_change_parameters_and_cancel_a_pending_config() {
    let nodes = Nodes::init_old(1).started();
    let [ann, ben] = ["ann", "ben"].map(|key| field(&nodes, &format!("key new {key}"), "address"));
    assert_eq!(result(&nodes, &format!("network set governors {ann} {FIRST}"))["epoch"], 1);
    command(&nodes, &format!("network set dust 5 {FIRST}")).fails(4, &["is not a governor"]);
    let send = format!("send {ben} 5 --key net/demo0.key");
    command(&nodes, &send).fails(4, &["had no effect"]);
    assert_eq!(result(&nodes, "network set dust 5 --key ann --key ann --yes")["epoch"], 2);
    result(&nodes, &send);

    let absent = field(&nodes, "key public ben", "node");
    command(&nodes, "committee add ben.pub --key ann --yes --patience 0")
        .fails(4, &["config 3 is approved", &absent[..8], "is not connected"]);
    assert_eq!(result(&nodes, &format!("committee remove {absent} --key ann --yes"))["epoch"], 4);
    assert!(command(&nodes, "committee").ok().contains("1 validator, 1 needed"));
}

#[test]
fn an_approval_that_would_undo_a_later_change_is_refused() {
    let nodes = Nodes::init_old(1).started();
    let [ann, ben] = ["ann", "ben"].map(|key| field(&nodes, &format!("key new {key}"), "address"));
    result(&nodes, &format!("network set governors {ann},{ben} {FIRST}"));
    let [work, dust] = ["work_bits 6", "dust 2000"]
        .map(|value| field(&nodes, &format!("network set {value} --key ann --yes"), "proposal"));
    let listed = command(&nodes, "network proposals").ok();
    assert!(listed.contains("change dust from 1000 to 2000\n"), "{listed}");
    result(&nodes, &format!("committee approve {work} --key ben --yes"));

    let parts = ["work_bits from 6 to 4", "`weft network set dust 2000`"];
    command(&nodes, &format!("committee approve {dust} --key ben --yes")).fails(4, &parts);
    let listed = command(&nodes, "network proposals").ok();
    assert!(parts.iter().all(|part| listed.contains(part)), "{listed}");
    // The second governor's command approves the new proposal of the first.
    for key in ["ann", "ben"] {
        result(&nodes, &format!("network set dust 2000 --key {key} --yes"));
    }
    let params = result(&nodes, "network")["config"]["params"].take();
    assert_eq!((&params["work_bits"], &params["dust"]), (&json!(6), &json!("2000")));
}

#[test]
fn invalid_proposals_are_not_posted() {
    let nodes = Nodes::init_old(1).started();
    let own = node_id(&nodes, "net/node0");
    for (line, code, part) in [
        ("committee add net/node0/node.pub --weight 2", 2, "is a validator already"),
        ("committee add net/node0/node.key", 2, "is not a public key file"),
        (&format!("committee remove {own}"), 2, "number of validators is 0, allowed is 1 to 100"),
        ("committee weight 0123456789 2", 5, "node 0123456789 is not a validator"),
        ("network set schemes ml-dsa-65", 2, "which a validator uses"),
        ("network set snapshot_every 17", 2, "multiple of 16"),
        ("network set round_ms 4", 2, "allowed is 5 to 50"),
        ("network set round_ms 20", 4, "needs protocol 3"),
        ("network set governors nobody", 2, "\"nobody\""),
        ("network set nodes members", 2, "needs protocol 4"),
    ] {
        command(&nodes, &format!("{line} {FIRST}")).fails(code, &[part, "next:"]);
    }
    for line in ["committee add net/node0/node.pub", "network set work_bits 4"] {
        assert_eq!(result(&nodes, &format!("{line} {FIRST}"))["state"], "in_force");
    }
    command(&nodes, "network set dust 5 --key net/node0/node.key")
        .fails(2, &["dust changes from 1000 to 5", "not confirmed"]);
    assert_eq!(result(&nodes, "status")["status"]["position"], "0");
    for file in ["net/node0/node.key", "net/genesis.toml"] {
        command(&nodes, &format!("committee save {file}")).fails(2, &[file, "new file"]);
    }
}

#[test]
fn protocol_3_sets_the_round_time_and_survives_a_kill() {
    let nodes = Nodes::init(1);
    let start = || {
        let args = ["node", "--json", "--config=net/node0.toml", "--set=machine.protocol_max=3"];
        let process = Process::start(nodes.dir(), "node0", &args);
        process.json();
        process
    };
    let node = start();
    assert_eq!(result(&nodes, &format!("network upgrade {FIRST}"))["protocol"], 3);
    command(&nodes, &format!("network upgrade {FIRST}")).fails(4, &["protocol 3 is in force"]);
    let round_ms = || result(&nodes, "network")["config"]["params"]["round_ms"].clone();
    assert_eq!(round_ms(), 5);
    result(&nodes, &format!("network set round_ms 20ms {FIRST}"));
    node.kill();
    let _node = start();
    pay(&nodes, &nodes.url(0));
    assert_eq!(round_ms(), 20);
    result(&nodes, &format!("network set round_ms auto {FIRST}"));
    assert_eq!(round_ms(), 5);
}

#[test]
fn too_old_node_ends_with_code_2_and_continues_after_its_upgrade() {
    let nodes = Nodes::init_old(1).started();
    join(&nodes, "old");
    let (old, _) = start(&nodes, "old", &["--set", "machine.protocol_max=1"]);
    let upgrade = command(&nodes, &format!("network upgrade {FIRST}"));
    assert!(upgrade.err.contains("cannot read bundles"), "{upgrade:?}");
    assert!(upgrade.ok().contains("protocol 8"));
    assert_eq!(old.wait().code(), Some(2));
    let log = fs::read_to_string(nodes.dir().join("old.log")).unwrap();
    assert!(log.contains("supports protocol 1 at most") && log.contains("protocol_max"), "{log}");
    let (_upgraded, api) = start(&nodes, "old", &[]);
    pay(&nodes, &api);
    assert_eq!(result(&nodes, &format!("network upgrade {FIRST}"))["epoch"], 1);
}

#[test]
fn dev_network_starts_with_the_selected_protocol() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port().to_string());
    let args = ["dev", "--nodes", "2", "--api-port", &port, "--protocol", "2"];
    let dev = Process::start(dir.path(), "dev", &args);
    dev.line();
    let shown = run(dir.path(), &["network", "--node", &format!("http://127.0.0.1:{port}")]).ok();
    assert!(shown.starts_with("epoch 1    protocol 2"), "{shown}");
}
