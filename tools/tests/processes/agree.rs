//! `weft agree`: agreements on `weft dev`, and `try` and `build` without a node.

use std::{fs, path::Path};

use serde_json::Value;
use wast::{Wat, parser};

use crate::{
    devices::{ACME, ANN, BOB},
    support::{Dev, Ended, json, run},
};

const SENSOR: &str = "--key weft-dev/demo0.key";
const TERMS: &str = "cold-chain --profile gdp-2-8 --pay 120000 --arrival-by 3d";

#[test]
#[ignore = "long"]
fn warm_goods_are_refunded_and_a_dispute_is_settled() {
    let dev = Dev::start();
    let [bob, acme, sensor] = [BOB, ACME, SENSOR].map(|key| dev.address(key));
    let new = format!("agree new {TERMS} --to {bob} {ANN}");
    dev.run(&new).fails(2, &["need 1 x --sensor"]);
    let new = format!("{new} --sensor {sensor}/box/temp");
    dev.run(&format!("{new} --arbiter {bob}")).fails(2, &["arbiters and devices differ"]);
    dev.run(&new.replace("120000", "999000000000")).fails(4, &["needs 999,000,"]);
    let new = format!("{new} --arbiter {acme}");
    let first = dev.field(&new, "agreement");
    refund(&dev, &first);
    verify(&dev, &first);
    settle(&dev, &dev.field(&new, "agreement"));
    let listed = dev.lines(&format!("agree list {ACME}"));
    assert_eq!(Vec::from_iter(listed.iter().map(|one| &one["role"])), ["arbiter 0"; 2]);
    decline(&dev, &new);
    repeat(&dev, &new);
}

/// The times of the terms differ in each call.
fn repeat(dev: &Dev, new: &str) {
    dev.run(&format!("{new} --timeout 0")).fails(4, &["repeat it unchanged"]);
    let id = dev.field(new, "agreement");
    assert_eq!(dev.lines(&format!("agree list {ACME}")).len(), 3);
    for change in [
        format!("accept {id} --yes {BOB}"),
        format!("top-up {id} 5 {ANN}"),
        format!("say {id} arrived {BOB}"),
    ] {
        dev.run(&format!("agree {change} --timeout 0")).fails(4, &["repeat it unchanged"]);
        dev.run(&format!("agree {change}")).fails(0, &["whose result never arrived"]);
    }
    assert!(dev.run(&format!("agree show {id}")).ok().contains("120,005"));
}

fn decline(dev: &Dev, new: &str) {
    let (before, id) = (dev.balance(ANN), dev.field(new, "agreement"));
    dev.run(&format!("agree settle {id} --pay 0:1:1 {BOB}")).fails(4, &["can only decline"]);
    assert!(dev.run(&format!("agree settle {id} --refund {BOB}")).ok().contains("declined"));
    // The next commit removes the proposal, and returns its bond.
    dev.run(&format!("send {} 1 {BOB}", dev.address(ACME))).ok();
    assert_eq!(dev.balance(ANN), before);
    assert_eq!(dev.lines(&format!("agree list {ACME}")).len(), 2);
    let shown = dev.lines(&format!("agree show {}", &id[..8])).remove(0);
    assert_eq!(shown["result"]["text"], "declined");
    assert!(dev.run(&format!("agree watch {id}")).ok().contains("ended      declined"));
    dev.run(&format!("agree accept {id} --yes {BOB}")).fails(4, &["has ended: declined"]);
}

fn refund(dev: &Dev, id: &str) {
    let (short, before) = (&id[..8], dev.balance(ANN));
    dev.run(&format!("agree report {short} 4.1 {SENSOR}")).fails(4, &["has not started"]);
    dev.run(&format!("agree accept {short} {BOB}")).fails(2, &["2.0 to 8.0 °C", "not confirmed"]);
    dev.run(&format!("agree accept {short} --yes {ACME}")).fails(4, &["not a party"]);
    assert_eq!(dev.field(&format!("agree accept {short} --yes {BOB}"), "status"), "active");
    dev.run(&format!("agree report {short} 4.1 {BOB}")).fails(4, &["no source"]);
    dev.run(&format!("agree say {short} hello {ANN}")).fails(4, &["unknown statement"]);
    dev.run(&format!("agree report {short} 8.0 {SENSOR}")).ok();
    let report = dev.run(&format!("agree report {short} 8.1 {SENSOR}")).ok();
    assert!(report.contains("violated   8.1 °C, limit 8.0 °C"), "{report}");
    assert_eq!(dev.balance(ANN), before + 120_000);
    dev.run(&format!("agree say {short} arrived {ANN}")).fails(4, &["has ended: violated"]);
    assert!(dev.run(&format!("agree show {id}")).ok().contains("120,000 to the seller"));
}

fn verify(dev: &Dev, id: &str) {
    dev.run(&format!("agree save {id} trip")).ok();
    let verify =
        |file| dev.local(&format!("verify {file} --committee weft-dev/genesis.toml --json"));
    let verdict = json(&verify("trip").ok());
    assert_eq!(
        (&verdict["invocations"], &verdict["result"]["text"]),
        (&3.into(), &"violated".into())
    );
    let bytes = fs::read(dev.path("trip")).unwrap();
    let reading = bytes.windows(3).rposition(|three| three == b"8.0").unwrap();
    for place in [0, 20, bytes.len() / 2, reading, bytes.len() - 1] {
        let mut altered = bytes.clone();
        altered[place] ^= 1;
        fs::write(dev.path("altered"), altered).unwrap();
        verify("altered").fails(6, &["invalid proof"]);
    }
}

fn settle(dev: &Dev, id: &str) {
    let agree = |verb: &str, rest: &str| dev.run(&format!("agree {verb} {id} {rest}"));
    agree("accept", &format!("--yes {BOB}")).ok();
    let body = dev.field(&format!("post box/temp --data 5.5 {SENSOR}"), "body");
    let other = dev.field(&format!("post box/temp --data 30 {ANN}"), "body");
    for body in [&body, &other] {
        dev.run(&format!("proof {body} --patience 60 --out posted.proof")).ok();
    }
    agree("evidence", &format!("{other} {ANN}")).fails(4, &["no source"]);
    assert!(agree("evidence", BOB).ok().contains("evidence   box/temp: 5.5"));
    assert_eq!(agree("evidence", &format!("{body} {BOB}")).ok(), "");
    // A text that would clear the terminal is no number, and is printed escaped.
    let report = agree("report", &format!("\u{1b}[2J {SENSOR}")).ok();
    assert!(report.contains("\\u{1b}[2J") && report.contains("ignored readings: 1"), "{report}");
    agree("settle", &format!("--pay buyer:seller:120001 {ACME}")).fails(4, &["exceeds"]);
    agree("settle", &format!("--pay buyer:carrier:1 {ACME}")).fails(2, &["1 (seller)"]);
    agree("settle", &format!("--refund {SENSOR}")).fails(4, &["only an arbiter or a party"]);
    agree("top-up", &format!("5 {ACME}")).fails(4, &["only a party"]);
    assert!(agree("top-up", &format!("5 {ANN}")).ok().contains("5 by buyer"));
    assert!(
        agree("settle", &format!("--pay 0:1:120005 --until 1h {ANN}")).ok().contains("valid until")
    );
    agree("settle", &format!("--withdraw {ANN}")).ok();
    assert!(!agree("settle", &format!("--pay 0:1:120005 {BOB}")).ok().contains("settled"));
    let before = dev.balance(BOB);
    // The order of the flags does not matter.
    agree("settle", &format!("--pay 0:1:1000 --pay 0:1:2000 {ANN}")).ok();
    assert_eq!(dev.balance(BOB), before);
    assert!(
        agree("settle", &format!("--pay 0:1:2000 --pay 0:1:1000 {BOB}")).ok().contains("settled")
    );
    assert_eq!(dev.balance(BOB), before + 3_000);
}

fn try_with(dir: &Path, line: &str, content: &[u8]) -> Ended {
    fs::write(dir.join("trip"), content).unwrap();
    let line = format!("agree try {line} --readings trip --json");
    run(dir, &[&Vec::from_iter(line.split(' ')), ["--say", "buyer arrived"].as_slice()].concat())
}

fn result(ended: Ended) -> Value {
    json(ended.ok().lines().last().unwrap())["result"]["text"].clone()
}

#[test]
fn try_pays_a_haul_in_batches_and_names_each_ignored_ticket() {
    let dir = tempfile::tempdir().unwrap();
    let attempt = |column: &str, flags: &str| {
        let pickups = "2025-01-15,130\n2025-01-15,130\n2025-01-15,65535\n2025-01-15,70\n";
        fs::write(dir.path().join("from"), format!("time,{column}\n{pickups}")).unwrap();
        fs::write(dir.path().join("to"), "time,m3\n2025-01-15,31.797\n").unwrap();
        let line = format!(
            "agree try haul --price 1000 --unit m3 --max 40 --deposit 90000 --until 9d --zone UTC \
             --readings from --readings to --json {flags}"
        );
        run(dir.path(), &Vec::from_iter(line.split_whitespace()))
    };
    for (batch, events) in [(1, 5), (4, 2)] {
        let lines = attempt("bbl", &format!("--batch {batch}")).ok();
        assert!(lines.contains("paid 31,797 in total"), "{lines}");
        let summary = json(lines.lines().last().unwrap());
        assert_eq!(summary["result"]["text"], "fulfilled");
        assert_eq!(summary["accepted"], events);
        let expected = serde_json::json!({ "a repeat": 1, "outside of the valid range": 1 });
        assert_eq!(summary["readings"]["sources"][0]["ignored"], expected);
    }
    attempt("gal", "").fails(2, &["gal_us or gal_imp"]);
    let lines = attempt("gal", "--field-unit gal_us --field-unit m3").ok();
    assert!(lines.contains("picked up 0.758, delivered 31.797"), "{lines}");
}

#[test]
fn try_transfers_a_pledged_device() {
    let dir = tempfile::tempdir().unwrap();
    let trip = b"time,value\n2025-01-15T08:00:00Z,4\n";
    let lines = try_with(dir.path(), &format!("{TERMS} --goods box"), trip).ok();
    assert!(lines.contains("device 0 to buyer"), "{lines}");
}

#[test]
fn try_reads_the_files_of_exports_and_spreadsheets() {
    let dir = tempfile::tempdir().unwrap();
    let attempt = |flags: &str, text: &[u8]| try_with(dir.path(), &format!("{TERMS}{flags}"), text);
    for (last, expected) in [("8.0", "fulfilled"), ("8.1", "violated")] {
        let (early, late) = ("2025-01-15T13:00:00.000Z", "2025-01-15T13:30:00.000Z");
        let wide = format!("time,stream,issuer,temp (Cel)\n{early},a,b,4\n{late},a,b,{last}\n");
        let long = format!("time,name,value,unit\r\n{late},t,{last},\r\n{early},t,4,\r\n");
        let lines = format!(
            "{{\"time\":\"{early}\",\"commit\":1,\"content\":{{\"t\":4}}}}\n\
             {{\"time\":\"{late}\",\"commit\":2,\"content\":{last}}}\n"
        );
        for text in [wide, long, lines] {
            assert_eq!(result(attempt("", text.as_bytes())), expected, "{text}");
        }
        let comma = last.replace('.', ",");
        let sheet = format!(
            "\u{feff}Zeit;°C;rH\r\n15.01.2025 14:00;4,0;1\r\n15.01.2025 14:30;{comma};\r\n"
        );
        let sheet = Vec::from_iter(sheet.encode_utf16().flat_map(u16::to_le_bytes));
        attempt("", &sheet).fails(2, &["--time"]);
        attempt(" --time Zeit --zone UTC", &sheet).fails(2, &["--column", "rH"]);
        assert_eq!(result(attempt(" --time Zeit --zone UTC --column °C", &sheet)), expected);
    }
    for (column, flags, value, expected) in [
        ("Temp (°F)", "", 40, "fulfilled"),
        ("Temp (°F)", " --column temp", 5, "violated"),
        ("t", " --field-unit K", 278, "fulfilled"),
    ] {
        let text = format!("time,{column}\n1736946000,{value}\n");
        assert_eq!(result(attempt(flags, text.as_bytes())), expected, "{text}");
    }
    attempt("", b"time,Energy (kWh)\n1736946000,4\n").fails(2, &["cannot convert", "kWh"]);
    let gap = b"time,t\n1736946000,4\n1736947801,4\n";
    assert_eq!(result(attempt("", gap)), "no data");
    assert_eq!(result(attempt(" --max-gap 31m", gap)), "fulfilled");
    attempt("", b"time,stream,t\n1736946000,a,4\n1736946001,b,4\n").fails(2, &["line 3"]);
    attempt(" --allow 31d", gap).fails(2, &["at most 30 days"]);
    attempt(" --unit degF", gap).fails(2, &["°C"]);
    let year = "metered --price 1 --rated 1 --deposit 9 --until 365d";
    try_with(dir.path(), year, gap).fails(2, &["15 days after its deadline"]);
    let shock = "shock --limit 3.99 --refund 100 --pay 1000 --arrival-by 1d --max-gap 1h";
    assert_eq!(result(try_with(dir.path(), shock, gap)), "reduced");
    try_with(dir.path(), &shock.replace('.', ","), gap).fails(2, &["with a point"]);
    try_with(dir.path(), "module trip --end 1d", gap).fails(2, &["not WebAssembly"]);
    try_with(dir.path(), "module trip --end 1d --terms i8=128", gap).fails(2, &["i8=128"]);
}

/// A module that answers each event with a timer that is already due.
const IMPATIENT: &str = r#"(module (memory (export "memory") 1) (data (i32.const 0) "\01\01")
    (func (export "room") (param i32) (result i32) (i32.const 16))
    (func (export "step") (result i64) (i64.const 12))
    (func (export "describe") (result i64) (i64.const 0)))"#;

#[test]
fn own_module_shows_its_bond_and_the_limit_of_its_timers() {
    let dev = Dev::start();
    // The code is longer than protocol 7 allows.
    let data = format!(r#"(module (data (i32.const 9000) "{}")"#, "x".repeat(17_000));
    let text = IMPATIENT.replace("(module", &data);
    let text = parser::ParseBuffer::new(&text).unwrap();
    let code = parser::parse::<Wat<'_>>(&text).unwrap().encode().unwrap();
    fs::write(dev.path("own.wasm"), code).unwrap();
    let terms = "module own.wasm --end 1d --timers 3";
    let trial = dev.local(&format!("agree try {terms}")).ok();
    assert_eq!(trial.matches("all 3 timer events are used").count(), 1, "{trial}");
    let before = dev.balance(ANN);
    let bond = dev.field(&format!("agree publish own.wasm {ANN}"), "bond");
    assert_eq!(bond, (before - dev.balance(ANN)).to_string());
    assert_eq!(dev.field(&format!("agree publish own.wasm --until 1d {BOB}"), "bond"), "0");
    let id = dev.field(&format!("agree new {terms} --to {} {ANN}", dev.address(BOB)), "agreement");
    dev.run(&format!("agree accept {id} {BOB}")).fails(2, &["3 of 3 events left"]);
    let alone = dev.field(&format!("agree new {terms} {ANN}"), "agreement");
    dev.run(&format!("agree settle {alone} --refund {ANN}")).fails(4, &["with one party"]);
}

/// The guide "Write a module" compiles such a project.
#[test]
fn new_project_has_each_file_of_the_sdk() {
    let dir = tempfile::tempdir().unwrap();
    run(dir.path(), &["agree", "build", "--new", "frost"]).ok();
    run(dir.path(), &["agree", "build", "--new", "frost"]).fails(2, &["select a new name"]);
    run(dir.path(), &["agree", "build"]).fails(2, &["no Cargo.toml"]);
    let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../modules/sdk");
    let mut open = vec![sdk.join("src")];
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let copy = dir.path().join("frost/sdk").join(path.strip_prefix(&sdk).unwrap());
        assert_eq!(fs::read(copy).ok(), Some(fs::read(&path).unwrap()), "{}", path.display());
    }
}
