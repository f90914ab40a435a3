//! Two companies: a ticket, a share, what neither route nor disk gives away, and a standstill.

use data_encoding::HEXLOWER;

use super::*;

/// The value of a device that is never shared.
const SECRET: &str = "73311337.25";

/// The routes of a gateway that could answer with readings. A gateway has no OpenAPI document.
const GATEWAY_PATHS: [&str; 12] = [
    "/admin",
    "/admin/devices",
    "/admin/devices/vault",
    "/receipts/vault/0000000000000000",
    "/payments/vault",
    "/commands",
    "/commands/vault",
    "/epcis/vault/events",
    "/dn/vault/command",
    "/metrics",
    "/healthz",
    "/health",
];

/// Each method and path of an OpenAPI document of the site, with `{..}` for its parameters.
fn documented(site: &TestSite, document: &str, root: &str) -> Vec<(String, String)> {
    let url = format!("{root}{document}");
    let document = json(&site.http("GET", &url, "", "").unwrap().1);
    let mut routes = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let path = if path.starts_with(root) { path.clone() } else { format!("{root}{path}") };
        let methods = methods.as_object().unwrap().keys().filter(|name| *name != "parameters");
        routes.extend(methods.map(|method| (method.to_uppercase(), path.clone())));
    }
    assert!(routes.len() > 20, "{routes:?}");
    routes
}

/// Asks each route for the readings of `vault`, and returns the requests that got them.
fn walk(site: &TestSite, token: &str, batch: &Value) -> Vec<String> {
    let mut routes = documented(site, "/openapi.json", "/site/v1");
    routes.extend(documented(site, "/openapi.json", ""));
    routes.extend(GATEWAY_PATHS.map(|path| ("GET".to_owned(), path.to_owned())));
    let text = |name: &str| batch[name].as_str().unwrap();
    let mut revealed = Vec::new();
    for (method, path) in routes {
        let path = path.replace("{id}", text("id")).replace("{address}", text("issuer"));
        let path = path.replace("{stream}", "vault%2Ftemp").replace("{name}", "vault");
        let path = path.replace("{index}", &batch["commit"].to_string()).replace("{epoch}", "0");
        let query = "SELECT+*+FROM+%22vault/temp%22";
        let query =
            if path == "/query" { format!("q={query}") } else { "stream=vault/temp".into() };
        // With a login, these answers have no end.
        let is_endless = ["/feed", "/v1/events", "/v1/dag"].iter().any(|end| path.ends_with(end));
        // With a login, this answer is no text.
        if token == site.login() && path.ends_with("/backup") {
            continue;
        }
        if token == site.login() && (is_endless || !(method == "GET" || path.ends_with("search"))) {
            continue;
        }
        let body = r#"{"stream":"vault/temp"}"#;
        let body = if method == "GET" { "" } else { body };
        let answer = site.http(&method, &format!("{path}?{query}"), token, body);
        let (_, answer) = answer.unwrap_or_else(|| panic!("no answer to {method} {path}"));
        if answer.contains(SECRET) || answer.contains(&HEXLOWER.encode(SECRET.as_bytes())) {
            revealed.push(path);
        }
    }
    revealed.sort();
    revealed
}

#[test]
fn one_ticket_adds_a_partner_who_reads_only_the_shared_sensor() {
    let acme = TestSite::start("--name acme");
    let freezer = acme.add_sensor("freezer");
    let vault = acme.add_sensor("vault");
    acme.publish(&freezer, "-1");
    acme.publish(&vault, SECRET);
    let ticket = acme.value("invite carrier")["code"].as_str().unwrap().to_owned();
    let carrier = TestSite::start(&format!("--join {ticket}"));
    let third = TestSite::stopped();
    third.run(&format!("up --port {} --join {ticket}", third.port)).fails(4, &["was used"]);
    assert_eq!(carrier.value("balance")["balance"], "100000000");
    assert_eq!(carrier.value("invite")["name"], "acme");

    acme.run("share freezer --with nobody").fails(5, &["weft invite nobody"]);
    acme.run("share freezer --with carrier").ok();
    acme.publish(&freezer, "-18.5");
    acme.flush();
    let shared = carrier.await_output("read acme/freezer/temp --since 1h", "-18.5");
    assert_eq!(last_words(&shared), ["-18.5"]);
    assert!(!carrier.run("read acme/vault/temp").out.contains(SECRET));
    assert_eq!(carrier.value("share")["received"], true);

    let batch = acme.value("read vault/temp --sealed");
    let of_owner = walk(&acme, &acme.login(), &batch);
    let of_site = ["/site/v1/readings.csv", "/site/v1/readings/search", "/site/v1/series"];
    assert_eq!(of_owner, [&["/query"][..], &of_site, &["/v1/readings.csv", "/v1/series"]].concat());
    let link = acme.value("share freezer --link --since 1h");
    let (_, guest) = link["url"].as_str().unwrap().split_once('#').unwrap();
    let (_, shown) = acme.http("GET", "/site/v1/guest/series?stream=*", guest, "").unwrap();
    assert!(shown.contains("-18.5"), "{shown}");
    let grant = carrier.value("share")["grants"][0].as_str().unwrap().to_owned();
    let partner = carrier.value(&format!("grant token {grant} --private *"));
    let partner = partner["token"].as_str().unwrap();
    for token in ["", &freezer.token, &vault.token, guest, partner, &carrier.login(), &ticket] {
        assert_eq!(walk(&acme, token, &batch), [""; 0]);
    }
    assert_eq!(walk(&carrier, &carrier.login(), &batch), [""; 0]);
    assert!(has_text(&acme.folder(), SECRET));
    assert!(!has_text(carrier.home.path(), SECRET));

    acme.run("invite carrier --end").ok();
    assert!(!carrier.run("read acme/freezer/temp").out.contains("-18.5"));
    carrier.await_output("invite", "not connected");
}

#[test]
#[ignore = "long"]
fn a_joined_site_reads_its_own_sensor_while_the_only_validator_is_away() {
    let mut acme = TestSite::start("--name acme");
    let mut carrier = acme.add_partner("carrier", "--set gateway.queue.proof_interval=1s");
    let truck = carrier.add_sensor("truck");
    carrier.publish(&truck, "1");
    carrier.flush();
    acme.kill();

    let tail = Process::start(carrier.home.path(), "tail", &["tail", "truck/#", "--live"]);
    carrier.publish(&truck, "2");
    let start = Instant::now();
    while !carrier.run("read truck/temp").err.contains("stands still") {
        assert!(start.elapsed() < DEADLINE);
        sleep(Duration::from_secs(1));
    }
    carrier.publish(&truck, "3");
    assert_eq!(json(&tail.line_with(r#""text":"3""#))["proved"], false);
    // Also after a start without the network.
    carrier.kill();
    carrier.up("");
    carrier.publish(&truck, "4");
    assert_eq!(tail.json()["text"], "4");
    let out = carrier.run("read truck/temp --since 1h").ok();
    assert_eq!([out.lines().count(), out.matches("(not proved yet)").count()], [4, 3], "{out}");

    acme.up("--name apex");
    assert!(acme.process.as_ref().unwrap().errors().contains("this site was named acme"));
    let start = Instant::now();
    while last_words(&carrier.run("read truck/temp --since 1h").ok()) != ["1", "2", "3", "4"] {
        assert!(start.elapsed() < DEADLINE);
        sleep(Duration::from_millis(200));
    }
    assert_eq!(carrier.value("proof truck/temp --out truck.range")["count"], 4);
}
