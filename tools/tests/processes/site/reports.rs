//! The report of a private stream selects by measurement time, and reveals only what it says.

use super::*;

/// 1 December 2025, in seconds.
const DAY: u64 = 1_764_547_200;
const PROOF: &str = "proof freezer/t --since 2025-12-01 --until 2025-12-02 --max -15";

/// Sends one chunk, with a value for each hour after the start of the day.
fn import(site: &TestSite, sensor: &Sensor, values: &[(u64, i32)]) {
    let line = |(hour, value): &(u64, i32)| format!("t v={value} {}\n", DAY + hour * 3_600);
    let lines = String::from_iter(values.iter().map(line));
    let answer = site.http("POST", "/write?db=freezer&precision=s", &sensor.token, &lines);
    assert_eq!(answer.unwrap().0, 204);
    site.flush();
}

#[test]
#[ignore = "long"]
fn a_report_has_each_late_reading_of_its_period_and_no_other_chunk() {
    let site = TestSite::start("--set gateway.queue.proof_interval=1h");
    let freezer = site.add_sensor("freezer");
    import(&site, &freezer, &[(0, -18), (8, -18), (20, -18), (24, -18)]);
    import(&site, &freezer, &[(30, -1)]);
    import(&site, &freezer, &[(7, -6)]);
    import(&site, &freezer, &[(40, -2)]);

    site.run(&format!("{PROOF} --out day.html")).fails(0, &["reveals 1 reading after the period"]);
    site.run(&format!("{PROOF} --out day.range")).fails(2, &["only a report"]);
    let verified = site.value("verify day.html --since 2025-12-01 --until 2025-12-02");
    let figures = &verified["figures"];
    assert_eq!([&figures["readings"], &figures["unopened_later"], &verified["later"]], [4, 1, 1]);
    assert_eq!(figures["series"][0]["outside_ms"], 3_600_000);
    site.run("verify day.html --until 2025-12-03").fails(6, &["covers only"]);
    site.run("verify day.html --cut-off 2999-01-01").fails(6, &["the proof ends at"]);
    site.run("verify day.html --until 2025-12-02T01:00 --zone Europe/Berlin").ok();

    let request = r#"{"stream":"freezer/t","since":"2025-12-01","until":"2025-12-02","max":-15}"#;
    let (status, body) = site.http("POST", "/site/v1/reports", &site.login(), request).unwrap();
    assert_eq!(status, 200, "{body}");
    let answer: Value = serde_json::from_str(&body).unwrap();
    let html = answer["html"].as_str().unwrap();
    let file = site.home.path().join("site.html");
    std::fs::write(&file, html).unwrap();
    assert_eq!(&site.value("verify site.html")["figures"], figures);
    std::fs::write(&file, html.replace("<dd>-6<", "<dd>-16<")).unwrap();
    site.run("verify site.html").fails(6, &["was changed", "-16"]);
}

#[test]
#[ignore = "long"]
fn a_report_has_its_starting_value_its_owner_and_its_notes() {
    let site = TestSite::start("--set gateway.queue.proof_interval=1h");
    let freezer = site.add_sensor("freezer");
    import(&site, &freezer, &[(0, -18)]);
    import(&site, &freezer, &[(1, -4)]);
    import(&site, &freezer, &[(6, -18), (12, -18)]);
    let note = r#"{"text":"Door repaired"}"#;
    let path = "/site/v1/devices/freezer/notes";
    assert_eq!(site.http("POST", path, &site.login(), note).unwrap().0 / 100, 2);

    let proof = "proof freezer/t --since 2025-12-01T05:00 --max -15";
    let strict = site.value(&format!("{proof} --out strict.html"));
    assert_eq!(strict["figures"]["series"][0]["outside_ms"], 3_600_000);
    assert!(strict["verdict"].as_str().unwrap().starts_with("Limits exceeded"), "{strict}");
    assert_eq!(strict["journal"]["notes"][0]["text"], "Door repaired");
    let tolerant = site.value(&format!("{proof} --tolerance 5h --out tolerant.html"));
    assert_eq!(tolerant["figures"]["series"][0]["excursions"][0]["is_tolerated"], true);

    let owner = site.value("address")["address"].as_str().unwrap().to_owned();
    let gateway = strict["issuer"].as_str().unwrap();
    site.run(&format!("verify strict.html --owner {owner} --field v")).ok();
    site.run("verify strict.html --max -15 --field v").fails(7, &["exceed the limits"]);
    site.run(&format!("verify strict.html --owner {gateway}")).fails(6, &["another owner"]);
    site.run("verify strict.html --max -16").fails(6, &["wider limits"]);
    site.run("verify strict.html --field w").fails(6, &["another series"]);
    site.run("verify tolerant.html --max -15").fails(6, &["tolerance of 5 h"]);
    site.run("verify tolerant.html --max -15 --tolerance 5h").fails(7, &["a gap", "--max-gap"]);
    site.run("verify tolerant.html --max -15 --tolerance 5h --max-gap 36500d").ok();
}

#[test]
#[ignore = "long"]
fn an_erasure_first_names_the_readings_that_lose_their_proof() {
    let site = TestSite::start("--set gateway.queue.proof_interval=1h");
    let freezer = site.add_sensor("freezer");
    import(&site, &freezer, &[(0, -18)]);
    import(&site, &freezer, &[(2, -18), (8, 85), (20, -18)]);

    let erase = "device erase freezer --since 2025-12-01T08:00 --until 2025-12-01T09:00";
    let named = ["freezer/t from 2025-12-01 02:00", "until 2025-12-01 20:00", "2 other readings"];
    site.run(erase).fails(2, &named);
    site.run("device erase freezer --until 2025-12-01T01:00").fails(2, &["no other reading"]);
}
