//! Tests of a seller whose directory is restored, lost or copied, or whose key changes.

use std::{collections::BTreeSet, process::Command};

use weft_api::Cursor;
use weft_testing::WAIT;

use crate::support::{Nodes, Process, base_port, ended, json, run};

/// Starts a seller, and publishes `readings` as the chunks from `first` on.
fn sell(nodes: &Nodes, port: u16, first: u64, readings: &[&str]) -> (Process, String) {
    let (listen, url) = (format!("127.0.0.1:{port}"), nodes.url(0));
    let args = ["market", "sell", "s", "-", "--json", "--price", "2", "--node", &url];
    let desk = ["--key", "net/demo1.key", "--dir", "seller", "--listen", &listen];
    let mut seller = Process::start(nodes.dir(), "seller", &[&args[..], &desk].concat());
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    for (chunk, reading) in (first..).zip(readings) {
        seller.write(reading);
        assert_eq!(json(&seller.line_with("published"))["chunk"], chunk);
    }
    (seller, offer)
}

fn gaps(process: &Process) -> Vec<(u64, u64)> {
    let notes = process.errors();
    let gaps = notes.lines().filter(|line| line.contains("\"gap\"")).map(json);
    let bounds =
        |note: serde_json::Value| note["gap"]["first"].as_u64().zip(note["gap"]["last"].as_u64());
    gaps.filter_map(bounds).collect()
}

/// Waits for a note that contains `part`.
#[track_caller]
fn notes(process: &Process, part: &str) {
    WAIT.every_ms(20).until(|| process.errors().contains(part));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_seller_continues_above_its_batches_and_reports_the_gap() {
    let (nodes, port) = (Nodes::start_all(1), base_port());
    let shell = |line| {
        let status = Command::new("sh").args(["-c", line]).current_dir(nodes.dir()).status();
        assert!(status.unwrap().success());
    };
    let (seller, offer) = sell(&nodes, port, 0, &["a"]);
    assert!(seller.terminate().success());
    shell("cp -R seller copy");
    let (seller, _) = sell(&nodes, port, 1, &["b", "c"]);
    assert_eq!(gaps(&seller), []);
    let bill = ["market", "bill", "--json", "--dir", "seller", "--node", &nodes.url(0)];
    assert!(!run(nodes.dir(), &bill).ok().contains("was restored"));
    assert!(seller.terminate().success());

    shell("rm -r seller && mv copy seller");
    let (seller, same) = sell(&nodes, port, 3, &["d"]);
    assert_eq!((gaps(&seller), &same), (vec![(1, 2)], &offer));
    assert!(run(nodes.dir(), &bill).ok().contains("was restored"));
    let args = ["market", "buy", &offer, "--json", "--max", "1000", "--from", "0"];
    let desk = ["--key", "net/demo0.key", "--dir", "buyer", "--node", &nodes.url(0)];
    let buyer = Process::start(nodes.dir(), "buyer", &[&args[..], &desk].concat());
    assert_eq!([&buyer.json()["text"], &buyer.json()["text"]], ["a", "d"]);
    assert_eq!(gaps(&buyer), [(1, 2)]);
    assert!(seller.terminate().success());

    // Without its store, the seller finds its offer by the endpoint, and the buyer continues.
    shell("rm -r seller/sell-*");
    let (_seller, same) = sell(&nodes, port, 4, &["e"]);
    assert_eq!((same, &buyer.json()["text"]), (offer, &"e".into()));
    let readings =
        nodes.client(0).readings("s", Cursor::START, 100, Some("all")).await.unwrap().items;
    let commitment = |one: &weft_api::Reading| one.content.bytes().unwrap().split_off(91);
    assert_eq!(readings.iter().map(commitment).collect::<BTreeSet<_>>().len(), 5);
}

#[test]
#[ignore = "long"]
fn a_batch_whose_sequence_the_new_key_has_used_is_signed_again() {
    let (nodes, port) = (Nodes::start_all(1), base_port());
    let (dir, url) = (nodes.dir(), nodes.url(0));
    let at_node = |line: &str| run(dir, &Vec::from_iter(line.split(' ').chain(["--node", &url])));
    let (mut seller, offer) = sell(&nodes, port, 0, &["a"]);
    run(dir, &["key", "new", "next"]).ok();
    at_node("rotate --key net/demo1.key --to next").ok();
    seller.write("b");
    notes(&seller, "is not in force");
    seller.kill();
    at_node("post x --data 1 --key next").ok();
    for ending in ["", ".account", ".next"] {
        weft_durable::rename(
            &dir.join(format!("next{ending}")),
            &dir.join(format!("net/demo1.key{ending}")),
        )
        .unwrap();
    }

    let (seller, _) = sell(&nodes, port, 0, &[]);
    assert_eq!(json(&seller.line_with("published"))["chunk"], 1);
    let buy =
        format!("market buy {offer} --json --max 1000 --from 0 --limit 2 --key net/demo0.key");
    let texts = Vec::from_iter(at_node(&buy).ok().lines().map(|line| json(line)["text"].take()));
    assert_eq!(texts[..2], ["a", "b"]);
}

#[test]
fn a_second_copy_of_a_running_seller_sells_no_chunk_number_again() {
    let (nodes, port) = (Nodes::start_all(1), base_port());
    let (mut first, _) = sell(&nodes, port, 0, &["a"]);
    let (advertise, url) = (format!("127.0.0.1:{port}"), nodes.url(0));
    let copy = "mkdir copy && cp -R seller net/demo1.key net/demo1.key.next copy";
    ended(Command::new("sh").args(["-c", copy]).current_dir(nodes.dir())).ok();
    let args = ["market", "sell", "s", "-", "--json", "--price", "2", "--node", &url];
    let desk = ["--key", "copy/demo1.key", "--dir", "copy/seller", "--listen", "127.0.0.1:0"];
    let args = [&args[..], &desk, &["--advertise", &advertise]].concat();
    let mut second = Process::start(nodes.dir(), "second", &args);
    second.line();
    first.write("b");
    assert_eq!(json(&first.line_with("published"))["chunk"], 1);
    second.write("c");
    notes(&second, "publishing has stopped");
    assert!(second.kill().iter().all(|line| !line.contains("published")));
}

#[test]
fn a_seller_with_a_replaced_key_names_its_unclaimed_payments() {
    let (nodes, port) = (Nodes::start_all(1), base_port());
    let (dir, url) = (nodes.dir(), nodes.url(0));
    let at_node = |line: &str| run(dir, &Vec::from_iter(line.split(' ').chain(["--node", &url])));
    let (seller, offer) = sell(&nodes, port, 0, &["a", "b"]);
    at_node("post x --data 1 --key net/demo0.key").ok();
    for (old, new) in [("net/demo1.key", "seller.key"), ("net/demo0.key", "buyer.key")] {
        run(dir, &["key", "new", new]).ok();
        at_node(&format!("rotate --key {old} --to {new}")).ok();
    }
    let buy = format!("market buy {offer} --max 1000 --from 0 --limit 2 --key");
    at_node(&format!("{buy} net/demo0.key")).fails(4, &["is not in force"]);
    at_node(&format!("{buy} buyer.key")).ok();
    seller.send_sigterm();
    assert_ne!(json(&seller.line_with("summary"))["unclaimed"], "0");
    assert!(seller.errors().contains("weft market claim"));
}
