//! Corrections of a first choice: show, rename, remove, and the change between private and public.

use super::*;

#[test]
#[ignore = "long"]
fn a_device_is_renamed_made_private_made_public_and_removed() {
    let dev = Dev::start();
    let url = dev.gateway["http"].as_str().unwrap();
    let address = url.trim_start_matches("http://");
    let send = |token: &str, text| http(address, "POST", "/up/kichen/temp", token, text).unwrap().0;
    let read = |range: &str| {
        let rows = dev.run(&format!("read kichen/temp {range} --json {ANN}")).out;
        String::from_iter(rows.lines().map(|row| json(row)["text"].as_str().unwrap().to_owned()))
    };
    // The first private device opens the endpoint for readers, here on a free port.
    dev.local(&format!("device new vault --private --listen 127.0.0.1:{}", base_port())).ok();
    let first = json(&dev.local("device new kichen --json").ok())["token"].clone();
    let first = first.as_str().unwrap();
    assert_eq!(send(first, "1"), 201);
    assert!(dev.local("device rename kichen kitchen").ok().contains("unchanged"));
    let shown = dev.local("device show kitchen").ok();
    assert!(shown.contains("shown as   kitchen") && shown.contains("readings   public"), "{shown}");
    dev.run("read kitchen/temp").fails(5, &["write kichen/temp"]);

    let private = dev.field(&format!("device set kitchen --private {ANN}"), "token");
    assert_eq!([send(first, "0"), send(&private, "2")], [401, 201]);
    WAIT.until(|| read("--since 1h") == "12");

    let operator = fs::read_to_string(dev.path("weft-dev/operator.token")).unwrap();
    let remote = format!("--devices {url} --operator-token {}", operator.trim());
    let public = dev.field(&format!("device set kitchen --public {remote}"), "token");
    assert_eq!([send(&private, "0"), send(&public, "3")], [401, 201]);
    WAIT.until(|| read("--since 1h") == "123");
    assert_eq!(read("--last 2"), "23");
    let bob = dev.address(BOB);
    let granted =
        dev.run(&format!("grant create kichen --read kichen/* --since all --to {bob} {ANN}"));
    assert!(granted.err.contains("weft device set kichen --private"), "{}", granted.err);

    dev.local(&format!("device remove kitchen {remote}")).ok();
    assert_eq!(send(&public, "0"), 401);
    assert!(!dev.run("device list").ok().contains("kichen"));
    assert!(dev.run("device list --all").ok().contains("removed"));
    assert_eq!(read("--since 1h"), "123");
    dev.run(&format!("device new kichen {ANN}")).fails(2, &["removed device", "weft device on"]);
    dev.run(&format!("device retire kitchen {ANN}")).fails(2, &["deletes its private readings"]);
    let sell = format!("device sell kitchen --price 5 {ANN}");
    dev.run(&sell).fails(2, &["deletes its private readings", "--yes"]);
    let offered = dev.run(&format!("{sell} --yes"));
    assert!(offered.code == 0 && offered.err.contains("deletes its private"), "{}", offered.err);
    assert_eq!(send(&dev.field(&format!("device on kitchen {ANN}"), "token"), "4"), 201);
}
