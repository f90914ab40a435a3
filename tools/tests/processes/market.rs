//! Tests of paid streams between two processes, both of which are killed.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    path::{Path, PathBuf},
};

use serde_json::Value;
use weft_api::{Attach, machine_time};
use weft_core::{
    codec::Decode as _,
    digest::NodeId,
    market::{
        batch::{Chunk, Reading},
        terms::{Sample, Unit},
    },
    time::Span,
    tx::{ContentType, DescribedOffer, Offer, Payload, StreamName, Title, Transaction},
    units::Amount,
};
use weft_market::store::{MarketStore, Store as _, Table};

use crate::support::{DEADLINE, Ended, Nodes, Process, base_port, http, json, run};

const PRICE: u64 = 3;

fn number(value: &Value) -> u64 {
    let text = value.as_str().map(str::to_owned).unwrap_or_else(|| value.to_string());
    text.parse().unwrap_or_else(|_| panic!("{value} is no number"))
}

/// A network of four nodes with a seller at node 0 and a buyer at node 3.
struct Market {
    nodes: Nodes,
    port: u16,
}

impl Market {
    fn open() -> Self {
        let (nodes, port) = (Nodes::start_all(4), base_port());
        Self { nodes, port }
    }

    fn dir(&self) -> &Path {
        self.nodes.dir()
    }

    fn sell(&self, more: &[&str]) -> Process {
        let (price, url) = (PRICE.to_string(), self.nodes.url(0));
        let listen = format!("127.0.0.1:{}", self.port);
        let args = ["market", "sell", "hall/temp", "--json", "--price", &price, "--node", &url];
        let desk = ["--key", "net/demo1.key", "--dir", "seller", "--listen", &listen];
        // The tests count revisions and bonds.
        let more = &[more, &["--no-describe"]].concat()[..];
        Process::start(self.dir(), "seller", &[&args[..], &desk, more].concat())
    }

    fn buy(&self, offer: &str, max: u64, more: &[&str]) -> Process {
        let args = self.buy_args(offer, max, more);
        let args: Vec<_> = args.iter().map(String::as_str).collect();
        Process::start(self.dir(), "buyer", &args)
    }

    fn buy_args(&self, offer: &str, max: u64, more: &[&str]) -> Vec<String> {
        let (max, url) = (max.to_string(), self.nodes.url(3));
        let args = ["market", "buy", offer, "--max", &max, "--from", "0", "--node", &url];
        let desk = ["--key", "net/demo0.key", "--dir", "buyer"];
        [&args[..], &desk, more].concat().into_iter().map(str::to_owned).collect()
    }

    fn of_seller(&self, verb: &str, more: &[&str]) -> Ended {
        let (args, url) = (["market", verb, "--json"], self.nodes.url(0));
        let desk = ["--key", "net/demo1.key", "--dir", "seller", "--node", &url];
        run(self.dir(), &[&args[..], more, &desk].concat())
    }

    /// Storage keys of the ciphertexts of a seller that has ended.
    fn ciphertexts(&self) -> Vec<Vec<u8>> {
        let dirs = std::fs::read_dir(self.dir().join("seller")).unwrap();
        let mut names = dirs.map(|dir| dir.unwrap().path());
        let is_book = |path: &PathBuf| path.is_dir() && path.to_string_lossy().contains("/sell-");
        let shelf = MarketStore::open(&names.find(is_book).unwrap()).unwrap();
        let stored = shelf.list(Table::Ciphertext, &[], 10_000).unwrap();
        stored.into_iter().map(|(key, _)| key).collect()
    }

    /// Balance of an account, as reported by one node.
    fn owns(&self, node: usize, key: &str) -> u64 {
        let url = self.nodes.url(node);
        let shown = run(self.dir(), &["balance", "--json", "--key", key, "--node", &url]).ok();
        number(&json(&shown)["balance"])
    }

    /// Open channels of the buyer.
    fn channels(&self) -> Vec<Value> {
        let url = self.nodes.url(0);
        let args = ["market", "channels", "--json", "--key", "net/demo0.key", "--node", &url];
        run(self.dir(), &args).ok().lines().map(json).collect()
    }
}

/// Reads events up to the first one of a kind.
fn event(process: &Process, kind: &str) -> Value {
    loop {
        let line = process.json();
        if line["event"] == kind {
            return line;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn payments_and_refund_add_up_to_the_deposit() {
    let market = Market::open();
    let (buyer_before, seller_before) =
        (market.owns(0, "net/demo0.key"), market.owns(0, "net/demo1.key"));
    let mut seller = market.sell(&["--sample", "10", "--sample-delay", "0"]);
    let offer = event(&seller, "open")["offer"].as_str().unwrap().to_owned();
    (0..12).for_each(|number| seller.write(&format!("21.{number}")));
    for chunk in 0..12 {
        assert_eq!(event(&seller, "published")["chunk"], chunk);
    }

    let small = market.buy_args(&offer, 40, &[]);
    let small: Vec<_> = small.iter().map(String::as_str).collect();
    run(market.dir(), &small).fails(4, &["raise --max to at least 1000"]);

    // A buyer finds the offer, reads a free sample, and buys.
    let url = market.nodes.url(3);
    let listed = run(market.dir(), &["market", "list", "--json", "--node", &url]).ok();
    assert_eq!(json(&listed)["id"].as_str(), Some(offer.as_str()));
    let desk = ["--key", "net/demo0.key", "--dir", "buyer", "--node", &url];
    let sample = run(market.dir(), &[&["market", "sample", &offer][..], &desk].concat()).ok();
    assert!(sample.contains("21.") && sample.lines().count() <= 12, "{sample}");
    assert!(market.channels().is_empty(), "a sample needs no channel");

    let buyer = market.buy(&offer, 5_000, &["--limit", "10", "--csv", "bought.csv"]);
    for expected in 0..10_u64 {
        let reading = buyer.json();
        assert_eq!(reading["chunk"], expected, "{reading}");
        assert_eq!(reading["text"], format!("21.{expected}"));
        assert_eq!(reading["ticks"], expected + 1, "one tick a reading");
        assert_eq!(reading["proved"], true, "its batch was held against the committee");
    }
    assert!(buyer.wait().success());
    let table = std::fs::read_to_string(market.dir().join("bought.csv")).unwrap();
    let readings = table.lines().count() as u64 - 1;
    assert_eq!(readings, 10, "as many as were wanted, and no more is paid: {table}");

    // The folder is locked while `sell` runs. `sell` claims all payments when it stops.
    market.of_seller("claim", &[]).fails(1, &["is in use", "\"next\""]);
    assert!(seller.terminate().success());
    let channels = market.channels();
    let [channel] = channels.as_slice() else { panic!("{channels:?}") };
    assert_eq!(
        (number(&channel["claimed"]), number(&channel["paid_out"])),
        (readings, readings * PRICE)
    );
    assert_eq!(number(&channel["rest"]), 5_000 - readings * PRICE);

    let id = channel["id"].as_str().unwrap();
    let closed = json(&market.of_seller("close", &[id]).ok());
    assert_eq!(closed["state"], "closed");
    assert!(market.channels().is_empty());
    let bond = number(&json(&listed)["bond"]);
    let buyer_after = market.owns(0, "net/demo0.key");
    let seller_after = market.owns(0, "net/demo1.key");
    assert_eq!(buyer_before - buyer_after, readings * PRICE);
    assert_eq!(seller_after + bond - seller_before, readings * PRICE);

    // With `--from 0`, the next channel starts after the chunks of the closed one.
    let seller = market.sell(&["--sample-delay", "0"]);
    assert_eq!(event(&seller, "open")["offer"], offer.as_str());
    let buyer = market.buy(&offer, 5_000, &["--limit", "3"]);
    assert_eq!([&buyer.json()["chunk"], &buyer.json()["chunk"]], [10, 11]);
    assert!(seller.terminate().success());
    corrected_offer_keeps_its_buyer(market, &offer, &buyer);
}

fn corrected_offer_keeps_its_buyer(mut market: Market, offer: &str, buyer: &Process) {
    market.port = base_port();
    let mut seller = market.sell(&["--title", "Hall 2", "--description", "Cel\u{1b}[2J"]);
    assert_eq!(event(&seller, "open")["offer"], offer);
    seller.write("22.0");
    assert_eq!(buyer.json()["text"], "22.0");
    assert_eq!(market.channels().len(), 1);
    let listed = json(&market.of_seller("list", &[]).ok());
    assert_eq!((&listed["title"], &listed["revision"]), (&"Hall 2".into(), &1.into()));
    assert_eq!(number(&listed["bond"]), 11_000);
    let text = run(market.dir(), &["market", "list", "--node", &market.nodes.url(0)]).ok();
    assert!(text.contains(r#""Cel\u{1b}[2J""#), "{text}");

    assert!(seller.terminate().success());
    let seller = market.sell(&["--count", "5"]);
    assert_ne!(event(&seller, "open")["offer"], offer);
    assert!(seller.errors().contains(&format!("offer {offer} has ended")));
    let terms = || {
        let listed = json(&market.of_seller("list", &[]).ok());
        serde_json::json!([listed["title"], listed["sample_readings"], listed["unit"]])
    };
    assert_eq!(terms(), serde_json::json!(["Hall 2", 10, "reading"]));

    assert!(seller.terminate().success());
    let seller = market.sell(&["--reset"]);
    event(&seller, "open");
    assert_eq!(terms(), serde_json::json!(["hall/temp", 0, "chunk"]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn repeated_kills_cause_no_double_payment_or_loss() {
    const READINGS: u64 = 400;
    const PER_CHUNK: u64 = 4;
    let market = Market::open();
    let count = PER_CHUNK.to_string();
    let more = ["--count", &count, "--every", "60"];
    let mut seller = market.sell(&more);
    let offer = event(&seller, "open")["offer"].as_str().unwrap().to_owned();
    (0..READINGS).for_each(|number| seller.write(&number.to_string()));
    for chunk in 0..READINGS / PER_CHUNK {
        assert_eq!(event(&seller, "published")["chunk"], chunk);
    }

    let more_buy = ["--exposure", "1000"];
    let mut buyer = market.buy(&offer, 100_000, &more_buy);
    let mut bought: BTreeMap<u64, u64> = BTreeMap::new();
    let mut ticks = BTreeSet::new();
    let mut take = |reading: &Value| {
        *bought.entry(number(&reading["text"])).or_default() += 1;
        ticks.insert(number(&reading["ticks"]));
        bought.len() as u64
    };
    for round in 0..5 {
        for _ in 0..37 + 7 * round {
            take(&buyer.json());
        }
        if round % 2 == 0 {
            // An incomplete line does not count: its reading is delivered again.
            for line in buyer.kill().iter().flat_map(|line| serde_json::from_str(line)) {
                take(&line);
            }
            buyer = market.buy(&offer, 100_000, &more_buy);
        } else {
            seller.kill();
            seller = market.sell(&more);
            assert_eq!(event(&seller, "open")["offer"], offer.as_str(), "the same offer");
        }
    }
    while take(&buyer.json()) < READINGS {}
    assert!(buyer.terminate().success());

    // All readings arrived, and each chunk has one position in the payment chain.
    assert_eq!(bought.len() as u64, READINGS);
    // The blinding costs one tick.
    let paid = READINGS / PER_CHUNK * (PER_CHUNK + 1);
    let positions: Vec<_> =
        (1..=READINGS / PER_CHUNK).map(|chunk| chunk * (PER_CHUNK + 1)).collect();
    assert_eq!(ticks.into_iter().collect::<Vec<_>>(), positions, "no chunk was paid twice");
    assert!(seller.terminate().success());
    let channels = market.channels();
    let [channel] = channels.as_slice() else { panic!("one channel, not {channels:?}") };
    assert_eq!(number(&channel["claimed"]), paid);
    assert_eq!(number(&channel["paid_out"]), paid * PRICE);
    assert_eq!(number(&channel["paid_out"]) + number(&channel["rest"]), 100_000);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn spending_limit_holds_over_repeated_runs() {
    let market = Market::open();
    let mut seller = market.sell(&["--count", "8", "--every", "3600"]);
    let offer = event(&seller, "open")["offer"].as_str().unwrap().to_owned();
    (0..400).for_each(|number| seller.write(&number.to_string()));
    event(&seller, "published");
    // With its blinding, a chunk has 9 ticks, so the limit buys 37 chunks.
    for readings in [37 * 8, 0] {
        let args = market.buy_args(&offer, 1_000, &[]);
        let args: Vec<_> = args.iter().map(String::as_str).collect();
        let ended = run(market.dir(), &args);
        assert_eq!(ended.out.lines().count(), readings, "{ended:?}");
        assert!(ended.err.contains("spent 999 of at most 1000"), "{ended:?}");
    }
    let channels = market.channels();
    assert_eq!(channels.len(), 1, "{channels:?}");
    assert!(seller.terminate().success());
    assert_eq!(number(&market.channels()[0]["paid_out"]), 999);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs weft-bench"]
async fn many_buyers_share_one_ciphertext_per_chunk() {
    let market = Market::open();
    let mut seller = market.sell(&["--count", "2"]);
    let offer = event(&seller, "open")["offer"].as_str().unwrap().to_owned();
    (0..8).for_each(|number| seller.write(&number.to_string()));
    (0..4).for_each(|chunk| assert_eq!(event(&seller, "published")["chunk"], chunk));
    let url = market.nodes.url(3);
    let args = ["bench", "market", &offer, "--json", "--buyers", "3", "--readings", "7"];
    let desk = ["--from", "0", "--key", "net/demo0.key", "--dir", "many", "--node", &url];
    let result = json(&run(market.dir(), &[&args[..], &desk].concat()).ok());
    assert_eq!(
        (&result["buyers"], &result["complete"], &result["flaw"]),
        (&3.into(), &3.into(), &Value::Null)
    );
    assert_eq!((&result["readings"], &result["ticks"]), (&24.into(), &36.into()), "whole chunks");
    assert!(seller.terminate().success());
    // One ciphertext per chunk, stored under its sequence number, not one per buyer.
    let once: Vec<_> = (0..4_u64).map(|chunk| chunk.to_be_bytes().to_vec()).collect();
    assert_eq!(market.ciphertexts(), once);
    let paid: u64 = market.channels().iter().map(|channel| number(&channel["paid_out"])).sum();
    assert_eq!(paid, 36 * PRICE);
}

/// Lists a net offer that no seller serves, and returns its id.
async fn list_net_offer(market: &Market, endpoint: NodeId) -> String {
    let (poster, url) = (market.nodes.poster(0, 1, Attach::Here).await, market.nodes.url(0));
    let send = ["send", &poster.address(), "20000", "--key", "net/demo1.key", "--node", &url];
    run(market.dir(), &send).ok();
    let offer = Offer {
        stream: StreamName::parse("hall/net").unwrap(),
        source: poster.issuer(),
        title: Title::parse("net").unwrap(),
        unit: Unit::Reading,
        price: Amount(PRICE),
        sample: Sample { readings: 0, delay_s: 0 },
        endpoint,
        addresses: vec![([127, 0, 0, 1], market.port).into()],
        terms: [0; 32],
        expiry: machine_time() + Span::from_secs(3_600),
    };
    let offer = DescribedOffer { offer, is_net: true, description: Vec::new().into() };
    let payload = Payload::DescribedOffer(offer.into());
    let posted = poster.post_draft(|builder, sequence| builder.payload(sequence, payload.clone()));
    let body = posted.await.unwrap().body;
    poster.finish(body, DEADLINE).await.unwrap();
    body.to_string()
}

/// Opens an event stream, and returns its lines. HTTP/1.0 has no chunks.
fn open_events(address: &str, path: &str, token: &str) -> impl Iterator<Item = String> + use<> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let head = format!("GET {path} HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    let status = lines.next().unwrap();
    assert!(status.ends_with("200 OK"), "{status}");
    lines.skip_while(|line| !line.is_empty()).filter(|line| !line.is_empty())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_node_tests_sellers_and_streams_the_readings_that_it_buys() {
    let mut nodes = Nodes::init(1);
    nodes.start_with(0, &["--set=market.key_file=net/demo0.key", "--set=market.max=5000"]);
    nodes.wait_for_first_upgrade();
    let market = Market { nodes, port: base_port() };
    let mut seller = market.sell(&[]);
    let offer = event(&seller, "open")["offer"].as_str().unwrap().to_owned();
    let address = market.nodes.url(0).replace("http://", "");
    let get = |path: &str, token: &str| json(&http(&address, "GET", path, token, "").unwrap().1);

    // A seller is reachable only for the offer that it serves.
    let listed = get(&format!("/v1/market/offers/{offer}"), "");
    let copy = list_net_offer(&market, listed["endpoint"].as_str().unwrap().parse().unwrap()).await;
    for (id, expected) in [(&offer, true), (&copy, false)] {
        assert_eq!(get(&format!("/v1/market/offers/{id}/seller"), "")["reachable"], expected);
    }

    // Web pages and proxies on this machine have no token, so the node buys nothing for them.
    let path = format!("/v1/market/streams/{offer}/live");
    let token = std::fs::read_to_string(market.dir().join("net/node0/market.token")).unwrap();
    let token = token.trim();
    for wrong in ["", "0".repeat(token.len()).as_str()] {
        let refusal = get(&path, wrong);
        assert_eq!(refusal["status"], 402);
        assert_eq!(refusal["code"], "payment_required");
        assert!(refusal["detail"].as_str().unwrap().contains("market.token"), "{refusal}");
    }
    assert!(market.channels().is_empty(), "no channel was opened");

    // Two applications, one purchase.
    let applications = [open_events(&address, &path, token), open_events(&address, &path, token)];
    (0..3).for_each(|index| seller.write(&format!("21.{index}")));
    let [one, other] = applications
        .map(|lines| Vec::from_iter(lines.filter(|line| !line.starts_with(':')).take(3 * 3)));
    for (index, lines) in one.chunks(3).enumerate() {
        assert_eq!(lines[..2], ["event: reading".to_owned(), format!("id: {index}.0")]);
        let reading = json(lines[2].strip_prefix("data: ").unwrap());
        assert_eq!(reading["text"], format!("21.{index}"));
        assert_eq!(reading["ticks"], index + 1, "one tick a reading");
    }
    assert_eq!((one.len(), &one), (3 * 3, &other));
    assert!(seller.terminate().success());
    let claimed =
        Vec::from_iter(market.channels().iter().map(|channel| number(&channel["claimed"])));
    assert_eq!(claimed, [3], "one channel, three ticks");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn market_errors_state_the_next_step() {
    let market = Market::open();
    let url = market.nodes.url(0);
    let none = "00".repeat(32);
    let desk = ["--key", "net/demo0.key", "--node", &url];
    let on = |args: &[&str]| run(market.dir(), &[args, &desk].concat());
    on(&["market", "buy", &none, "--max", "1000"]).fails(5, &["offer not found", "market list"]);
    on(&["market", "buy", "xyz", "--max", "1000"]).fails(2, &["4 hexadecimal digits"]);
    on(&["market", "buy", &none, "--max", "0"]).fails(2, &["--max"]);
    on(&["market", "withdraw", &none]).fails(4, &["channel is not open", "market channels"]);
    on(&["market", "close", &none]).fails(5, &["channel"]);
    on(&["market", "claim"]).ok();
    let sell = ["market", "sell", "hall/temp", "--price"];
    on(&[&sell[..], &["0"]].concat()).fails(2, &["--price"]);
    on(&[&sell[..], &["1", "--listen", "0.0.0.0:4999"]].concat()).fails(2, &["--advertise"]);
    let long = ["1", "--listen", "127.0.0.1:0", "--description", &"x".repeat(1_025)];
    on(&[&sell[..], &long].concat()).fails(2, &["invalid description", "1025 bytes"]);
    let net = list_net_offer(&market, NodeId([1; 32])).await;
    assert_eq!(json(&on(&["market", "list", "--json"]).ok())["unit"], "net-reading");
    on(&["market", "buy", &net, "--max", "1000"]).fails(3, &["cannot reach the seller"]);
    assert!(market.channels().is_empty());
    run(market.dir(), &["key", "new", "poor.key"]).ok();
    let poor = ["market", "sell", "hall/temp", "--price", "1", "--key", "poor.key"];
    let more = ["--node", &url, "--listen", "127.0.0.1:0"];
    run(market.dir(), &[&poor[..], &more].concat()).fails(4, &["next:", "weft faucet"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_search_over_all_values_finds_no_paid_reading() {
    let market = Market::open();
    let mut seller = market.sell(&[]);
    let offer = event(&seller, "open")["offer"].as_str().unwrap().to_owned();
    seller.write("5.9");
    let published = event(&seller, "published");
    assert_eq!(published["readings"], 1);
    let node = market.nodes.client(0);
    let id = node.body(published["batch"].as_str().unwrap().parse().unwrap()).await.unwrap().id;
    let tx = Transaction::from_bytes(&node.transaction_bytes(id).await.unwrap()).unwrap();
    let batch = tx.body.payload.reading().unwrap().sealed_batch().unwrap();
    let reading = |content_type, bytes| Reading { time: batch.first, content_type, bytes };
    let search = |blinding: Option<Reading>| {
        (-10_000..10_000).map(|tenths| format!("{:.1}", f64::from(tenths) / 10.0)).find(|value| {
            let guess = [reading(ContentType::TEXT, value.clone().into())].into_iter();
            Chunk::new(guess.chain(blinding.clone()).collect()).unwrap().root() == batch.plain_root
        })
    };
    assert_eq!(search(None), None);
    let row = market.buy(&offer, 1_000, &["--limit", "1"]).json();
    assert_eq!(row["ticks"], 1);
    let blinding = data_encoding::HEXLOWER.decode(row["blinding"].as_str().unwrap().as_bytes());
    assert_eq!(search(Some(reading(ContentType::BLINDING, blinding.unwrap()))).unwrap(), "5.9");
}
