//! Tests of key back ends. `testing/hsm/run.sh` tests PKCS #11 with a token.

mod agent;
mod services;

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use crate::support::{Nodes, Process, ended, json, run, weft};

/// The URI of the agent that [`serve`] starts.
const AGENT: &str = "agent:agent.sock";

/// Starts an agent for `key`, and waits until it is ready.
fn serve(dir: &Path, key: &str, limits: &[&str]) -> Process {
    let args = ["key", "serve", "--json", "--key", key, "--socket", "agent.sock"];
    let agent = Process::start(dir, "agent", &[&args, limits].concat());
    assert_eq!(agent.json()["uri"], AGENT);
    agent
}

fn address(dir: &Path, key: &str) -> String {
    run(dir, &["address", "--key", key]).ok().trim().to_owned()
}

#[test]
fn credential_and_agent_sign_for_a_rotated_account() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    let (account, receiver) = (address(dir, "net/demo1.key"), address(dir, "net/faucet.key"));
    let pays = |key: &str| {
        let mut command = weft(dir, &["send", &receiver, "5", "--json", "--key", key]);
        command.env("WEFT_NODE", &node).env("CREDENTIALS_DIRECTORY", dir.join("credentials"));
        let sent = json(&ended(&mut command).ok());
        assert_eq!(sent["from"], account);
        assert_eq!(sent["outcome"]["code"], "applied");
    };
    pays("net/demo1.key");
    run(dir, &["key", "new", "credentials/second"]).ok();
    run(dir, &["rotate", "--key", "net/demo1.key", "--to", "credentials/second", "--node", &node])
        .ok();
    let agent = serve(dir, "credentials/second", &[]);
    pays(AGENT);
    assert!(agent.terminate().success());
    // systemd grants access by an ACL, which appears as a permission of the group.
    fs::set_permissions(dir.join("credentials/second"), Permissions::from_mode(0o440)).unwrap();
    pays("credential:second");

    fs::set_permissions(dir.join("credentials/second"), Permissions::from_mode(0o400)).unwrap();
    run(dir, &["key", "new", "third"]).ok();
    let _agent = serve(dir, "third", &[]);
    run(dir, &["rotate", "--key", "credentials/second", "--to", AGENT, "--node", &node]).ok();
    pays(AGENT);
    let id = json(&run(dir, &["key", "show", "--json", AGENT]).ok())["key"].clone();
    assert!(dir.join(format!(".config/weft/keys/{}.next", id.as_str().unwrap())).exists());
}

#[test]
fn wrong_uris_name_cause_and_next_step_and_create_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for (uri, code, parts) in [
        ("credential:a", 2, ["CREDENTIALS_DIRECTORY is not set", "LoadCredential=a:"]),
        ("credential:../a", 2, ["is not the name of a credential", "credential:NAME"]),
        ("agent:", 2, ["is not the path of a socket", "agent:SOCKET"]),
        (AGENT, 1, ["cannot reach the agent", "weft key serve --socket agent.sock"]),
    ] {
        run(dir, &["address", "--key", uri]).fails(code, &parts);
        run(dir, &["gateway", "--key", uri]).fails(code, &parts);
        run(dir, &["key", "new", uri]).fails(2, &["cannot create a key at"]);
    }
    assert_eq!(fs::read_dir(dir).unwrap().count(), 0);
    run(dir, &["key", "new", "./agent:file"]).ok();
    run(dir, &["key", "show", "./agent:file"]).ok();
}

#[test]
#[cfg(feature = "pkcs11")]
fn wrong_pkcs11_uris_are_explained_without_the_pin() {
    let nodes = Nodes::init(1);
    for (attributes, cause) in [
        ("token=a?module-path=./none.so", "names no key"),
        ("object=a", "names no module"),
        ("object=a;object=b?module-path=./none.so", "occurs twice"),
        ("objekt=a?module-path=./none.so", "found \"objekt\""),
        ("object=a?module-path=./none.so&pin-value=s3cret", "pin-source=FILE"),
        ("object=a?module-path=./no%20ne.so", "cannot load the PKCS #11 module ./no ne.so"),
    ] {
        let uri = format!("pkcs11:{attributes}");
        let setting = format!("node.key_file={uri}");
        let node = ["node", "--config", "net/node0.toml", "--set", &setting];
        for args in [&["key", "show", &uri][..], &node] {
            let ended = run(nodes.dir(), args);
            assert!(!ended.err.contains("s3cret"), "{ended:?}");
            ended.fails(2, &[cause, "next:"]);
        }
    }
}

#[test]
fn a_change_of_the_key_reopens_sequences_that_were_used_up() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    let on =
        |line: &str| ended(weft(dir, &Vec::from_iter(line.split(' '))).env("WEFT_NODE", &node));
    let (first, receiver) = ("net/demo1.key", address(dir, "net/faucet.key"));
    on(&format!("send {receiver} 1 --key {first}")).ok();
    let counter = dir.join("net/demo1.key.next");
    let genesis = json(&fs::read_to_string(&counter).unwrap());
    let genesis = genesis.as_object().unwrap().keys().next().unwrap();
    fs::write(counter, format!(r#"{{"{genesis}":{}}}"#, i64::MAX - 2)).unwrap();
    on(&format!("send {receiver} 2 --key {first}")).ok();
    on("key new second").ok();
    // The counters of both keys, and the bodies of the first one, are far above the ledger's.
    for (old, new, time) in [(first, "second", 1_736_946_000), ("second", first, 1_736_946_001)] {
        on(&format!("rotate --key {old} --to {new}")).ok();
        fs::write(dir.join("old.csv"), format!("time,t\n{time},21\n")).unwrap();
        on(&format!("post hall/temp --csv old.csv --time time --key {new}")).ok();
        on(&format!("send {receiver} 3 --key {new}")).ok();
    }
    let history = on(&format!("history --limit 2 --key {first}")).ok();
    let lines = Vec::from_iter(history.lines().step_by(2));
    assert!(lines[0].contains("sent 3") && lines[1].contains("hall/temp"), "{history}");
    assert!(
        lines.iter().all(|line| line.contains("applied") && line.starts_with("#1")),
        "{history}"
    );
}
