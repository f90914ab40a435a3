//! A private stream is shared with one line, and sold while its owner uses the same key.

use std::{ops::Range, process::Command};

use super::*;
use crate::money::run_locking;

#[test]
#[ignore = "long"]
fn a_private_stream_is_read_by_a_colleague_and_sold() {
    let dev = Dev::start();
    let new = format!("device new lab --claim --private --listen 127.0.0.1:{}", base_port());
    let token = dev.field(&format!("{new} {ANN}"), "token");
    let address = dev.gateway["http"].as_str().unwrap().trim_start_matches("http://");
    let send = |values: Range<u32>| {
        for value in values.map(|value| value.to_string()) {
            WAIT.until(|| http(address, "POST", "/up/lab/ppm", &token, &value).unwrap().0 == 201);
        }
    };
    send(640..650);
    WAIT.until(|| dev.run(&format!("read lab/ppm {ANN}")).out.ends_with(" 649\n"));
    share_one_line(&dev);
    sell_across_a_crash(&dev, send);
}

#[test]
#[ignore = "long"]
fn a_proof_refuses_the_older_namesake_of_a_shared_device() {
    let dev = Dev::start();
    let acme = format!("--signed-by {} {ACME} --devices acme/devices.toml", dev.address(ACME));
    dev.run(&format!("device new lab --claim {acme}")).ok();
    dev.run(&format!("post lab/temp --data 99 {ACME}")).ok();
    let new = format!("device new lab --claim --private --listen 127.0.0.1:{}", base_port());
    let token = dev.field(&format!("{new} {ANN}"), "token");
    dev.until_answer("lab", &token, 201);
    WAIT.until(|| dev.run(&format!("read lab/temp {ANN}")).out.ends_with(" 21\n"));

    let home = tempfile::tempdir().unwrap();
    let colleague = |line: &str| run(home.path(), &Vec::from_iter(line.split(' ')));
    colleague("key new own.key").ok();
    let address = colleague("address --key own.key").ok();
    let grant = format!("grant create lab --read lab/# --to {} --until 7d {ANN}", address.trim());
    let created = dev.run(&format!("{grant} --since all")).ok();
    let share = created.split_once("--share ").unwrap().1.split_whitespace().next().unwrap();
    let target = format!("lab/temp --key own.key --node {}", dev.url);
    assert!(colleague(&format!("read {target} --share {share}")).ok().ends_with(" 21\n"));
    let next = format!("write {}/lab/temp or {}/lab/temp", dev.address(ANN), dev.address(ACME));
    colleague(&format!("proof {target} --out lab.range")).fails(2, &[next.as_str()]);
}

fn share_one_line(dev: &Dev) {
    let home = tempfile::tempdir().unwrap();
    let colleague = |line: &str| run(home.path(), &Vec::from_iter(line.split(' ')));
    colleague("key new own.key").ok();
    let address = colleague("address --key own.key").ok();
    let create = |pattern| {
        dev.run(&format!(
            "grant create lab --read {pattern} --since all --to {} --until 7d {ANN}",
            address.trim()
        ))
    };
    assert!(create("ppm").err.contains("matches no stream"));
    let export = format!("export lab/ppm --since 1h --key own.key --node {}", dev.url);
    colleague(&export).fails(4, &["sealed", "--share"]);

    let created = create("lab/#");
    assert!(!created.err.contains("warning"), "{created:?}");
    let line = created.out.split_once("  weft ").unwrap().1.trim().replace('\'', "");
    assert!(colleague(&format!("{line} --key own.key")).ok().ends_with(" 649\n"));
    let table = colleague(&export).ok();
    let values = table.lines().skip(1).map(|row| row.rsplit(',').next().unwrap().parse());
    assert!(values.eq((640..650).map(Ok::<u32, _>)), "{table}");
    assert!(dev.run(&format!("grant receipts lab {ANN}")).ok().contains(address.trim()));
    let tail = format!("tail lab/ppm --from 0 --limit 1 --key own.key --node {}", dev.url);
    assert!(colleague(&tail).ok().contains(r#""text":"640""#));
    assert!(colleague(&format!("{tail} --sealed")).ok().contains("sealed"));

    let watch = format!("watch lab/ppm --above 648 --key own.key --node {}", dev.url);
    let watcher = Process::start(home.path(), "watch", &Vec::from_iter(watch.split(' ')));
    assert!(watcher.line().ends_with("lab/ppm: ppm=649 is above 648"));

    let grant = created.out.split_whitespace().nth(1).unwrap();
    dev.run(&format!("grant revoke {grant:.8} {ANN}")).ok();
    colleague(&export).fails(4, &["no grant in force"]);
    colleague(&tail).fails(4, &["no grant in force"]);
    colleague(&watch).fails(4, &["no grant in force"]);
}

fn sell_across_a_crash(dev: &Dev, send: impl Fn(Range<u32>)) {
    dev.run(&format!("market sell thermo-1/temp --price 2 {ANN}")).fails(2, &["no private stream"]);
    dev.run(&format!("market sell lab/ppm --price 2 {BOB}")).fails(2, &["of your device"]);
    let sell = format!(
        "exec \"$0\" market sell lab/ppm --price 2 --listen 127.0.0.1:{} --json --node {} {ANN} \
         < /dev/null",
        base_port(),
        dev.url
    );
    let start = || {
        let mut shell = Command::new("/bin/sh");
        shell.current_dir(dev.dir.path()).env_clear().env("HOME", dev.dir.path());
        shell.args(["-c", &sell, env!("CARGO_BIN_EXE_weft")]);
        Process::spawn(dev.dir.path(), "seller", shell)
    };
    let seller = start();
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    // The stored cursor lags behind these chunks.
    let mut sold = 0;
    while sold < 10 {
        sold += json(&seller.line_with("\"published\""))["readings"].as_u64().unwrap();
    }
    assert!(seller.errors().contains("10,000: bond of the offer"));
    seller.kill();
    let seller = start();
    assert_eq!(seller.json()["offer"], offer);
    let bob = dev.address(BOB);
    for value in 650..652 {
        send(value..value + 1);
        dev.run(&format!("send {bob} 1 {ANN}")).ok();
    }
    run_locking(dev, &format!("market buy {offer:.8} --max 1000 --from 0 --limit 0"), BOB);
    let bought = dev.lines(&format!("market buy {offer:.8} --max 1000 --limit 12 {BOB}"));
    let values = bought.iter().map(|row| row["text"].as_str().unwrap().parse());
    assert!(values.eq((640..652).map(Ok::<u32, _>)), "{bought:?}");

    dev.run(&format!("market end {offer} {BOB}")).fails(4, &["belongs to"]);
    assert!(dev.run(&format!("balance {ANN}")).ok().contains("bond of the offer lab/ppm"));
    assert_eq!(dev.field(&format!("market end lab/ppm {ANN}"), "offer"), offer);
    assert!(seller.wait().success());
    assert!(!dev.run(&format!("balance {ANN}")).ok().contains("bond of the offer"));
}
