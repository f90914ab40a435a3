//! Bundles: each member is a reading of its own on every route.

use std::{assert_matches, collections::BTreeSet};

use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::time::timeout;
use weft_api::{BodyView, Cursor, EventFilter, EventKinds, NodeClient, NodeEvent};
use weft_core::{
    agreement::MemberEvidence,
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    epoch::{ConfigChange, PROTOCOL_BUNDLES, Trust},
    keys::HostVerifier,
    market::batch::{self, Chunk},
    time::Time,
    tx::{Bundle, BundleMember, ContentType, Data, Payload, StreamName, Transaction},
};
use weft_node::{
    Node,
    config::Readers,
    tokens::{ReaderToken, Scope, TokenStore},
};

use crate::support::{
    World,
    account::Account,
    governance::{client, proposal},
    http::{Answer, Api, Event, PATIENCE},
};

const SEED: &[u8; 16] = b"seed of the salt";
const START_MS: u64 = 1_700_000_000_000;

/// A node that requires tokens, with one certified bundle.
struct Fleet {
    world: World,
    node: Node,
    api: Api,
    gateway: Account,
    /// A token for all content.
    operator: String,
    /// A token for the streams `hall/*`.
    ann: String,
    tx: TxId,
    body: BodyId,
    commit: u64,
}

fn member(stream: &str, ms: u64, content_type: ContentType, bytes: Vec<u8>) -> BundleMember {
    let data =
        Data { stream: StreamName::parse(stream).unwrap(), content_type, bytes: bytes.into() };
    BundleMember { time: Time::from_millis(START_MS + ms), data }
}

/// Four members with five readings. Three streams begin here, two of them at the same time.
fn bundle() -> Payload {
    let text = |stream, ms, text: &str| member(stream, ms, ContentType::TEXT, text.into());
    let reading = |ms, text: &str| batch::Reading {
        time: Time::from_millis(START_MS + ms),
        content_type: ContentType::TEXT,
        bytes: text.into(),
    };
    let batch = Chunk::new(vec![reading(2, "b1"), reading(3, "b2")]).unwrap().to_bytes();
    let members = vec![
        text("hall/a", 1, "a1"),
        text("vault/x", 1, "hush"),
        member("hall/b", 2, ContentType::BATCH, batch),
        text("hall/a", 4, "a2"),
    ];
    Payload::Bundle(Bundle::new(*SEED, members).unwrap())
}

fn column(items: &Value, field: &str) -> Value {
    items.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

impl Fleet {
    async fn start() -> Self {
        let world = World::of_one(&[1]);
        let mut config = world.config("a", &[]);
        config.api.readers = Readers::Tokens;
        let node = world.start_with("a", config).await;
        let api = Api::of(&node);
        let add = |name: &str, scope| {
            let token = ReaderToken::generate(name.parse().unwrap()).unwrap();
            TokenStore::new(&world.data_dir("a")).add(&token, &scope).unwrap();
            token.as_str().to_owned()
        };
        let operator = add("operator", Scope { all: true, ..Scope::default() });
        let ann = add("ann", Scope { read: vec!["hall/*".parse().unwrap()], ..Scope::default() });
        let mut progress = api.events(&format!("kinds=certified&access_token={ann}"), None).await;
        let governor = world.governor("a");
        api.settle(&governor.reading("start", "1")).await.expect(201);
        let upgrade = proposal(ConfigChange::Protocol(PROTOCOL_BUNDLES));
        assert_eq!(api.outcome(&governor, upgrade).await, "applied");
        while api.get("/v1/commits/latest").await.json["epoch"] != 1 {
            progress.next().await.unwrap();
        }
        // The bundle registers its account, which opens more routes than a later body does.
        let gateway = Account::new(&world.genesis, 1);
        let posted = api.settle(&gateway.say(bundle())).await.expect(201);
        let commit = posted.json["commit"].as_u64().unwrap();
        api.settle(&governor.reading("end", "1")).await.expect(201);
        while progress.next().await.unwrap().data["commit"].as_u64() <= Some(commit) {}
        let body = posted.text("body").parse().unwrap();
        Self { world, node, api, gateway, operator, ann, tx: posted.id(), body, commit }
    }

    async fn get(&self, path: &str) -> Answer {
        self.api.get_with_token(path, &self.operator).await
    }

    fn client(&self, token: &str) -> NodeClient {
        client(&self.node).with_token(token)
    }

    fn ids(&self, members: &[u16]) -> Value {
        members.iter().map(|index| self.tx.member(*index).to_string()).collect()
    }

    /// The first events of the gateway after an event id.
    async fn events(&self, query: &str, token: &str, after: &str, count: usize) -> Vec<Event> {
        let issuer = self.gateway.address_text();
        let query = format!("{query}&issuer={issuer}&access_token={token}");
        self.api.events(&query, Some(after)).await.take(count).await
    }

    async fn check_queries(&self) {
        let page = self.get("/v1/readings?stream=hall/a&limit=1").await.json;
        assert_eq!(column(&page["readings"], "id"), self.ids(&[0, 3]));
        assert_eq!(column(&page["readings"], "time"), json!([START_MS + 1, START_MS + 4]));
        for (stream, members, texts, items) in
            [("hall/a", [0, 3], ["a1", "a2"], [0, 4]), ("hall/b", [2, 2], ["b1", "b2"], [2, 3])]
        {
            let page = self.get(&format!("/v1/readings?stream={stream}&final=1")).await.json;
            let found = ["id", "text", "item"].map(|field| column(&page["readings"], field));
            assert_eq!(found, [self.ids(&members), json!(texts), json!(items)]);
        }
        let csv = self.api.get_with_token("/v1/readings.csv?stream=*&long=1", &self.ann).await;
        let csv = String::from_utf8(csv.expect(200).bytes).unwrap();
        let rows = Vec::from_iter(csv.lines().skip(1));
        assert_eq!(rows.len(), 4, "{csv}");
        assert!(rows.iter().zip(["a1", "b1", "b2", "a2"]).all(|(row, text)| row.contains(text)));
        let streams = self.api.get_with_token("/v1/streams", &self.ann).await.json;
        assert_eq!(column(&streams["streams"], "readings"), json!([2, 2]));
    }

    async fn check_ids(&self) {
        let node = self.client(&self.operator);
        let tx = self.tx.member(3);
        let body = self.body.member(3);
        let by_body = node.settled(body).await.unwrap();
        assert_eq!(by_body.attachments, [tx]);
        for found in [node.transaction(tx).await.unwrap(), by_body] {
            assert_eq!((found.id, found.body, found.time), (tx, body, START_MS + 4));
            assert_matches!(found.content, BodyView::Data(data) if data.raw.stream == "hall/a");
        }
        let content = node.transaction(self.tx).await.unwrap().content;
        assert_matches!(content, BodyView::Bundle(bundle) if bundle.members.len() == 4);
        let whole = self.get(&format!("/v1/transactions/{}", self.tx)).await.json;
        assert_eq!(column(&whole["content"]["members"], "id"), self.ids(&[0, 1, 2, 3]));
        self.get(&format!("/v1/transactions/{}", self.tx.member(4))).await.expect(404);
        self.get(&format!("/v1/bodies/{}", self.body.member(4))).await.expect(404);
        let bytes = node.transaction_bytes(tx).await.unwrap();
        assert_eq!(Transaction::from_bytes(&bytes).unwrap().body.id(), self.body);
        let found = self.get(&format!("/v1/ids?prefix={tx}")).await.json;
        assert_eq!(column(&found["ids"], "id"), self.ids(&[3]));
        let evidence = self.get(&format!("/v1/proofs/reading/{body}")).await.expect(200);
        assert_eq!(MemberEvidence::from_bytes(&evidence.bytes).unwrap().opening.index(), 3);
        assert_eq!(self.get(&format!("/v1/transactions/{tx}?raw=1")).await.bytes, bytes);
        self.get(&format!("/v1/proofs/{tx}")).await.expect(200);
    }

    async fn check_proofs(&self) {
        let trust = Trust::from(&self.world.genesis);
        let tx = self.tx.member(2);
        let body = self.body.member(2);
        for id in [tx, TxId(body.0)] {
            let proof = self.client(&self.ann).inclusion_proof(id, 0).await.unwrap();
            let (proven, _) = proof.verify(&trust, &HostVerifier).unwrap();
            assert_eq!((proven.tx, proven.body), (tx, body));
        }
        let whole = self.client(&self.operator).inclusion_proof(self.tx, 0).await.unwrap();
        assert_eq!(whole.linked.proof.body.payload, bundle());
    }

    /// A stream continues after each of its events with the next one.
    async fn check_resumption(&self) {
        for query in ["kinds=attached", "kinds=readings", "kinds=readings&protocol=8"] {
            let events = self.events(query, &self.operator, "0", 4).await;
            let ids = Value::from_iter(events.iter().map(|event| event.data["id"].clone()));
            assert_eq!(ids, self.ids(&[0, 1, 2, 3]), "{query}");
            for pair in events.windows(2) {
                let next = self.events(query, &self.operator, &pair[0].id, 1).await;
                assert_eq!((&next[0].id, &next[0].data), (&pair[1].id, &pair[1].data), "{query}");
            }
        }
        let whole = self.events("kinds=committed", &self.operator, "0", 1).await;
        assert_eq!(whole[0].data["id"], self.tx.to_string());
        // A script may drop an event whose leaf it has passed.
        for (query, count, leaves) in [
            ("kinds=readings", 4, 4),
            ("kinds=readings&protocol=8", 4, 1),
            ("kinds=attached,committed", 8, 4),
        ] {
            let events = self.events(query, &self.operator, "0", count).await;
            let distinct = events.iter().filter_map(|event| event.data["leaf"].as_u64());
            assert_eq!(BTreeSet::from_iter(distinct).len(), leaves, "{query}");
        }
    }

    async fn check_secrecy(&self) {
        let assert_secret = |bytes: &[u8], place: &str| {
            let text = String::from_utf8_lossy(bytes);
            for secret in ["hush", "vault", str::from_utf8(SEED).unwrap()] {
                let hex = data_encoding::HEXLOWER.encode(secret.as_bytes());
                assert!(!text.contains(secret) && !text.contains(&hex), "{place}: {text}");
            }
        };
        let document = self.api.get("/openapi.json").await.json;
        let routes = document["paths"].as_object().unwrap().iter();
        let ids = [None, Some(0), Some(1)].map(|at| [self.tx.member(at).0, self.body.member(at).0]);
        let mut paths = BTreeSet::new();
        for (route, _) in routes.filter(|(_, item)| item["get"].is_object()) {
            let route = route.replace("{address}", &self.gateway.address_text());
            let route = route.replace("{index}", &self.commit.to_string());
            let route = route.replace("{stream}", "hall%2Fa");
            paths.extend(
                ids.as_flattened().iter().map(|id| route.replace("{id}", &TxId(*id).to_string())),
            );
        }
        for path in
            paths.iter().filter(|path| !["/v1/events", "/openapi.json"].contains(&path.as_str()))
        {
            for query in ["stream=hall/a", "stream=hall/a&last=9", "stream=*", "raw=1"] {
                let path = format!("{path}?protocol=8&{query}");
                for token in ["", &self.ann] {
                    assert_secret(&self.api.get_with_token(&path, token).await.bytes, &path);
                }
            }
        }
        for kind in ["attached", "committed", "readings"] {
            let events = self.events(&format!("kinds={kind}"), &self.ann, "0", 3).await;
            let data = Value::from_iter(events.into_iter().map(|event| event.data));
            assert_eq!(column(&data, "id"), self.ids(&[0, 2, 3]));
            assert_secret(data.to_string().as_bytes(), kind);
        }
    }

    /// With two addresses, a client drops the events that it takes for repeats.
    async fn check_live_events(&self) {
        let url = self.node.api_addr();
        let nodes = NodeClient::new(&format!("{url},{}", weft_testing::reserve_address())).unwrap();
        let filter = EventFilter {
            after: Some(Cursor::START),
            kinds: EventKinds::ALL,
            ..EventFilter::default()
        };
        let mut events = Box::pin(nodes.with_token(&self.ann).events_with_continuation(filter));
        let mut sealed = Some(self.gateway.say(bundle()));
        for body in [self.body, sealed.as_ref().unwrap().body.id()] {
            let mut attached = Vec::new();
            let mut committed = Vec::new();
            while committed.len() < 3 {
                match timeout(PATIENCE, events.next()).await.unwrap().unwrap().unwrap() {
                    (NodeEvent::Reading(one), continues) => attached.push((one.body, continues)),
                    (NodeEvent::Committed(one), _) => committed.push(one.body),
                    _ => {}
                }
            }
            let [first, second, last] = [0, 2, 3].map(|index| body.member(index));
            assert_eq!(attached, [(first, true), (second, true), (last, false)]);
            assert_eq!(committed, [first, second, last]);
            if let Some(sealed) = sealed.take() {
                self.api.post_body(&sealed).await.expect(201);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_member_is_a_reading_and_a_token_learns_no_other() {
    let fleet = Fleet::start().await;
    fleet.check_queries().await;
    fleet.check_ids().await;
    fleet.check_proofs().await;
    fleet.check_resumption().await;
    fleet.check_secrecy().await;
    fleet.check_live_events().await;
}
