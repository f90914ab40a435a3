//! Tests of results: a signed body is applied, refused or open, and an id pays once.

use std::{fs, sync::Mutex};

use serde_json::Value;

use super::posts::SingleNode;
use crate::support::{CUT, Ended, TIMEOUT, json, proxy, run};

pub(super) const PAYER: [&str; 2] = ["--key", "net/demo0.key"];

/// Answers of a proxy.
const GARBAGE: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n<html>";
pub(super) const MISSING: &str =
    "HTTP/1.1 404 Not Found\r\nconnection: close\r\n\r\n{\"code\":\"not_found\"}";
const DECLINED: &str =
    "HTTP/1.1 403 Forbidden\r\nconnection: close\r\n\r\n{\"code\":\"not_member\"}";

/// A proxy that gives `failure` to each request from the first submission on.
pub(super) fn failing(node: &SingleNode, delivers: bool, failure: &'static str) -> String {
    let has_failed = Mutex::new(false);
    proxy(&node.url, move |line, forward| {
        let mut has_failed = has_failed.lock().unwrap();
        if !*has_failed && !line.starts_with("POST") {
            return forward();
        }
        if !*has_failed && delivers {
            forward();
        }
        *has_failed = true;
        failure.into()
    })
}

pub(super) struct Receiver {
    pub(super) node: SingleNode,
    pub(super) address: String,
}

impl Receiver {
    pub(super) fn open() -> Self {
        let node = SingleNode::start();
        run(node.nodes.dir(), &["key", "new", "shop.key"]).ok();
        let address = run(node.nodes.dir(), &["address", "--key", "shop.key"]).ok();
        node.post(&[&["a", "--data", "0"], &PAYER[..]].concat());
        Self { node, address: address.trim().to_owned() }
    }

    pub(super) fn pay(&self, url: &str, more: &[&str]) -> Ended {
        let send = ["--json", "send", &self.address, "--node", url];
        let key = if more.contains(&"--key") { &[][..] } else { &PAYER };
        run(self.node.nodes.dir(), &[&send, more, key].concat())
    }

    pub(super) fn balance(&self) -> Value {
        json(&self.node.run(&["--json", "balance", &self.address]).ok())["balance"].clone()
    }
}

/// Returns the body of an error with exit code 4 and `result`.
#[track_caller]
pub(super) fn body_of(ended: &Ended, result: &str) -> Value {
    let error = &json(ended.err.lines().last().unwrap_or("null"))["error"];
    assert_eq!((ended.code, &error["result"]), (4, &result.into()), "{ended:?}");
    assert!(error["body"].is_string(), "{ended:?}");
    error["body"].clone()
}

#[test]
fn payment_without_an_outcome_is_open_and_its_id_pays_once() {
    let shop = Receiver::open();
    let direct = &shop.node.url;
    let failures = [CUT, GARBAGE, TIMEOUT, MISSING, DECLINED].map(|failure| (true, failure));
    for (number, (delivers, failure)) in failures.into_iter().chain([(false, CUT)]).enumerate() {
        let payment = ["1000", "--once", &format!("invoice {number}")];
        let url = failing(&shop.node, delivers, failure);
        let body =
            body_of(&shop.pay(&url, &[&payment[..], &["--timeout", "0.5"]].concat()), "open");
        let repeat = shop.pay(direct, &payment);
        assert_eq!(json(repeat.err.lines().next().unwrap())["body"], body, "reported: {repeat:?}");
        assert_eq!(json(&repeat.ok())["body"], body);
    }
    assert_eq!(shop.balance(), "6000");

    // A node without the body, as after pruning, is not needed for the first result.
    let pruned = proxy(&shop.node.url, |line, forward| {
        if line.contains("/v1/bodies") || line.starts_with("POST") {
            MISSING.into()
        } else {
            forward()
        }
    });
    let again = ["1000", "--once", "invoice 0"];
    assert_eq!(json(&shop.pay(&pruned, &again).ok())["repeat"], true);
    #[cfg(unix)]
    {
        let link = shop.node.nodes.dir().join("link.key");
        std::os::unix::fs::symlink(PAYER[1], link).unwrap();
        shop.pay(direct, &[&again[..], &["--key", "link.key"]].concat()).ok();
    }
    shop.pay(direct, &["999", "--once", "invoice 0"]).fails(2, &["id_used", "payment of 1000"]);
    let refused = ["100000000001", "--once", "too much"];
    let body = body_of(&shop.pay(direct, &refused), "refused");
    assert_eq!(body_of(&shop.pay(direct, &refused), "refused"), body);

    // The ids follow the account to its next key.
    run(shop.node.nodes.dir(), &["key", "new", "next.key"]).ok();
    shop.node.run(&[&["rotate", "--to", "next.key"], &PAYER[..]].concat()).ok();
    shop.pay(direct, &[&again[..], &["--key", "next.key"]].concat()).ok();

    // No id is used without its lock and its record.
    let path = |name| shop.node.nodes.dir().join(name);
    fs::copy(path("next.key"), path("a.key")).unwrap();
    fs::copy(path("next.key.account"), path("a.key.account")).unwrap();
    fs::create_dir(path("a.key.next")).unwrap();
    shop.pay(direct, &["5", "--once", "new", "--key", "a.key"]).fails(1, &["nothing was sent"]);
    assert_eq!(shop.balance(), "6000");
}

#[test]
fn refusal_is_reported_only_if_it_is_final() {
    let shop = Receiver::open();
    let dir = shop.node.nodes.dir().to_owned();
    fs::copy(dir.join("net/demo0.key"), dir.join("copy.key")).unwrap();
    // Runs a command with the copy of the key, between a signature and its submission.
    let outrun = |command: &'static [&'static str]| {
        let dir = dir.clone();
        let url = shop.node.url.clone();
        let command = Mutex::new(Some(command));
        proxy(&shop.node.url, move |line, forward| {
            if let Some(command) = command.lock().unwrap().take_if(|_| line.starts_with("POST")) {
                run(&dir, &[command, &["--key", "copy.key", "--node", &url]].concat()).ok();
            }
            forward()
        })
    };
    shop.node.write("rows.txt", "lost\nkept\n".repeat(10).as_bytes());
    let url = outrun(&["post", "a", "--data", "other"]);
    let import = ["--json", "post", "a", "--lines", "rows.txt", "--node", &url];
    let posted = run(&dir, &[&import, &PAYER[..]].concat());
    assert_eq!(body_of(&posted, "refused"), json(posted.out.lines().next().unwrap())["body"]);
    let listed = shop.node.stream("a", 4).into_iter().map(|(_, text)| text);
    assert_eq!(Vec::from_iter(listed), ["0", "other", "kept", "lost"]);

    let url = outrun(&["post", "a", "--data", "other"]);
    body_of(&shop.pay(&url, &["1000"]), "refused");

    // The old key can return before the body expires.
    run(&dir, &["key", "new", "next.key"]).ok();
    let skipped = failing(&shop.node, false, CUT);
    body_of(&shop.pay(&skipped, &["1000", "--once", "7", "--timeout", "0.2"]), "open");
    let counts = fs::read_to_string(dir.join("net/demo0.key.next")).unwrap();
    fs::write(dir.join("copy.key.next"), counts).unwrap();
    shop.node.run(&["rotate", "--to", "next.key", "--key", "copy.key"]).ok();
    let revocable = shop.pay(&shop.node.url, &["1000", "--once", "7"]);
    body_of(&revocable, "open");
    revocable.fails(4, &["bad_key"]);
    assert_eq!(shop.balance(), "0");
}
