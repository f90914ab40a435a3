//! Tests of a seller with a pattern, of periods and subscriptions, and of both statements.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;
use weft_testing::Wait;

use crate::support::{Dev, Ended, Process, base_port, ended, http, json, proxy, run, weft};

/// Most checks run the program, so the pause is longer than usual.
const WAIT: Wait = weft_testing::WAIT.every_ms(100);

const SELLER: &str = "weft-dev/demo1.key";
const BUYER: &str = "weft-dev/demo0.key";

/// The list of a node that has pruned all readings.
const NO_STREAMS: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n\
    {\"streams\": [], \"next\": \"\", \"more\": false, \"pruned_before\": 1}";

/// A network with a seller and a buyer, who name their keys in each command.
struct Market {
    dev: Dev,
    /// The address of the seller.
    listen: String,
}

impl Market {
    fn start() -> Self {
        Self { dev: Dev::start_with(&[]), listen: format!("127.0.0.1:{}", base_port()) }
    }

    fn dir(&self) -> &Path {
        self.dev.dir.path()
    }

    fn args<'a>(&'a self, line: &'a str, key: &'a str) -> Vec<&'a str> {
        let node = self.dev.url.as_str();
        let mut args = Vec::from_iter(line.split(' ').chain(["--json", "--key", key]));
        if !args.contains(&"--node") {
            args.extend(["--node", node]);
        }
        args
    }

    fn run(&self, line: &str, key: &str) -> Ended {
        run(self.dir(), &self.args(line, key))
    }

    fn rows(&self, line: &str, key: &str) -> Vec<Value> {
        self.run(line, key).ok().lines().map(json).collect()
    }

    fn sell(&self, what: &str) -> Process {
        let line = format!("market sell {what} --price 2 --dir seller --listen {}", self.listen);
        let mut command = weft(self.dir(), &self.args(&line, SELLER));
        command.env("WEFT_DEVICES", "weft-dev/devices.toml");
        Process::spawn(self.dir(), "seller", command)
    }

    /// The folder of the account of `key`, in the only network.
    fn records_of(&self, key: &str) -> PathBuf {
        let root = self.dir().join(".local/share/weft/market");
        let network = fs::read_dir(root).unwrap().next().unwrap().unwrap().path();
        network.join(self.rows("balance", key)[0]["address"].as_str().unwrap())
    }

    /// The command with the same home folder, in the current folder `name`.
    fn command_in(&self, name: &str, line: &str, key: &str) -> Command {
        let folder = self.dir().join(name);
        fs::create_dir_all(&folder).unwrap();
        let mut command = weft(self.dir(), &self.args(line, &format!("../{key}")));
        command.current_dir(folder);
        command
    }

    /// The sum of the entries of a cause and a kind, after a check of all balances.
    fn stated(&self, key: &str, cause: &str, kind: &str) -> i128 {
        let mut entries = self.rows("statement", key);
        let summary = entries.pop().unwrap();
        let mut balance = amount(&summary["opening"]);
        for entry in &entries {
            balance += amount(&entry["change"]);
            assert_eq!(amount(&entry["balance"]), balance, "{entry}");
        }
        assert_eq!(amount(&summary["closing"]), balance);
        let selected = entries.iter().filter(|it| it["cause"] == cause && it["kind"] == kind);
        selected.map(|entry| amount(&entry["amount"])).sum()
    }
}

fn amount(value: &Value) -> i128 {
    value.as_str().unwrap().parse().unwrap()
}

/// Reads events until the sales have published `count` readings.
fn await_readings(seller: &Process, mut count: u64) {
    while count > 0 {
        count -= json(&seller.line_with("\"published\""))["readings"].as_u64().unwrap();
    }
}

#[test]
#[ignore = "long"]
fn a_stranger_finds_a_stream_and_pays_for_each_reading_of_a_period_once() {
    let market = Market::start();
    let rows = (0..600).map(|at| format!("2026-01-01T{:02}:{:02}:00Z,{at}\n", at / 60, at % 60));
    // The first row is out of order.
    let table = format!("time,temp (°C)\n2026-01-01T07:59:30Z,0\n{}", rows.collect::<String>());
    fs::write(market.dir().join("air.csv"), table).unwrap();
    let terms = "--place 52.52,13.4 --sample 10 --sample-delay 0";
    let sell = |source| market.sell(&format!("roof/air {source} {terms}"));
    fs::write(market.dir().join("bad.csv"), "time,v\n2026-01-01T00:00Z,1\nsoon,2\n").unwrap();
    market
        .run("market sell roof/air --csv bad.csv --time time --price 2", SELLER)
        .fails(2, &["soon"]);
    assert!(market.rows("market list --stream roof/air", BUYER).is_empty());
    let mut seller = sell("--csv air.csv --time time");
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    await_readings(&seller, 601);
    let find = |more: &str| market.rows(&format!("market list temperature {more}"), BUYER);
    WAIT.until(|| !find("--unit Cel --near 52.4,13.1").is_empty());
    assert!(find("--near 48.1,11.6").is_empty());

    // A restart keeps the offer and its price, and sells no row again.
    for source in ["-", "--csv air.csv --time time"] {
        seller.kill();
        seller = sell(source);
        assert_eq!(seller.json()["offer"], offer.as_str());
    }
    WAIT.until(|| seller.errors().contains("end of input"));
    let buy = |since: &str, more: &str| {
        let period = format!("--since 2026-01-01T{since}Z --until 2026-01-01T08:00Z");
        market.run(&format!("market buy {offer} {period} {more}"), BUYER)
    };
    buy("06:00", "--max 10").fails(4, &["nothing was locked"]);
    let first = json(&buy("06:00", "--quote").ok());
    let late =
        market.rows(&format!("market buy {offer} --quote --since 2026-01-01T07:59:10Z"), BUYER);
    assert!(late[0]["readings"].as_u64() < Some(601), "the chunks in between cost nothing");
    let price = format!("--max {}", amount(&first["price"]));
    assert_eq!(buy("06:00", &price).ok().lines().count(), 121);
    assert_eq!(market.stated(BUYER, "channel", "debit"), amount(&first["price"]));
    let second = json(&buy("00:00", "--quote").ok());
    for _ in 0..2 {
        assert_eq!(json(&buy("00:00", "--max 5000 --csv day.csv").ok())["rows"], 481);
    }
    let paid = market.stated(BUYER, "channel", "debit");
    assert_eq!(paid, amount(&first["price"]) + amount(&second["price"]));
    assert_eq!(paid, 2 * i128::from(second["readings"].as_u64().unwrap()));
    let returned = market.stated(BUYER, "channel", "refund");
    assert_eq!(market.stated(BUYER, "channel", "lock"), paid + returned);
    assert_eq!(market.stated(SELLER, "channel", "credit"), paid);
    assert_eq!(amount(&market.rows("market revenue --dir seller", SELLER)[0]["total"]), paid);

    market.run("export roof/air --until 2026-01-01T08:00Z --out export.csv", BUYER).ok();
    let read = |name: &str| fs::read_to_string(market.dir().join(name)).unwrap();
    assert_eq!(read("export.csv"), read("day.csv"));
    let sample = || market.rows(&format!("market sample {offer}"), BUYER);
    assert_eq!((sample().len(), sample()), (10, sample()));

    // A new offer of the file, with a new first row, costs only that row.
    seller.kill();
    market.run(&format!("market end {offer} --dir seller"), SELLER).ok();
    buy("00:00", "--max 5000").fails(5, &["weft export"]);
    let grown = read("air.csv").replacen('\n', "\n2026-01-01T00:00:30Z,7\n", 1);
    fs::write(market.dir().join("air.csv"), grown).unwrap();
    seller = sell("--csv air.csv --time time");
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    await_readings(&seller, 1);
    let line = format!("market buy {offer} --until 2026-01-01T08:00Z --max 5000");
    assert_eq!(market.rows(&line, BUYER).len(), 482);
    assert_eq!(market.stated(BUYER, "channel", "debit"), paid + 2);
}

#[test]
#[ignore = "long"]
fn a_pattern_lists_an_ended_stream_only_at_the_request_of_its_owner() {
    let market = Market::start();
    let private = format!("--private --listen 127.0.0.1:{}", base_port());
    let new = format!("device new van --claim {private} --devices weft-dev/devices.toml");
    let token = market.rows(&new, SELLER)[0]["token"].as_str().unwrap().to_owned();
    let gateway = market.dev.gateway["http"].as_str().unwrap().trim_start_matches("http://");
    for name in ["van/air", "van/gps"] {
        let post = || http(gateway, "POST", &format!("/up/{name}"), &token, "1");
        WAIT.until(|| post().is_some_and(|(status, _)| status < 300));
        WAIT.until(|| market.run(&format!("read {name} --sealed"), SELLER).out.contains("stream"));
    }
    let listed = || market.rows("market list --pattern van/#", BUYER);
    let sell = |more: &str| {
        let seller = market.sell(&format!("van/# --except van/air {more}"));
        assert_eq!(json(&seller.line_with("\"open\""))["stream"], "van/gps");
        seller
    };
    let refuses = || {
        let seller = market.sell("van/gps/#");
        WAIT.until(|| seller.errors().contains("--relist"));
        assert_eq!(seller.wait().code(), Some(5));
        assert!(listed().is_empty());
    };
    // Neither the seller's own end nor its new terms take the stream off the market.
    let seller = sell("--once");
    await_readings(&seller, 1);
    assert!(seller.terminate().success());
    assert!(sell("--days 2").terminate().success());
    let seller = sell("--per chunk");
    let offer = listed()[0]["id"].as_str().unwrap().to_owned();
    WAIT.until(|| listed()[0]["profile"]["since"].is_u64());

    // A restart continues the sale, also if the node has pruned each batch of the stream.
    assert!(seller.terminate().success());
    let pruned = proxy(&market.dev.url, |line, forward| {
        if line.starts_with("GET /v1/streams?") { NO_STREAMS.into() } else { forward() }
    });
    assert!(sell(&format!("--per chunk --node {pruned}")).terminate().success());
    let seller = sell("--per chunk");

    // A running seller closes the channels of the ended offer.
    market.run(&format!("market buy {offer} --max 1000 --from 0 --limit 1"), BUYER).ok();
    market.run("market end van/gps", SELLER).ok();
    WAIT.until(|| market.stated(BUYER, "channel", "refund") == 998);
    assert!(seller.terminate().success());
    refuses();

    // A stopped seller learns of the end from its directory, or from the ledger.
    for dir in ["seller", "elsewhere"] {
        sell("--relist van/gps").kill();
        market.run(&format!("market end van/gps --dir {dir}"), SELLER).ok();
        refuses();
    }
}

#[test]
#[ignore = "long"]
fn a_seller_with_a_pattern_sells_each_reading_once_over_kills() {
    const KILLS: u64 = 3;
    let market = Market::start();
    let private = format!("--private --listen 127.0.0.1:{}", base_port());
    let new = format!("device new van --claim {private} --devices weft-dev/devices.toml");
    let token = market.rows(&new, SELLER)[0]["token"].as_str().unwrap().to_owned();
    let gateway = market.dev.gateway["http"].as_str().unwrap().trim_start_matches("http://");
    let send = |value: u64| {
        for path in ["/up/van/a", "/up/van/b"] {
            let post = || http(gateway, "POST", path, &token, &value.to_string());
            WAIT.until(|| post().is_some_and(|(status, _)| status < 300));
        }
    };
    send(0);
    for name in ["van/a", "van/b"] {
        WAIT.until(|| market.run(&format!("read {name} --sealed"), SELLER).out.contains("stream"));
    }
    let mut seller = market.sell("van/#");
    let offers = [(); 2].map(|()| json(&seller.line_with("\"open\""))["offer"].clone());
    let buyers = offers.each_ref().map(|offer| {
        let line = format!("market buy {} --max 1000 --from 0", offer.as_str().unwrap());
        Process::start(market.dir(), offer.as_str().unwrap(), &market.args(&line, BUYER))
    });
    let expect = |value: u64| {
        buyers.iter().for_each(|buyer| assert_eq!(buyer.json()["text"], value.to_string()));
    };
    expect(0);
    for kill in 0..KILLS {
        send(2 * kill + 1);
        seller.kill();
        send(2 * kill + 2);
        seller = market.sell("van/#");
        [1, 2].into_iter().for_each(|step| expect(2 * kill + step));
    }
    assert!(buyers.into_iter().all(|buyer| buyer.terminate().success()));
    seller.kill();
    market.run("market claim --dir seller", SELLER).ok();
    assert_eq!(market.stated(SELLER, "channel", "credit"), i128::from(2 * 2 * (2 * KILLS + 1)));
    let alone = format!("market sell van/a - --price 2 --dir seller --listen {}", market.listen);
    market.run(&alone, SELLER).fails(2, &["among other streams"]);
}

#[test]
#[ignore = "long"]
fn a_subscription_pays_each_reading_once_over_new_streams_new_prices_and_a_kill() {
    let market = Market::start();
    let sell = |stream: &str, price: u64| {
        let line = format!(
            "market sell van/{stream} - --price {price} --dir seller-{stream} --listen 127.0.0.1:0"
        );
        let seller = Process::start(market.dir(), stream, &market.args(&line, SELLER));
        let offer = seller.json()["offer"].as_str().unwrap().to_owned();
        (seller, offer)
    };
    let publish = |seller: &mut Process, values: &[&str]| {
        values.iter().for_each(|value| seller.write(value));
        await_readings(seller, values.len() as u64);
    };
    let (mut busy, offer) = sell("busy", 300);
    publish(&mut busy, &["0", "1"]);
    market.run(&format!("market buy {offer} --max 1000 --from 0 --limit 1 --refund"), BUYER).ok();
    let seller = market.rows("market list --stream van/busy", BUYER)[0]["seller"].clone();
    let line = |terms: &str| {
        format!("market subscribe van/# --seller {} --since 1h {terms}", seller.as_str().unwrap())
    };
    let subscribe = |terms| Process::start(market.dir(), terms, &market.args(&line(terms), BUYER));
    let expect = |buyer: &Process, values: &[&str]| {
        values.iter().for_each(|value| assert_eq!(buyer.json()["text"], *value));
    };
    let buyer = subscribe("--budget 2300 --max-price 400");
    expect(&buyer, &["1"]);
    let quote = market.rows(&format!("market buy {offer} --quote"), BUYER);
    assert_eq!(quote[0]["new_readings"], 0);
    market.run(&format!("market buy {offer} --max 5000"), BUYER).fails(1, &["a subscription buys"]);

    // The next deposit of the busy stream needs that of the new, idle one.
    let (mut idle, _) = sell("idle", 1);
    publish(&mut idle, &["-1"]);
    expect(&buyer, &["-1"]);
    market.run(&line("--budget 1999 --max-price 400"), BUYER).fails(4, &["at least 2000"]);
    assert!(busy.terminate().success());
    let (mut busy, _) = sell("busy", 400);
    publish(&mut busy, &["2", "3", "4", "5", "6"]);
    expect(&buyer, &["2", "3", "4", "5"]);
    WAIT.until(|| buyer.errors().contains("budget_used"));
    assert!(buyer.kill().is_empty());

    let buyer = subscribe("--budget 2900 --max-price 400");
    WAIT.until(|| buyer.errors().contains("1,901 are spent"));
    assert!(buyer.kill().is_empty());
    let buyer = subscribe("--budget 9000 --max-price 399 --refund");
    WAIT.until(|| buyer.errors().contains("price_too_high"));
    assert!(busy.terminate().success());
    let (mut busy, offer) = sell("busy", 7);
    expect(&buyer, &["6"]);
    assert!(buyer.terminate().success());

    let (texts, paid) = buy_all(&market, &offer.into());
    assert_eq!((texts.len(), paid), (7, 300 + 1_901 + 7));
    let node = market.dev.url.as_str();
    let bill = json(&run(market.dir(), &["market", "bill", "--json", "--node", node]).ok());
    let billed = bill["rows"].as_array().unwrap().iter().map(|row| amount(&row["amount"]));
    assert_eq!(billed.sum::<i128>(), paid);
    assert_eq!(market.rows("read van/busy --last 9", BUYER).len(), 7);
    let returned = market.stated(BUYER, "channel", "refund");
    assert_eq!(market.stated(BUYER, "channel", "lock"), paid + returned);

    // A withdrawal finds the channel of a stopped subscription, beside a purchase of its offer.
    publish(&mut busy, &["7"]);
    market.run(&line("--budget 9000 --max-price 399 --limit 1"), BUYER).ok();
    let channels = market.rows("market channels", BUYER);
    let channel = channels.iter().find(|channel| channel["price"] == "7").unwrap();
    let withdraw = format!("market withdraw {}", channel["id"].as_str().unwrap());
    assert_eq!(market.rows(&withdraw, BUYER)[0]["state"], "closed");
}

#[test]
#[ignore = "long"]
fn a_chunk_that_a_killed_purchase_has_paid_is_reported_and_not_paid_again() {
    let market = Market::start();
    let start = |line: &str, key| Process::start(market.dir(), line, &market.args(line, key));
    let sell = |price| {
        start(
            &format!("market sell van - --price {price} --dir seller --listen 127.0.0.1:0"),
            SELLER,
        )
    };
    let mut seller = sell(5);
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    let address = market.rows("market list --stream van", BUYER)[0]["seller"].clone();
    let subscribe = format!(
        "market subscribe van --seller {} --since 1h --budget 5000 --max-price 5",
        address.as_str().unwrap()
    );
    // The counter confirms a key only with its next write, and a torn chunk counts as not stored.
    let mut buy_and_tear = |line: &str, value: &str, prefix: &str| {
        seller.write(value);
        await_readings(&seller, 1);
        let buyer = start(line, BUYER);
        assert_eq!(buyer.json()["text"], value);
        let notes = buyer.errors();
        buyer.kill();
        for entry in fs::read_dir(market.records_of(BUYER)).unwrap().flatten() {
            let name = entry.file_name().into_string().unwrap();
            if name.starts_with(prefix) && name.ends_with(".readings") {
                let bytes = fs::read(entry.path()).unwrap();
                fs::write(entry.path(), &bytes[..bytes.len() - 1]).unwrap();
            }
        }
        notes
    };
    let buy = format!("market buy {offer} --max 5000 --from 0");
    buy_and_tear(&buy, "0", "buy-");
    let notes = buy_and_tear(&subscribe, "1", "subscribe-");
    assert!(notes.contains("UTC are missing: another purchase"), "{notes}");
    seller.write("2");
    let texts = market
        .rows(&format!("{buy} --limit 2"), BUYER)
        .into_iter()
        .map(|mut row| row["text"].take());
    assert!(texts.eq(["0", "2"]));

    // The new price is too high, so only the refund can report the chunk of the subscription.
    assert!(seller.terminate().success());
    let seller = sell(6);
    seller.json();
    let buyer = start(&subscribe, BUYER);
    WAIT.until(|| buyer.errors().contains("are missing: their offer or channel"));
    assert_eq!(market.stated(BUYER, "channel", "debit"), 15);
}

#[test]
#[ignore = "long"]
fn an_account_pays_once_from_any_folder_and_its_seller_claims_from_any() {
    let market = Market::start();
    let sale = "market sell van - --listen 127.0.0.1:0 --price 2";
    let sell = |folder: &str, more: &str| {
        let command = market.command_in(folder, &format!("{sale}{more}"), SELLER);
        let seller = Process::spawn(market.dir(), folder, command);
        let offer = seller.json()["offer"].as_str().unwrap().to_owned();
        (seller, offer)
    };
    let (mut seller, offer) = sell("plant", " --no-describe --licence internal");
    for value in ["0", "1", "2", "3"] {
        seller.write(value);
    }
    await_readings(&seller, 4);
    let buy = |folder: &str, more: &str| {
        let line = format!("market buy {offer} --max 5000 {more}");
        ended(&mut market.command_in(folder, &line, BUYER)).ok().lines().count()
    };
    let paid = || market.stated(BUYER, "channel", "debit");

    // An earlier version has bought one reading in each of two folders.
    for chunk in 0..2 {
        let terms = format!("--from {chunk} --limit 1 --refund --dir weft-market");
        assert_eq!(buy(&format!("old{chunk}"), &terms), 1);
    }
    buy("old0", "--quote");
    buy("old1", "--quote");
    for folder in ["new", "old1", "old0", "other"] {
        assert_eq!((buy(folder, "--since 1h"), paid()), (4, 8), "{folder}");
    }
    assert_eq!(market.rows("read van --last 9", BUYER).len(), 4);
    assert_eq!((buy("new", "--since 1h --dir separate"), paid()), (4, 16));

    // The seller dies, and its next run has the same offer and terms.
    seller.write("4");
    await_readings(&seller, 1);
    assert_eq!(buy("new", "--from 4 --limit 1"), 1);
    seller.kill();
    ended(&mut market.command_in("office", "market claim", SELLER)).ok();
    WAIT.until(|| paid() == 18);
    let (_seller, again) = sell("office", "");
    let listed = market.rows("market list --stream van", BUYER).remove(0);
    assert_eq!((again, &listed["sample_readings"]), (offer.clone(), &Value::from(0)));
    assert_eq!(listed["profile"], serde_json::json!({ "licence": "internal" }));

    // A new sale joins those of an earlier version, whose backup names their folder.
    let earlier = market.dir().join("shed/weft-market");
    for (stream, more) in [("one", " --dir weft-market"), ("two", "")] {
        let line = format!("market sell {stream} - --listen 127.0.0.1:0 --price 2{more}");
        let seller = Process::spawn(market.dir(), stream, market.command_in("shed", &line, SELLER));
        seller.json();
        assert!(seller.terminate().success());
    }
    let names = fs::read_dir(earlier).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().starts_with("terms-")).count(), 2);
}

/// Buys all of `offer` into the buyer's folder. Returns the texts, and all payments so far.
fn buy_all(market: &Market, offer: &Value) -> (Vec<Value>, i128) {
    let line =
        format!("market buy {} --since 2026-01-01T00:00Z --max 5000", offer.as_str().unwrap());
    let texts = market.rows(&line, BUYER).into_iter().map(|mut row| row["text"].take());
    (texts.collect(), market.stated(BUYER, "channel", "debit"))
}

#[test]
#[ignore = "long"]
fn a_moved_or_restored_seller_sells_no_reading_twice_and_none_that_is_erased() {
    let market = Market::start();
    let devices = "--devices weft-dev/devices.toml";
    let new =
        format!("device new van --claim --private --listen 127.0.0.1:{} {devices}", base_port());
    let token = market.rows(&new, SELLER)[0]["token"].as_str().unwrap().to_owned();
    let gateway = market.dev.gateway["http"].as_str().unwrap().trim_start_matches("http://");
    let send = |value: &str| {
        let post = || http(gateway, "POST", "/up/van/a", &token, value);
        WAIT.until(|| post().is_some_and(|(status, _)| status < 300));
        WAIT.until(|| market.run("read van/a", SELLER).out.contains(&format!("\"{value}\"")));
    };
    let sell = |count| {
        let seller = market.sell("van/#");
        let offer = json(&seller.line_with("\"open\""))["offer"].take();
        await_readings(&seller, count);
        (seller, offer)
    };
    let shell = |line| ended(Command::new("sh").args(["-c", line]).current_dir(market.dir())).ok();
    send("101");
    let (seller, offer) = sell(1);
    assert_eq!(buy_all(&market, &offer).1, 2);
    seller.kill();

    // The first start in the empty folder has no new reading.
    shell("rm -r seller");
    assert!(sell(0).0.terminate().success());
    shell("cp -R seller copy");
    send("102");
    let (seller, offer) = sell(1);
    assert_eq!(buy_all(&market, &offer).1, 4);
    seller.kill();

    shell("rm -r seller && mv copy seller");
    send("103");
    let (seller, offer) = sell(1);
    assert_eq!(buy_all(&market, &offer), (["101", "102", "103"].map(Value::from).into(), 6));

    // The erasure comes while the seller is stopped.
    send("104");
    await_readings(&seller, 1);
    seller.kill();
    let erase = format!("device erase van/a --since 1h --yes {devices}");
    run(market.dir(), &Vec::from_iter(erase.split(' '))).ok();
    WAIT.until(|| market.run("read van/a --since 1h", SELLER).err.contains("erased"));
    send("105");
    let (_seller, offer) = sell(1);
    assert_eq!(buy_all(&market, &offer), (["101", "102", "103", "105"].map(Value::from).into(), 8));
}

#[test]
#[ignore = "long"]
fn a_seller_in_an_empty_folder_sells_only_the_new_rows_or_refuses_the_file() {
    let market = Market::start();
    let mut table = "time,v\n2026-01-02T00:00Z,1\n2026-01-01T00:00Z,2\n".to_owned();
    for (count, paid) in [(2, 4), (1, 6)] {
        fs::write(market.dir().join("air.csv"), &table).unwrap();
        let seller = market.sell("roof/air --csv air.csv --time time");
        let offer = seller.json()["offer"].take();
        await_readings(&seller, count);
        let (texts, total) = buy_all(&market, &offer);
        assert_eq!((2 * texts.len() as i128, total), (paid, paid));
        seller.kill();
        fs::remove_dir_all(market.dir().join("seller")).unwrap();
        table = table.replacen('\n', "\n2026-01-03T00:00Z,3\n", 1);
    }
    let line = format!("market sell roof/air --csv air.csv --price 2 --listen {}", market.listen);
    for _ in 0..2 {
        market.run(&line, SELLER).fails(2, &["lacks chunks", "--csv -"]);
    }
}

#[test]
#[ignore = "long"]
fn a_finished_file_is_bought_whole_and_its_export_is_proved() {
    let market = Market::start();
    let rows = (0..30).map(|at| format!("2026-01-01T00:{at:02}:00Z,{at}\n"));
    fs::write(market.dir().join("air.csv"), format!("time,v\n{}", String::from_iter(rows)))
        .unwrap();
    let seller = market.sell("roof/air --csv air.csv --time time");
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    await_readings(&seller, 30);
    let buy = |max: u64| market.run(&format!("market buy {offer} --max {max}"), BUYER);
    buy(59).fails(4, &["raise --max to 60", "nothing was locked"]);
    assert_eq!(buy(60).ok().lines().count(), 30);
    assert_eq!(buy(60).ok(), "");
    assert_eq!(
        market.stated(BUYER, "channel", "lock") - market.stated(BUYER, "channel", "refund"),
        60
    );

    let read =
        || market.run("read roof/air --since 2026-01-01 --committee weft-dev/genesis.toml", BUYER);
    assert_eq!(read().ok().lines().count(), 30);
    let file = market.records_of(BUYER).join(format!("buy-{}.readings", &offer[..16]));
    let mut bytes = fs::read(&file).unwrap();
    let last_digit = bytes.iter().rposition(|byte| *byte == b'9').unwrap();
    bytes[last_digit] = b'8';
    fs::write(&file, bytes).unwrap();
    read().fails(6, &["differ from batch"]);
}

#[test]
#[ignore = "long"]
fn a_period_has_the_rows_of_overlapping_packs_in_the_order_of_their_times() {
    const START_S: u64 = 1_767_225_600;
    let market = Market::start();
    let mut seller = market.sell("roof/log - --content-type senml-json");
    let offer = seller.json()["offer"].as_str().unwrap().to_owned();
    for minutes in [[1, 3, 5], [0, 2, 4], [7, 8, 9]] {
        let record = |at: u64| serde_json::json!({ "n": "t", "v": at, "t": START_S + at * 60 });
        seller.write(&Value::from_iter(minutes.map(record)).to_string());
    }
    await_readings(&seller, 3);
    let period = "--since 2026-01-01T00:01Z --until 2026-01-01T00:05Z";
    let bought =
        market.rows(&format!("market buy {offer} {period} --max 4 --csv bought.csv"), BUYER);
    assert_eq!(bought[0]["rows"], 4);
    market.run(&format!("export roof/log {period} --out export.csv"), BUYER).ok();
    let read = |name: &str| fs::read_to_string(market.dir().join(name)).unwrap();
    assert_eq!(read("export.csv"), read("bought.csv"));
}
