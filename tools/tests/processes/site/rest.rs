//! Idle sites rest under the polls of their parts, partners and metrics, and wake for a client.

use weft_api::machine_time;

use super::*;
use crate::clock::wrong_clock;

/// Longer than the pause at the usual rate, also on a busy machine, and shorter than that at rest.
const QUIET: Duration = Duration::from_secs(7);

/// Reads the last commit from the metrics, which do not wake the site.
fn last_commit(site: &TestSite) -> u64 {
    let (_, text) = site.http("GET", "/metrics", &site.login(), "").unwrap();
    let value =
        |line: &str| line.strip_prefix("weft_level_count{kind=\"committed_index\"} ")?.parse().ok();
    text.lines().find_map(value).unwrap()
}

/// Returns once the site has had `count` rests in a row, with one commit after each.
fn await_rests(site: &TestSite, count: u32) {
    let deadline = Instant::now() + DEADLINE + Duration::from_secs(11) * count;
    let mut commit = last_commit(site);
    let mut seen_at = Instant::now();
    let mut rests = 0;
    while rests < count {
        assert!(Instant::now() < deadline, "the site does not rest");
        sleep(Duration::from_millis(500));
        let newest = last_commit(site);
        if newest > commit {
            rests = if newest == commit + 1 && seen_at.elapsed() > QUIET { rests + 1 } else { 0 };
            commit = newest;
            seen_at = Instant::now();
        }
    }
}

#[test]
#[ignore = "long"]
fn sites_with_a_share_rest_and_a_client_of_the_member_gets_the_present_time() {
    let acme = TestSite::start("--name acme");
    let carrier = acme.add_partner("carrier", "");
    let freezer = acme.add_sensor("freezer");
    acme.run("share freezer --with carrier").ok();
    acme.publish(&freezer, "-18.5");
    acme.flush();
    carrier.await_output("read acme/freezer/temp", "-18.5");

    // The third rest has a ledger time that a check of the clocks would take for wrong.
    await_rests(&acme, 3);
    for site in [&acme, &carrier] {
        let (status, body) = site.http("GET", "/readyz", &site.login(), "").unwrap();
        assert_eq!(status, 200, "{body}");
    }

    let asked_at = machine_time().as_millis();
    let (_, body) = carrier.http("GET", "/v1/status", &carrier.login(), "").unwrap();
    assert!(json(&body)["finality"]["time"].as_u64().unwrap() >= asked_at, "{body}");
    acme.run("send carrier 5").ok();
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn a_member_with_a_wrong_clock_keeps_the_network_awake() {
    let acme = TestSite::start("--name acme");
    let ticket = acme.value("invite carrier");
    let mut carrier = TestSite::stopped();
    let mut command = carrier.up_command(&format!("--join {}", ticket["code"].as_str().unwrap()));
    // With the lag of a rest, its readers would find the newest commit older than 60 s.
    wrong_clock(carrier.home.path(), 25, &mut command);
    let process = carrier.process.insert(Process::spawn(carrier.home.path(), "site", command));
    assert_eq!(process.json()["event"], "ready");

    // At rest, these commits take minutes.
    let wanted = last_commit(&acme) + 40;
    let deadline = Instant::now() + DEADLINE + Duration::from_secs(40);
    while last_commit(&acme) < wanted {
        assert!(Instant::now() < deadline, "the network rests");
        sleep(Duration::from_millis(500));
    }
}
