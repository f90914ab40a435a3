//! Defaults of commands: contexts, and the registry beside `weft dev`.

use std::fs;

use crate::support::{Gateway, base_port, ended, json, run, weft};

#[test]
fn flag_and_variable_win_over_a_context_that_holds_in_each_folder() {
    let dir = tempfile::tempdir().unwrap();
    let command = |line: &str| weft(dir.path(), &Vec::from_iter(line.split(' ')));
    let run = |line: &str| ended(&mut command(line));
    let [first, second] = ["a.key", "b.key"].map(|file| {
        run(&format!("key new {file}")).ok();
        run(&format!("address --key {file}")).ok()
    });
    let node = format!("127.0.0.1:{}", base_port());
    run("context save home --key missing.key").fails(2, &["missing.key"]);
    run("context save home --key b.key").ok();
    run("context save plant --key a.key --devices plant/devices.toml").ok();
    run(&format!("context save plant --node {node}")).ok();
    run("status").fails(3, &[&node, "the context plant is in use"]);
    assert!(!run(&format!("status --node 127.0.0.1:{}", base_port())).err.contains("plant"));
    assert!(run("device new box-7").ok().contains("plant/devices.toml"));
    assert_eq!(ended(command("address").current_dir(dir.path().join("plant"))).ok(), first);
    assert_eq!(run("address --key b.key").ok(), second);
    for (variable, value) in [("WEFT_KEY", "b.key"), ("WEFT_CONTEXT", "home")] {
        assert_eq!(ended(command("address").env(variable, value)).ok(), second);
    }
    ended(command("address").env("WEFT_CONTEXT", "plnat")).fails(2, &["no context is called"]);
    run("context use home").ok();
    assert_eq!(run("address").ok(), second);
    run("context remove home").ok();
    assert_eq!(json(&run("context list --json").ok())["active"], false);
    fs::write(dir.path().join(".config/weft/contexts.toml"), "selected =").unwrap();
    run("address").fails(2, &["cannot read the contexts"]);
}

#[test]
fn a_registry_in_the_folder_wins_over_that_of_dev() {
    let dir = tempfile::tempdir().unwrap();
    for (name, file) in [("demo", "weft-dev/devices.toml"), ("own", "devices.toml")] {
        run(dir.path(), &["device", "new", name, "--devices", file]).ok();
        assert_eq!(json(&run(dir.path(), &["device", "list", "--json"]).ok())["device"], name);
    }
}

#[test]
fn a_context_selects_the_form_of_addresses_and_the_host_for_partners() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| run(dir.path(), &Vec::from_iter(line.split(' ')));
    let test_form = json(&run("key new --json").ok())["address"].as_str().unwrap().to_owned();
    let node = format!("http://127.0.0.1:{}", base_port());
    run(&format!("context save plant --node {node} --devices plant/devices.toml")).ok();
    let saved = fs::read_to_string(dir.path().join(".config/weft/contexts.toml")).unwrap();
    assert!(!saved.contains("network") && !saved.contains("advertise"), "{saved}");
    assert!(run("address").err.contains("--network public"));
    run("context save plant --network public").ok();
    assert!(run("address").ok().starts_with("weft1"));
    assert!(!run("key new other.key").ok().contains("tweft1"));
    assert!(run(&format!("label add ann {test_form}")).err.contains("ask the owner"));

    run("device endpoint --listen 0.0.0.0:7").fails(2, &["has no reader endpoint"]);
    assert!(run("device new box-7 --private").err.contains("--advertise HOST"));
    run("context save plant --advertise a.example:7").fails(2, &["without a port"]);
    run("context save plant --advertise 2001:db8::7").ok();
    assert!(run("device endpoint").err.contains("--listen '[::]:4884'"));
    let second = run("device new box-8 --private");
    assert!(second.out.contains("@[2001:db8::7]:4884") && !second.err.contains("warning"));
    assert_eq!(json(&run("device endpoint --json").ok())["listen"], "[::]:4884");
    let own = format!("127.0.0.1:{}", base_port());
    run(&format!("device endpoint --listen {own}")).ok();
    run("device new box-9 --private").ok();
    assert_eq!(json(&run("device endpoint --json").ok())["listen"], own);

    let print = |flags: &str| run(&format!("config print --gateway{flags}")).ok();
    assert!(print("").contains(&node) && print("").contains("plant/devices.toml"));
    assert!(!print(" --set gateway.node=http://127.0.0.1:1").contains(&node));
    let gateway = Gateway::start(dir.path(), "");
    assert!(gateway.ready.starts_with("ready without a node: "));
    assert!(gateway.process.errors().contains(&format!("no node answers at {node}")));
}
