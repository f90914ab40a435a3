//! Queries by time and the list of streams, compared with the posted readings.

use serde_json::{Value, json};
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    time::Time,
    tx::{ContentType, Data, Payload, SealedBody, StreamName},
};

use crate::support::{World, account::Account, http::Api};

/// 2025-10-09T08:53:20Z, in seconds.
const START: u64 = 1_760_000_000;

/// A batch in `hall/temp`. The value of each reading is its time in seconds after `START`.
fn batch(account: &Account, seconds: impl IntoIterator<Item = u64>) -> SealedBody {
    let reading = |second: u64| Reading {
        time: Time::from_millis((START + second) * 1_000),
        content_type: ContentType::TEXT,
        bytes: second.to_string().into(),
    };
    account.say(Payload::Data(Data {
        stream: StreamName::parse("hall/temp").unwrap(),
        content_type: ContentType::BATCH,
        bytes: Chunk::new(seconds.into_iter().map(reading).collect()).unwrap().to_bytes().into(),
    }))
}

pub(crate) async fn get(api: &Api, path: &str) -> Value {
    loop {
        let answer = api.get(path).await;
        if answer.json["code"] != "indexing" {
            return answer.expect(200).json;
        }
    }
}

/// The values of all pages of a query.
async fn values(api: &Api, query: &str) -> Vec<u64> {
    let (mut found, mut after) = (Vec::new(), "0".to_owned());
    loop {
        let page = get(api, &format!("/v1/streams/hall/temp/readings?{query}&after={after}")).await;
        let readings = page["readings"].as_array().unwrap().iter();
        found.extend(readings.map(|it| it["text"].as_str().unwrap().parse::<u64>().unwrap()));
        if page["more"] == false {
            return found;
        }
        after = page["next"].as_str().unwrap().to_owned();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn selects_by_time_and_issuer_with_any_page_size() {
    let world = World::of_one(&[]);
    let node = world.start("a", &[]).await;
    let (api, [ann, eve]) = (Api::of(&node), [1, 2].map(|seed| Account::new(&world.genesis, seed)));
    // The first commits have the time of the genesis, 1970, as after a long standstill.
    api.settle(&batch(&ann, [30, 10, 20])).await;
    api.settle(&batch(&eve, [0, 25, 99])).await;
    api.settle(&batch(&ann, [20, 5, 21])).await;
    // The sequence is used, so this body has no effect.
    let last = api.settle(&ann.reading_at(1, "hall/temp", b"666")).await;
    api.until_certified(last.json["commit"].as_u64().unwrap() + 1).await;
    let of_eve = format!("final=1&issuer={}", eve.address_text());
    let caller = format!("caller={}", ann.address_text());
    let page = get(&api, "/v1/readings?stream=hall/temp&final=1").await;
    assert_eq!(
        json!([page["readings"], page["issuer"], page["issuer_count"]]),
        json!([[], null, 2])
    );
    assert_eq!(page["resolution"]["by"], "ambiguous");
    for (query, expected) in [
        ("final=1", &[5, 10, 20, 20, 21, 30][..]),
        ("order=desc", &[30, 21, 20, 20, 10, 5]),
        ("since=1760000010&until=1760000021000", &[10, 20, 20]),
        ("at=2025-10-09%2008:53:41", &[21]),
        ("at=2025-10-09T10:53:40.999+02:00&last=3", &[10, 20, 20]),
        ("at=2025-10-09", &[]),
        ("last=3", &[20, 21, 30]),
        ("last=3&order=desc", &[30, 21, 20]),
        ("every=20000", &[5, 20]),
        ("every=20000&order=desc", &[30, 10]),
        ("issuer=all&since=1760000021", &[21, 25, 30, 99]),
        (&of_eve, &[0, 25, 99]),
    ] {
        for limit in ["", "&limit=1", "&limit=2"] {
            let query = format!("{query}{limit}&{caller}");
            assert_eq!(values(&api, &query).await, expected, "{query}");
        }
    }
    for query in ["since=1h&until=2h", "at=03/04/2026", "last=0", "order=up", "last=1&after=7"] {
        let refused = api.get(&format!("/v1/readings?stream=hall/temp&{query}")).await;
        assert_eq!(refused.code(), (400, "parameter"), "{query}");
    }
    let by_cursor = get(&api, &format!("/v1/readings?stream=hall/temp&from=1h&{caller}")).await;
    assert_eq!(by_cursor["ignored"], json!(["from"]));
    let decoded = &by_cursor["readings"][0]["decoded"][1];
    assert_eq!(decoded["values"], json!([{ "name": "temp", "value": 10.0 }]));

    for stream in ["hall/wind", "yard/temp"] {
        api.settle(&eve.reading(stream, "1")).await;
    }
    let page = get(&api, &format!("/v1/streams?pattern=*/temp&limit=1&{caller}")).await;
    let stream = &page["streams"][0];
    let figures =
        ["name", "issuer", "readings", "per_minute", "issuer_count"].map(|it| &stream[it]);
    assert_eq!(json!(figures), json!(["hall/temp", ann.address_text(), 6, 12.0, 2]));
    assert_eq!(json!([stream["last"]["text"], page["more"]]), json!(["30", true]));
    let page = get(&api, "/v1/streams?pattern=*/temp&after=hall/temp").await;
    assert_eq!(json!([page["streams"][0]["name"], page["more"]]), json!(["yard/temp", false]));
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_rebuild_and_another_node_give_the_same_index() {
    // More rows than one scan of the indexer takes.
    const BATCHES: u64 = 18;
    let world = World::of_one(&[]);
    let (mut node, ann) = (world.start("a", &[]).await, Account::new(&world.genesis, 1));
    let api = Api::of(&node);
    api.settle(&ann.reading("other", "1")).await;
    for number in 0..BATCHES {
        let batch = batch(&ann, (0..1_000).map(|item| item * BATCHES + number));
        if number + 1 < BATCHES {
            api.post_body(&batch).await
        } else {
            api.settle(&batch).await
        };
    }
    let check = async |api: Api| {
        let stream = &get(&api, "/v1/streams").await["streams"][0];
        assert_eq!(stream["readings"], BATCHES * 1_000);
        assert_eq!(values(&api, "last=40").await, Vec::from_iter(17_960..18_000));
        stream["last"]["commit"].as_u64().unwrap()
    };
    let commit = check(api).await;
    for removes_index in [false, true] {
        node.shutdown().await;
        if removes_index {
            std::fs::remove_dir_all(world.data_dir("a").join("store/index")).unwrap();
        }
        node = world.start("a", &[]).await;
        check(Api::of(&node)).await;
    }
    let follower = world.start("b", &[&node]).await;
    let newest = ann.reading("other", "2");
    Api::of(&node).settle(&newest).await;
    Api::of(&follower).until_certified(commit).await;
    Api::of(&follower).settle(&newest).await;
    check(Api::of(&follower)).await;
}
