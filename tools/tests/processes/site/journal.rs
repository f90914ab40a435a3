//! The journal of a site: its entries, its proofs, and the readers that must not find it.

use serde_json::{Value, json};

use super::TestSite;
use crate::support::json;

fn entries(site: &TestSite, flags: &str) -> Vec<Value> {
    let listed = site.run(&format!("journal --all --json {flags}")).ok();
    // A machine with little free space has an incident.
    listed.lines().map(json).filter(|entry| entry["kind"] != "incident").collect()
}

fn summary(entry: &Value) -> String {
    let parts = ["kind", "subject", "action", "by"].map(|name| entry[name].as_str());
    parts.map(|part| part.unwrap_or("nobody")).join(" ")
}

#[test]
#[ignore = "long"]
fn each_change_has_one_entry_without_its_secret_also_while_the_site_is_stopped() {
    let mut site = TestSite::start("");
    let sensor = site.add_sensor("freezer");
    let hook = "http://127.0.0.1:9/secret-path";
    site.run(&format!("alarm add thaw freezer/temp --tag room=secret-tag --above 5 --post {hook}"))
        .ok();
    site.run("alarm edit thaw --above 7").ok();
    let token = site.value("device token freezer");
    site.run("device off freezer").ok();
    site.run("device off freezer").ok();
    site.run("alarm remove missing");
    site.run("backup site copy.backup --unencrypted").ok();
    site.kill();
    site.up("--set gateway.queue.proof_interval=5s");

    let all = entries(&site, "");
    let expected = [
        "device freezer added this machine",
        "rule thaw added this machine",
        "rule thaw changed this machine",
        "device freezer changed this machine",
        "device freezer changed this machine",
        "backup site downloaded this machine",
        "setting gateway.queue.proof_interval changed nobody",
    ];
    assert_eq!(Vec::from_iter(all.iter().map(summary)), expected);
    assert_eq!([&all[2]["old"], &all[2]["new"]], [&json!({"above": 5.0}), &json!({"above": 7.0})]);
    assert_eq!(all[3]["new"], json!({ "token": "(new)" }));
    let table = site.run("journal --csv").ok();
    assert_eq!(table.lines().filter(|row| !row.contains(",incident,")).count(), 1 + expected.len());
    for secret in ["secret-", "127.0.0.1", &sensor.token, token["token"].as_str().unwrap()] {
        assert!(!table.contains(secret), "{secret} in {table}");
    }
}

#[test]
#[ignore = "long"]
fn notes_are_proved_belong_to_one_device_and_match_no_wildcard() {
    let site = TestSite::start("");
    let sensor = site.add_sensor("journal");
    site.publish(&sensor, "-18");
    // The count of the site's stream begins with its first entry after a reading.
    site.flush();
    site.add_sensor("later");
    std::fs::write(site.home.path().join("empty.pdf"), "").unwrap();
    let note = site.value("note journal calibrated --file empty.pdf");
    assert!(note["file"]["sha256"].as_str().unwrap().starts_with("e3b0c44298fc1c14"));
    site.flush();
    assert!(entries(&site, "").iter().all(|entry| entry["proved"] == true));
    let counts = site.run("count list").ok();
    assert!(counts.contains("$journal/site") && counts.contains("$journal/journal/"), "{counts}");

    for line in ["streams", "read #", "export #", "streams *"] {
        let output = site.run(line).ok();
        assert!(output.contains("journal/temp") && !output.contains("$journal"), "{output}");
    }
    let reader = site.value("token new all --all");
    for token in [reader["token"].as_str().unwrap(), &site.login()] {
        for path in [
            "/v1/streams",
            "/query?db=weft&q=SHOW+MEASUREMENTS",
            "/v1/readings.csv?stream=*",
            "/site/v1/overview",
            "/site/v1/readings/streams",
        ] {
            let (_, body) = site.http("GET", path, token, "").unwrap();
            assert!(!body.contains("$journal"), "{path}: {body}");
        }
        for path in ["/v1/series", "/v1/readings.csv", "/site/v1/readings.csv"] {
            let path = format!("{path}?stream=$journal/*");
            assert!(!site.http("GET", &path, token, "").unwrap().1.contains("calibrated"));
        }
    }

    site.run("device remove journal").ok();
    site.run("device on journal").ok();
    assert_eq!(entries(&site, "journal --kind note").len(), 1);
    assert_eq!(entries(&site, "--kind note").len(), 1);
}
