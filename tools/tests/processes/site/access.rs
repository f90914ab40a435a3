//! Access: the commands of staff and of buyers, and the end of a login.

use serde_json::json;

use super::TestSite;
use crate::support::json;

/// A user on another machine, with a login that `site` has made.
pub(super) fn log_in(site: &TestSite, name: &str, role: &str) -> TestSite {
    let code = site.value(&format!("login --new {name} --role {role}"));
    let user = TestSite::stopped();
    assert_eq!(user.value(&format!("login {}", code["code"].as_str().unwrap()))["role"], role);
    user
}

#[track_caller]
fn assert_needs(user: &TestSite, line: &str, role: &str) {
    let ended = user.run(line);
    assert!(ended.err.contains(&format!("{role} is needed")), "`{line}`: {}", ended.err);
}

fn credentials(site: &TestSite) -> Vec<String> {
    let lines = site.run("credentials --json").ok();
    let describe = |line| {
        let it = json(line);
        let creator = it["creator"].as_str().unwrap_or("-").to_owned();
        let name = if it["kind"] == "link" { "_" } else { it["name"].as_str().unwrap() };
        format!("{}/{name} by {creator}", it["kind"].as_str().unwrap())
    };
    lines.lines().map(describe).collect()
}

#[test]
#[ignore = "long"]
fn commands_work_for_staff_or_name_the_needed_role() {
    let site = TestSite::start("");
    site.add_sensor("roof --public");
    let viewer = log_in(&site, "night", "viewer");
    let operator = log_in(&site, "fitter", "operator");
    let freezer = operator.add_sensor("freezer");
    site.publish(&freezer, "-18.5");
    for line in [
        "device rename freezer Cold",
        "command define freezer defrost",
        "command list freezer",
        "alarm add warm freezer/temp --above 0",
        "device off freezer",
        "device on freezer",
        "device token freezer",
    ] {
        operator.run(line).ok();
    }
    for line in ["status", "device list", "alarm list", "streams"] {
        viewer.run(line).ok();
    }
    viewer.await_output("read freezer/temp", "-18.5");
    viewer.await_output("export freezer/temp", "-18.5");
    viewer.run("proof freezer/temp --out report.html").ok();

    // A refusal of the site's API, and two of the gateway's.
    assert_needs(&viewer, "device new door", "operator");
    assert_needs(&viewer, "device erase freezer --since 1d --yes", "owner");
    assert_needs(&operator, "device token roof", "owner");
}

#[test]
#[ignore = "long"]
fn the_credentials_of_a_login_end_with_it() {
    let site = TestSite::start("");
    let laptop = log_in(&site, "laptop", "owner");
    let phone = log_in(&laptop, "phone", "owner");
    let door = laptop.add_sensor("door");
    site.publish(&door, "1");
    site.flush();
    let text =
        |user: &TestSite, line, member| user.value(line)[member].as_str().unwrap().to_owned();
    let kept = text(&site, "grant token --private door/#", "token");
    let reader = text(&phone, "token new grafana --read door/*", "token");
    let query = text(&laptop, "grant token --private door/#", "token");
    let link = text(&laptop, "share door --link", "url");
    laptop.run("login --new spare --role owner").ok();
    laptop.run("invite carrier").ok();
    laptop.run("alarm add spy door/temp --above 99 --ntfy http://127.0.0.1:9/spy").ok();
    let statuses = || {
        let series = "/v1/series?stream=door/temp";
        let link = link.split_once('#').unwrap().1;
        [(series, &*kept), (series, &reader), (series, &query), ("/site/v1/guest/share", link)]
            .map(|(path, token)| site.http("GET", path, token, "").unwrap().0)
    };
    assert_eq!(statuses(), [200; 4]);
    for credential in site.run("credentials --json").ok().lines().map(json) {
        let is_open = ["code", "ticket", "alarm"].contains(&credential["kind"].as_str().unwrap());
        assert_eq!(credential["last_use"].is_null(), is_open, "{credential}");
    }

    let ended = site.value("login --end laptop");
    assert_eq!(ended["ended"].as_array().unwrap().len(), 6, "{ended}");
    assert_eq!(ended["kept"][1]["name"], "spy", "{ended}");
    site.run("credentials --end alarm/spy").ok();
    assert_eq!(statuses(), [200, 401, 401, 401]);
    assert_ne!(phone.run("status").code, 0);
    assert_eq!(
        credentials(&site),
        ["code/browser-1 by -", "query/door by -", "device/door by laptop"]
    );
    site.publish(&door, "2");

    assert_eq!(site.value("login --end laptop --replace-tokens")["replaced"][0]["name"], "door");
    assert_eq!(site.http("POST", "/up/door/temp", &door.token, "3").unwrap().0, 401);
    assert_eq!(credentials(&site), ["code/browser-1 by -", "query/door by -", "device/door by -"]);
}

#[test]
#[ignore = "long"]
fn a_buyer_pays_at_the_port_of_a_sale_and_posts_nothing_else() {
    let site = TestSite::start("--set access.local=none");
    site.publish(&site.add_sensor("meter"), "7");
    let sale = site.value("market sell meter/temp --price 2 --site");
    let port = sale["port"].as_u64().unwrap();

    let buyer = TestSite::stopped();
    let node = format!("--node http://127.0.0.1:{port}");
    buyer.run("key new").ok();
    let address = buyer.value(&format!("address {node}"))["address"].as_str().unwrap().to_owned();
    site.run(&format!("send {address} 50000")).ok();
    let offer = sale["offer"].as_str().unwrap();
    let bought = buyer.value(&format!("market buy {offer} --since 1h --max 1000 {node}"));
    assert_eq!(bought["text"], json!("7"), "{bought}");
    let owner = site.value("address")["address"].as_str().unwrap().to_owned();
    buyer.run(&format!("send {owner} 5000 {node}")).ok();
    let posted = buyer.run(&format!("post notes/hello --data 1 --public {node}"));
    assert!(posted.err.contains("only purchases"), "{}", posted.err);
}

#[test]
#[ignore = "long"]
fn without_a_login_only_a_funded_key_of_no_removed_member_posts() {
    let site = TestSite::start("");
    let mut former = site.add_partner("former", "");
    former.await_output("balance --json", "\"100000000\"");
    former.kill();
    site.run("invite former --end --yes").ok();

    let user = TestSite::stopped();
    let node = format!("--node http://127.0.0.1:{}", site.port);
    let post = |key: &str| user.run(&format!("post notes/a --public --data 1 --key {key} {node}"));
    user.run("key new funded.key").ok();
    user.run("key new empty.key").ok();
    let funded = user.value(&format!("address --key funded.key {node}"));
    site.run(&format!("send {} 50000", funded["address"].as_str().unwrap())).ok();
    post("funded.key").ok();
    let removed = former.folder().join("owner.key").display().to_string();
    for (key, cause) in [("empty.key", "has no money"), (removed.as_str(), "removed")] {
        let refused = post(key);
        assert!(refused.code != 0 && refused.err.contains(cause), "{refused:?}");
    }
}
