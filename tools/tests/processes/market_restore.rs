//! Tests of a seller whose directory is restored from an older copy, or lost.

use std::{collections::BTreeSet, process::Command};

use weft_client::host::Cursor;

use crate::support::{Nodes, Process, base_port, json};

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
    assert!(seller.terminate().success());

    shell("rm -r seller && mv copy seller");
    let (seller, same) = sell(&nodes, port, 3, &["d"]);
    assert_eq!((gaps(&seller), &same), (vec![(1, 2)], &offer));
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
    let readings = nodes.client(0).readings("s", Cursor::START, 100, None).await.unwrap().items;
    let commitment = |one: &weft_client::host::Reading| one.content.bytes().unwrap().split_off(91);
    assert_eq!(readings.iter().map(commitment).collect::<BTreeSet<_>>().len(), 5);
}
