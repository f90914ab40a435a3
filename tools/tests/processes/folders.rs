//! Tests of the folder that `weft init` creates: validation, and moving it.

use std::{fs, path::Path};

use crate::support::{Nodes, base_port, ended, run, weft};

fn init(dir: &Path) {
    let base = base_port().to_string();
    run(dir, &["init", "--nodes", "1", "--out", "net", "--base-port", &base]).ok();
}

#[test]
fn config_check_loads_key_and_genesis() {
    let dir = tempfile::tempdir().unwrap();
    init(dir.path());
    let check = || run(dir.path(), &["config", "check", "--config", "net/node0.toml"]);
    let spoil = |name: &str, text: &str| {
        let file = dir.path().join("net").join(name);
        let good = fs::read_to_string(&file).unwrap();
        fs::write(&file, text).unwrap();
        check().fails(2, &[name, "next:"]);
        fs::remove_file(&file).unwrap();
        check().fails(2, &[name, "next:"]);
        fs::write(&file, good).unwrap();
    };
    spoil("genesis.toml", "label = 7");
    spoil("genesis.toml", &"# too long\n".repeat(100_000));
    check().ok();
    spoil("node0/node.key", "no key");
}

#[test]
fn network_folder_can_be_moved() {
    let dir = tempfile::tempdir().unwrap();
    init(dir.path());
    fs::create_dir(dir.path().join("other")).unwrap();
    weft_durable::rename(&dir.path().join("net"), &dir.path().join("other/place")).unwrap();
    let file = ["--config", "other/place/node0.toml"];
    run(dir.path(), &[&["config", "check"][..], &file].concat()).ok();
    let printed = run(dir.path(), &[&["config", "print"][..], &file].concat()).ok();
    for name in ["node0", "node0/node.key", "genesis.toml"] {
        let path = fs::canonicalize(dir.path()).unwrap().join("other/place").join(name);
        assert!(printed.contains(&format!("{:?}", path.to_str().unwrap())), "{name}: {printed}");
    }
}

/// fjall notes each start, and names an earlier version of its files only in its log.
#[test]
fn the_log_has_errors_of_the_database_and_its_notes_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    init(dir.path());
    let store = dir.path().join("net/node0/store");
    fs::create_dir_all(store.join("data")).unwrap();
    fs::write(store.join("format"), "weft-store 4\n").unwrap();
    fs::write(store.join("data/version"), b"FJL\x02").unwrap();
    for (filter, has_notes) in [("info", false), ("fjall=debug", true)] {
        let log = run(dir.path(), &["node", "--config", "net/node0.toml", "--log", filter]).err;
        assert!(
            log.lines().any(|line| line.contains("ERROR fjall") && line.contains("V2")),
            "{log}"
        );
        assert_eq!(log.contains("Recovering database"), has_notes, "{log}");
    }
}

#[test]
fn unknown_variables_get_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let names = ["WEFT_API_LISTEN", "WEFT_NODE", "WEFT_TOKEN", "WEFT_LOG__FILTER"];
    let printed = ended(weft(dir.path(), &["config", "print"]).envs(names.map(|n| (n, "debug"))));
    assert_eq!((printed.code, printed.err.lines().count()), (0, 1), "{printed:?}");
    assert!(printed.err.contains("variable WEFT_API_LISTEN is ignored"), "{printed:?}");
}

#[test]
fn invalid_values_are_named_with_the_expected_form() {
    let dir = tempfile::tempdir().unwrap();
    for (text, parts) in [
        ("node.retention = 30", ["30 is not a text", "unit"]),
        ("api.listen = 'localhost'", ["\"localhost\" is not", "127.0.0.1:4811"]),
        ("p2p.peers_max = 'many'", ["\"many\"", "default, 64"]),
    ] {
        fs::write(dir.path().join("node.toml"), text).unwrap();
        run(dir.path(), &["config", "print", "--config", "node.toml"]).fails(2, &parts);
    }
    run(dir.path(), &["init", "--out", "net", "--nodes", "1,5"]).fails(2, &["1,5", "whole number"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_key_starts_a_chain_only_on_request() {
    let mut nodes = Nodes::init(1);
    fs::remove_file(nodes.dir().join("net/node0/chain")).unwrap();
    nodes.start(0);
    let refused = nodes
        .client(0)
        .account(run(nodes.dir(), &["address", "--key", "net/demo0.key"]).ok().trim())
        .await;
    assert_eq!(refused.unwrap_err().problem().unwrap().code, "behind");
    assert!(nodes.take(0).errors().contains("--new-chain"));
    nodes.start_with(0, &["--new-chain"]);
    nodes.reach(1).await;
    assert_eq!(fs::read(nodes.dir().join("net/node0/chain")).unwrap(), b"started\n");
}
