//! Disabled devices: held bodies, and blocks that survive a restart.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::State,
    http::request::Parts,
    response::Response,
};
use tokio::net::TcpListener;
use weft_api::TimeQuery;
use weft_core::{
    device::DisableReason,
    tx::{DeviceOperation, KeyRotate},
};
use weft_gateway::Gateway;
use weft_node::config::Readers;
use weft_testing::WAIT;

use crate::{
    fleet::{Fleet, address_text, key, write_claims},
    support::{final_receipt, get, post, unreachable_node},
};

const DISABLE: DeviceOperation = DeviceOperation::Disable(DisableReason::Maintenance);

/// Posts a body as device `a`, and returns the path of its receipt.
async fn post_body(gateway: &Gateway, token: &str, body: Vec<u8>) -> String {
    let (status, answer) = post(gateway, "/up/a/t", token, &[], body).await;
    assert_eq!(status, 201, "{answer}");
    format!("/receipts/a/{}", answer["messages"][0].as_str().unwrap())
}

async fn until_held(gateway: &Gateway, count: usize) {
    let line = format!("weft_gateway_held_bodies {count}\n");
    WAIT.until_async(async || get(gateway, "/metrics", "").await.1.contains(&line)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_of_a_disabled_device_survive_a_restart_and_take_effect_after_enable() {
    let fleet = Fleet::start(Readers::Open, &[20]).await;
    let token = fleet.network.device("a");
    let mut config = fleet.network.config(fleet.api.url());
    // A node does not attach a body again that got `bad_key`.
    config.gateway.attach_at_node = true;
    let gateway = fleet.network.gateway_with(config.clone()).await;
    let registration = post_body(&gateway, &token, fleet.reading(20, 0)).await;
    assert_eq!(final_receipt(&gateway, &registration, &token).await["outcome"], "applied");
    fleet.update(20, DISABLE).await;
    let mut receipts = Vec::new();
    for sequence in 1..=3 {
        receipts.push(post_body(&gateway, &token, fleet.reading(20, sequence)).await);
    }
    until_held(&gateway, 3).await;
    gateway.shutdown().await;

    let gateway = fleet.network.gateway_with(config).await;
    until_held(&gateway, 3).await;
    assert!(get(&gateway, &receipts[0], &token).await.1.contains("accepted"));
    fleet.update(20, DeviceOperation::Enable).await;
    for receipt in &receipts {
        assert_eq!(final_receipt(&gateway, receipt, &token).await["outcome"], "applied");
    }
    until_held(&gateway, 0).await;
    let page = fleet.api.readings_by_time("hall/t", &TimeQuery::default()).await.unwrap();
    let texts = Vec::from_iter(page.readings.iter().filter_map(|one| one.decoded.text.as_deref()));
    assert_eq!(texts, ["0", "1", "2", "3"]);
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_held_body_ends_with_the_receipt_that_its_device_decides() {
    let fleet = Fleet::start(Readers::Tokens, &[20, 21, 22]).await;
    let token = fleet.network.device("a");
    let gateway = fleet.network.gateway(fleet.api.url()).await;
    let mut receipts = Vec::new();
    for number in 20..=22 {
        fleet.update(number, DISABLE).await;
        receipts.push(post_body(&gateway, &token, fleet.reading(number, 0)).await);
    }
    until_held(&gateway, 3).await;
    let (network, next) = (fleet.owner.network(), fleet.owner.next_sequence().await);
    let new_key = KeyRotate::new(network, &fleet.owner.issuer(), next, &key(30)).unwrap();
    fleet.update(20, DeviceOperation::SetKey(new_key)).await;
    fleet.update(21, DeviceOperation::Retire).await;
    fleet.update(22, DeviceOperation::Enable).await;
    let expected = [("bad_key", "was replaced"), ("bad_key", "retired"), ("applied", "")];
    for (receipt, (outcome, reason)) in receipts.iter().zip(expected) {
        let receipt = final_receipt(&gateway, receipt, &token).await;
        assert_eq!(receipt["outcome"], outcome);
        assert!(receipt["reason"].as_str().unwrap_or_default().contains(reason), "{receipt}");
    }
    until_held(&gateway, 0).await;
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_device_stays_refused_after_a_restart_without_a_node() {
    let fleet = Fleet::start(Readers::Open, &[20]).await;
    let (network, token) = (&fleet.network, fleet.network.device("a"));
    write_claims(network, &[("a", 20)]);
    let status = async |gateway: &Gateway| post(gateway, "/up/a/t", &token, &[], "1").await.0;
    let offline_status = async || {
        let gateway = network.gateway(&unreachable_node()).await;
        let status = status(&gateway).await;
        gateway.shutdown().await;
        status
    };
    for (operation, expected) in [(DISABLE, 401), (DeviceOperation::Enable, 201), (DISABLE, 401)] {
        fleet.update(20, operation).await;
        let gateway = network.gateway(fleet.api.url()).await;
        WAIT.until_async(async || status(&gateway).await == expected).await;
        gateway.shutdown().await;
        assert_eq!(offline_status().await, expected);
    }
    network.forget("claimed.toml");
    assert_eq!(offline_status().await, 201, "the name is no longer linked to the ledger");
    fleet.node.shutdown().await;
}

/// A proxy with the current events of a node, and with old answers for some paths.
#[derive(Default)]
struct LaggingNode {
    url: String,
    old_answers: Mutex<BTreeMap<String, Bytes>>,
    requests: Mutex<Vec<String>>,
}

async fn forward(State(node): State<Arc<LaggingNode>>, head: Parts, body: Bytes) -> Response {
    let old = node.old_answers.lock().unwrap().get(head.uri.path()).cloned();
    node.requests.lock().unwrap().push(head.uri.to_string());
    if let Some(answer) = old {
        return Response::new(answer.into());
    }
    let url = format!("{}{}", node.url, head.uri);
    let request = weft_testing::http_client().request(head.method, url).headers(head.headers);
    Response::from(request.body(body).send().await.unwrap()).map(Body::new)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_device_is_blocked_although_its_first_read_reaches_a_lagging_node() {
    let fleet = Fleet::start(Readers::Open, &[20]).await;
    let token = fleet.network.device("a");
    write_claims(&fleet.network, &[("a", 20)]);
    let url = format!("http://{}", fleet.node.api_addr());
    let proxy = Arc::new(LaggingNode { url, ..LaggingNode::default() });
    let device = format!("/v1/devices/{}", address_text(20));
    for path in ["/v1/network", &device] {
        let answer = weft_testing::http_client().get(format!("{}{path}", proxy.url)).send().await;
        let answer = answer.unwrap().bytes().await.unwrap();
        proxy.old_answers.lock().unwrap().insert(path.to_owned(), answer);
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let routes = Router::new().fallback(forward).with_state(proxy.clone());
    tokio::spawn(axum::serve(listener, routes).into_future());
    let gateway = fleet.network.gateway(&url).await;
    let has_asked = |end: &str| proxy.requests.lock().unwrap().iter().any(|it| it.ends_with(end));
    let status = async || post(&gateway, "/up/a/t", &token, &[], "1").await.0;

    WAIT.until_async(async || has_asked("kinds=devices")).await;
    proxy.requests.lock().unwrap().clear();
    fleet.update(20, DISABLE).await;
    WAIT.until_async(async || has_asked(&device)).await;
    assert_eq!(status().await, 201, "the answers do not show the change yet");
    proxy.old_answers.lock().unwrap().clear();
    WAIT.until_async(async || status().await == 401).await;
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}
