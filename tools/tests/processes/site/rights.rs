//! No earlier token, Grant or sale opens a new device, in whatever way its name has got it.

use super::*;

const ONLY_YOU: &str = "only you read it";

/// Whether `token` gets `value` of the stream `temp` of a device.
fn reads(site: &TestSite, token: &str, device: &str, value: &str) -> bool {
    let path = format!("/v1/series?stream={device}/temp");
    site.http("GET", &path, token, "").unwrap().1.contains(value)
}

fn token_of(site: &TestSite, line: &str) -> String {
    site.value(line)["token"].as_str().unwrap().to_owned()
}

#[test]
fn another_key_adds_no_public_device_unless_it_is_named_public() {
    let site = TestSite::start("");
    site.run("key new app.key").ok();
    site.run("device new porch --key app.key").fails(2, &["would be public", "--public"]);
    assert!(!site.run("device list").ok().contains("porch"));
}

#[test]
fn a_retired_device_leaves_its_name_to_a_new_one_and_none_of_its_readings() {
    let site = TestSite::start("");
    site.publish(&site.add_sensor("flat"), "47.125");
    site.flush();
    site.run("device remove flat").ok();
    site.run("device new flat").fails(2, &["weft device on flat", "weft device retire flat"]);
    site.run("device retire flat --yes").ok();
    site.publish(&site.add_sensor("flat"), "5.125");
    site.flush();
    let rows = site.run("export flat/temp").ok();
    assert!(rows.contains("5.125") && !rows.contains("47.125"), "{rows}");
}

#[test]
fn tokens_and_sales_leave_out_a_new_device_until_the_owner_agrees() {
    let mut site = TestSite::start("");
    site.publish(&site.add_sensor("hall"), "11.125");
    site.flush();
    site.run("market sell # --price 2 --site").ok();
    site.run("alarm add warm */temp --above 99").ok();
    let reader = token_of(&site, "token new grafana --all");
    let query = token_of(&site, "grant token --private * --device hall --all-devices");
    assert!(reads(&site, &reader, "hall", "11.125") && reads(&site, &query, "hall", "11.125"));

    let rights = site.run("device rights hall").ok();
    assert!(rights.contains("query/hall") && rights.contains("tokens for all devices"), "{rights}");
    site.run("note hall Calibrated").ok();

    let added = site.run("device new cam");
    for part in ["left out of the sale", "reader token grafana", "watched by the alarm rule warm"] {
        assert!(added.err.contains(part), "{added:?}");
    }
    assert!(!added.ok().contains(ONLY_YOU), "the receivers of the rule get values");
    site.run("alarm remove warm").ok();
    let cam = Sensor { name: "cam".to_owned(), token: token_of(&site, "device token cam") };
    site.publish(&cam, "22.125");
    site.flush();
    assert!(!reads(&site, &reader, "cam", "22.125") && !reads(&site, &query, "cam", "22.125"));
    assert!(!site.run("market sell # --price 3 --site").ok().contains("cam/temp"));
    site.run("device rights cam --inherit").ok();
    assert!(reads(&site, &reader, "cam", "22.125"));
    site.await_output("market list", "cam/temp");
    let later = token_of(&site, "grant token --private * --device hall --all-devices");
    assert!(reads(&site, &later, "cam", "22.125") && !reads(&site, &query, "cam", "22.125"));

    // The owner's undo keeps the rights, and no new device gets the name.
    site.run("device remove hall").ok();
    assert!(!site.run("device on hall").ok().contains(ONLY_YOU));
    assert!(reads(&site, &reader, "hall", "11.125") && reads(&site, &query, "hall", "11.125"));
    assert!(site.run("journal hall").ok().contains("Calibrated"));
    site.run("device remove hall").ok();
    site.run("device new hall").fails(2, &["removed device", "weft device on hall"]);
    assert!(site.run("device new attic").ok().contains(ONLY_YOU));
    assert!(!site.run("device new shed --inherit").ok().contains(ONLY_YOU));

    site.kill();
    let registry = site.folder().join("devices/devices.toml");
    site.run(&format!("device new hall --devices {}", registry.display())).fails(2, &["removed"]);
    site.run(&format!("device new roof --devices {}", registry.display())).ok();
    site.up("");
    // The later query token opens only `cam`.
    for (device, withheld, count) in
        [("roof", true, 2), ("attic", true, 2), ("cam", false, 3), ("shed", false, 2)]
    {
        let rights = site.value(&format!("device rights {device}"))["rights"].take();
        let states = Vec::from_iter(rights.as_array().unwrap().iter().map(|it| &it["withheld"]));
        assert_eq!(states, vec![withheld; count], "{device}: {rights}");
    }
}
