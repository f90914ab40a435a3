//! Tests of repeats without an id: an equal command continues the one whose result never arrived.

use std::{fs, io, process::Stdio, thread};

use super::results::{MISSING, PAYER, Receiver, body_of, failing};
use crate::{
    clock::wrong_clock,
    support::{CUT, ended, ended_with, json, proxy, run, weft},
};

#[test]
fn a_repeat_pays_once_and_a_deliberate_equal_payment_pays_again() {
    let shop = Receiver::open();
    let direct = &shop.node.url;
    let leave_open = |delivers, more: &[&str]| {
        let url = failing(&shop.node, delivers, CUT);
        body_of(&shop.pay(&url, &[more, &["--timeout", "0.5"]].concat()), "open")
    };
    for delivers in [true, false] {
        let body = leave_open(delivers, &["1000"]);
        if !delivers {
            assert_eq!(leave_open(false, &["1000"]), body);
        }
        let repeat = shop.pay(direct, &["1000"]);
        assert!(repeat.err.contains("whose result never arrived"), "{repeat:?}");
        let paid = json(&repeat.ok());
        assert_eq!((&paid["body"], &paid["repeat"]), (&body, &true.into()));
    }
    assert_eq!(shop.balance(), "2000");

    // Neither other terms nor an intent take the place of the open payment.
    let body = leave_open(false, &["1000"]);
    for other in [&["--reference", "May"][..], &["--again"], &["--once", "7"]] {
        assert_ne!(json(&shop.pay(direct, &[&["1000"], other].concat()).ok())["body"], body);
    }
    assert_eq!(json(&shop.pay(direct, &["1000"]).ok())["body"], body);
    assert_eq!(shop.balance(), "6000");

    // The first try may have had an id.
    let body = leave_open(false, &["1000", "--once", "8"]);
    assert_eq!(json(&shop.pay(direct, &["1000"]).ok())["body"], body);
    assert_eq!(json(&shop.pay(direct, &["1000", "--once", "8"]).ok())["body"], body);

    let dir = shop.node.nodes.dir();
    let send = ["send", &shop.address, "1000", "--node", direct, "--key", PAYER[1]];
    thread::scope(|threads| {
        for _ in 0..3 {
            threads.spawn(|| run(dir, &send).ok());
        }
    });
    assert_eq!(shop.balance(), "10000");
}

#[test]
fn a_repeat_pays_once_if_the_first_body_can_never_take_effect() {
    let shop = Receiver::open();
    let dir = shop.node.nodes.dir();
    fs::copy(dir.join(PAYER[1]), dir.join("copy.key")).unwrap();
    let lost = failing(&shop.node, false, CUT);
    let body = body_of(&shop.pay(&lost, &["1000", "--timeout", "0.2"]), "open");
    // The copy takes the sequence.
    shop.pay(&shop.node.url, &["2000", "--key", "copy.key"]).ok();
    assert_ne!(json(&shop.pay(&shop.node.url, &["1000"]).ok())["body"], body);
    assert_eq!(shop.balance(), "3000");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full and LD_PRELOAD")]
fn a_lost_output_is_continued_for_an_hour_of_the_node_and_then_refused_once() {
    let shop = Receiver::open();
    let dir = shop.node.nodes.dir();
    let direct = &shop.node.url;
    let send = |key: &str| {
        weft(dir, &["--json", "send", &shop.address, "1000", "--node", direct, "--key", key])
    };
    let lose_output = |key: &str| {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        ended_with(&mut send(key), Stdio::null(), full).fails(1, &["took effect"]);
    };

    lose_output(PAYER[1]);
    let mut ahead = send(PAYER[1]);
    wrong_clock(dir, 3 * 3_600, &mut ahead);
    assert_eq!(json(&ended(&mut ahead).ok())["repeat"], true);

    // The caller has left, and the call follows the account to its next key.
    let (reader, writer) = io::pipe().unwrap();
    drop(reader);
    ended_with(&mut send(PAYER[1]), Stdio::null(), writer).fails(1, &["took effect", "is closed"]);
    run(dir, &["key", "new", "next.key"]).ok();
    shop.node.run(&[&["rotate", "--to", "next.key"], &PAYER[..]].concat()).ok();
    assert_eq!(json(&ended(&mut send("next.key")).ok())["repeat"], true);
    assert_eq!(shop.balance(), "2000");

    let lose_an_hour_ago = || {
        lose_output("next.key");
        for entry in fs::read_dir(dir.join("next.key.changes/unanswered")).unwrap() {
            let path = entry.unwrap().path();
            let mut call = json(&fs::read_to_string(&path).unwrap());
            call["signed_at"] = (call["signed_at"].as_u64().unwrap() - 3_600_000).into();
            fs::write(path, call.to_string()).unwrap();
        }
    };
    lose_an_hour_ago();
    ended(&mut send("next.key")).fails(4, &["\"repeated\"", "it took effect", "--again"]);
    assert_eq!(shop.balance(), "3000");
    ended(&mut send("next.key")).ok();
    assert_eq!(shop.balance(), "4000");

    // An old payment that a proxy hides is not open.
    lose_an_hour_ago();
    let hiding = proxy(direct, |line, forward| {
        let is_hidden = line.contains("/v1/bodies") || line.contains("/history");
        if is_hidden { MISSING.into() } else { forward() }
    });
    let hidden = shop.pay(&hiding, &["1000", "--key", "next.key", "--timeout", "5"]);
    hidden.fails(4, &["\"repeated\"", "may have taken effect"]);
}
