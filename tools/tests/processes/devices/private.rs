//! Private streams: shared, read through kills of the gateway, audited, revoked and erased.

use std::sync::mpsc;

use weft_market::store::{MarketStore, Store as _, Table, WriteBatch};

use super::*;
use crate::support::{CUT, TIMEOUT, proxy};

/// The readings of the story. No other text of the ledger contains `secret`.
const READINGS: [&str; 4] = ["secret 21.4", "secret 21.5", "secret 21.6", "secret 21.7"];

struct Story {
    dev: Dev,
    /// HTTP address of the gateway.
    address: String,
    token: String,
    /// Endpoint for readers.
    endpoint: String,
}

impl Story {
    fn start_gateway(&self) -> Process {
        self.start_gateway_with("")
    }

    fn start_gateway_with(&self, more: &str) -> Process {
        let flags = format!(
            "--node {} --set http.listen={} --set queue.batch_wait_ms=200{more}",
            self.dev.url, self.address
        );
        Gateway::start(self.dev.dir.path(), &flags).process
    }

    fn spawn(&self, name: &str, line: &str) -> Process {
        Process::start(self.dev.dir.path(), name, &Vec::from_iter(line.split(' ')))
    }

    fn send(&self, reading: &str) -> (u16, String) {
        http(&self.address, "POST", "/up/hall-2/temp", &self.token, reading).unwrap()
    }

    /// Opens the private store of the stopped gateway.
    fn store(&self) -> MarketStore {
        MarketStore::open(&self.dev.dir.path().join("weft-gateway/private")).unwrap()
    }
}

#[test]
#[ignore = "long"]
fn a_private_stream_is_shared_audited_and_erased() {
    let (dev, address) = (Dev::start(), format!("127.0.0.1:{}", base_port()));
    let new = format!("device new hall-2 --batch --private --listen {address} --json");
    let new = json(&dev.local(&format!("{new} --devices devices.toml")).ok());
    let [token, endpoint] = ["token", "gateway"].map(|field| new[field].as_str().unwrap().into());
    let story = Story { dev, address, token, endpoint };
    let (gateway, dev) = (story.start_gateway(), &story.dev);
    let (status, error) = story.send("secret 0");
    assert!(status == 503 && error.contains("weft device claim"), "{status} {error}");
    dev.local("key new sensor.key").ok();
    dev.run(&format!("device claim --device-key sensor.key --name hall-2 {ANN}")).ok();
    // The account of the reader has never posted.
    dev.local("key new lab.key").ok();
    let lab = dev.address("--key lab.key");
    let create = format!("grant create hall-2 --read hall-2/* --purpose research --to {lab} {ANN}");
    let grant = dev.field(&format!("{create} --since all"), "grant");

    dev.run(&format!("count start hall-2/temp {ANN}")).ok();

    let gateway = share(&story, gateway, &grant);
    let shown = dev.lines("read hall-2/temp --last 100");
    assert!(
        !shown.is_empty() && shown.iter().all(|one| one["content_type"] == 65_000),
        "{shown:?}"
    );
    let gateway = audit(&story, gateway, &lab, &grant);
    prove(&story);
    summarise(&story);
    erase(&story, gateway);
    refuse_fleet(&story);
}

/// Only the holder of the chunks can put the plaintext into a range proof.
fn prove(story: &Story) {
    let (dev, trust) = (&story.dev, "--committee weft-dev/genesis.toml");
    for (more, count) in [(ANN.to_owned(), 4), (format!("{ANN} --sealed"), 0), (BOB.to_owned(), 0)]
    {
        dev.run(&format!("proof hall-2/temp --out log.range {more}")).ok();
        let verdict = json(&dev.local(&format!("verify log.range {trust} --json")).ok());
        let readings = verdict["readings"].as_array().unwrap();
        assert!(readings.iter().map(|one| &one["text"]).eq(&READINGS[..count]), "{verdict}");
        assert!(
            verdict["count"] == count && (verdict["unopened"] == 0) == (count > 0),
            "{verdict}"
        );
    }
    let read = dev.run(&format!("read hall-2/temp --last 9 {trust} {ANN} --json"));
    let proved = &json(&read.err)["proved"];
    let range = &proved["range"];
    assert_eq!([&proved["readings"], &range["outside"], &range["unopened"]], [4, 0, 0]);
}

/// The owner selects and summarises series of which the node has only sealed batches.
fn summarise(story: &Story) {
    let dev = &story.dev;
    let watch = format!("watch hall-2/air --tag room=freezer --above -15 {ANN} --node {}", dev.url);
    let watcher = story.spawn("watch", &watch);
    assert!(watcher.line().contains("no reading matches"));
    for (room, value) in [("freezer", -18), ("freezer", -4), ("kitchen", 21)] {
        let reading = format!(r#"{{"room":"{room}","t":{value}}}"#);
        let answer = http(&story.address, "POST", "/up/hall-2/air", &story.token, &reading);
        assert_eq!(answer.unwrap().0, 201);
    }
    assert!(watcher.line().contains("a reading matches now"));
    assert!(watcher.line().ends_with("room=freezer: t=-4 is above -15"));
    let read = |options: &str| dev.lines(&format!("read hall-2/air {options} {ANN}"));
    let count = || dev.run(&format!("read hall-2/air --last 9 {ANN}")).out.lines().count();
    WAIT.until(|| count() == 3);
    assert!(read("--mean").iter().map(|row| row["mean"].as_f64()).eq([Some(-11.0), Some(21.0)]));
    let newest =
        |options| Vec::from_iter(read(options).iter().map(|it| it["values"][1]["value"].as_f64()));
    assert_eq!(newest("--field t --per-series"), [Some(-4.0), Some(21.0)]);
    assert_eq!(newest("--tag room=freezer --last 2"), [Some(-18.0), Some(-4.0)]);
    dev.run(&format!("read hall-2/air --mean {BOB}")).fails(4, &["sealed"]);
    dev.run(&format!("export hall-2/air --tag room=freezer {BOB}")).fails(4, &["sealed"]);
}

fn refuse_fleet(story: &Story) {
    let dev = &story.dev;
    dev.local("device new hall-3 --devices devices.toml").ok();
    let gateway = story.start_gateway_with(" --set queue.seal=fleet");
    dev.run(&format!("count start hall-3/temp {ANN}")).fails(4, &["fleet chunks"]);
    gateway.kill();
}

/// The reader gets each acknowledged reading once and proved, across two kills of the gateway and
/// an outage of its node. It gets none after the revocation.
fn share(story: &Story, gateway: Process, grant: &str) -> Process {
    let dev = &story.dev;
    assert_eq!([story.send(READINGS[0]).0, story.send(READINGS[1]).0], [201; 2]);
    gateway.kill();
    let gateway = story.start_gateway();
    let read = format!("grant read hall-2/temp --grant {grant} --gateway {}", story.endpoint);
    WAIT.until(|| dev.run(&format!("{read} --key lab.key")).out.contains(READINGS[1]));
    dev.run(&format!("{read} {BOB}")).fails(4, &["does not allow this account"]);
    dev.run(&format!("grant read hall-2/temp {BOB}")).fails(4, &["does not own", "--grant"]);
    dev.run(&format!("grant read hall-2/door {ANN}")).fails(5, &["no private stream"]);

    let (outage, failures) = mpsc::sync_channel::<&str>(2);
    let node = proxy(&dev.url, move |_, forward| {
        failures.try_recv().map_or_else(|_| forward(), Vec::from)
    });
    let follow = format!("{read} --follow --key lab.key --json --node {node}");
    let reader = story.spawn("reader", &follow);
    let next = || {
        let row = reader.json();
        assert_eq!(row["proved"], true, "{row}");
        row["text"].clone()
    };
    assert_eq!([next(), next()], READINGS[..2]);
    // A reader does not lock its key.
    dev.run("post notes --data reading --key lab.key").ok();
    [CUT, TIMEOUT].into_iter().try_for_each(|failure| outage.send(failure)).unwrap();
    assert_eq!(story.send(READINGS[2]).0, 201);
    gateway.kill();
    let gateway = story.start_gateway();
    assert_eq!(next(), READINGS[2]);
    assert_eq!(reader.errors().matches("waiting: ").count(), 1, "one note for an outage");
    dev.run(&format!("grant revoke {grant} {ANN}")).ok();
    assert_eq!(story.send(READINGS[3]).0, 201);
    WAIT.until(|| reader.errors().contains("was revoked"));
    assert_eq!(reader.kill(), [""; 0]);
    let own = || dev.lines(&format!("grant read hall-2/temp {ANN}"));
    WAIT.until(|| own().iter().map(|row| row["text"].clone()).eq(READINGS));
    gateway
}

/// A gateway posts its roots at each start, so the test does not wait for the next minute.
fn audit(story: &Story, gateway: Process, lab: &str, grant: &str) -> Process {
    let (dev, receipts) = (&story.dev, format!("grant receipts hall-2 {ANN}"));
    gateway.kill();
    let gateway = story.start_gateway();
    WAIT.until(|| dev.lines(&receipts).iter().all(|receipt| receipt["proved"] == true));
    let all = dev.lines(&format!("{receipts} --committee weft-dev/genesis.toml"));
    assert!(all.iter().map(|receipt| receipt["number"].clone()).eq(0..all.len()), "{all:?}");
    let first = ["reader", "grant", "purpose", "stream"].map(|field| all[0][field].clone());
    assert_eq!(first, [lab, grant, "research", "hall-2/temp"]);
    assert_eq!(all[all.len() - 1]["reader"], dev.address(ANN));
    dev.run(&format!("grant receipts hall-2 {BOB}")).fails(4, &["does not own"]);
    let other = dev.address(BOB);
    dev.run(&format!("{receipts} --gateway-account {other}")).fails(6, &["names the account"]);

    gateway.kill();
    let (store, mut writes) = (story.store(), WriteBatch::default());
    writes.remove(Table::Single, &store.list(Table::Single, b"r", 2).unwrap()[1].0);
    store.write(&writes).unwrap();
    drop(store);
    let gateway = story.start_gateway();
    let ended = dev.run(&receipts);
    assert_eq!(ended.out.matches("proved (commit").count(), all.len() - 1, "{ended:?}");
    ended.fails(6, &["receipt 1 is missing"]);
    gateway
}

fn erase(story: &Story, gateway: Process) {
    let dev = &story.dev;
    let sensor = dev.address("--key sensor.key");
    dev.run(&format!("device sell hall-2 --price 1 --yes {ANN}")).ok();
    let buy = format!("device buy {sensor} --max 1 --new-key new.key {BOB}");
    dev.run(&format!("{buy} --timeout 0")).fails(4, &["repeat it unchanged"]);
    dev.run(&buy).fails(0, &["whose result never arrived"]);
    dev.run(&format!("grant read hall-2/temp {BOB}")).fails(5, &["no private stream"]);
    dev.run(&format!("grant read hall-2/temp {ANN}")).fails(4, &["does not own"]);
    WAIT.until(|| gateway.errors().contains("chunks erased"));
    gateway.kill();
    let store = story.store();
    assert_eq!(store.list_between(Table::Single, b"B", b"D", 1).unwrap(), [], "packed chunks");
    for table in [Table::Chunk, Table::Ciphertext] {
        assert_eq!(store.list(table, &[], 1).unwrap(), []);
    }
}
