//! Authenticity: a body counts for its issuer only under a key that the ledger authorises.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use weft_core::{
    codec::Encode as _,
    tx::{KeyRotate, Payload, SealedBody},
    units::Sequence,
};

use crate::support::{
    World,
    account::Account,
    http::{Api, Events},
};

/// Routes that answer with events.
const STREAMS: [&str; 2] = ["/v1/events", "/v1/dag"];

/// The text of all events before the first one that contains `end`, and of that one.
async fn text_until(mut events: Events, end: &str) -> String {
    let mut text = String::new();
    while !text.contains(end) {
        text += &events.next().await.unwrap().data.to_string();
    }
    text
}

/// Posts foreign bodies between two readings of the owner, and requests every route.
async fn foreign_bodies_appear_only_by_id(world: World, has_finality: bool) {
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let [owner, forger] = [1, 2].map(|seed| Account::new(&world.genesis, seed));
    let post = async |sealed: SealedBody| {
        if has_finality { api.settle(&sealed).await } else { api.post_body(&sealed).await }
            .expect(201)
    };
    post(forger.reading("own", "1")).await;
    post(owner.reading("hall", "first")).await;
    let address = owner.address_text();
    let of_owner = format!("/v1/events?kinds=attached,committed&issuer={address}");
    let mut streams = vec![api.stream(&of_owner).await, api.stream("/v1/dag").await];
    let foreign = post(forger.reading_for(&owner, Sequence::LIMIT - 1, "hall", "FORGED")).await;
    post(forger.reading_for(&owner, 1, "FORGED", "1")).await;
    let last = post(owner.reading("hall", "last")).await;
    if let Some(commit) = last.json["commit"].as_u64() {
        api.until_certified(commit).await;
        streams.push(api.stream("/v1/events?kinds=readings&after=0").await);
    }
    for path in
        [&format!("{of_owner}&after=0"), "/v1/events?after=0&stream=hall", "/v1/dag?recent=9"]
    {
        streams.push(api.stream(path).await);
    }
    for events in streams {
        let text = text_until(events, last.text("id")).await;
        assert!(!text.contains("FORGED") && !text.contains(foreign.text("body")), "{text}");
    }
    assert_eq!(api.get(&format!("/v1/accounts/{address}")).await.json["next"], 2);

    let document = api.get("/openapi.json").await.json;
    let (mut marked, mut listed) = (0, 0);
    for (route, item) in document["paths"].as_object().unwrap() {
        // A proof is binary, and its verifier refuses the body.
        if item["get"].is_null()
            || STREAMS.contains(&route.as_str())
            || route.starts_with("/v1/proofs/")
        {
            continue;
        }
        let path = route
            .replace("{address}", &address)
            .replace("{stream}", "hall")
            .replace("{index}", "1");
        let of_owner = format!("stream=hall&issuer={address}");
        let queries = ["", "stream=hall", "stream=hall&final=1&issuer=all", &of_owner];
        let ids = [foreign.text("id"), foreign.text("body")];
        let paths = BTreeSet::from_iter(ids.map(|id| path.replace("{id}", id)));
        for path in paths {
            // Without finality, a request can wait for 20 s.
            for answer in
                join_all(queries.map(async |query| api.get(&format!("{path}?{query}")).await)).await
            {
                let text = String::from_utf8_lossy(&answer.bytes);
                listed += usize::from(text.contains("\"text\":\"last\""));
                if text.contains("FORGED") {
                    assert!(
                        route.contains("{id}") && answer.json["authentic"] == false,
                        "{route}: {text}"
                    );
                    marked += 1;
                }
            }
        }
    }
    assert!(marked >= 2 && listed >= 2, "{marked} marked, {listed} lists with the last reading");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_route_attributes_a_refused_body_to_its_issuer() {
    foreign_bodies_appear_only_by_id(World::of_one(&[1, 2]), true).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn no_route_attributes_an_unordered_foreign_body_to_its_issuer() {
    foreign_bodies_appear_only_by_id(World::new(), false).await;
}

/// Posts a reading, and then a rotation in one batch with a reading under the new key.
async fn rotate_and_post(world: &World, api: &Api) -> Account {
    let [owner, next] = [1, 2].map(|seed| Account::new(&world.genesis, seed));
    api.post_body(&next.reading("own", "1")).await.expect(201);
    api.post_body(&owner.reading("hall", "old key")).await.expect(201);
    let rotation =
        KeyRotate::new(world.genesis.network(), &owner.address(), Sequence(1), next.key());
    let bodies = [
        owner.say(Payload::KeyRotate(rotation.unwrap())),
        next.reading_for(&owner, 2, "hall", "new key"),
    ];
    api.post("/v1/bodies/batch", bodies.map(|one| one.to_bytes()).concat()).await.expect(200);
    owner
}

#[tokio::test(flavor = "multi_thread")]
async fn readings_around_a_rotation_reach_live_and_later_readers() {
    let world = World::of_one(&[1, 2]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let live = api.stream("/v1/events?stream=hall").await;
    rotate_and_post(&world, &api).await;
    assert!(text_until(live, "new key").await.contains("old key"));
    assert!(
        text_until(api.stream("/v1/events?after=0").await, "new key").await.contains("old key")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_sequence_follows_an_unordered_rotation() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let address = rotate_and_post(&world, &api).await.address_text();
    assert_eq!(api.get(&format!("/v1/accounts/{address}")).await.json["next"], 3);
}
