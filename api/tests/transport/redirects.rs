//! Redirects: the new address receives the same request.

use std::assert_matches;

use serde_json::json;
use weft_api::ClientError;
use weft_scripted::{Reply, ScriptedNode};

fn submitted() -> Reply {
    let (id, body) = ("ab".repeat(32), "cd".repeat(32));
    Reply::Json(201, json!({ "id": id, "body": body, "position": "1" }))
}

#[tokio::test]
async fn a_submission_arrives_whole_after_redirects() {
    for status in [301, 302, 307, 308] {
        let node = ScriptedNode::start(move |request, _| match request.route().as_str() {
            "POST /v1/transactions" => Reply::Redirect(status, "/weft/v1/transactions".to_owned()),
            "POST /weft/v1/transactions" => submitted(),
            _ => Reply::Close,
        })
        .await;
        node.client.submit_transaction(vec![1, 2, 3]).await.unwrap();
        let arrived = node.requests("POST /weft/v1/transactions");
        let bodies: Vec<_> = arrived.iter().map(|request| request.body.as_slice()).collect();
        assert_eq!(bodies, [[1, 2, 3]], "{status}");
    }
}

#[tokio::test]
async fn a_redirect_loop_ends_with_an_error() {
    let node = ScriptedNode::start(|request, _| Reply::Redirect(307, request.target.clone())).await;
    let error = node.client.status().await.unwrap_err();
    assert_matches!(error, ClientError::Unreachable { .. });
    assert!(error.to_string().contains("redirects"), "{error}");
    assert!(node.all_requests().len() < 10);
}

#[tokio::test]
async fn a_token_reaches_no_other_origin_and_no_debug_output() {
    let other = ScriptedNode::start(|_, _| submitted()).await;
    let target = other.client.url().to_owned();
    let node = ScriptedNode::start(move |_, _| Reply::Redirect(307, target.clone())).await;
    let client = node.client.clone().with_token("ann.c0ffee\n");
    client.submit_transaction(vec![1]).await.unwrap();
    let header = |node: &ScriptedNode| node.all_requests().pop().unwrap().authorization;
    assert_eq!((header(&node).as_deref(), header(&other)), (Some("Bearer ann.c0ffee"), None));
    assert!(!format!("{client:?}").contains("c0ffee"));
}
