//! The commands that read, and the follower of the library, with the members of a bundle.

use weft_api::Attach;
use weft_core::{
    time::Time,
    tx::{Bundle, BundleMember, ContentType, Data, Payload, StreamName},
};
use weft_sdk::{Client, FollowOptions, Settings};

use super::posts::SingleNode;
use crate::support::{DEADLINE, json};

#[tokio::test(flavor = "multi_thread")]
async fn commands_and_followers_show_each_member() {
    let node = SingleNode::start();
    let member = |(stream, text): (&str, &'static str)| {
        let stream = StreamName::parse(stream).unwrap();
        let data = Data { stream, content_type: ContentType::TEXT, bytes: text.into() };
        BundleMember { time: Time::ZERO, data }
    };
    let members = [("hall/a", "1"), ("hall/b", "2"), ("yard/c", "3")].map(member);
    let bundle = Payload::Bundle(Bundle::new([7; 16], members.into()).unwrap());
    let poster = node.nodes.poster(0, 1, Attach::Here).await;
    let posted = poster.post_draft(|builder, next| builder.payload(next, bundle.clone())).await;
    let id = posted.unwrap().id;
    node.await_final(&id.to_string());

    // The members share a cursor, so the limit must not separate them.
    let tail = node.run(&["tail", "hall/*", "--from", "0", "--limit", "1"]).ok();
    assert_eq!(Vec::from_iter(tail.lines().map(|line| json(line)["text"].clone())), ["1", "2"]);
    let second = id.member(1).to_string();
    assert!(node.run(&["get", &second]).ok().contains("stream       hall/b"));
    assert!(node.run(&["get", &id.to_string()]).ok().contains(&format!("{second}  hall/b")));
    let history = node.run(&["history", &poster.address()]).ok();
    assert!(history.contains("a bundle of 3 readings"), "{history}");

    let settings = Settings::default().with_nodes(&node.url).with_key(node.nodes.dir().join("key"));
    let client = Client::new(settings).unwrap();
    let mut cursor = "0".parse().unwrap();
    for stream in ["hall/a", "hall/b", "yard/c"] {
        let mut follower = client.follow("*", &FollowOptions::after(cursor)).await.unwrap();
        let reading = tokio::time::timeout(DEADLINE, follower.next()).await.unwrap().unwrap();
        assert_eq!(reading.stream, stream);
        cursor = reading.cursor.to_string().parse().unwrap();
    }
}
