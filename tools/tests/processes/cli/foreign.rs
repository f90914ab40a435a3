//! Foreign keys, foreign text and oversized files, through the commands.

use std::{
    fs::{self, File},
    sync::Arc,
};

use weft_api::{Attach, NewReading, Poster};
use weft_core::tx::ContentType;
use weft_keys::Seed;

use crate::support::{Ended, Nodes, ended, json, weft};

fn run(nodes: &Nodes, line: &str) -> Ended {
    let mut command = weft(nodes.dir(), &Vec::from_iter(line.split(' ')));
    ended(command.env("WEFT_NODE", nodes.url(0)).env("WEFT_KEY", "net/demo0.key"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_key_speaks_for_nobody() {
    let nodes = Nodes::start_all(1);
    fs::copy(nodes.dir().join("net/demo0.key"), nodes.dir().join("stolen.key")).unwrap();
    for line in ["post t --data 1", "key new next.key", "rotate --to next.key"] {
        run(&nodes, line).ok();
    }
    run(&nodes, "post t --data 2 --key stolen.key").fails(4, &["not in force"]);

    let key = Seed::load(&nodes.dir().join("stolen.key")).unwrap().key().unwrap();
    let poster = Poster::open(nodes.client(0), Arc::new(key), Attach::Here).await.unwrap();
    let posted = poster.post(NewReading::now("t", ContentType::TEXT, b"3".to_vec())).await.unwrap();
    run(&nodes, &format!("proof {} --out p", posted.id)).ok();
    let verified = run(&nodes, "verify p --committee net/genesis.toml");
    assert_eq!(verified.out, "");
    verified.fails(4, &["no statement of the issuer"]);
    assert!(run(&nodes, &format!("get {}", posted.id)).ok().contains("issuer       UNKNOWN"));
}

#[test]
fn no_command_prints_active_characters_of_other_accounts() {
    let nodes = Nodes::start_all(1);
    let text = "mark\x1b[2J\x07\u{9b}\u{202e}\r\nline";
    let id = |line: String| json(&run(&nodes, &line).ok())["id"].as_str().unwrap().to_owned();
    let reading = id(format!("post t\u{202e} --json --data {text}"));
    let to = run(&nodes, "address --key net/demo1.key").ok();
    let transfer = id(format!("send {} 1000 --json --reference {text}", to.trim()));
    for line in [
        &format!("get {reading}"),
        &format!("get {transfer}"),
        "history",
        "streams",
        "read t\u{202e}",
        "tail t\u{202e} --from 0 --limit 1",
    ] {
        for format in ["", " --json"] {
            let out = run(&nodes, &format!("{line}{format}")).ok();
            assert!(out.contains("mark") && !out.contains("\nline"), "{line}: {out:?}");
            assert!(!out.contains(['\x1b', '\x07', '\u{9b}', '\u{202e}', '\r']), "{line}: {out:?}");
        }
    }
}

#[test]
fn no_command_holds_an_oversized_line_or_file() {
    let nodes = Nodes::start_all(1);
    File::create(nodes.dir().join("large")).unwrap().set_len(3 << 30).unwrap();
    fs::write(nodes.dir().join("quote"), "a,b\n1,2\n3,\"".to_owned() + &"4,5\n".repeat(1 << 19))
        .unwrap();
    for line in [
        "post t --csv large",
        "post t --csv quote",
        "post t --csv /dev/zero",
        "post t --lines large",
        "post t --csv large --encoding utf-16le",
        "agree try cold-chain --profile gdp-2-8 --pay 1000 --arrival-by 3d --readings large",
        "verify large --committee net/genesis.toml",
        "node --config large",
        "gateway --config large",
    ] {
        run(&nodes, line).fails(2, &["iB"]);
    }
}
