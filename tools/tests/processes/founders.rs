//! `weft init --validator`: a network whose operators make their own keys.

use crate::support::{Process, base_port, json, run};

#[test]
fn three_of_four_operators_start_the_newest_protocol() {
    let (dir, port) = (tempfile::tempdir().unwrap(), base_port());
    let weft = |line: &str| run(dir.path(), &Vec::from_iter(line.split(' ')));
    for name in 0..4 {
        weft(&format!("key new {name}.key --public {name}.pub")).ok();
    }
    weft("key new other.key --public 0.pub").fails(2, &["taken"]);
    let owner = weft("address --key 1.key").ok();
    let hosts = [0, 1, 2, 3].map(|at| format!("127.0.0.1:{}", port + 100 + at)).join(",");
    let fund = format!(" --fund {}=90000", owner.trim());
    let init =
        format!("init --out net --work-bits 4 --validator 0.pub 1.pub 2.pub 3.pub --host {hosts}");
    let init = init + &fund;
    for (from, to, cause) in [
        (" 3.pub", "", "3 validators have 4 hosts"),
        ("3.pub", "0.pub", "the same key"),
        ("3.pub", "3.key", "public key file"),
        ("=90000", "=90,000", "whole number"),
        ("=90000", "=9 --production", "weft1"),
        ("=90000", "=9 --nodes 4", "--nodes"),
        (&fund, &fund.repeat(2), "twice"),
        (&fund, "", "--fund"),
    ] {
        weft(&init.replace(from, to)).fails(2, &[cause]);
        assert!(!dir.path().join("net").exists());
    }
    assert!(weft(&init).ok().contains("secrets    none in net"));
    weft("node --config net/node1.toml --key 0.key").fails(2, &["is not the key of"]);

    // Validator 0, which would propose the upgrade, stays away.
    let nodes = [1, 2, 3].map(|at| {
        let line =
            format!("node --json --config net/node{at}.toml --key {at}.key --api 127.0.0.1:0");
        Process::start(dir.path(), &format!("node{at}"), &Vec::from_iter(line.split(' ')))
    });
    let ready = nodes[0].json();
    let node = ready["api"].as_str().unwrap();
    weft("key new sensor.key").ok();
    weft(&format!("device claim --device-key sensor.key --key 1.key --node {node}")).ok();
    let upgrade = json(&weft(&format!("network upgrade --json --node {node}")).ok());
    assert_eq!((&upgrade["protocol"], &upgrade["epoch"]), (&8.into(), &1.into()));
}
