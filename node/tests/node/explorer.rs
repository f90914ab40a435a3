//! Data of the explorer: its page, the DAG stream, throughput, and proofs checked by the browser's
//! verifier.

use serde_json::Value;
use weft_core::{digest::TxId, tx::CommitRef};

use super::support::{
    World,
    account::Account,
    http::{Api, Events},
};

#[tokio::test(flavor = "multi_thread")]
async fn the_page_has_a_strict_policy_and_is_cached() {
    let world = World::new();
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let page = api.get("/").await.expect(200);
    assert_eq!(page.headers["content-type"], "text/html; charset=utf-8");
    let policy = page.headers["content-security-policy"].to_str().unwrap();
    assert!(policy.starts_with("default-src 'none'; script-src 'self' 'wasm-unsafe-eval';"));
    assert!(!policy.contains("unsafe-inline") && !policy.contains('*'));
    let wasm = api.get("/explorer/verifier.wasm").await.expect(200);
    assert_eq!(wasm.headers["content-type"], "application/wasm");
    let tag = wasm.headers["etag"].to_str().unwrap();
    let again = api.get_if_none_match("/explorer/verifier.wasm", tag).await.expect(304);
    assert!(again.bytes.is_empty());
    assert_eq!(api.get("/explorer/gone.js").await.code(), (404, "not_found"));
    assert_eq!(api.send("POST", "/").await.code(), (405, "method"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dag_stream_shows_attached_approved_and_ordered_transactions() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    assert_eq!(api.get("/v1/dag?rate=0").await.code(), (400, "parameter"));
    assert_eq!(api.get("/v1/dag?rate=201").await.code(), (400, "parameter"));
    let mut events = api.stream("/v1/dag?rate=200").await;
    // The first event arrives once the subscription is complete.
    assert_eq!(events.next().await.unwrap().kind, "beat");
    let mut beats = Beats::of(events);
    let account = Account::new(&world.genesis, 1);
    let first = api.post_body(&account.reading("hall", "1")).await.expect(201);
    let vertex = beats.find("vertices", |vertex| vertex["id"] == first.text("id")).await;
    assert_eq!((&vertex["kind"], &vertex["stream"]), (&"data".into(), &"hall".into()));
    assert_eq!(vertex["issuer"], account.address_text());
    let second = account.attach(account.reading("hall", "2"), [first.id(), TxId::ZERO]);
    api.post_transaction(&second).await.expect(201);
    let child = beats.find("vertices", |child| child["id"] == second.id().to_string()).await;
    assert_eq!(child["parents"], serde_json::json!([vertex["number"]]));
    let third = account.transfer(account.address(), 5, CommitRef::NONE);
    api.settle(&third).await.expect(201);
    let poor = account.transfer(account.address(), u64::MAX, CommitRef::NONE);
    let poor = api.settle(&poor).await.expect(201);
    let poor = beats.find("vertices", |vertex| vertex["id"] == poor.text("id")).await;
    assert_eq!(poor["kind"], "transfer");
    let settled = beats.find("settled", |done| done["number"] == poor["number"]).await;
    assert_eq!(settled["outcome"], "insufficient");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_beat_has_exact_totals_tips_and_checkpoints() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let mut beats = api.stream("/v1/dag?rate=1").await;
    beats.next().await.unwrap();
    let account = Account::new(&world.genesis, 1);
    let mut last = Value::Null;
    for number in 0..8 {
        let done = api.settle(&account.reading("hall", &number.to_string())).await.expect(201);
        last = done.json["commit"].clone();
    }
    let (mut attached, mut ordered, mut shown, mut commits) = (0, 0, 0, Vec::new());
    while ordered < 8 {
        let beat = beats.next().await.unwrap().data;
        attached += beat["attached"].as_u64().unwrap();
        ordered += beat["ordered"].as_u64().unwrap();
        shown += beat["vertices"].as_array().unwrap().len();
        let checkpoints = beat["checkpoints"].as_array().unwrap().iter();
        commits.extend(checkpoints.map(|checkpoint| checkpoint["commit"].clone()));
    }
    assert_eq!((attached, ordered), (8, 8));
    assert!((1..8).contains(&shown), "a sample: {shown}");
    assert!(commits.contains(&last), "{last} is among {commits:?}");
    let pace = &api.get("/v1/status").await.json["pace"];
    assert_eq!(pace["final_count"], 8);
    assert!(pace["final_p50_ms"].as_u64().unwrap() <= pace["final_p99_ms"].as_u64().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dag_stream_starts_with_the_requested_stored_transactions() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    assert_eq!(api.get("/v1/dag?recent=201").await.code(), (400, "parameter"));
    let account = Account::new(&world.genesis, 1);
    api.settle(&account.reading("hall", "1")).await.expect(201);
    let second = api.settle(&account.reading("hall", "2")).await.expect(201);
    let poor = account.transfer(account.address(), u64::MAX, CommitRef::NONE);
    let poor = api.settle(&poor).await.expect(201);
    // The feed can publish a transaction after its submission has returned.
    api.stream("/v1/events?kinds=committed&after=0").await.take(3).await;
    let present = api.stream("/v1/dag").await.next().await.unwrap().data;
    assert!(column(&present["vertices"], "id").is_empty());

    let mut beats = api.stream("/v1/dag?recent=2").await;
    let first = beats.next().await.unwrap().data;
    assert_eq!(column(&first["vertices"], "id"), [second.text("id"), poor.text("id")]);
    assert_eq!(column(&first["settled"], "outcome")[..2], ["applied", "insufficient"]);
    let commits = [second.json["commit"].clone(), poor.json["commit"].clone()];
    assert_eq!(column(&first["checkpoints"], "commit")[..2], commits);
    assert_eq!(first["attached"], 0);
    let third = api.post_body(&account.reading("hall", "3")).await.expect(201);
    let next = Beats::of(beats).find("vertices", |_| true).await;
    assert_eq!(next["id"], third.text("id"), "no stored transaction is repeated");
    assert!(next["parents"].as_array().unwrap().contains(&first["vertices"][1]["number"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_history_counts_transactions_from_before_the_first_request() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let mut commits = api.stream("/v1/events?kinds=committed").await;
    let account = Account::new(&world.genesis, 1);
    for text in ["1", "2", "3"] {
        api.settle(&account.reading("hall", text)).await.expect(201);
    }
    commits.take(3).await;
    let samples = &api.get("/v1/status/history").await.expect(200).json["samples"];
    let sum = |field| column(samples, field).iter().filter_map(Value::as_u64).sum::<u64>();
    assert_eq!((sum("attached"), sum("ordered")), (3, 3));
    assert!(column(samples, "final_p99_ms").iter().any(Value::is_u64), "{samples}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_can_check_a_proof_with_the_served_verifier() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    let genesis = api.get("/v1/genesis").await.expect(200);
    let status = api.get("/v1/status").await;
    let account = Account::new(&world.genesis, 1);
    let reading = account.reading("hall/temp", "21.4");
    let done = api.settle(&reading).await.expect(201);
    api.until_certified(done.json["commit"].as_u64().unwrap()).await;
    let proof = api.get(&format!("/v1/proofs/{}", done.text("id"))).await.expect(200);
    let judge = |genesis: &[u8], proof: &[u8]| -> Value {
        serde_json::from_str(&weft_verifier::check_proof(genesis, proof)).unwrap()
    };
    let verdict = judge(&genesis.bytes, &proof.bytes);
    let proven = &verdict["proven"];
    assert_eq!(proven["id"], done.text("id"), "{verdict}");
    assert_eq!(proven["genesis"], status.text("genesis"), "the id is the digest of the bytes");
    assert_eq!(
        (&proven["said"]["stream"], &proven["said"]["text"]),
        (&"hall/temp".into(), &"21.4".into())
    );
    assert_eq!(
        (&proven["signed"], &proven["votes"]),
        (&true.into(), &serde_json::json!([1, 1, 1]))
    );
    let mut changed = proof.bytes.clone();
    for at in (0..changed.len()).step_by(61) {
        changed[at] ^= 1;
        assert!(judge(&genesis.bytes, &changed)["refused"].is_string(), "byte {at}");
        changed[at] ^= 1;
    }
    let other = World::of_one(&[2]).genesis;
    let other = weft_core::codec::Encode::to_bytes(&other);
    assert!(judge(&other, &proof.bytes)["refused"].is_string(), "of another network");
}

/// One field of each item of `list`.
fn column(list: &Value, field: &str) -> Vec<Value> {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

/// The events of the DAG stream. They are kept, because one event can have several awaited items.
struct Beats {
    events: Events,
    received: Vec<Value>,
}

impl Beats {
    const fn of(events: Events) -> Self {
        Self { events, received: Vec::new() }
    }

    /// The first matching item of `list`.
    async fn find(&mut self, list: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        loop {
            let mut items = self.received.iter().flat_map(|beat| beat[list].as_array().unwrap());
            if let Some(found) = items.find(|item| wanted(item)) {
                return found.clone();
            }
            self.received.push(self.events.next().await.expect("beats go on").data);
        }
    }
}
