//! A stream name selects the same readings by time, by cursor and in events.

use serde_json::Value;

use crate::{
    support::{World, account::Account, http::Api},
    time_queries::get,
};

/// The texts that `query` selects in the stream `hall/temp`. Fails unless all routes agree.
async fn texts(api: &Api, query: &str) -> Vec<String> {
    let query = format!("stream=hall/temp&{query}");
    let text = |it: &Value| it["text"].as_str().unwrap().to_owned();
    let mut lists = Vec::new();
    for order in ["final=1", "after=0"] {
        let page = get(api, &format!("/v1/readings?{query}&{order}")).await;
        lists.push(Vec::from_iter(page["readings"].as_array().unwrap().iter().map(text)));
    }
    let count = lists[0].len();
    let attached = api.events(&format!("{query}&after=0"), None).await.take(count).await;
    lists.push(attached.iter().map(|event| text(&event.data)).collect());
    let mut applied = api.events(&format!("{query}&after=0&kinds=readings"), None).await;
    lists.push(applied.take(count).await.iter().map(|it| text(&it.data["decoded"][0])).collect());
    lists.iter_mut().for_each(|list| list.sort());
    lists.dedup();
    assert_eq!(lists.len(), 1, "{query}: {lists:?}");
    lists.remove(0)
}

/// Waits until queries by time have the reading.
async fn post(api: &Api, account: &Account, text: &str) {
    let posted = api.settle(&account.reading("hall/temp", text)).await.expect(201);
    api.until_certified(posted.json["commit"].as_u64().unwrap() + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_account_feeds_no_reader_of_the_first() {
    let world = World::of_one(&[1, 2]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let [ann, eve] = [1, 2].map(|seed| Account::new(&world.genesis, seed));
    post(&api, &ann, "1").await;
    assert_eq!(texts(&api, "").await, ["1"]);
    let mut running = api.events("stream=hall/temp", None).await;
    post(&api, &eve, "2").await;
    post(&api, &ann, "3").await;
    assert_eq!(running.next().await.unwrap().data["text"], "3");

    for route in ["/v1/readings", "/v1/events"] {
        let refused = api.get(&format!("{route}?stream=hall/temp&after=0")).await;
        assert_eq!(refused.code(), (409, "ambiguous"), "{route}");
    }
    assert_eq!(texts(&api, "issuer=all").await, ["1", "2", "3"]);
    assert_eq!(texts(&api, &format!("caller={}", eve.address_text())).await, ["2"]);
    node.set_site_owner(ann.address());
    assert_eq!(texts(&api, "").await, ["1", "3"]);
}
