//! `weft trace`: from a spreadsheet to the trace file of a partner, with the exit codes.

use super::*;

const EVENTS: &str = "\
time,step,item,lot,container,logger,share
2025-12-17 10:00Z,installing,,,crate-1,thermo-1/temp,shop
2025-12-17 12:00Z,packing,berries,B1217,crate-1,,shop
2025-12-17 12:30Z,packing,plums,B1217,crate-2,,
2025-12-17 14:00Z,shipping,,,crate-1,,shop
2025-12-17 17:00Z,unpacking,,,crate-1,,shop
";

#[test]
#[ignore = "long"]
fn a_partner_traces_and_proves_the_shared_rows() {
    let dev = companies();
    let gateway = dev.gateway["http"].as_str().unwrap();
    fs::write(dev.path("events.csv"), EVENTS).unwrap();
    dev.local("trace capture events.csv").fails(2, &["\"shop\"", "weft trace share"]);
    dev.local("trace B1217").fails(5, &["B1217"]);
    let share = || dev.field("trace share packer shop", "grant");
    assert_eq!(share(), share());
    assert_eq!(dev.lines("trace capture events.csv --preview")[0]["new"], 5);
    dev.local("trace capture events.csv --withdraw").fails(5, &["no event"]);
    dev.local("trace capture events.csv").ok();
    assert!(dev.local("trace capture events.csv --withdraw").ok().contains("withdrawn 5 events"));
    dev.local("trace B1217").fails(5, &["B1217"]);
    fs::write(dev.path("own.csv"), EVENTS.replace(",shop", ",")).unwrap();
    assert!(dev.local("trace capture own.csv --preview").err.contains("no partner gets them"));
    let [first, second] = [(); 2].map(|()| dev.lines("trace capture events.csv").remove(0));
    assert_eq!([&first["stored"], &second["stored"]], [5, 0]);
    dev.local("trace B1217").fails(2, &["berries", "plums"]);
    dev.local("trace B1217 --company-token wrong").fails(4, &["WEFT_TRACE_TOKEN"]);
    dev.local("trace B1217 --company shop --company-token wrong").fails(4, &["WEFT_TRACE_TOKEN"]);
    dev.local(&format!("trace B1217 --company {gateway}/epcis/other")).fails(2, &["no token"]);

    let withdraw = format!("trace withdraw {}", first["events"][3].as_str().unwrap());
    dev.local(&format!("{withdraw} --company shop")).fails(5, &["no event"]);
    dev.local(&withdraw).ok();
    dev.local(&format!("{withdraw} --corrected-by {}", first["events"][4].as_str().unwrap())).ok();
    assert_eq!(dev.lines("trace capture events.csv --preview")[0]["withdrawn"], 1);
    assert!(dev.local("trace crate-1").ok().contains("(corrected)"));
    let trace = "trace B1217 --company shop --sensors --out b.trace";
    log_temperatures(&dev, "thermo-1", dev.gateway["token"].as_str().unwrap());
    WAIT.until(|| dev.local(trace).out.contains("2 events of 1 company, 2 proved"));
    let shown = dev.local(trace).ok();
    assert!(shown.contains("2 readings  temp min 3  max 9  longest gap 4 hours"), "{shown}");

    let verify = || dev.local("verify b.trace --committee weft-dev/genesis.toml");
    let verified = verify().ok();
    for part in ["2 events of 1 company, 2 proved", "(stated before 20", "all times"] {
        assert!(verified.contains(part), "{verified}");
    }
    let file = fs::read_to_string(dev.path("b.trace")).unwrap();
    assert!(!file.contains("plums"));
    fs::write(dev.path("b.trace"), file.replace("T17:00", "T16:00")).unwrap();
    verify().fails(6, &["invalid trace file"]);
}

/// A gateway with the companies `shop` and `packer`, which the commands select.
fn companies() -> Dev {
    let dev = Dev::start();
    let (gateway, port) = (dev.gateway["http"].as_str().unwrap(), base_port());
    for name in ["shop", "packer"] {
        let addresses = format!("--gateway {gateway} --listen 127.0.0.1:{port}");
        dev.run(&format!("device new {name} --company {addresses} {ANN}")).ok();
    }
    dev
}

#[test]
#[ignore = "long"]
fn a_repeated_share_keeps_its_terms_and_leaves_one_grant() {
    let dev = companies();
    let share = |options: &str| {
        let line = format!("trace share packer market --to {options}");
        let shown = dev.run(&line).ok();
        let first = shown.lines().next().unwrap().trim_start_matches("granted").trim();
        let (grant, until) = first.split_once(", ").unwrap();
        (grant.to_owned(), until.to_owned())
    };
    let [bob, acme] = [BOB, ACME].map(|key| dev.address(key));
    let (grant, until) = share(&format!("{bob} --until 30d --delegate"));
    assert_eq!(share(&bob), (grant.clone(), until.clone()));

    let (same, shorter) = share(&format!("{bob} --until 7d"));
    assert!(same == grant && shorter != until, "{same} {shorter}");
    assert_eq!(share(&bob), (grant.clone(), shorter.clone()));

    let (replacement, kept) = share(&acme);
    assert_eq!(kept, shorter);
    let listed = dev.run(&format!("grant list --json {ANN}")).ok();
    assert!(listed.contains(&replacement) && !listed.contains(&grant), "{listed}");
}

/// Sends readings from just before the packing until the unpacking.
fn log_temperatures(dev: &Dev, device: &str, token: &str) {
    const PACKED_S: i64 = 1_765_972_800;
    let pack = [(-1, 20), (0, 3), (3_600, 9), (18_000, 21)].map(
        |(after, value)| serde_json::json!({ "n": "temp", "t": PACKED_S + after, "v": value }),
    );
    let address = dev.gateway["http"].as_str().unwrap().trim_start_matches("http://");
    let path = format!("/up/{device}/temp");
    let pack = Value::from(pack).to_string();
    WAIT.until(|| http(address, "POST", &path, token, &pack).unwrap().0 < 300);
    WAIT.until(|| dev.run(&format!("read {device}/temp")).out.ends_with("21\n"));
}

#[test]
#[ignore = "long"]
fn a_correction_leaves_no_partner_without_the_delivery() {
    let dev = companies();
    dev.run("trace share packer shop").ok();
    let capture = |quantity: u32, options: &str| {
        let row = format!("2025-12-17 14:00Z,shipping,berries,B1217,{quantity}");
        fs::write(dev.path("row.csv"), format!("time,step,item,lot,quantity\n{row}\n")).unwrap();
        let captured = dev.lines(&format!("trace capture row.csv{options}")).remove(0);
        captured["events"][0].as_str().unwrap().to_owned()
    };
    let wrong = capture(60, " --share shop");
    let correct = format!("trace withdraw {wrong} --corrected-by {}", capture(66, ""));
    dev.local(&correct).fails(2, &["shop would lose", "--share shop"]);
    assert_eq!(dev.lines("trace B1217")[0]["events"].as_array().unwrap().len(), 2);
    capture(66, " --share shop");
    dev.local(&correct).ok();
    WAIT.until(|| dev.local("trace B1217 --company shop").out.contains("(corrected)"));
}

#[test]
#[ignore = "long"]
fn a_recall_list_without_one_of_its_sources_is_no_success() {
    let dev = companies();
    let grant = dev.field("trace share shop packer", "grant");
    let events = "time,step,item,lot\n2025-12-17 14:00Z,shipping,berries,B1217\n";
    fs::write(dev.path("events.csv"), events).unwrap();
    dev.local("trace capture events.csv").ok();
    let recall = || dev.local("trace B1217 --recall recall.csv");
    WAIT.until(|| recall().code == 0);

    dev.run(&format!("grant revoke {grant} {ANN}")).ok();
    WAIT.until(|| recall().code == 3);
    assert!(fs::read_to_string(dev.path("recall.csv")).unwrap().contains("B1217"));
    assert!(dev.local("trace B1217").ok().contains("source shop"));
    dev.run("trace unfollow packer shop").ok();
    WAIT.until(|| recall().code == 0);
}

#[test]
#[ignore = "long"]
fn the_owner_of_a_private_logger_gets_its_figures() {
    let dev = companies();
    let token = dev.field(&format!("device new cold --claim --private {ANN}"), "token");
    let events = EVENTS
        .replace("thermo-1", "cold")
        .replace(",shop", ",")
        .replace("B1217,crate-2", "P1,crate-2");
    fs::write(dev.path("events.csv"), events).unwrap();
    log_temperatures(&dev, "cold", &token);
    dev.run("trace capture events.csv").ok();
    let shown = dev.run("trace B1217 --sensors").ok();
    assert!(shown.contains("2 readings  temp min 3  max 9  longest gap 4 hours"), "{shown}");
}
