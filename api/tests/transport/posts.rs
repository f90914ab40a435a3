//! Poster: retries, sequences and registration.

use std::{assert_matches, collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::future::join_all;
use serde_json::json;
use weft_api::{
    Attach, ClientError, FinalOutcome, NewReading, Poster, Retry, TxState, attach_on_all_cores,
};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::TxId,
    keys::{HostKey, Scheme, Sign as _},
    pow::trailing_zero_bits,
    tx::{CommitRef, ContentType, NetworkId},
    units::Sequence,
};
use weft_device::{AttachPoint, Builder, DraftError};
use weft_scripted::{Reply, Request, ScriptedNode, account_with, described, problem, tips};

const TIP: [u8; 3] = [0x11, 0x22, 0x33];

pub(crate) fn account(next: u64) -> Reply {
    Reply::Json(200, account_with(next, 0, &json!([])))
}

pub(crate) fn stored(request: &Request) -> Reply {
    let (id, body) = if request.target.ends_with("bodies") {
        (TxId([7; 32]), request.sealed_body().body.id())
    } else {
        (request.transaction().id(), request.transaction().body_id())
    };
    Reply::Json(201, json!({ "id": id.to_string(), "body": body.to_string(), "position": "5" }))
}

async fn poster(node: &ScriptedNode, attach: Attach) -> Poster {
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap());
    Poster::open(node.client.clone(), key, attach).await.unwrap()
}

pub(crate) fn reading() -> NewReading {
    NewReading::text("hall", "21.4")
}

#[tokio::test]
async fn each_retry_submits_the_same_body() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/tips", _) => tips(&TIP),
        ("POST /v1/bodies", 0) => problem(503, "busy", 1),
        ("POST /v1/bodies", 1) => Reply::Close,
        ("POST /v1/bodies", 2) => problem(429, "quota", 1),
        ("POST /v1/bodies", 3) => problem(504, "timeout", 1),
        ("POST /v1/bodies", _) => stored(request),
        _ => account(9),
    })
    .await;
    let posted = poster(&node, Attach::AtNode).await.post(reading()).await.unwrap();
    let sent = node.requests("POST /v1/bodies");
    assert_eq!(sent.len(), 5);
    assert!(sent.iter().all(|request| request.body == sent[0].body), "one signature, one body");
    assert_eq!(posted.body, sent[0].sealed_body().body.id());
    assert_eq!((posted.sequence, posted.position.0), (Sequence(9), 5));
    assert_eq!(node.requests("GET /v1/tips").len(), 1, "the node attaches");
}

#[tokio::test]
async fn each_retry_sends_the_same_transaction_unless_a_parent_is_unknown() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/tips", 0) => tips(&TIP),
        ("GET /v1/tips", _) => tips(&[0x44]),
        ("POST /v1/transactions", 0) => Reply::Close,
        ("POST /v1/transactions", 1) => problem(409, "unknown_parent", 1),
        ("POST /v1/transactions", _) => stored(request),
        _ => account(1),
    })
    .await;
    let posted = poster(&node, Attach::Here).await.post(reading()).await.unwrap();
    let sent = node.requests("POST /v1/transactions");
    let [first, again, elsewhere] = &sent[..] else { panic!("three tries, not {}", sent.len()) };
    assert_eq!(first.body, again.body, "after a broken connection, the very same transaction");
    let (before, after) = (again.transaction(), elsewhere.transaction());
    assert_eq!(after.attachment.parents, [TxId::ZERO, TxId([0x44; 32])]);
    let [one, other] = before.attachment.parents;
    assert!(one < other && TIP.contains(&one.0[0]) && TIP.contains(&other.0[0]));
    assert_eq!((before.body, before.seal), (after.body.clone(), after.seal.clone()));
    assert!(trailing_zero_bits(&after.id()) >= 4);
    assert_eq!(posted.id, after.id());
}

#[tokio::test]
async fn readings_do_not_share_tips() {
    let node = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&[1, 2, 3, 4, 5, 6, 7]),
        "POST /v1/transactions" => stored(request),
        _ => account(1),
    })
    .await;
    let poster = poster(&node, Attach::Here).await;
    for _ in 0..7 {
        poster.post(reading()).await.unwrap();
    }
    let mut used = BTreeSet::new();
    for request in node.all_requests() {
        match request.route().as_str() {
            "GET /v1/tips" => used.clear(),
            "POST /v1/transactions" => {
                let parents = request.transaction().attachment.parents;
                assert!(parents.into_iter().all(|parent| used.insert(parent)));
            }
            _ => {}
        }
    }
    assert!(node.requests("GET /v1/tips").len() >= 3, "there are three pairs in seven tips");
}

#[tokio::test]
async fn the_registration_is_acknowledged_before_the_second_body_is_sent() {
    let node = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&TIP),
        "POST /v1/bodies" => stored(request),
        _ => account(0),
    })
    .await;
    let poster = poster(&node, Attach::AtNode).await;
    let posted = join_all((0..10).map(|_| poster.post(reading()))).await;
    let sequences: Vec<u64> = posted.into_iter().map(|posted| posted.unwrap().sequence.0).collect();
    assert_eq!(sequences, (0..10).collect::<Vec<_>>());
    let sent = node.requests("POST /v1/bodies");
    let first = sent.first().unwrap().sealed_body();
    assert!(first.body.sequence.registers() && first.seal.key.is_some());
}

#[tokio::test]
async fn an_unacknowledged_registration_is_sent_again_first() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/tips", _) => tips(&TIP),
        ("POST /v1/bodies", 0) => Reply::Close,
        ("POST /v1/bodies", _) => stored(request),
        _ => account(0),
    })
    .await;
    let once = Retry { tries: 1, ..Retry::default() };
    let poster = poster(&node, Attach::AtNode).await.with_retry(once);
    let failed = poster.post(reading()).await.unwrap_err();
    assert_matches!(failed.error, ClientError::Unreachable { .. }, "{failed}");
    let second = poster.post(NewReading::text("hall", "another")).await.unwrap();
    assert_eq!(second.sequence, Sequence(1));
    let sent = node.requests("POST /v1/bodies");
    assert_eq!(sent.len(), 3);
    assert_eq!(sent[0].body, sent[1].body, "not another body under sequence 0");
    assert_eq!(failed.sealed.map(|sealed| *sealed), Some(sent[0].sealed_body()));
}

#[tokio::test]
async fn after_a_refused_registration_the_next_reading_registers() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/tips", _) => tips(&TIP),
        ("POST /v1/bodies", 0) => problem(400, "malformed", 0),
        ("POST /v1/bodies", _) => stored(request),
        _ => account(0),
    })
    .await;
    let poster = poster(&node, Attach::AtNode).await;
    let refused = poster.post(reading()).await.unwrap_err();
    let problem = refused.error.problem().unwrap();
    assert_eq!((problem.status, problem.code.as_str()), (400, "malformed"));
    assert_eq!(node.requests("POST /v1/bodies").len(), 1, "a refusal is not repeated");
    let text = NewReading::text("hall", "another");
    assert_eq!(poster.post(text).await.unwrap().sequence, Sequence(0));
}

#[tokio::test]
async fn retries_end_at_both_limits() {
    let node = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&TIP),
        "POST /v1/bodies" => problem(503, "busy", 10),
        _ => account(1),
    })
    .await;
    let tries = Retry { tries: 3, ..Retry::default() };
    let limited = poster(&node, Attach::AtNode).await.with_retry(tries);
    assert_eq!(limited.post(reading()).await.unwrap_err().error.problem().unwrap().code, "busy");
    assert_eq!(node.requests("POST /v1/bodies").len(), 3);
    let patience = Retry { tries: 1_000, patience: Duration::from_millis(5) };
    let hasty = poster(&node, Attach::AtNode).await.with_retry(patience);
    hasty.post(reading()).await.unwrap_err();
    assert_eq!(
        node.requests("POST /v1/bodies").len(),
        4,
        "it would have to wait longer than it may"
    );
}

#[tokio::test]
async fn a_body_with_enough_attachments_counts_as_posted() {
    let node = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&TIP),
        "GET /v1/accounts/tweft1x" => account(1),
        "POST /v1/transactions" => problem(409, "enough_attachments", 1),
        route if route.starts_with("GET /v1/bodies/") => {
            let id = route.rsplit('/').next().unwrap();
            let content = json!({ "kind": "data", "stream": "hall", "content_type": 0 });
            let zero = "00".repeat(32);
            Reply::Json(
                200,
                json!({ "id": "ab".repeat(32), "body": id, "position": "3", "parents": [],
                    "anchor": zero, "issuer": "tweft1x", "sequence": 1, "time": 0, "expires": 0,
                    "size": 2_600, "content": content, "key": zero, "scheme": "ml-dsa-44",
                    "nonce": "1", "authentic": true, "attachments": ["ab".repeat(32)] }),
            )
        }
        _ => account(1),
    })
    .await;
    let posted = poster(&node, Attach::Here).await.post(reading()).await.unwrap();
    assert_eq!((posted.id, posted.position.0), (TxId([0xab; 32]), 3));
}

#[tokio::test]
async fn an_invalid_reading_uses_no_sequence() {
    let node = ScriptedNode::start(|request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&TIP),
        "POST /v1/bodies" => stored(request),
        _ => account(4),
    })
    .await;
    let poster = poster(&node, Attach::AtNode).await;
    let long = NewReading::now("hall", ContentType::RAW, vec![0; 25 * 1024]);
    let error = poster.post(long).await.unwrap_err().error;
    assert_matches!(error, ClientError::Draft(DraftError::TooLong { .. }));
    assert_eq!(poster.next_sequence().await, Sequence(4));
    poster.count_from(Sequence(2)).await;
    assert_eq!(poster.next_sequence().await, Sequence(4), "never back");
    poster.count_from(Sequence(12)).await;
    assert_eq!(poster.post(reading()).await.unwrap().sequence, Sequence(12));
}

#[tokio::test]
async fn a_key_of_an_unsupported_scheme_is_refused_immediately() {
    let node = ScriptedNode::start(|_, _| tips(&TIP)).await;
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa65, &[1; 32]).unwrap());
    let opened = Poster::open(node.client.clone(), key, Attach::Here).await;
    let error = opened.err().unwrap();
    assert_matches!(error, ClientError::Scheme { .. });
    assert!(error.to_string().contains("ml-dsa-65") && error.to_string().contains("ml-dsa-44"));
}

#[tokio::test]
async fn another_server_and_an_unreachable_one_give_different_errors() {
    let node = ScriptedNode::start(|_, _| Reply::Json(200, json!(["hello"]))).await;
    let error = node.client.tips().await.unwrap_err();
    assert!(matches!(error, ClientError::NotANode { .. }) && !error.is_transient(), "{error}");
    let node = ScriptedNode::start(|_, _| Reply::Close).await;
    let error = node.client.tips().await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable { .. }) && error.is_transient(), "{error}");
}

#[tokio::test]
async fn a_stale_body_is_attached_again_until_its_outcome_is_final() {
    let node = ScriptedNode::start(|request, before| match request.route().as_str() {
        "GET /v1/tips" => tips(&TIP),
        route if route.starts_with("GET /v1/accounts/") => account(1),
        "POST /v1/bodies" => stored(request),
        route if route.starts_with("GET /v1/bodies/") && before == 0 => {
            described(route, &json!({ "state": "attached", "stale": true }))
        }
        route if route.starts_with("GET /v1/bodies/") => {
            let outcome = json!({ "code": "applied", "detail": "applied" });
            described(route, &json!({ "state": "committed", "commit": 9, "outcome": outcome }))
        }
        // The encoded transaction, to be attached again.
        _ => Reply::Bytes(some_transaction()),
    })
    .await;
    let poster = poster(&node, Attach::AtNode).await;
    let posted = poster.post(reading()).await.unwrap();
    let ended = poster.finish(posted.body, Duration::from_secs(20)).await.unwrap();
    let FinalOutcome::Outcome(fate) = ended else { panic!("{ended:?}") };
    assert_eq!((fate.commit, fate.state), (Some(9), TxState::Committed));
    assert_eq!(node.requests("POST /v1/bodies").len(), 2);
}

fn some_transaction() -> Vec<u8> {
    let key = HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap();
    let address = Address::of(key.public_key().id());
    let builder = Builder::new(NetworkId([0xab, 0xcd, 0xef, 0x01]), address);
    let draft = builder.reading(Sequence(1), "hall", ContentType::TEXT, "21.4").unwrap();
    let point = AttachPoint { parents: [TxId::ZERO; 2], anchor: CommitRef::NONE, work_bits: 1 };
    attach_on_all_cores(draft.seal(&key).unwrap(), point).to_bytes()
}
