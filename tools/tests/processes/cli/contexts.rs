//! Defaults of commands: contexts, and the registry beside `weft dev`.

use std::fs;

use crate::support::{base_port, ended, json, run, weft};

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
    run("status").fails(3, &[&node]);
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
