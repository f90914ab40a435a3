//! Posts at a site: no form of the command publishes to a new stream unasked.

use std::fs;

use super::*;

#[test]
fn only_a_stream_that_was_named_public_takes_posts() {
    let site = TestSite::start("");
    site.add_sensor("freezer");
    fs::write(site.home.path().join("log.csv"), "time,temp\n2026-01-05T10:00:00Z,-77.25\n")
        .unwrap();
    let forms = [
        "--data 1",
        "--data 1 --counted",
        "--file log.csv",
        "--lines log.csv",
        "--csv log.csv --time time",
        "--csv log.csv --batch",
        "--digest log.csv",
        "-",
    ];
    site.run("post hall/temp --data 1 --public").ok();
    site.await_output("read hall/temp", "1");
    for stream in ["Freezer/old", "freezr/old", "hall/Temp", "hall/*"] {
        for form in forms {
            site.run(&format!("post {stream} {form}")).fails(2, &["--public"]);
        }
    }
    site.run("post freezer/old --csv log.csv --time time --public").fails(2, &["private device"]);
    assert!(!site.home.path().join("log.csv.salt").exists());
    site.run("post hall/temp --data 2").ok();

    // The stream of another account is new, and a check without a login proves nothing.
    site.run("key new other.key").ok();
    site.run("post hall/temp --data 3 --key other.key").fails(2, &["--public"]);
    let node = format!("--node http://127.0.0.1:{}", site.port);
    site.run(&format!("post hall/temp --data 3 --key other.key {node}")).fails(2, &["--public"]);
}
