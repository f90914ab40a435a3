//! Failover: requests move to the next node of the same network, and cursors do not.

use std::{assert_matches, sync::Arc, time::Duration};

use serde_json::json;
use weft_api::{Attach, Cursor, FinalOutcome, NodeClient, Poster};
use weft_core::keys::{HostKey, Scheme};
use weft_scripted::{Reply, Request, ScriptedNode, account_with, described, problem, tips};

use crate::{
    events::status,
    posts::{account, reading, stored},
};

/// A node that answers `/v1/status`, and all other requests by `script`.
async fn node(script: impl Fn(&Request, usize) -> Reply + Send + Sync + 'static) -> ScriptedNode {
    ScriptedNode::start(move |request, before| match request.route().as_str() {
        "GET /v1/status" => status(0),
        _ => script(request, before),
    })
    .await
}

fn client(nodes: &[&ScriptedNode]) -> NodeClient {
    let urls: Vec<_> = nodes.iter().map(|node| node.client.url()).collect();
    NodeClient::new(&urls.join(",")).unwrap()
}

#[tokio::test]
async fn a_client_skips_unavailable_nodes_and_stays_after_a_refusal() {
    let down = ScriptedNode::start(|_, _| Reply::Close).await;
    let syncing = node(|_, _| problem(503, "behind", 1)).await;
    let up =
        node(|_, before| if before == 0 { tips(&[1]) } else { problem(429, "quota", 1) }).await;
    let client = client(&[&down, &syncing, &up]);
    client.tips().await.unwrap();
    assert_eq!(client.url(), up.client.url());
    assert_eq!(client.tips().await.unwrap_err().problem().unwrap().code, "quota");
    assert_eq!((down.all_requests().len(), syncing.requests("GET /v1/tips").len()), (1, 1));
}

#[tokio::test]
async fn a_node_of_another_network_receives_no_submission() {
    let first = node(|_, _| Reply::Close).await;
    let foreign = ScriptedNode::start(|_, _| {
        let Reply::Json(code, mut status) = status(0) else { unreachable!() };
        *status.get_mut("genesis").unwrap() = json!("cd".repeat(32));
        Reply::Json(code, status)
    })
    .await;
    let error = client(&[&first, &foreign]).submit_transaction(vec![1]).await.unwrap_err();
    for part in [first.client.url(), foreign.client.url(), "another network"] {
        assert!(error.is_transient() && error.to_string().contains(part), "{error}");
    }
    assert!(foreign.requests("POST /v1/transactions").is_empty());
}

#[tokio::test]
async fn a_cursor_is_never_sent_to_another_node() {
    let first = node(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/readings", 0) => Reply::Json(200, json!({ "readings": [], "next": "7" })),
        _ => Reply::Close,
    })
    .await;
    let second = node(|_, _| tips(&[1])).await;
    let client = client(&[&first, &second]);
    let page = client.readings("s", Cursor::START, 1, None).await.unwrap();
    client.tips().await.unwrap();
    assert!(client.readings("s", page.next, 1, None).await.unwrap_err().is_transient());
    assert!(second.requests("GET /v1/readings").is_empty());
}

#[tokio::test]
async fn a_poster_sends_its_own_copy_if_the_next_node_lacks_or_withholds_a_body() {
    let first = node(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&[1]),
        "POST /v1/bodies" => stored(request),
        route if route.starts_with("GET /v1/accounts/") => account(1),
        _ => Reply::Close,
    })
    .await;
    let second = node(|request, before| match (request.route().as_str(), before) {
        ("POST /v1/bodies", _) => stored(request),
        (route, _) if route.contains("transactions") => problem(401, "unauthorized", 1),
        (_, 0) => problem(404, "not_found", 1),
        (route, 1) => described(route, &json!({ "stale": true })),
        (route, _) => described(route, &json!({ "outcome": { "code": "applied", "detail": "" } })),
    })
    .await;
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap());
    let poster = Poster::open(client(&[&first, &second]), key, Attach::AtNode).await.unwrap();
    let body = poster.post(reading()).await.unwrap().body;
    let outcome = poster.finish(body, Duration::from_secs(60)).await.unwrap();
    assert_matches!(outcome, FinalOutcome::Outcome(_));
    let sent = second.requests("POST /v1/bodies");
    assert_eq!(sent.iter().map(|sent| sent.sealed_body().body.id()).collect::<Vec<_>>(), [body; 2]);
}

#[tokio::test]
async fn a_poster_sends_a_pruned_body_again_only_if_its_sequence_is_unused() {
    let skipped = json!([{ "first": 1, "end": 2 }]);
    for (consumed, gaps, posts) in [(1, json!([]), 2), (3, skipped, 2), (3, json!([]), 1)] {
        let account = account_with(1, consumed, &gaps);
        let applied = json!({ "outcome": { "code": "applied", "detail": "" } });
        let node = node(move |request, before| match (request.route().as_str(), before) {
            ("GET /v1/tips", _) => tips(&[1]),
            ("POST /v1/bodies", _) => stored(request),
            (route, _) if route.contains("accounts") => Reply::Json(200, account.clone()),
            (_, 0) => problem(404, "pruned", 1),
            (route, _) => described(route, &applied),
        })
        .await;
        let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap());
        let poster = Poster::open(client(&[&node]), key, Attach::AtNode).await.unwrap();
        let body = poster.post(reading()).await.unwrap().body;
        let outcome = poster.finish(body, Duration::from_secs(60)).await;
        assert_eq!(outcome.is_err_and(|error| error.has_code("pruned")), posts == 1);
        assert_eq!(node.requests("POST /v1/bodies").len(), posts);
    }
}
