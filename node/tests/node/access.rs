//! Reader tokens: a token opens its streams and nothing else, until it expires or is removed.

use std::fs;

use serde_json::json;
use weft_api::{BodyView, NodeClient};
use weft_core::{
    codec::{Decode as _, Encode as _},
    pow::Search,
    tx::{CommitRef, choose_parents},
};
use weft_node::{
    Node,
    config::Readers,
    tokens::{ReaderToken, Scope, TokenStore},
};

use crate::support::{
    World,
    account::Account,
    http::{Api, PATIENCE},
};

pub(crate) async fn start(world: &World) -> (Node, Api, TokenStore) {
    let mut config = world.config("a", &[]);
    config.api.readers = Readers::Tokens;
    let node = world.start_with("a", config).await;
    let api = Api::of(&node);
    (node, api, TokenStore::new(&world.data_dir("a")))
}

pub(crate) fn hall() -> Scope {
    Scope { read: vec!["hall/*".parse().unwrap()], ..Scope::default() }
}

fn all() -> Scope {
    Scope { all: true, ..Scope::default() }
}

pub(crate) fn add(store: &TokenStore, name: &str, scope: &Scope) -> ReaderToken {
    let token = ReaderToken::generate(name.parse().unwrap()).unwrap();
    store.add(&token, scope).unwrap();
    token
}

#[tokio::test(flavor = "multi_thread")]
async fn no_route_shows_another_stream() {
    let world = World::of_one(&[1]);
    let (_node, api, store) = start(&world).await;
    let (ann, operator) = (add(&store, "ann", &hall()), add(&store, "operator", &all()));
    let account = Account::new(&world.genesis, 1);
    let first = api.post_body(&account.reading("vault/x", "hush")).await;
    let posted = api.settle(&account.reading("vault/x", "hush")).await;
    let mut events =
        api.stream_with_token("/v1/events?kinds=certified&after=0", ann.as_str()).await;
    while events.next().await.unwrap().data["commit"].as_u64() < posted.json["commit"].as_u64() {}
    let document = api.get("/openapi.json").await.json;
    let routes = document["paths"].as_object().unwrap().iter();
    for (route, item) in routes.filter(|(_, item)| item["get"].is_object()) {
        for (id, query) in [
            (posted.text("id"), "stream=vault/x"),
            (posted.text("body"), "stream=vault/x&last=1"),
            (first.text("id"), "stream=vault/x"),
            (first.text("id"), "stream=vault/x&raw=1"),
        ] {
            let path = route.replace("{id}", id).replace("{address}", &account.address_text());
            let path = path.replace("{index}", "1").replace("{stream}", "vault%2Fx") + "?" + query;
            for (token, refusal) in [("", "401"), (ann.as_str(), "403")] {
                let answer = api.get_with_token(&path, token).await;
                let (status, text) = (answer.status, String::from_utf8_lossy(&answer.bytes));
                assert!(item["get"]["responses"][status.as_str()].is_object(), "{path}: {status}");
                assert!(!text.contains("hush"), "{path}: {text}");
                assert!(status.as_str() == refusal || !text.contains("vault"), "{path}: {text}");
                assert!(id == posted.text("body") || !text.contains(posted.text("body")), "{path}");
            }
        }
    }
    for path in [
        format!("/v1/transactions/{}", posted.id()),
        format!("/v1/proofs/{}", posted.id()),
        format!("/v1/accounts/{}/history", account.address_text()),
        "/v1/readings?stream=vault/x".to_owned(),
        "/v1/readings.csv?stream=vault/x".to_owned(),
        "/v1/streams/vault/x/readings?last=1".to_owned(),
    ] {
        assert_eq!(api.get(&path).await.code(), (401, "unauthorized"));
        assert_eq!(api.get_with_token(&path, ann.as_str()).await.code(), (403, "forbidden"));
        let answer = api.get_with_token(&path, operator.as_str()).await.expect(200);
        assert!(String::from_utf8_lossy(&answer.bytes).contains("hush"), "{path}");
        assert_eq!(answer.headers["cache-control"], "no-store");
    }
    api.get_with_token("/v1/readings.csv?stream=*", ann.as_str()).await.expect(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn live_and_replayed_events_contain_the_streams_of_the_token_only() {
    let world = World::of_one(&[1]);
    let (_node, api, store) = start(&world).await;
    let ann = add(&store, "ann", &hall());
    let query = format!("kinds=attached,committed&access_token={}", ann.as_str());
    let live = api.events(&query, None).await;
    let account = Account::new(&world.genesis, 1);
    api.post_body(&account.reading("hallway", "1")).await.expect(201);
    let receiver = Account::new(&world.genesis, 2).address();
    api.settle(&account.transfer(receiver, 5_000, CommitRef::NONE)).await.expect(201);
    let own = api.settle(&account.reading("hall/temp", "2")).await;
    for mut events in [live, api.events(&query, Some("0")).await] {
        for kind in ["attached", "committed"] {
            let event = events.next().await.unwrap();
            assert_eq!((event.kind.as_str(), &event.data["id"]), (kind, &own.json["id"]));
        }
    }
    let query = format!("kinds=readings&access_token={}", ann.as_str());
    let event = api.events(&query, Some("0")).await.next().await.unwrap();
    assert_eq!(event.data["decoded"][0]["text"], "2");
    let page = api.get_with_token("/v1/readings?stream=hall/temp", ann.as_str()).await;
    assert_eq!(page.json["readings"][0]["text"], "2");
    let proof = api.get_with_token(&format!("/v1/proofs/{}", own.id()), ann.as_str()).await;
    assert!(proof.status == 200 || proof.code() == (404, "not_final"), "{proof:?}");
    let list = api.get_with_token("/v1/streams?limit=1", ann.as_str()).await.json;
    assert_eq!((&list["streams"][0]["name"], &list["more"]), (&json!("hall/temp"), &json!(false)));
    let access = api.get_with_token("/v1/access", ann.as_str()).await.json;
    let expected = json!({ "readers": "tokens", "name": "ann", "read": ["hall/*"], "all": false });
    assert_eq!(access, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_end_after_expiry_removal_replacement_or_damage() {
    let world = World::new();
    let (_node, api, store) = start(&world).await;
    let tokens = ["a", "b", "c", "d", "e"].map(|name| add(&store, name, &all()));
    let [expired, removed, replaced, damaged, kept] = &tokens;
    let mut open = api.stream_with_token("/v1/events", kept.as_str()).await;
    let mut streams = Vec::new();
    for token in [expired, removed, replaced, damaged] {
        streams.push(api.stream_with_token("/v1/events", token.as_str()).await);
    }
    let mut dag = api.stream_with_token("/v1/dag", removed.as_str()).await;
    for token in [expired, removed, replaced] {
        assert!(store.remove(token.name()).unwrap());
    }
    store.add(expired, &Scope { until: Some(1), ..all() }).unwrap();
    add(&store, "c", &all());
    fs::write(store.file(damaged.name()), "sha256 =").unwrap();
    for mut stream in streams {
        assert!(stream.next().await.is_none());
    }
    let drained = async { while dag.next().await.is_some() {} };
    tokio::time::timeout(PATIENCE, drained).await.unwrap();
    for (token, cause) in [(expired, "expired"), (removed, "unknown"), (replaced, "unknown")] {
        let answer = api.get_with_token("/v1/access", token.as_str()).await.expect(401);
        assert!(answer.text("detail").contains(cause), "{answer:?}");
        assert!(answer.headers.contains_key("www-authenticate"));
    }
    let answer = api.get_with_token("/v1/access", damaged.as_str()).await;
    assert_eq!(answer.code(), (503, "token_file"));
    api.post_body(&Account::new(&world.genesis, 1).reading("s", "1")).await.expect(201);
    assert_eq!(open.next().await.unwrap().data["text"], "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poster_without_a_valid_token_learns_outcomes_and_no_content() {
    let world = World::of_one(&[1]);
    let (node, api, _) = start(&world).await;
    let client = NodeClient::new(&node.api_addr().to_string()).unwrap().with_token("no\ntoken");
    assert_eq!(client.access().await.unwrap_err().problem().unwrap().status, 401);
    let account = Account::new(&world.genesis, 1);
    let posted = client.submit_body(&account.reading("s", "1")).await.unwrap();
    let body = client.settled(posted.body).await.unwrap();
    for known in [body, client.transaction(posted.id).await.unwrap()] {
        assert!(known.fate.is_settled());
        assert_eq!((known.content, known.issuer.as_str(), known.time), (BodyView::Withheld, "", 0));
    }
    let commit = client.commit(None).await.unwrap();
    assert!(commit.beacon().is_some() && commit.leaves.is_empty());
    assert!(client.with_token(node.reader_token()).access().await.unwrap().all);
    api.get("/").await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_withheld_body_that_needs_another_attachment_gets_404() {
    let world = World::of_one(&[1]);
    let (node, api, _) = start(&world).await;
    let client = NodeClient::new(&node.api_addr().to_string()).unwrap();
    let account = Account::new(&world.genesis, 1);
    let first = api.settle(&account.reading("s", "1")).await.id();
    let sealed = account.reading("s", "2");
    let mut tx = account.attach(sealed.clone(), choose_parents(&[first], [1, 2]));
    let mut anchor = client.tips().await.unwrap().anchor.to_bytes();
    anchor[31] ^= 1;
    tx.attachment.anchor = CommitRef::from_bytes(&anchor).unwrap();
    let prefix = tx.attachment.work_prefix(&tx.body_id());
    tx.attachment.nonce = Search::new(&prefix, 8, 0).step(u32::MAX).unwrap();
    api.post_transaction(&tx).await.expect(201);
    assert!(client.settled(tx.body_id()).await.unwrap().fate.needs_attachment());
    let path = format!("/v1/transactions/{}", tx.id());
    assert_eq!(api.get_bytes(&path).await.code(), (404, "not_found"));
    assert_eq!(api.settle(&sealed).await.json["outcome"]["code"], "applied");
}
