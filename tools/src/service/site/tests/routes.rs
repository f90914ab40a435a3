//! Routes of a site: the callers to which they are open, and the ports that serve them.

use std::{
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream, UdpSocket},
};

use serde_json::{Value, json};
use weft_node::Setting;
use weft_testing::DEADLINE;

use super::{Row, TestSite, check, send};

const DEVICE_TOKEN: &str = "5a3269a4f5047e3025aeb081b5b3f61bcd20f43c";

#[test]
fn staff_cannot_reach_the_money() {
    let site = TestSite::start(&[]);
    site.add_sensor("freezer");
    site.call(&site.owner, "POST /site/v1/devices", r#"{"name":"roof","public":true}"#);
    let viewer = site.log_in("night", "viewer");
    let operator = site.log_in("fitter", "operator");
    let erase = r#"{"erase":{"since":0,"until":9}}"#;
    let new_token = format!(r#"{{"token":"{DEVICE_TOKEN}"}}"#);

    let for_operators: &[Row<'_>] = &[
        (&viewer, "POST /site/v1/devices", r#"{"name":"door"}"#, 403, "role"),
        (&viewer, "DELETE /site/v1/alarms/warm", "", 403, "role"),
        (&viewer, "POST /site/v1/commands/signatures", "", 403, "role"),
    ];
    let for_owners: &[Row<'_>] = &[
        (&viewer, "PATCH /admin/devices/freezer", erase, 403, "role"),
        (&operator, "PATCH /admin/devices/freezer", erase, 403, "role"),
        (&operator, "PATCH /admin/devices/freezer", r#"{"private":false}"#, 403, "role"),
        (&operator, "PATCH /admin/devices/freezer", r#"{"keep_ms":86400000}"#, 403, "role"),
        (&operator, "PATCH /admin/devices/roof", &new_token, 403, "role"),
        (&operator, "POST /site/v1/devices", r#"{"name":"door","public":true}"#, 403, "role"),
        (&operator, "POST /site/v1/changes", "", 403, "role"),
        (&operator, "POST /site/v1/links", "", 403, "role"),
        (&operator, "POST /site/v1/tokens", "", 403, "role"),
        (&operator, "POST /site/v1/login-codes", "", 403, "role"),
        (&operator, "GET /site/v1/backup", "", 403, "role"),
    ];
    for (role, rows) in [("operator", for_operators), ("owner", for_owners)] {
        for answer in check(site.port, rows) {
            assert!(answer.contains(&format!("{role} is needed")), "{answer}");
        }
    }
}

#[test]
fn an_omitted_member_gives_the_least() {
    let site = TestSite::start(&[]);
    let owner = site.owner.as_str();
    for request in ["{}", r#"{"name":"night"}"#] {
        assert_eq!(site.call(owner, "POST /site/v1/login-codes", request)["role"], "viewer");
    }
    assert_eq!(site.call(owner, "GET /v1/tips", "")["site"], true);
    check(site.port, &[(owner, "GET /site/v1/backup", "", 400, "parameter")]);

    site.add_sensor("door");
    let link = site.call(owner, "POST /site/v1/links", r#"{"device":"door"}"#);
    let [since, until] = ["since", "until"].map(|name| link[name].as_u64().unwrap());
    assert_eq!(until - since, 30 * 86_400_000);
    let link = site.call(owner, "POST /site/v1/links", r#"{"device":"door","endless":true}"#);
    assert!(link["until"].is_null(), "{link}");
}

#[test]
fn a_token_takes_a_pattern_of_mqtt() {
    let site = TestSite::start(&[]);
    let owner = site.owner.as_str();
    site.call(
        owner,
        "POST /site/v1/tokens",
        r#"{"name":"hall","read":["hall/#","a/b#"],"all":false}"#,
    );
    let listed = site.call(owner, "GET /site/v1/tokens", "");
    let token = listed.as_array().unwrap().iter().find(|token| token["name"] == "hall").unwrap();
    assert_eq!(token["read"], json!(["hall/*", "a/b#"]));
}

#[test]
fn a_change_of_a_rule_keeps_what_it_omits() {
    let site = TestSite::start(&[]);
    let owner = site.owner.as_str();
    site.add_sensor("freezer");
    // The rule gets no readings, so nothing is sent there.
    let receiver = json!({ "kind": "ntfy", "url": format!("http://127.0.0.1:{}/a", site.port) });
    for name in ["day", "night", "office"] {
        let new = json!({ "name": name, "receiver": receiver });
        site.call(owner, "POST /site/v1/receivers", &new.to_string());
    }
    let named = |name: &str| json!([{ "kind": "named", "name": name }]);
    let rule = |when: Value| json!({ "name": "warm", "stream": "freezer/temp", "when": when });
    let add = "POST /site/v1/alarms";
    let edit = "PATCH /site/v1/alarms/warm";
    let first = rule(json!({ "above": 5, "below": -30, "raise_after_ms": 9000 }));
    let replacement = json!({ "rule": rule(json!({ "above": 8 })), "replace": true });
    let without_below = json!({ "rule": { "when": { "below": null } } });

    for (request, body, above, below, receivers) in [
        (add, json!({ "rule": first, "receivers": named("day") }), 5.0, Some(-30.0), "day"),
        (edit, json!({ "add_receivers": named("night") }), 5.0, Some(-30.0), "day night"),
        (add, replacement, 8.0, Some(-30.0), "day night"),
        (edit, without_below, 8.0, None, "day night"),
        (edit, json!({ "remove_receivers": ["day"] }), 8.0, None, "night"),
    ] {
        let listed = site.call(owner, request, &body.to_string());
        let when = &listed["rule"]["when"];
        let actual = json!([when["above"], when["below"], when["raise_after_ms"]]);
        assert_eq!(actual, json!([above, below, 9000]), "{body}");
        let all = listed["receivers"].as_array().unwrap().iter();
        let names = Vec::from_iter(all.map(|it| it["name"].as_str().unwrap()));
        assert_eq!(names.join(" "), receivers, "{body}");
    }

    let before = site.call(owner, "GET /site/v1/alarms", "");
    for (removed, status) in [("night", 400), ("office", 404)] {
        let body = json!({ "rule": rule(json!({ "above": 1 })), "remove_receivers": [removed] });
        assert_eq!(send(site.port, owner, edit, &body.to_string()).0, status, "{removed}");
    }
    let after = site.call(owner, "GET /site/v1/alarms", "");
    for part in ["rule", "receivers"] {
        assert_eq!(after[0][part], before[0][part]);
    }
}

#[test]
fn a_sale_opens_purchases_and_nothing_else() {
    let site = TestSite::start(&[Setting::new("access.local", "none")]);
    let check_outsider = |port: u16, health: (u16, &str), offers: (u16, &str), metrics: &str| {
        let rows = [
            ("", "GET /healthz", "", health.0, health.1),
            ("", "GET /v1/market/offers", "", offers.0, offers.1),
            ("", "GET /metrics", "", 401, metrics),
            ("", "GET /v1/devices", "", 401, "unauthorized"),
            ("", "GET /v1/later", "", 404, "not_found"),
        ];
        check(port, &rows);
    };
    let open = (200, "");
    let closed = (401, "unauthorized");
    check_outsider(site.port, open, closed, "login");

    site.call(&site.add_sensor("meter"), "POST /up/meter/temp", "7");
    site.call(&site.owner, "POST /site/v1/sales", r#"{"stream":"meter/temp","price":2}"#);
    check_outsider(site.port, open, open, "login");
    let buyers = site.call(&site.owner, "GET /site/v1/ports", "")["ports"]["buyers"].as_u64();
    let buyers = u16::try_from(buyers.unwrap()).unwrap();
    check_outsider(buyers, closed, open, "unauthorized");
    // This port has no TLS, so a reader token must not work there in any form.
    check(buyers, &[("", "GET /v1/market/offers?access%5Ftoken=a.b", "", 401, "unauthorized")]);
}

#[test]
fn no_route_gives_the_name_of_a_removed_device_to_a_new_one() {
    let site = TestSite::start(&[]);
    let owner = site.owner.as_str();
    site.call(&site.add_sensor("door"), "POST /up/door/temp", "33.125");
    let entry = format!(r#"{{"token":"{DEVICE_TOKEN}","private":true}}"#);
    let rows: &[Row<'_>] = &[
        (owner, "DELETE /site/v1/devices/door", "", 200, ""),
        (owner, "PUT /admin/devices/door", &entry, 400, "invalid_change"),
        (owner, "POST /site/v1/devices", r#"{"name":"door"}"#, 400, "invalid_change"),
        (owner, "POST /site/v1/devices/door/tokens", "", 200, ""),
    ];
    check(site.port, rows);
}

#[test]
fn one_route_has_the_metrics_of_node_and_gateway() {
    let site = TestSite::start(&[]);
    let (_, metrics) = send(site.port, "", "GET /metrics", "");
    for part in ["\nweft_commit_index ", "\nweft_gateway_waiting_messages ", "# EOF"] {
        assert_eq!(metrics.matches(part).count(), 1, "{part} in {metrics}");
    }
}

#[test]
fn without_a_credential_the_local_network_learns_no_name() {
    let site = TestSite::start(&[]);
    let owner = site.owner.as_str();
    site.call(&site.add_sensor("front-door"), "POST /up/front-door/contact", "open");
    site.call(owner, "POST /site/v1/flush", "");
    let listed = site.call(owner, "GET /v1/devices", "");
    let mut devices = listed["devices"].as_array().unwrap().iter();
    let device = devices.find(|device| device["name"] == "front-door").unwrap();
    let address = device["address"].as_str().unwrap();
    let account = device["owner"].as_str().unwrap();
    let grants = site.call(owner, &format!("GET /v1/grants?giver={account}"), "");
    let grant = grants["grants"][0]["id"].as_str().unwrap();

    for (path, secret, status) in [
        ("/metrics".to_owned(), "front-door", 200),
        (format!("/v1/accounts/{account}/locks"), "front-door", 200),
        (format!("/v1/ids?prefix={grant}"), grant, 200),
        ("/v1/devices".to_owned(), "front-door", 401),
        (format!("/v1/devices/{address}"), "front-door", 401),
        (format!("/v1/grants?giver={account}"), grant, 401),
        (format!("/v1/grants/{grant}"), grant, 401),
    ] {
        let request = format!("GET {path}");
        assert!(send(site.port, owner, &request, "").1.contains(secret), "{path}");
        let (found, answer) = send(site.port, "", &request, "");
        assert!(found == status && !answer.contains(secret), "{path}: {found} {answer}");
        assert_eq!(send(site.node_port, "", &request, "").0, 401, "{path} at the node's own port");
    }
    let reader = site.call(owner, "POST /site/v1/tokens", r#"{"name":"prometheus","all":true}"#);
    let (_, metrics) = send(site.port, reader["token"].as_str().unwrap(), "GET /metrics", "");
    assert!(metrics.contains("front-door") && metrics.contains("\nweft_gateway_withheld 0\n"));
}

#[test]
fn each_port_serves_both_ip_versions() {
    let site = TestSite::start(&[]);
    let status = site.call(&site.owner, "GET /site/v1/ports", "");
    let port = |name: &str| u16::try_from(status["ports"][name].as_u64().unwrap()).unwrap();
    for ip in loopbacks() {
        for name in ["https", "mqtt", "mqtts"] {
            assert!(TcpStream::connect((ip, port(name))).is_ok(), "{name} at {ip}");
        }
        assert!(UdpSocket::bind((ip, port("peers"))).is_err(), "peers at {ip}");
        let coap = UdpSocket::bind((ip, 0)).unwrap();
        coap.connect((ip, port("coap"))).unwrap();
        coap.set_read_timeout(Some(DEADLINE)).unwrap();
        coap.send(&[0x40, 0, 0, 7]).unwrap();
        let mut reset = [0; 4];
        coap.recv(&mut reset).unwrap();
        assert_eq!(reset, [0x70, 0, 0, 7], "a ping at {ip}");

        // This login counts only for a client of this machine.
        let mut feed = TcpStream::connect((ip, port("http"))).unwrap();
        let login = &site.owner;
        let head = format!("Host: localhost\r\nAuthorization: Bearer {login}\r\n\r\n");
        write!(feed, "GET /site/v1/readings/feed?stream=a/b HTTP/1.1\r\n{head}").unwrap();
        let mut answer = [0; 1_024];
        let length = feed.read(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer[..length]);
        assert!(answer.contains(" 200 ") && answer.contains("x-accel-buffering: no"), "{answer}");
    }
}

/// Loopback in each IP version that this machine has.
fn loopbacks() -> Vec<&'static str> {
    ["127.0.0.1", "::1"].into_iter().filter(|ip| TcpListener::bind((*ip, 0)).is_ok()).collect()
}
