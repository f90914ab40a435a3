//! Sales of a site: from a foreground seller to their end, and across a restore.

use super::{
    backup::{back_up, restore},
    *,
};

/// A user with money, who knows only the URL of a site.
struct Visitor {
    user: TestSite,
    node: String,
}

impl Visitor {
    fn of(site: &TestSite) -> Self {
        let user = TestSite::stopped();
        let node = format!("--key own.key --node http://127.0.0.1:{}", site.port);
        user.run("key new own.key").ok();
        let address = user.value(&format!("balance {node}"))["address"].take();
        site.run(&format!("send {} 100000", address.as_str().unwrap())).ok();
        Self { user, node }
    }

    /// Buys the last hour into `dir` until it has `last`, and returns all values.
    fn buy(&self, offer: &str, dir: &str, last: &str) -> String {
        let line = format!("market buy {offer} --since 3h --max 5000 --dir {dir} --csv out.csv");
        let file = self.user.home.path().join("out.csv");
        let start = Instant::now();
        loop {
            let ended = self.user.run(&format!("{line} {}", self.node));
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            let _ = std::fs::remove_file(&file);
            let values = Vec::from_iter(text.lines().skip(1).filter_map(|it| it.split(',').nth(3)));
            if values.contains(&last) {
                ended.ok();
                return values.join(" ");
            }
            assert!(start.elapsed() < 2 * DEADLINE, "no {last} in {values:?}: {ended:?}");
            sleep(Duration::from_millis(200));
        }
    }
}

fn spawn(user: &TestSite, name: &str, line: &str) -> Process {
    Process::start(user.home.path(), name, &Vec::from_iter(line.split_whitespace()))
}

fn offer_of(value: &Value) -> String {
    value["offer"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "long"]
fn a_site_takes_over_a_sale_and_keeps_it_until_its_end() {
    let mut site = TestSite::start("--set gateway.queue.proof_interval=1h");
    let freezer = site.add_sensor("freezer");
    let visitor = Visitor::of(&site);
    let laptop = TestSite::stopped();
    laptop.run(&format!("login {}", site.value("login --new")["code"].as_str().unwrap())).ok();
    site.publish(&freezer, "1");
    let by_hand = "market sell freezer/# --price 2 --listen 127.0.0.1:0 --json";
    let seller = spawn(&site, "seller", by_hand);
    assert_eq!(visitor.buy(&offer_of(&seller.json()), "own", "1"), "1");
    laptop.run("market sell freezer/# --price 2 --site").fails(4, &["another seller"]);
    assert!(seller.terminate().success());

    site.publish(&freezer, "2");
    let offer = offer_of(&laptop.value("market sell freezer/# --price 2 --site"));
    assert_eq!(visitor.buy(&offer, "own", "2"), "1 2");
    assert_eq!(site.run("market list --json").ok().lines().count(), 1);
    site.run(by_hand).fails(4, &["your site sells"]);
    assert_eq!(site.value("streams freezer/temp")["resolution"]["other_issuers"], 0);

    // Only the live buyer can end the proof interval of an hour.
    site.kill();
    site.up("");
    site.await_output("market sales", "selling");
    let live = format!("market buy {offer} --max 5000 --dir own {}", visitor.node);
    let buyer = spawn(&visitor.user, "buyer", &live);
    site.await_output("market sales", "buyers now: 1");
    site.publish(&freezer, "33");
    buyer.line_with("\"33\"");
    laptop.await_output("market revenue", "revenue: 6\n");
    let offer = offer_of(&laptop.value("market sell freezer/# --price 5 --site"));
    assert_eq!(site.value("market revenue")["channels"], 0);
    buyer.kill();

    laptop.run("device erase freezer/temp --since 1h --yes").ok();
    site.publish(&freezer, "4");
    site.flush();
    assert_eq!(visitor.buy(&offer, "new", "4"), "4");

    assert_eq!(offer_of(&laptop.value(&format!("market end {offer}"))), offer);
    site.kill();
    site.up("");
    site.flush_after_restore();
    site.run("market sell freezer/# --price 6 --site").ok();
    assert_eq!(site.run("market list --json").ok(), "");
    let offer = offer_of(&site.value("market sell freezer/temp --price 6 --site"));
    assert_eq!(visitor.buy(&offer, "new", "4"), "4");
    assert_eq!(site.value("market revenue")["total"], "11");
}

#[test]
#[ignore = "long"]
fn a_restored_site_sells_after_a_confirmation_and_nothing_twice() {
    let mut lost = TestSite::start("");
    let freezer = lost.add_sensor("freezer");
    let visitor = Visitor::of(&lost);
    lost.publish(&freezer, "1");
    let offer = offer_of(&lost.value("market sell freezer/temp --price 2 --site"));
    assert_eq!(visitor.buy(&offer, "own", "1"), "1");
    lost.publish(&freezer, "2");
    let file = back_up(&lost);
    lost.publish(&freezer, "3");
    lost.flush();
    assert_eq!(visitor.buy(&offer, "own", "3"), "1 2 3");
    let endpoint = |site: &TestSite| site.value("market list")["endpoint"].take();
    let lost_endpoint = endpoint(&lost);
    lost.kill();

    let mut site = restore(&file, &lost, "sales are suspended");
    site.up("");
    site.publish(&freezer, "4");
    site.flush_after_restore();
    assert_eq!(site.value("market sales")["state"], "suspended");
    assert!(site.run("doctor").out.contains("weft market sales --confirm"));
    assert_eq!(offer_of(&site.value("market sales --confirm")), offer);
    assert_ne!(endpoint(&site), lost_endpoint);
    assert_eq!(visitor.buy(&offer, "own", "4"), "1 2 3 4");
    assert!(visitor.buy(&offer, "new", "4").starts_with("1 "));
    assert!(site.run("market bill --json").ok().contains("was restored"));
}

#[test]
#[ignore = "long"]
fn a_backup_has_no_erased_or_expired_chunk_of_an_ended_sale_and_sells_the_others() {
    use weft_market::store::{MarketStore, Store as _, Table};

    let mut site = TestSite::start("");
    site.publish(&site.add_sensor("erased"), "11");
    site.publish(&site.add_sensor("kept"), "22");
    let expired = site.add_sensor("expired");
    site.run("device set expired --time-field at").ok();
    let earlier_s = weft_api::machine_time().as_millis() / 1_000 - 7_200;
    site.publish(&expired, &format!(r#"{{"a":33,"at":{earlier_s}}}"#));
    let visitor = Visitor::of(&site);
    let sell = |site: &TestSite, stream| {
        let sale = site.value(&format!("market sell {stream} --price 2 --site"));
        sale["offer"].as_str().unwrap().to_owned()
    };
    visitor.buy(&sell(&site, "erased/temp"), "first", "11");
    let offer = sell(&site, "kept/temp");
    visitor.buy(&offer, "first", "22");
    visitor.buy(&sell(&site, "expired/temp"), "first", "33");
    site.run("market end expired/temp").ok();
    site.run("device retention expired 1h --yes").ok();
    site.run("market end erased/temp").ok();
    site.run("device erase erased --since 1h --yes").ok();
    site.run("backup site after.backup --unencrypted").ok();
    site.kill();

    let store = MarketStore::open(&site.folder().join("market/sell-streams")).unwrap();
    let backup = std::fs::read(site.home.path().join("after.backup")).unwrap();
    let ciphertexts = store.list(Table::Ciphertext, &[], 9).unwrap();
    let is_in_backup = |bytes: &[u8]| backup.windows(bytes.len()).any(|window| window == bytes);
    assert_eq!(ciphertexts.len(), 3);
    assert_eq!(ciphertexts.iter().filter(|(_, bytes)| is_in_backup(bytes)).count(), 1);
    drop(store);

    site.run("restore after.backup --replace").ok();
    site.up("");
    site.run("market sales --confirm").ok();
    assert_eq!(visitor.buy(&sell(&site, "kept/temp"), "second", "22"), "22");
}

#[test]
#[ignore = "long"]
fn a_retry_is_not_sold_and_costs_no_reading_across_a_kill() {
    let mut site = TestSite::start("");
    let meter = site.add_sensor("meter");
    site.run("device set meter --time-field at").ok();
    let visitor = Visitor::of(&site);
    let start_s = weft_api::machine_time().as_millis() / 1_000 - 600;
    let send = |site: &TestSite, values: &[u64]| {
        for value in values {
            site.publish(&meter, &format!(r#"{{"a":{value},"at":{}}}"#, start_s + value));
        }
        site.flush();
    };
    send(&site, &[1, 2, 1, 4]);
    let offer = offer_of(&site.value("market sell meter/temp --price 2 --site"));
    assert_eq!(visitor.buy(&offer, "own", "4"), "1 2 4");
    site.kill();
    site.up("");
    send(&site, &[2, 3, 5]);
    assert_eq!(visitor.buy(&offer, "own", "5"), "1 2 3 4 5");
    let bill =
        visitor.user.value(&format!("market bill --dir own --node http://127.0.0.1:{}", site.port));
    assert_eq!(bill["rows"][0]["amount"], "10");
}
