//! Tests of `weft committee recover`: lost disks and lost keys.

use std::{fs, time::Duration};

use weft_testing::{WAIT, Wait};

use super::{command, field, join, node_id, pay, result, start};
use crate::support::{DEADLINE, Nodes};

/// Starts validators that allow a recovery after a short standstill.
fn validators(count: usize) -> Nodes {
    let mut nodes = Nodes::init_old(count);
    for index in 0..count {
        let file = nodes.dir().join(format!("net/node{index}.toml"));
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text + "\n[machine]\nrecovery_after = \"3s\"\n").unwrap();
        nodes.start(index);
    }
    nodes
}

#[test]
#[ignore = "long"]
fn recovery_after_two_lost_disks_and_a_stopped_validator_keeps_final_payments() {
    let mut nodes = validators(4);
    let before = pay(&nodes, &nodes.url(0));
    let proof = |nodes: &Nodes, id: &str, index| {
        result(nodes, &format!("proof {id} --out proof --node {}", nodes.url(index)));
        result(nodes, "verify proof --committee net/genesis.toml")["commit"].take()
    };
    let commit = proof(&nodes, &before, 0);
    let recover = |index| format!("committee recover --yes --config net/node{index}.toml");
    command(&nodes, &format!("{} --key net/node1/node.key", recover(0))).fails(2, &["key of node"]);
    (1..4).for_each(|index| drop(nodes.take(index).kill()));
    for index in [2, 3] {
        fs::remove_dir_all(nodes.dir().join(format!("net/node{index}/store"))).unwrap();
        nodes.start(index);
    }
    let missing = &node_id(&nodes, "net/node1")[..8];
    let sign =
        |index, more| result(&nodes, &format!("{} --without {missing} {more}", recover(index)));
    assert!(sign(0, "--no-wait")["epoch"].is_null());
    assert!(command(&nodes, "doctor").out.contains("weft committee recover"));
    sign(2, "--no-wait");
    command(&nodes, &format!("{} --patience 0", recover(3))).fails(4, &[missing, "--without"]);
    assert_eq!(sign(3, "")["epoch"], 1);
    assert_eq!(proof(&nodes, &before, 3), commit);
    proof(&nodes, &pay(&nodes, &nodes.url(2)), 2);
}

#[test]
#[ignore = "long"]
fn recovery_file_replaces_a_lost_key() {
    let mut nodes = validators(2);
    join(&nodes, "new");
    let (_new, api) = start(&nodes, "new", &[]);
    let before = pay(&nodes, &api);
    wait_for_stored_certificate(&nodes, &api);
    let create = "committee recover --committee net/node0/node.pub new/node.pub --out file";
    command(&nodes, create).fails(4, &["finality has not stopped"]);
    nodes.take(1).kill();
    result(&nodes, create);
    command(&nodes, "committee trust file --yes").fails(4, &["has not applied"]);
    let text = fs::read_to_string(nodes.dir().join("file")).unwrap();
    let changed = text.replace("handover = \"01", "handover = \"02");
    fs::write(nodes.dir().join("changed"), changed).unwrap();
    command(&nodes, "committee recover changed --config net/node0.toml").fails(2, &["differs"]);
    command(&nodes, "committee recover file --config net/node0.toml").fails(2, &["not confirmed"]);
    result(&nodes, "committee recover file --config net/node0.toml --yes --no-wait");
    let apply = format!("committee recover file --key new/node.key --node {api} --yes");
    for _ in 0..2 {
        assert_eq!(result(&nodes, &apply)["epoch"], 1);
    }

    let after = pay(&nodes, &api);
    command(&nodes, "committee save saved").fails(6, &["--recovery"]);
    result(&nodes, "committee save saved --recovery file");
    for (id, committee) in [(&before, "net/genesis.toml"), (&after, "saved")] {
        result(&nodes, &format!("proof {id} --out proof --committee {committee} --node {api}"));
        result(&nodes, &format!("verify proof --committee {committee}"));
    }
    trust_the_recovery(&nodes, [&before, &after]);
    return_of_the_replaced_validator(&mut nodes);
}

/// Nodes store one certificate per 16 commits. Without one, the proof of the old committee exists
/// only for a few commits after its recovery.
fn wait_for_stored_certificate(nodes: &Nodes, api: &str) {
    let commit = || {
        let network = result(nodes, &format!("network --node {api}"));
        network["last_commit"]["index"].as_u64().unwrap()
    };
    let stored = commit().next_multiple_of(16);
    // The votes for a commit arrive with the next ones.
    Wait::new(2 * DEADLINE, Duration::from_millis(200)).until(|| commit() > stored + 2);
}

/// One command makes the proofs from before and after the recovery valid.
fn trust_the_recovery(nodes: &Nodes, [before, after]: [&str; 2]) {
    command(nodes, &format!("proof {after} --out later")).fails(4, &["weft committee trust"]);
    command(nodes, "verify proof").fails(2, &["--committee", "weft committee trust"]);
    result(nodes, &format!("proof {before} --out old"));
    command(nodes, "committee trust file").fails(2, &["not confirmed"]);
    for is_new in [true, false] {
        assert_eq!(result(nodes, "committee trust file --yes")["changed"], is_new);
    }
    result(nodes, &format!("proof {after} --out later"));
    for file in ["old", "later"] {
        result(nodes, &format!("verify {file}"));
    }
    command(nodes, "committee trust net/genesis.toml --yes").fails(2, &["later", "--replace"]);
    command(nodes, "committee trust file --out net/node0.toml --yes --replace")
        .fails(2, &["no committee file"]);
    assert_eq!(result(nodes, "committee trust")["epoch"], 1);
}

/// The lost machine starts again, and hears of the recovery from the other validator.
fn return_of_the_replaced_validator(nodes: &mut Nodes) {
    nodes.start(1);
    let node = format!("--node {}", nodes.url(1));
    let warns = || command(nodes, &format!("network {node}")).err.contains("recovery has replaced");
    WAIT.every_ms(100).until(warns);
    let doctor = command(nodes, &format!("doctor {node}"));
    assert!(doctor.code == 1 && doctor.out.contains(&node_id(nodes, "net/node0")), "{doctor:?}");
    let receiver = field(nodes, "key show net/demo1.key", "address");
    command(nodes, &format!("send {receiver} 5 --key net/demo0.key {node}"))
        .fails(4, &["lacks the trusted recovery"]);
    pay(nodes, &format!("{},{}", nodes.url(1), nodes.url(0)));
    let dismiss = "committee recover --dismiss --config net/node1.toml";
    command(nodes, dismiss).fails(2, &["do not count", "not confirmed"]);
    assert_ne!(result(nodes, &format!("{dismiss} --yes"))["dismissed"], serde_json::json!([]));
}
