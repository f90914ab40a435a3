//! `weft recovery` and privacy sets on `weft dev`.

use std::fs;

use crate::{
    devices::{ACME, ANN, BOB},
    support::{Dev, json},
};

/// The shortest delay is an hour, so `testing/year` covers the activation.
#[test]
#[ignore = "long"]
fn guardians_approve_a_key_and_the_account_objects() {
    let dev = Dev::start();
    let [ann, bob, acme] = [ANN, BOB, ACME].map(|key| dev.address(key));
    dev.run(&format!("recovery show {ann}")).fails(5, &["no recovery policy"]);
    for (terms, cause) in [
        (format!("{bob},{bob}"), "listed twice"),
        (format!("{bob},{ann}"), "your own account"),
        (format!("{bob} --required 2"), "1 to the number of guardians"),
        (format!("{bob} --delay 59m"), "1h to 30d"),
    ] {
        dev.run(&format!("recovery set {terms} {ANN}")).fails(2, &[cause]);
    }
    dev.run(&format!("recovery set {bob},{acme} --delay 1h {ANN}")).ok();
    dev.run(&format!("recovery set {bob} {ANN}")).fails(4, &["other terms", "recovery end"]);

    let key = json(&dev.local("key new new.key --json").ok())["key"].clone();
    let approve = format!("recovery approve {ann} {}", key.as_str().unwrap());
    let activate = format!("recovery activate {ann} --to new.key {BOB}");
    let policy = || dev.lines(&format!("recovery show {ann}")).remove(0);
    dev.run(&format!("{approve} {ANN}")).fails(4, &["no guardian"]);
    assert!(dev.run(&format!("{approve} {BOB}")).ok().contains("1 of 2 approvals"));
    dev.run(&activate).fails(4, &["lacks the required approvals"]);
    dev.run(&format!("{approve} {ACME}")).ok();
    assert_eq!(policy()["pending_key"], key);
    dev.run(&activate).fails(4, &["the delay lasts until"]);
    dev.run(&format!("recovery withdraw {ann} {BOB}")).ok();
    assert!(policy()["pending_key"].is_null());
    dev.run(&format!("{approve} {BOB}")).ok();
    dev.run(&format!("recovery object {ANN}")).ok();
    dev.run(&activate).fails(4, &["lacks the required approvals"]);

    dev.run(&format!("recovery end {ANN}")).ok();
    assert!(policy()["ends"].is_u64());
    // The approved key now keeps the policy alive.
    for guardian in [BOB, ACME] {
        dev.run(&format!("{approve} {guardian}")).ok();
    }
    let withdraw = format!("recovery withdraw {ann} {BOB}");
    dev.run(&withdraw).fails(2, &["the policy ends", "not confirmed"]);
    dev.run(&format!("{withdraw} --yes")).ok();
    dev.run(&format!("recovery set {acme} {bob} --delay 60m {ANN}")).ok();
    assert!(policy()["ends"].is_null());
    assert!(dev.run(&format!("history {ANN}")).ok().contains("end the recovery policy"));
}

#[test]
#[ignore = "long"]
fn an_unused_address_joins_a_network_for_members_without_funds() {
    let dev = Dev::start();
    let [first, second, _] = ["first", "second", "other"].map(|name| {
        dev.local(&format!("key new {name}.key")).ok();
        dev.address(&format!("--key {name}.key"))
    });
    // As a spreadsheet saves the list: UTF-16, semicolons, quotes and an empty row.
    let list = format!("\u{feff}\"Address\";Büro\r\n\"{first}\";1\r\n;\r\n{second}\t2\r\n");
    let list = Vec::from_iter(list.encode_utf16().flat_map(u16::to_le_bytes));
    fs::write(dev.path("staff.csv"), list).unwrap();
    dev.run(&format!("org add-set staff.csv --role staff --out proofs.csv {ACME}")).ok();
    dev.govern(&format!("members {}", dev.address(ACME)));
    let proofs = fs::read_to_string(dev.path("proofs.csv")).unwrap();
    fs::write(dev.path("saved.csv"), proofs.replace(',', "\";\"").to_uppercase()).unwrap();

    dev.run("org join saved.csv --key other.key").fails(2, &["no proof"]);
    dev.run("org join saved.csv --key first.key").ok();
    assert_eq!(dev.post("first.key"), "applied");
    assert_eq!(dev.field(&format!("org list {ACME}"), "member"), first);
    dev.run(&format!("org remove {first} {ACME}")).ok();
    dev.run("org join proofs.csv --key first.key").fails(4, &["only a first transaction"]);

    // A refused registration uses no sequence.
    assert_eq!([dev.post("second.key"), dev.post("other.key")], ["not_member"; 2]);
    dev.run("org join proofs.csv --key second.key").ok();
    dev.run(&format!("org add {} {ACME}", dev.address("--key other.key"))).ok();
    assert_eq!([dev.post("second.key"), dev.post("other.key")], ["applied"; 2]);
}
