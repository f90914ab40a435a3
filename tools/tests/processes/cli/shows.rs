//! Tests of `weft get`, `weft status` and `weft doctor`.

use std::{fs, os::unix::fs::PermissionsExt as _};

use serde_json::Value;
use weft_testing::WAIT;

use crate::support::{Nodes, run};

#[test]
fn get_finds_a_transaction_by_both_ids() {
    let nodes = Nodes::start_all(1);
    let (dir, url) = (nodes.dir(), nodes.url(0));
    let post = ["--json", "post", "hall/temp", "--data", "21.4", "--node", &url];
    let posted: Value = serde_json::from_str(&run(dir, &post).ok()).unwrap();
    let (id, body) = (posted["id"].as_str().unwrap(), posted["body"].as_str().unwrap());

    let text = run(dir, &["get", id, "--node", &url]).ok();
    for part in [id, body, "hall/temp", "ml-dsa-44", "21.4"] {
        assert!(text.contains(part), "{part} is missing: {text}");
    }
    let by_body = run(dir, &["--json", "get", body, "--node", &url]).ok();
    let by_body: Value = serde_json::from_str(&by_body).unwrap();
    assert_eq!((&by_body["id"], &by_body["attachments"][0]), (&id.into(), &id.into()));

    run(dir, &["get", body, "--raw", "tx.bin", "--node", &url]).ok();
    let bytes = fs::read(dir.join("tx.bin")).unwrap();
    assert_eq!(bytes.len() as u64, by_body["size"].as_u64().unwrap());

    run(dir, &["get", &"ab".repeat(32), "--node", &url]).fails(5, &["has no transaction"]);
    run(dir, &["get", "abc", "--node", &url]).fails(2, &["64 hexadecimal digits"]);
    run(dir, &["get", id, "--raw", "no/such/dir", "--node", &url]).fails(1, &["cannot write"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_doctor_report_the_state_of_a_node() {
    // For 10 s after an epoch change, a missing quorum is no problem.
    let mut nodes = Nodes::init_old(2).started();
    let url = nodes.url(0);
    // Both nodes dial, so the first connection may still give way to the second.
    nodes.reach(1).await;
    nodes.has_peers(0, 1).await;
    nodes.has_peers(1, 1).await;
    let dir = nodes.dir().to_owned();
    let status = run(&dir, &["status", "--node", &url]).ok();
    assert!(status.contains("peers      1") && status.contains("up to date"), "{status}");
    assert!(status.contains("waiting    0 transactions, 0 bytes, for missing parents"), "{status}");
    let json = run(&dir, &["--json", "status", "--node", &url]).ok();
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!((&json["status"]["label"], &json["status"]["peers"]), (&"dev".into(), &1.into()));

    let doctor = run(&dir, &["doctor", "--node", &url]).ok();
    assert!(!doctor.contains("FAIL"), "{doctor}");
    assert!(doctor.contains("no link to a peer limits this node"), "{doctor}");
    let doctor = run(&dir, &["doctor", "--config", "net/node0.toml"]).ok();
    assert!(doctor.contains("in use by this node") && !doctor.contains("FAIL"), "{doctor}");

    // Without its peer, the node reports the problem and the next step.
    assert!(nodes.take(1).terminate().success());
    let is_alone = async || nodes.client(0).peers().await.unwrap().is_empty();
    WAIT.every_ms(20).until_async(is_alone).await;
    let doctor = run(&dir, &["doctor", "--node", &url]);
    for part in ["FAIL   peers", "FAIL   finality", "1 of 2 validators connected, 2 are needed"] {
        assert!(doctor.out.contains(part), "{doctor:?}");
    }
    doctor.fails(1, &["2 problems"]);
    let doctor = run(&dir, &["doctor", "--config", "net/node0.toml"]);
    assert!(doctor.out.contains("FAIL   named"), "{doctor:?}");
    doctor.fails(1, &["3 problems"]);

    nodes.take(0).kill();
    run(&dir, &["doctor", "--node", &url]).fails(3, &["found"]);
}

#[test]
fn doctor_finds_start_problems() {
    let nodes = Nodes::init(1);
    let dir = nodes.dir();
    let doctor = || run(dir, &["doctor", "--config", "net/node0.toml"]);
    let text = doctor().ok();
    assert!(
        text.contains("is free") && text.contains("will be created")
            || text.contains("ok     data")
    );

    let port = nodes.url(0).rsplit(':').next().unwrap().parse::<u16>().unwrap();
    let taken = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
    let found = doctor();
    assert!(found.out.contains("FAIL   API port") && found.out.contains("api.listen"), "{found:?}");
    found.fails(1, &[]);
    drop(taken);

    let key = dir.join("net/node0/node.key");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    let found = doctor();
    assert!(found.out.contains("chmod 600"), "{found:?}");
    found.fails(2, &["1 problem"]);
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();

    let genesis = dir.join("net/genesis.toml");
    let text = fs::read_to_string(&genesis).unwrap();
    fs::write(&genesis, text.replace("work_bits = 4", "work_bits = 5")).unwrap();
    let found = doctor();
    assert!(found.out.contains("use an unchanged copy"), "{found:?}");
    found.fails(2, &["1 problem"]);
    run(dir, &["doctor", "--config", "none.toml"]).fails(2, &[]);
    let json = run(dir, &["--json", "doctor", "--config", "none.toml"]);
    assert_eq!(serde_json::from_str::<Value>(&json.out).unwrap()["ok"], false);
}
