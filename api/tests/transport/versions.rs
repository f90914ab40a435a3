//! Versions: a node that is too old gets one clear error, and no signed body.

use std::{assert_matches, sync::Arc};

use serde_json::json;
use weft_api::{Attach, ClientError, NodeClient, Poster, TimeQuery};
use weft_core::keys::{HostKey, Scheme};
use weft_scripted::{Reply, ScriptedNode, problem, tips};

use crate::{
    events::status,
    posts::{account, reading, stored},
};

/// A node that states `version` only in its status, as each one up to 0.4.0 does. With `None`, a
/// proxy hides the status.
async fn released(version: Option<&'static str>) -> ScriptedNode {
    ScriptedNode::start(move |request, _| match (request.route().as_str(), version) {
        ("GET /v1/tips", _) => with_version(tips(&[1]), None),
        ("GET /v1/status", Some(_)) => with_version(status(0), version),
        ("GET /v1/status", None) => problem(404, "not_found", 1),
        ("GET /v1/readings", _) => Reply::Json(
            200,
            json!({ "readings": [], "next": "0", "more": false, "issuers": [], "issuer_count": 2 }),
        ),
        ("POST /v1/bodies", _) => stored(request),
        _ => account(9),
    })
    .await
}

fn with_version(reply: Reply, version: Option<&str>) -> Reply {
    let Reply::Json(code, mut answer) = reply else { unreachable!() };
    let fields = answer.as_object_mut().unwrap();
    fields.remove("version");
    if let Some(version) = version {
        fields.insert("version".to_owned(), json!(version));
    }
    Reply::Json(code, answer)
}

async fn open(node: &NodeClient) -> Result<Poster, ClientError> {
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap());
    Poster::open(node.clone(), key, Attach::AtNode).await
}

#[tokio::test]
async fn an_outdated_node_is_refused_before_a_signature() {
    let node = released(Some("0.3.0")).await;
    let url = node.client.url();
    let expected = format!("the node at {url} runs 0.3.0, and this program needs 0.4.0 or later");
    for error in [
        open(&node.client).await.err().unwrap(),
        node.client.status().await.unwrap_err(),
        node.client.readings_by_time("hall", &TimeQuery::default()).await.unwrap_err(),
    ] {
        assert_eq!(error.to_string(), expected);
        assert!(!error.is_transient() && error.next_step().unwrap().starts_with("upgrade"));
    }
}

#[tokio::test]
async fn the_check_costs_one_request_at_most() {
    let current = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&[1]),
        "POST /v1/bodies" => stored(request),
        _ => account(9),
    })
    .await;
    for (node, requests) in
        [(current, 0), (released(Some("0.4.0")).await, 1), (released(None).await, 1)]
    {
        for _ in 0..2 {
            open(&node.client).await.unwrap().post(reading()).await.unwrap();
        }
        assert_eq!(node.requests("GET /v1/status").len(), requests);
    }
}

#[tokio::test]
async fn failover_skips_an_outdated_node() {
    let old = released(Some("0.2.0")).await;
    let new = released(Some("0.4.0")).await;
    let silent = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/status" => status(0),
        _ => Reply::Close,
    })
    .await;
    let down = ScriptedNode::start(|_, _| Reply::Close).await;
    let after_old = |next: &ScriptedNode| {
        NodeClient::new(&format!("{},{}", old.client.url(), next.client.url())).unwrap()
    };
    open(&after_old(&new)).await.unwrap().post(reading()).await.unwrap();
    assert_matches!(after_old(&down).tips().await, Err(ClientError::Outdated { .. }));
    let error = after_old(&silent).submit_transaction(vec![1]).await.unwrap_err();
    assert!(error.is_transient(), "the second node may have the transaction: {error}");
    assert!(old.all_requests().iter().all(|request| request.route() == "GET /v1/status"));
}
