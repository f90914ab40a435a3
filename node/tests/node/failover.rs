//! Failover of an event stream between nodes whose cursors differ.

use futures_util::{Stream, StreamExt as _};
use tokio::time::timeout;
use weft_api::{ClientError, Cursor, EventFilter, EventKinds, NodeClient, NodeEvent};

use crate::support::{
    World,
    account::Account,
    http::{Api, PATIENCE},
};

/// Returns the texts of the readings before the next `certified` event, or up to `last`.
async fn texts(
    events: &mut (impl Stream<Item = Result<NodeEvent, ClientError>> + Unpin),
    last: Option<&str>,
) -> Vec<String> {
    let mut texts = Vec::new();
    while last.is_none() || texts.last().map(String::as_str) != last {
        match timeout(PATIENCE, events.next()).await.unwrap().unwrap().unwrap() {
            NodeEvent::Reading(reading) => texts.extend(reading.content.text),
            NodeEvent::Certified(_) if last.is_none() => break,
            _ => {}
        }
    }
    texts
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_continues_at_another_node_without_gaps_or_repeats() {
    let world = World::of_one(&[1]);
    let account = Account::new(&world.genesis, 1);
    let a = world.start("a", &[]).await;
    let b = world.start("b", &[&a]).await;
    let at_a = Api::of(&a);
    let old = at_a.settle(&account.reading("s", "old")).await;
    let commit = old.json["commit"].as_u64().unwrap();
    Api::of(&b).until_certified(commit).await;
    // Two nodes without a connection attach readings in different orders.
    a.shutdown().await;
    let [missed, both, last] = ["missed", "both", "last"].map(|text| account.reading("s", text));
    Api::of(&b).post_body(&both).await.expect(201);
    let mut config = world.config("a", &[]);
    config.api.listen = weft_testing::reserve_address();
    let client = NodeClient::new(&format!("{},{}", b.api_addr(), config.api.listen)).unwrap();
    let (after, kinds) = (Some(Cursor::START), EventKinds::ALL);
    let mut events =
        Box::pin(client.events(EventFilter { after, kinds, ..EventFilter::stream("s") }));
    assert_eq!(texts(&mut events, None).await, ["old", "both"]);
    b.shutdown().await;

    let a = world.start_with("a", config).await;
    let at_a = Api::of(&a);
    at_a.settle(&missed).await.expect(201);
    at_a.post_body(&both).await.expect(201);
    at_a.post_body(&last).await.expect(201);
    assert_eq!(texts(&mut events, Some("last")).await, ["missed", "last"]);

    let mut replay = at_a.events(&format!("after=@{commit}"), None).await;
    assert_eq!(replay.next().await.unwrap().data["text"], "missed");
    assert_eq!(at_a.get("/v1/events?after=@99999999").await.code(), (503, "behind"));
    assert_eq!(at_a.get("/v1/events?after=@x").await.code(), (400, "parameter"));
}
