//! Event stream: resumes after the last event when a connection is lost.

use std::{assert_matches, sync::Arc};

use futures_util::{Stream, StreamExt as _};
use serde_json::json;
use tokio::sync::Notify;
use weft_api::{ClientError, Cursor, EventFilter, NodeEvent, status::Status};
use weft_core::digest::GenesisId;
use weft_scripted::{Reply, ScriptedNode};

fn attached(cursor: u64) -> String {
    let data = json!({ "cursor": cursor.to_string(), "id": "ab".repeat(32),
        "body": "cd".repeat(32), "issuer": "tweft1x", "sequence": cursor, "time": 1, "size": 2_600,
        "stream": "hall", "content_type": 0, "text": "21.4", "attached_at": 2,
        "source": "gossip" });
    format!("event: attached\nid: {cursor}\ndata: {data}\n\n")
}

pub(crate) fn status(position: u64) -> Reply {
    let status = Status {
        version: "0".to_owned(),
        genesis: GenesisId([0xab; 32]),
        position: Cursor(position),
        ..Status::default()
    };
    Reply::Json(200, json!(status))
}

async fn cursors(
    events: &mut (impl Stream<Item = Result<NodeEvent, ClientError>> + Unpin),
    count: usize,
) -> Vec<u64> {
    let mut cursors = Vec::new();
    while cursors.len() < count {
        if let NodeEvent::Reading(reading) = events.next().await.unwrap().unwrap() {
            cursors.push(reading.cursor.0);
        }
    }
    cursors
}

#[tokio::test]
async fn a_lost_stream_resumes_after_the_last_event() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/events", 0) => Reply::Events([attached(4), attached(5)].concat()),
        ("GET /v1/events", 1) => Reply::Close,
        // Cut within an event, which therefore does not count.
        ("GET /v1/events", 2) => Reply::Events(attached(6) + &attached(7)[..90]),
        ("GET /v1/events", _) => Reply::Events([attached(7), attached(8)].concat()),
        _ => status(3),
    })
    .await;
    let filter = EventFilter { issuer: Some("tweft1x".into()), ..EventFilter::stream("a b") };
    let mut events = Box::pin(node.client.events(filter));
    assert_eq!(cursors(&mut events, 5).await, [4, 5, 6, 7, 8]);
    let requests = node.requests("GET /v1/events");
    let resumed: Vec<_> = requests.iter().map(|request| request.last_event_id.as_deref()).collect();
    assert_eq!(resumed, [Some("3"), Some("5"), Some("5"), Some("6")]);
    assert!(
        requests.iter().all(|request| request.target == "/v1/events?stream=a+b&issuer=tweft1x")
    );
}

#[tokio::test]
async fn a_slow_reader_resumes_at_the_cursor_of_the_node() {
    let lagged = "event: lagged\ndata: {\"resume\":\"9\"}\n\n";
    let node =
        ScriptedNode::start(move |request, before| match (request.route().as_str(), before) {
            ("GET /v1/events", 0) => Reply::Events(attached(8) + lagged),
            ("GET /v1/events", _) => Reply::Events(attached(10)),
            _ => status(0),
        })
        .await;
    let filter = EventFilter { after: Some(Cursor(7)), ..EventFilter::default() };
    let mut events = Box::pin(node.client.events(filter));
    assert_eq!(cursors(&mut events, 2).await, [8, 10]);
    let requests = node.requests("GET /v1/events");
    let resumed: Vec<_> = requests.iter().map(|request| request.last_event_id.as_deref()).collect();
    assert_eq!(resumed, [Some("7"), Some("9")]);
    assert_eq!(node.requests("GET /v1/status").len(), 0, "the cursor was given");
}

#[tokio::test]
async fn a_disconnect_is_reported() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        ("GET /v1/events", 0) => Reply::Events(attached(1)),
        _ => status(0),
    })
    .await;
    let mut events = Box::pin(node.client.events(EventFilter::default()));
    cursors(&mut events, 1).await;
    match events.next().await.unwrap().unwrap() {
        NodeEvent::Cut { resume, reason, .. } => {
            assert_eq!(resume.as_deref(), Some("1"));
            assert!(reason.contains("closed"), "{reason}");
        }
        _ => panic!("the connection was closed"),
    }
}

#[tokio::test]
async fn a_refusal_or_a_failed_first_connection_ends_the_stream() {
    let gone = json!({ "code": "malformed", "title": "t", "detail": "no such stream" });
    let node = ScriptedNode::start(move |request, _| match request.route().as_str() {
        "GET /v1/events" => Reply::Json(400, gone.clone()),
        _ => status(0),
    })
    .await;
    let mut events = Box::pin(node.client.events(EventFilter::default()));
    assert_matches!(events.next().await, Some(Err(ClientError::Refused(_))));
    assert!(events.next().await.is_none());

    let node = ScriptedNode::start(|_, _| Reply::Close).await;
    tokio::time::pause();
    let mut events = Box::pin(node.client.events(EventFilter::default()));
    assert_matches!(events.next().await, Some(Err(ClientError::Unreachable { .. })));
    assert!(events.next().await.is_none());
}

#[tokio::test]
async fn a_connection_without_a_response_times_out() {
    let read = Arc::new(Notify::new());
    let told = Arc::clone(&read);
    let node = ScriptedNode::start(move |_, _| Reply::NoAnswer(Arc::clone(&told))).await;
    let filter = EventFilter { after: Some(Cursor(7)), ..EventFilter::default() };
    let mut events = Box::pin(node.client.events(filter));
    let next = tokio::spawn(async move { events.next().await });
    read.notified().await;
    // From here on, time advances whenever all tasks are idle.
    tokio::time::pause();
    match next.await.unwrap() {
        Some(Err(ClientError::Unreachable { reason, .. })) => {
            assert_eq!(reason, "timeout: no response")
        }
        other => panic!("no timeout: {other:?}"),
    }
}

#[tokio::test]
async fn the_first_connection_waits_for_a_starting_node() {
    let node = ScriptedNode::start(|request, before| match (request.route().as_str(), before) {
        (_, 0) => Reply::Close,
        ("GET /v1/events", _) => Reply::Events(attached(4)),
        _ => status(3),
    })
    .await;
    let mut events = Box::pin(node.client.events(EventFilter::default()));
    assert_matches!(events.next().await, Some(Ok(NodeEvent::Reading(_))));
}
