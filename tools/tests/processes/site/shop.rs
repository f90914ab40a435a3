//! A shop, as a stranger sees it: its facts, a top-up, and proofs that outlast a restore.

use std::{assert_matches, path::PathBuf};

use super::{
    backup::{back_up, restore},
    *,
};

const FACTS: &str = "--set node.currency.value=0.01EUR --set node.currency.contact=a@example.org \
                     --set node.currency.top_up=https://pay.example.org/{address}";

#[test]
#[ignore = "long"]
fn a_stranger_tops_up_buys_and_proves_what_a_restore_has_undone() {
    let mut lost = TestSite::start(FACTS);
    lost.publish(&lost.add_sensor("freezer"), "1");
    lost.run("market sell freezer/temp --price 7 --site").ok();
    let url = format!("http://127.0.0.1:{}", lost.value("status")["site"]["ports"]["buyers"]);
    let stranger = TestSite::stopped();
    let at_shop = |line: &str| stranger.run(&format!("{line} --node {url}"));

    let search = format!("market list --shop http://127.0.0.1:{} --shop {url}/market", base_port());
    let listed = stranger.await_output(&search, "newest batch");
    assert!(listed.contains("7 (0.07 EUR) per reading") && listed.contains("a@example.org"));
    let offer = json(&at_shop("market list --json").ok())["id"].take();
    let buy = format!("market buy {} --since 1h --max 5000", offer.as_str().unwrap());
    let own = json(&at_shop("address --json").ok());
    let address = own["address"].as_str().unwrap();
    let link = format!("https://pay.example.org/{address}");
    assert_eq!(own["top_up"], link);
    at_shop(&buy).fails(4, &[&link]);
    at_shop("status").fails(4, &["weft market list"]);

    let file = back_up(&lost);
    let hook = lost.value("market hook --limit 9000")["token"].take();
    let credit = format!(r#"{{"id": "pay-1", "to": "{address}", "amount": 5000}}"#);
    let answer = lost.http("POST", "/site/v1/credits", hook.as_str().unwrap(), &credit);
    assert_eq!(answer.unwrap().0, 200);
    assert!(lost.await_output("journal --kind money", "pay-1").contains("payment hook"));
    at_shop(&buy).ok();
    assert!(at_shop("statement").ok().contains("closing balance 4,993"));
    let owner = lost.run("address").ok();
    at_shop(&format!("statement {}", owner.trim())).fails(4, &["only its own"]);
    let committed =
        |site: &TestSite| site.value("status")["status"]["finality"]["committed"].as_u64();
    let last_commit = committed(&lost);
    lost.kill();

    let mut site = restore(&file, &lost, "the restore undoes all payments");
    site.up("");
    site.await_output("market sales --confirm", "selling");
    // The site can contradict a proof only once it has commits with the same indexes.
    while committed(&site) <= last_commit {
        site.run(&format!("send {} 1", owner.trim())).ok();
    }
    let checked = at_shop("market proofs --json");
    let proofs = Vec::from_iter(checked.out.lines().map(json));
    checked.fails(4, &[&format!("the shop's ledger lacks: {}", proofs.len())]);
    // The claim can be a part of the closing.
    assert_matches!(proofs.len(), 3 | 4, "top-up, deposit, claim and closing: {proofs:?}");
    let top_up = stranger.home.path().join(proofs[0]["file"].as_str().unwrap());
    assert!(proofs[0]["summary"].as_str().unwrap().contains("pay-1"));
    let verify = format!("verify {}", top_up.display());
    let paid = format!("5000 to {address}");
    let genesis = proofs[0]["genesis"].as_str().unwrap();
    assert!(stranger.run(&format!("{verify} --committee {genesis}")).ok().contains(&paid));
    site.run(&verify).fails(6, &["second history", &paid]);
}

#[test]
#[ignore = "long"]
fn a_replay_credits_nothing_before_the_owner_has_seen_the_missing_payments() {
    let site = TestSite::start(FACTS);
    let stranger = TestSite::stopped();
    let own =
        json(&stranger.run(&format!("address --json --node http://127.0.0.1:{}", site.port)).ok());
    let address = own["address"].as_str().unwrap();
    let hook = site.value("market hook --limit 9000")["token"].take();
    let report = |fields: &str| {
        let credit = format!(r#"{{"to": "{address}", "amount": 2000, {fields}}}"#);
        site.http("POST", "/site/v1/credits", hook.as_str().unwrap(), &credit).unwrap().0
    };
    assert_eq!(report(r#""id": "007""#), 200);
    assert_eq!(report(r#""id": "008", "dry_run": true"#), 400);
    let replay = |ids: &[&str], flags: &str| {
        let rows = String::from_iter(ids.iter().map(|id| format!("{id},{address},2000\n")));
        let file = site.home.path().join("payments.csv");
        std::fs::write(&file, format!("id,to,amount\n{rows}")).unwrap();
        site.run(&format!("market credits replay {} {flags}", file.display()))
    };

    // A spreadsheet has dropped the zeros.
    replay(&["7", "8"], "").fails(2, &["7: 2000 for", "2 of 2, with 4000 base units", "--yes"]);
    replay(&["007", "008", "008"], "").fails(2, &["1 of 3, with 2000 base units"]);
    replay(&["007", "008", "008"], "--yes").ok();
    assert_eq!(replay(&["007", "008"], "").ok().matches("credited earlier").count(), 2);
    assert_eq!(site.value(&format!("balance {address}"))["balance"], "4000");
}

#[test]
#[ignore = "long"]
fn a_stranger_subscribes_by_the_name_of_the_shop_and_keeps_its_proofs() {
    let site = TestSite::start(&format!("{FACTS} --set node.currency.seller=Coldstore"));
    site.publish(&site.add_sensor("freezer"), "1");
    site.run("market sell freezer/temp --price 7 --site").ok();
    let node =
        format!("--node http://127.0.0.1:{}", site.value("status")["site"]["ports"]["buyers"]);
    let stranger = TestSite::stopped();
    stranger.await_output(&format!("market list {node}"), "newest batch");
    let own = json(&stranger.run(&format!("address --json {node}")).ok());
    site.run(&format!("send {} 5000", own["address"].as_str().unwrap())).ok();

    let misspelt = stranger.run(&format!("market list --seller coldstore {node}"));
    misspelt.fails(2, &["the seller \"coldstore\" is unknown", "\"Coldstore\""]);
    let terms = "--seller Coldstore --budget 2000 --max-price 7 --since 1h --limit 1";
    stranger.run(&format!("market subscribe freezer/# {terms} {node}")).ok();
    let only_entry = |dir: PathBuf| std::fs::read_dir(dir).unwrap().next().unwrap().unwrap().path();
    let network = only_entry(stranger.home.path().join(".local/share/weft/market"));
    let folder = only_entry(only_entry(network).join("proofs"));
    assert!(std::fs::read_dir(folder).unwrap().count() >= 3, "genesis, top-up and deposit");
}
