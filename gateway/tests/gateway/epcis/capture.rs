//! Captures: refusals store nothing, and repeats and restarts double nothing.

use weft_node::{
    Clock,
    config::Readers,
    tokens::{ReaderToken, Scope, TokenStore},
};

use super::*;
use crate::support::unreachable_node;

fn counts(job: &Value) -> [u64; 3] {
    ["stored", "repeated", "shared"].map(|name| job[name].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_request_names_its_cause_and_stores_nothing() {
    let network = TestNetwork::new();
    let gateway = network.gateway(&unreachable_node()).await;
    let (packer, farm) = (Company::new(&network, "packer", 20), Company::new(&network, "farm", 21));
    let at = |base: &str, token: &str| Company {
        base: format!("/epcis/{base}"),
        token: token.into(),
        ..packer.clone()
    };
    let (public, (shared, _)) = (at("yard", &network.device("yard")), packer.share("shop"));
    network.change(|registrar| {
        registrar.registry.devices.get_mut(&packer.name).unwrap().quota.messages_per_day = 4;
    });
    let job = packer.capture(&gateway, &[event("a")]).await;
    let after_b = |last| document(&[event("b"), last]);
    let (valid, long) = (after_b(event("c")), "x".repeat(62_000));
    for (company, body, expected, cause) in [
        (&packer, after_b(changed(event("c"), "action", 3)), 400, "/eventList/1/action"),
        (&packer, after_b(changed(event("a"), "action", "ADD")), 400, "weft trace withdraw"),
        (&packer, after_b(changed(event("b"), "action", "ADD")), 400, "urn:event:b"),
        (&packer, after_b(changed(event("c"), "ex:note", long)), 413, "CaptureLimitExceeded"),
        (&packer, "\u{feff}<?xml version='1.0'?>".to_owned(), 415, "JSON-LD"),
        (&packer, " ".repeat(9 << 20), 413, "split the document"),
        (&shared, valid.clone(), 429, "quota"),
        (&public, valid.clone(), 403, "--private"),
        (&at("packer", &farm.token), valid.clone(), 401, "SecurityException"),
        (&at("packer/to/other", &packer.token), valid, 404, "weft trace share"),
    ] {
        let (status, problem) = company.post(&gateway, body).await;
        assert!(status == expected && problem.to_string().contains(cause), "{cause}: {problem}");
    }
    let job = format!("/capture/{}", job["captureID"].as_str().unwrap());
    assert_eq!(packer.get(&gateway, &job).await.1["running"], true);
    for (path, expected) in [
        (job.as_str(), 404),
        ("/events?EQ_colour=red", 400),
        ("/events/urn:event:a", 404),
        ("/trace/RASPBERRY7", 404),
        ("/trace/RASPBERRY7?since=noon", 400),
        ("/trace/%FF", 400),
        ("/queries", 404),
        ("/capture", 405),
    ] {
        let (status, problem) = farm.get(&gateway, path).await;
        let is_exception = problem["type"].to_string().contains("epcisException:");
        assert!(status == expected && is_exception, "{path}: {problem}");
    }
    let all = ["a", "b", "c", "d"].map(event);
    assert_eq!(counts(&packer.capture(&gateway, &all).await), [3, 1, 0]);
    assert_eq!(counts(&packer.capture(&gateway, &all).await), [0, 4, 0], "needs no quota");

    let mut sold = Claims::load(&packer.registry).unwrap();
    sold.devices.get_mut(&packer.name).unwrap().generation += 10;
    network.change(|registrar| registrar.store_claims(&sold).unwrap());
    let (status, problem) = packer.get(&gateway, "/events").await;
    assert!(status == 401 && problem.to_string().contains("weft device token"), "{problem}");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_of_an_outage_are_stored_once_and_proved_when_the_node_allows() {
    let network = TestNetwork::new();
    let packer = Company::new(&network, "packer", 20);
    let ((shared, _), events) = (packer.share("shop"), ["a", "b", "c"].map(event));
    let gateway = network.gateway(&unreachable_node()).await;
    let early = packer.capture(&gateway, &events[..2]).await;
    for company in [&packer, &shared] {
        assert!(company.trace(&gateway).await.1.contains("not final"));
        for path in ["/events", "/events/urn:event:a"] {
            let response = request(&gateway, company, &format!("{}{path}", company.base)).await;
            assert!(response.headers()["weft-warning"].to_str().unwrap().contains("not final"));
        }
    }
    gateway.shutdown().await;

    let closed = |config: &mut weft_node::Config| config.api.readers = Readers::Tokens;
    let (node, api) = network.node_with(Clock::start(), closed).await;
    let gateway = network.gateway(api.url()).await;
    WAIT.until_async(async || packer.get(&gateway, "").await.0 == 200).await;
    let job = shared.capture(&gateway, &events[1..]).await;
    assert_eq!(counts(&job), [1, 1, 2]);
    packer.wait(&gateway, &early).await;
    packer.wait(&gateway, &job).await;
    assert_eq!(counts(&shared.capture(&gateway, &events[1..]).await), [0, 2, 0]);
    assert_eq!(pages(&gateway, &packer, "/events?EQ_bizStep=shipping&perPage=2").await, "a b,c");
    assert_eq!(pages(&gateway, &shared, &format!("/epcs/{LOT}/events?perPage=1")).await, "b,c");
    assert_eq!(packer.query(&gateway, "/events/urn%3Aevent%3Aa").await, "a");
    assert_eq!(shared.get(&gateway, "/events/urn%3Aevent%3Aa").await.0, 404);

    let proved = async || {
        let (_, trace) = packer.get(&gateway, "/trace/RASPBERRY7").await;
        trace["events"].as_array().unwrap().iter().filter(|event| event["proved"] == true).count()
    };
    assert_eq!(proved().await, 0);
    let token = ReaderToken::generate("gateway".parse().unwrap()).unwrap();
    let scope = Scope { read: Vec::new(), all: true, until: None };
    TokenStore::new(&network.path("node")).add(&token, &scope).unwrap();
    packer.edit(|settings| settings.reader_token = Some(token.as_str().to_owned()));
    WAIT.until_async(async || proved().await == 3).await;
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_spelling_of_an_event_is_a_repeat() {
    let network = TestNetwork::new();
    let gateway = network.gateway(&unreachable_node()).await;
    let packer = Company::new(&network, "packer", 20);
    let (shared, _) = packer.share("shop");
    let spell = |time: &str| {
        let named = changed(event("a"), "eventTime", time);
        [changed(named.clone(), "eventID", Value::Null), named]
    };
    assert_eq!(counts(&packer.capture(&gateway, &spell("2026-06-01T10:00:00Z")).await), [2, 0, 0]);
    let (east, west) = (spell("2026-06-01T12:00:00.000+02:00"), spell("2026-06-01T09:00:00-01:00"));
    assert_eq!(counts(&shared.capture(&gateway, &east).await), [0, 2, 2]);
    assert_eq!(counts(&shared.capture(&gateway, &west).await), [0, 2, 0]);
    gateway.shutdown().await;
}

/// Follows the links of a query, and returns the names of the events of each page.
async fn pages(gateway: &Gateway, company: &Company, query: &str) -> String {
    let (mut next, mut pages) = (Some(format!("{}{query}", company.base)), Vec::new());
    while let Some(path) = next {
        let response = request(gateway, company, &path).await;
        assert_eq!(response.headers().get("weft-warning"), None);
        let link = response.headers().get("link").map(|link| link.to_str().unwrap());
        next = link.map(|link| link[1..].strip_suffix(">; rel=\"next\"").unwrap().to_owned());
        pages.push(names(events_of(&response.json().await.unwrap()), "eventID"));
    }
    pages.join(",")
}

async fn request(gateway: &Gateway, company: &Company, path: &str) -> reqwest::Response {
    let client = weft_testing::http_client();
    let request = client.get(format!("http://{}{path}", gateway.addresses().http));
    request.header("x-api-key", &company.token).send().await.unwrap()
}
