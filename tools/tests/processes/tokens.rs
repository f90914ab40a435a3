//! Reader tokens: `weft token` beside a running node, and commands with and without a token.

use std::fs;

use crate::support::{Ended, Nodes, Process, ended, http, json, run, weft};

fn command(nodes: &Nodes, line: &str) -> Ended {
    run(nodes.dir(), &line.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_token_opens_its_streams_until_it_is_removed() {
    let nodes = Nodes::init_with(1, &["--work-bits", "2"]);
    let (dir, url) = (nodes.dir(), nodes.url(0));
    let args = "node --config net/node0.toml --set api.readers=tokens --log weft_node=trace";
    let node = Process::start(dir, "node", &args.split(' ').collect::<Vec<_>>());
    node.line_with("ready");
    let created = command(&nodes, "token new ann --read hall/* --until 90d --dir net --json");
    assert_eq!(created.err, "", "the node is not open");
    let token = json(&created.ok())["token"].as_str().unwrap().to_owned();
    let at_node = |line: &str| command(&nodes, &format!("{line} --node {url}"));
    let posted = json(&at_node("post hall/temp --data 21.4 --json").ok());
    at_node(&format!("get {}", posted["id"].as_str().unwrap())).fails(4, &["withholds", "--all"]);
    at_node("tail hall/temp").fails(4, &["requires a reader token", "WEFT_TOKEN"]);
    at_node(&format!("tail lab --token {token}")).fails(4, &["hall/*", "403"]);
    let issuer = at_node("address").ok();
    let counts = |stream| {
        let path = format!("/v1/counts?issuer={}{stream}", issuer.trim());
        let (status, page) = http(&url["http://".len()..], "GET", &path, &token, "").unwrap();
        (status, page.contains("hall/temp"), page.contains("\"lab\""))
    };
    let all = json(&command(&nodes, "token new all --all --dir net --json").ok())["token"].clone();
    let payer = format!("--key net/demo0.key --token {}", all.as_str().unwrap());
    at_node(&format!("count start hall/temp lab --issuer-key .config/weft/key {payer}")).ok();
    assert_eq!([counts(""), counts("&stream=lab")], [(200, true, false), (403, false, false)]);
    let prove =
        |stream| format!("proof {stream} --issuer {} --out p --token {token}", issuer.trim());
    at_node(&prove("lab")).fails(4, &["hall/*", "403"]);
    at_node(&prove("hall/temp")).ok();
    let mut tail = weft(dir, &["tail", "hall/temp", "--from", "0", "--node", &url]);
    tail.env("WEFT_TOKEN", &token);
    let tail = Process::spawn(dir, "tail", tail);
    assert_eq!(tail.json()["text"], "21.4");

    let file = fs::read_to_string(dir.join("net/node0/tokens/ann.toml")).unwrap();
    let help = ended(weft(dir, &["tail", "--help"]).env("WEFT_TOKEN", &token)).ok();
    command(&nodes, "token remove ann --config net/node0.toml").ok();
    assert_eq!(tail.wait().code(), Some(4));
    for text in [file, help, node.errors(), fs::read_to_string(dir.join("tail.log")).unwrap()] {
        assert!(!text.contains(token.strip_prefix("ann.").unwrap()), "{text}");
    }
}

#[test]
fn open_nodes_and_invalid_input_are_reported() {
    let nodes = Nodes::init(2);
    let created = command(&nodes, "token new ann --all --data-dir net/node1");
    assert!(created.code == 0 && created.err.contains("still open"), "{created:?}");
    for (line, code, part) in [
        ("token new ann --all --dir net", 2, "already exists"),
        ("token new bob --dir net", 2, "--read"),
        ("token new a/b --all --dir net", 2, "token name"),
        ("token new bob --all --until 2020-01-01 --dir net", 2, "not in the future"),
        ("token new bob --all --until soon --dir net", 2, "soon"),
        ("token new bob --all --data-dir net", 2, "store or key"),
        ("token list", 2, "--dir"),
        ("token remove bob --dir net", 5, "bob"),
        (&format!("tail s --from 7 --node {},{}", nodes.url(0), nodes.url(1)), 2, "one node"),
    ] {
        command(&nodes, line).fails(code, &[part]);
    }
    fs::write(nodes.dir().join("net/node1/tokens/aaa.toml"), "damaged").unwrap();
    let listed = command(&nodes, "token list --dir net");
    assert!(listed.out.contains("all content  (at 1 of 2 nodes)"), "{listed:?}");
    listed.fails(1, &["aaa.toml", "weft token remove"]);
}
