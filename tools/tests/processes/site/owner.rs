//! The context of a site suffices for its owner: tokens, alarms, sales, links and governance.

use super::*;

/// Starts a command of the owner that keeps running.
fn start(site: &TestSite, line: &str) -> Process {
    let words = Vec::from_iter(line.split_whitespace().chain(["--json"]));
    Process::start(site.home.path(), words[0], &words)
}

fn get(site: &TestSite, path: &str, token: &str) -> (u16, String) {
    site.http("GET", path, token, "").unwrap()
}

#[test]
fn the_owner_issues_tokens_watches_and_sells_without_a_flag() {
    let site = TestSite::start("");
    let vault = site.add_sensor("vault");
    site.publish(&vault, "3.5");

    let series = "/v1/series?stream=vault/temp";
    let token = site.value("token new grafana --read vault/*");
    let token = token["token"].as_str().unwrap();
    assert!(get(&site, series, token).1.contains("3.5"));
    assert_eq!(site.value("token list")["name"], "grafana");
    site.run("token remove grafana").ok();
    assert_eq!(get(&site, series, token).0, 401);

    let watch = start(&site, "watch vault/temp --above 3 --recover-after 0s");
    assert_eq!(watch.json()["value"], 3.5);
    site.publish(&vault, "2.5");
    assert_eq!(watch.json()["event"], "recovery");

    site.flush();
    let sale = "market sell vault/temp --from-stream vault/temp --price 1";
    let seller = start(&site, &format!("{sale} --listen 127.0.0.1:0 --no-http"));
    let offer = seller.json();
    let buyer = TestSite::stopped();
    buyer.run("key new buyer.key").ok();
    let flags = format!("--key buyer.key --node http://127.0.0.1:{}", site.port);
    let address = buyer.value(&format!("address {flags}"));
    site.run(&format!("send {} 50000", address["address"].as_str().unwrap())).ok();
    let offer = offer["offer"].as_str().unwrap();
    let bought = buyer.run(&format!("market buy {offer} --max 1000 --from 0 --limit 1 {flags}"));
    assert!(bought.ok().contains("3.5"));
    // The site uses sequences of the owner beside the seller.
    site.value("share vault --link");
    site.publish(&vault, "4.75");
    site.flush();
    let buy = ["market", "buy", offer, "--max", "1000"].into_iter().chain(flags.split(' '));
    Process::start(buyer.home.path(), "buyer", &Vec::from_iter(buy)).line_with("4.75");
    assert!(site.run("grant receipts vault").ok().contains("vault/temp"));

    // The gateway's batch has the name of the offered stream, but another issuer.
    let batch = site.value("grant read vault/temp");
    let proof = format!("/v1/proofs/{}", batch["body"].as_str().unwrap());
    assert_eq!(get(&site, &proof, "").0, 401);

    check_firmware_hints(&site);
    check_companies(&site);
}

fn check_companies(site: &TestSite) {
    site.run("device new packer --company").ok();
    assert_eq!(site.value("context list")["active"], false);
    site.run("trace B1217").fails(5, &[]);
    site.run("device new farm --company").ok();
    site.run("trace B1217").fails(2, &["farm, packer", "--company"]);
    assert!(site.run("trace share farm packer").ok().contains("packer follows farm"));
    site.run("trace unfollow packer farm").ok();
}

fn check_firmware_hints(site: &TestSite) {
    let added = site.run("device new attic --public").ok();
    let network = added.lines().find(|line| line.starts_with("#define WEFT_NETWORK")).unwrap();
    assert!(site.run("device token attic").ok().contains(network));

    site.run("key new board.key").ok();
    site.run("post attic/temp --data 7.25 --public --key board.key").ok();
    site.await_output("read attic/temp --all-issuers", "7.25");
    let read = site.run("read attic/temp");
    assert!(read.err.contains("weft device name attic --signed-by"), "{read:?}");

    let address = site.run("address --key board.key").ok();
    let open_alarms =
        || site.value("alarm add warm attic/temp --above 3 --replace")["open_count"].take();
    assert_eq!(open_alarms(), 0);
    site.run(&format!("device name attic --signed-by {address}")).ok();
    assert_eq!(open_alarms(), 1);
}

#[test]
fn a_link_opens_only_the_final_readings_of_its_own_grant() {
    let site = TestSite::start("");
    let freezer = site.add_sensor("freezer");
    let vault = site.add_sensor("vault");
    site.publish(&freezer, "11.25");
    let link = site.value("share freezer --link --until 3d");
    site.value("share vault --link --since 1d");
    let (_, secret) = link["url"].as_str().unwrap().split_once('#').unwrap();
    site.publish(&freezer, "22.25");
    site.publish(&vault, "33.25");
    site.flush();

    assert_eq!(json(&get(&site, "/site/v1/guest/share", secret).1)["device"], "freezer");
    let series = "/site/v1/guest/series?stream=*";
    let shown = get(&site, series, secret).1;
    assert!(shown.contains("22.25") && !shown.contains("11.25"), "{shown}");
    assert!(!shown.contains("vault"), "{shown}");
    assert_eq!(get(&site, series, "").0, 401);
    assert!(!has_text(&site.folder(), secret));
    let grant = link["grants"][0].as_str().unwrap();
    assert!(site.run("grant receipts freezer --json").ok().contains(grant));

    site.run(&format!("share freezer --with {} --end", link["partner"].as_str().unwrap())).ok();
    assert_eq!(get(&site, series, secret).0, 401);
    assert_eq!(site.value("share")["device"], "vault");

    for flag in ["--with", "--guest"] {
        site.value("share vault --link --guest Ann");
        site.run(&format!("share vault {flag} Bob --end")).fails(5, &["no such share"]);
        assert_eq!(site.value(&format!("share vault {flag} Ann --end"))["guest"], "Ann");
        assert_eq!(site.run("share vault --json").ok().lines().count(), 1);
    }

    // A Grant to an account that is no partner is listed and ended too.
    site.run("key new other.key").ok();
    let other = site.value("address --key other.key");
    let other = other["address"].as_str().unwrap();
    site.run(&format!("grant create freezer --read freezer/* --to {other}")).ok();
    let share = site.value("share freezer");
    assert!(share["partner"] == other && share["since"].as_u64() > Some(0), "{share}");
    site.run("share freezer --end").ok();
    assert_eq!(site.run("share freezer").ok(), "");

    // A removed device keeps its name, whether it is shared or not.
    for device in ["freezer", "vault"] {
        site.run(&format!("device remove {device}")).ok();
        site.run(&format!("device new {device}")).fails(2, &["removed device", "weft device on"]);
    }
}

#[test]
fn a_partner_becomes_a_validator_and_an_end_needs_no_ledger() {
    let acme = TestSite::start("--name acme");
    let mut carrier = acme.add_partner("carrier", "");
    let freezer = acme.add_sensor("freezer");
    acme.value("share freezer --link --guest carrier");
    acme.run("share freezer --with carrier --end").fails(5, &["no such share"]);
    acme.run("share freezer --guest carrier --end").ok();
    acme.run("command define freezer open").ok();
    let share = acme.value("share freezer --with carrier --commands");
    acme.publish(&freezer, "4.5");
    acme.flush();
    let grant = share["grants"][0].as_str().unwrap();
    carrier.await_output("share", "freezer");
    let token = carrier.value(&format!("grant token {grant} --private freezer/*"));
    let token = token["token"].as_str().unwrap();
    acme.run("committee add carrier --yes").ok();
    acme.await_output("committee", "2 validators");

    let watch = start(&acme, "watch freezer/temp --above 4 --recover-after 0s");
    assert_eq!(watch.json()["event"], "alarm");
    carrier.kill();
    let series = "/v1/series?stream=freezer/temp";
    assert_eq!(get(&acme, series, token).0, 200);
    acme.run("share freezer --end").ok();
    assert_eq!(get(&acme, series, token).0, 403);
    assert_eq!(acme.value("alarm add frost freezer/temp --below 2 --for 2s")["open_count"], 0);
    acme.publish(&freezer, "1.5");
    assert_eq!(watch.json()["event"], "recovery");
    acme.await_output("alarm list", "ALARM");
}

#[test]
fn a_refused_flag_changes_no_site_and_creates_none() {
    let mut site = TestSite::stopped();
    let up = format!("up --port {}", site.port);
    site.run(&format!("{up} --set partners.acme=10.0.0.1")).fails(5, &["acme"]);
    assert!(!site.folder().join("site.toml").exists());

    site.up("");
    site.kill();
    let settings = || std::fs::read_to_string(site.folder().join("site.toml")).unwrap();
    let before = settings();
    site.run(&format!("up --set ports.mqtt={}", site.port)).fails(2, &["ports.http"]);
    let other = std::net::TcpListener::bind("0.0.0.0:0").unwrap();
    let taken = other.local_addr().unwrap().port();
    site.run(&format!("up --set ports.mqtts={taken}")).fails(2, &["another program"]);
    assert_eq!(settings(), before);
}

#[test]
fn commands_of_the_owner_succeed_beside_the_changes_of_the_site() {
    let site = TestSite::start("--set node.currency.name=credits");
    site.add_sensor("freezer");
    let address = site.value("address")["address"].as_str().unwrap().to_owned();
    let home = site.home.path();
    std::thread::scope(|threads| {
        threads
            .spawn(|| (0..4).for_each(|_| drop(run(home, &["share", "freezer", "--link"]).ok())));
        for index in 0..2 {
            site.add_sensor(&format!("probe-{index}"));
            site.run(&format!("send {address} 1")).ok();
        }
    });
    assert_eq!(site.run("share").ok().lines().count(), 4);

    // Here the site's claims compete with changes that a command signs.
    std::thread::scope(|threads| {
        threads.spawn(|| (0..6).for_each(|_| drop(run(home, &["send", &address, "1"]).ok())));
        for index in 2..6 {
            site.add_sensor(&format!("probe-{index}"));
        }
    });
    assert_eq!(site.run("device list --json").ok().lines().count(), 7);
    assert!(site.run("statement").ok().ends_with(" credits\n"));
}
