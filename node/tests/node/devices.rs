//! Devices and Grants through the API: objects, history, events, proofs, grant tokens and nodes.

use std::pin::pin;

use data_encoding::BASE64URL_NOPAD;
use futures_util::TryStreamExt as _;
use serde_json::{Value, json};
use tokio::time::timeout;
use weft_api::{
    Cursor, EventFilter, EventKinds, NodeClient, devices::TokenRequest, machine_time,
    names::PublishedName,
};
use weft_core::{
    codec::Encode as _,
    device::{AccountRef, Actions, DisableReason, Receiver, Rights, Sale, Scope},
    digest::{BodyId, NodeId},
    epoch::{ConfigChange, NodePolicy},
    keys::{HostKey, HostVerifier, Scheme, Sign as _},
    object::{Object, ObjectKey},
    time::{Span, Time},
    tx::{
        DeviceClaim, DeviceOperation, DevicePurchase, DeviceUpdate, GovernanceProposal,
        GrantConfirmation, GrantIssuance, GrantUpdate, KeyRotate, Payload, Seal,
    },
    units::{Amount, Sequence},
};
use weft_net::FromNet;
use weft_node::{
    Node,
    config::Readers,
    tokens::{self, ReaderToken, TokenStore},
};

use crate::support::{
    World,
    account::Account,
    governance::{client, proposal},
    http::{Api, PATIENCE},
    peer::Peer,
};

/// A network of protocol 4 whose node requires tokens. Ann has claimed the sensor.
struct Fleet {
    world: World,
    node: Node,
    api: Api,
    /// A client with a token for all content.
    operator: NodeClient,
    governor: Account,
    ann: Account,
    bob: Account,
    sensor: Account,
}

impl Fleet {
    async fn start() -> Self {
        Self::with_protocol(4).await
    }

    async fn with_protocol(protocol: u16) -> Self {
        let world = World::of_one(&[1, 2]);
        let node = Self::start_node(&world, protocol).await;
        let token = ReaderToken::generate("operator".parse().unwrap()).unwrap();
        let all = tokens::Scope { all: true, ..tokens::Scope::default() };
        TokenStore::new(&world.data_dir("a")).add(&token, &all).unwrap();
        let (api, operator) = (Api::of(&node), client(&node).with_token(token.as_str()));
        let [ann, bob, sensor] = [1, 2, 3].map(|seed| Account::new(&world.genesis, seed));
        let (genesis, owner) = (world.genesis.id(), ann.address());
        let claim = DeviceClaim::new(&genesis, &owner, Sequence(0), sensor.address(), sensor.key());
        let claim = ann.say(Payload::DeviceClaim(Box::new(claim.unwrap())));
        assert_eq!(api.post_body(&claim).await.code(), (400, "anchor"), "before protocol 4");

        let query = format!("kinds=epochs,certified&access_token={}", token.as_str());
        let mut events = api.events(&query, None).await;
        // A node takes proposals once a commit shows the version of each validator.
        let governor = world.governor("a");
        api.settle(&governor.reading("start", "1")).await.expect(201);
        let upgrade = proposal(ConfigChange::Protocol(protocol));
        assert_eq!(api.outcome(&governor, upgrade).await, "applied");
        while events.next().await.unwrap().data["epoch"] != 1 {}
        while api.get("/v1/commits/latest").await.json["epoch"] != 1 {
            events.next().await.unwrap();
        }
        assert_eq!(api.settle(&claim).await.expect(201).json["outcome"]["code"], "applied");
        Self { world, node, api, operator, governor, ann, bob, sensor }
    }

    async fn start_node(world: &World, protocol_max: u16) -> Node {
        let mut config = world.config("a", &[]);
        config.api.readers = Readers::Tokens;
        config.machine.protocol_max = protocol_max;
        world.start_with("a", config).await
    }

    /// Posts a payload that must take effect. Returns the id of its body.
    async fn apply(&self, issuer: &Account, payload: Payload) -> BodyId {
        let sealed = issuer.say(payload);
        assert_eq!(self.api.settle(&sealed).await.json["outcome"]["code"], "applied");
        sealed.body.id()
    }

    fn update(&self, operation: DeviceOperation) -> Payload {
        let device = self.sensor.address();
        Payload::DeviceUpdate(Box::new(DeviceUpdate { device, grant: None, operation }))
    }

    /// A Grant of `to` on the streams `hall/*` of the sensor in this generation.
    fn read_grant(&self, to: &Account, generation: u32) -> Payload {
        self.scoped_grant(to, generation, "hall/*")
    }

    fn scoped_grant(&self, to: &Account, generation: u32, scope: &str) -> Payload {
        let receiver = Receiver::Account(AccountRef { address: to.address(), generation: 0 });
        let rights = Rights {
            device: Some(AccountRef { address: self.sensor.address(), generation }),
            ..Rights::new(receiver, Actions::READ, Scope::parse(scope).unwrap())
        };
        Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None }))
    }

    /// Bob buys the sensor for 500 with the body `sequence`, and gives it `key`.
    async fn sell_to_bob(&self, sequence: u64, key: &HostKey) {
        let expiry = machine_time() + Span::from_secs(3_600);
        let sale = Sale { buyer: None, price: Amount(500), expiry };
        self.apply(&self.ann, self.update(DeviceOperation::Sell(Some(sale)))).await;
        let network = self.world.genesis.network();
        let key = KeyRotate::new(network, &self.bob.address(), Sequence(sequence), key).ok();
        let purchase = DevicePurchase { device: self.sensor.address(), limit: sale.price, key };
        self.apply(&self.bob, Payload::DevicePurchase(Box::new(purchase))).await;
    }

    async fn post(&self, issuer: &Account, stream: &str, text: &str) -> Value {
        let mut sealed = issuer.reading(stream, text);
        // Readings without a device time get the ledger time.
        sealed.body.time = Time::ZERO;
        sealed.seal = Seal::new(&sealed.body, issuer.key()).unwrap();
        self.api.settle(&sealed).await.json["outcome"]["code"].clone()
    }

    async fn token(&self, reader: &Account, grant: BodyId) -> String {
        let (node, device) = (client(&self.node), self.sensor.address());
        node.grant_token(reader.address(), reader.key(), grant, device).await.unwrap().token
    }

    async fn texts(&self, token: &str) -> Vec<Value> {
        let page = self.api.get_with_token("/v1/readings?stream=hall/temp&last=9", token).await;
        let page = page.expect(200).json;
        // Clients take a count of 0 as an unknown stream.
        assert_eq!(json!([page["issuers"], page["issuer_count"]]), json!([[], 1]));
        page["readings"].as_array().unwrap().iter().map(|one| one["text"].clone()).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_shows_in_objects_history_and_events() {
    let fleet = Fleet::start().await;
    let Fleet { api, operator, ann, bob, sensor, .. } = &fleet;
    let (address, path) = (sensor.address_text(), format!("/v1/devices/{}", sensor.address_text()));
    let grant = fleet.apply(ann, fleet.read_grant(bob, 1)).await;
    fleet.apply(ann, fleet.update(DeviceOperation::Disable(DisableReason::Stolen))).await;
    assert_eq!(fleet.post(sensor, "hall/temp", "1").await, "bad_key");
    let shown = api.get(&path).await.expect(200).json;
    assert_eq!((&shown["enabled"], &shown["reason"]), (&json!(false), &json!("stolen")));
    assert!(!operator.grant(grant).await.unwrap().void);
    assert_eq!(api.outcome(bob, fleet.update(DeviceOperation::Retire)).await, "not_yours");

    let key = HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap();
    fleet.sell_to_bob(1, &key).await;
    api.get(&format!("/v1/keys/{}", key.public_key().id())).await.expect(200);
    let device = operator.device(&address).await.unwrap();
    assert_eq!((device.owner, device.generation), (bob.address(), 2));
    assert_eq!(operator.devices(&ann.address_text(), None, 9).await.unwrap().items, []);
    let owned = operator.devices(&bob.address_text(), None, 1).await.unwrap();
    assert_eq!(owned.items, [device]);
    assert_eq!(
        operator.devices(&bob.address_text(), Some(&owned.next), 1).await.unwrap().items,
        []
    );
    let all = api.get("/v1/devices?limit=1").await.expect(200);
    assert_eq!(all.json["devices"][0]["owner"], bob.address_text());
    let rest = api.get(&format!("/v1/devices?after={}", all.text("next"))).await;
    assert_eq!(rest.json, json!({ "devices": [], "next": all.text("next") }));
    let found = api.get(&format!("/v1/ids?prefix={:.9}", grant.to_string())).await;
    assert_eq!(found.json["ids"], json!([{ "kind": "grant", "id": grant.to_string() }]));
    let given = operator.grants_by(&ann.address_text(), None, 9).await.unwrap().items;
    assert_eq!(given, operator.grants_to(&bob.address_text(), None, 9).await.unwrap().items);
    assert_eq!((given.len(), given[0].decoded().id, given[0].void), (1, grant, true));

    fleet.apply(bob, fleet.update(DeviceOperation::Retire)).await;
    assert_eq!(api.get(&path).await.code(), (404, "retired"));
    let history = operator.device_history(&address, Cursor::START, 9).await.unwrap().items;
    let verbs = history.iter().map(|one| one.content.payload.summary.split(' ').next().unwrap());
    assert_eq!(Vec::from_iter(verbs), ["claim", "disable", "offer", "buy", "retire"]);
    let mut events = pin!(operator.device_events(history[0].commit).await.unwrap());
    let mut next = async || timeout(PATIENCE, events.try_next()).await.unwrap().unwrap().unwrap();
    assert_eq!(next().await.content.payload.grants, [grant]);
    for expected in &history[1..] {
        assert_eq!(&next().await, expected);
    }
    for (path, expected) in [
        (format!("/v1/devices/{}", ann.address_text()), (404, "not_found")),
        (format!("{path}/history"), (401, "unauthorized")),
        ("/v1/devices/nobody".to_owned(), (400, "parameter")),
        ("/v1/devices?after=1".to_owned(), (400, "parameter")),
        ("/v1/grants".to_owned(), (400, "parameter")),
    ] {
        assert_eq!(api.get(&path).await.code(), expected, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_token_opens_no_reading_before_the_start_of_its_grant() {
    let fleet = Fleet::start().await;
    let Fleet { ann, bob, sensor, .. } = &fleet;
    assert_eq!(fleet.post(sensor, "hall/temp", "1").await, "applied");
    let since = machine_time() + Span::from_millis(1);
    let scope = format!("since:{} hall/*", since.as_millis());
    let limited = fleet.apply(ann, fleet.scoped_grant(bob, 1, &scope)).await;
    let whole = fleet.apply(ann, fleet.read_grant(bob, 1)).await;
    assert_eq!(fleet.post(sensor, "hall/temp", "2").await, "applied");
    assert_eq!(fleet.texts(&fleet.token(bob, limited).await).await, ["2"]);
    assert_eq!(fleet.texts(&fleet.token(bob, whole).await).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_token_opens_the_streams_of_a_gateway_that_has_confirmed_the_name() {
    let fleet = Fleet::with_protocol(8).await;
    let Fleet { api, ann, bob: gateway, governor: stranger, sensor, .. } = &fleet;
    for (issuer, stream, text) in [
        (gateway, "hall/temp", "of the sensor"),
        (gateway, "yard/temp", "of another sensor"),
        (stranger, "hall/temp", "of a stranger"),
        (stranger, "hall/wind", "of a stranger"),
    ] {
        assert_eq!(fleet.post(issuer, stream, text).await, "applied");
    }
    let device = AccountRef { address: sensor.address(), generation: 1 };
    let publish = async |signer: &Account| {
        let rights = PublishedName::rights("hall", device, signer.address()).unwrap();
        let issuance = GrantIssuance::New { rights, expiry: None };
        fleet.apply(ann, Payload::GrantIssuance(Box::new(issuance))).await
    };
    let lab = Account::new(&fleet.world.genesis, 4);
    let token = fleet.token(&lab, fleet.apply(ann, fleet.scoped_grant(&lab, 1, "*")).await).await;
    let get = async |path: &str| api.get_with_token(path, &token).await;
    publish(stranger).await;
    let name = publish(gateway).await;
    let listed = get("/v1/streams").await.expect(200).json;
    assert_eq!(json!([listed["streams"], listed["next"]]), json!([[], ""]));

    fleet
        .apply(gateway, Payload::GrantConfirmation(GrantConfirmation { grants: vec![name] }))
        .await;
    assert_eq!(fleet.texts(&token).await, ["of the sensor"]);
    let listed = get("/v1/streams").await.expect(200).json;
    assert_eq!(listed["streams"].as_array().unwrap().len(), 1);
    assert_eq!(json!([listed["next"], listed["streams"][0]["readings"]]), json!(["hall/temp", 1]));
    // A client names the owner or the signer of the first page in its next request.
    let owner = format!("owner={}", ann.address_text());
    let signer = format!("issuer={}", gateway.address_text());
    for (stream, selection, count) in
        [("hall", &owner, 1), ("hall", &signer, 1), ("yard", &signer, 0)]
    {
        let page = get(&format!("/v1/readings?stream={stream}/temp&last=9&{selection}")).await;
        assert_eq!(page.expect(200).json["readings"].as_array().unwrap().len(), count);
    }
    for parameter in ["owner", "issuer"] {
        let selection = format!("{parameter}={}", stranger.address_text());
        let page = get(&format!("/v1/readings?stream=hall/temp&last=9&{selection}")).await;
        assert_eq!(page.code(), (403, "forbidden"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_feed_follows_a_name_to_its_device_and_its_next_signer() {
    let fleet = Fleet::start().await;
    let Fleet { api, ann, bob: gateway, governor: stranger, sensor, .. } = &fleet;
    let token = ReaderToken::generate("reader".parse().unwrap()).unwrap();
    let all = tokens::Scope { all: true, ..tokens::Scope::default() };
    TokenStore::new(&fleet.world.data_dir("a")).add(&token, &all).unwrap();
    let query = format!("stream=hall/temp&access_token={}", token.as_str());
    let mut running = api.events(&query, None).await;
    let device = AccountRef { address: sensor.address(), generation: 1 };
    for (signer, other, text) in [(gateway, stranger, "first"), (ann, gateway, "second")] {
        let rights = PublishedName::rights("hall", device, signer.address()).unwrap();
        let issuance = GrantIssuance::New { rights, expiry: None };
        fleet.apply(ann, Payload::GrantIssuance(Box::new(issuance))).await;
        assert_eq!(fleet.post(other, "hall/temp", "foreign").await, "applied");
        assert_eq!(fleet.post(signer, "hall/temp", text).await, "applied");
        assert_eq!(running.next().await.unwrap().data["text"], text);
    }
    let mut replayed = api.events(&query, Some("0")).await;
    assert_eq!(replayed.next().await.unwrap().data["text"], "first");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_proof_follows_a_change_on_an_idle_network() {
    let fleet = Fleet::start().await;
    let Fleet { operator, sensor, world, .. } = &fleet;
    let grant = fleet.apply(&fleet.ann, fleet.read_grant(&fleet.bob, 1)).await;
    let rights = Rights::new(Receiver::Anyone, Actions::DISABLE, Scope::default());
    let on_all = Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None }));
    let on_all = fleet.apply(&fleet.ann, on_all).await;
    let address = sensor.address_text();
    let filter = EventFilter { kinds: EventKinds::ALL, ..EventFilter::default() };
    let mut events = pin!(operator.events(filter));
    let proven = async {
        loop {
            let both = operator.grant_proof_with_device(on_all, &address);
            match tokio::try_join!(
                operator.grant_proof(grant),
                operator.device_proof(&address),
                both
            ) {
                Ok(proofs) => return proofs,
                Err(error) => assert_eq!(error.problem().unwrap().code, "not_proven"),
            }
            events.try_next().await.unwrap();
        }
    };
    let (of_grant, of_device, of_both) = timeout(PATIENCE, proven).await.unwrap();
    let device = Object::from(operator.device(&sensor.address_text()).await.unwrap());
    for (proof, grant, has_grant) in
        [(of_grant, grant, true), (of_device, grant, false), (of_both, on_all, true)]
    {
        let (committee, network) = (&world.genesis.committee, world.genesis.network());
        let state = proof.verify(committee, network, &HostVerifier).unwrap();
        assert_eq!(state.object(&ObjectKey::device(&sensor.address())), Some(&device));
        assert_eq!(state.object(&ObjectKey::grant(&grant)).is_some(), has_grant);
    }
    for (device, expected) in [(fleet.bob.address_text(), 404), ("nobody".to_owned(), 400)] {
        let refusal = operator.grant_proof_with_device(grant, &device).await.unwrap_err();
        assert_eq!(refusal.problem().unwrap().status, expected, "{device}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_token_opens_one_device_under_one_owner_while_the_grant_holds() {
    let mut fleet = Fleet::start().await;
    let lab = Account::new(&fleet.world.genesis, 4);
    assert_eq!(fleet.post(&fleet.bob, "hall/temp", "of bob").await, "applied");
    assert_eq!(fleet.post(&fleet.sensor, "hall/temp", "under ann").await, "applied");
    let grant = fleet.apply(&fleet.ann, fleet.read_grant(&lab, 1)).await;
    let token = fleet.token(&lab, grant).await;
    assert_eq!(fleet.texts(&token).await, ["under ann"]);
    for path in [
        "/v1/readings?stream=vault/x&last=1",
        "/v1/readings?stream=hall/temp&last=1&issuer=all",
        &format!("/v1/readings?stream=hall/temp&last=1&issuer={}", fleet.bob.address_text()),
        "/v1/readings?stream=hall/temp",
        "/v1/events?after=0",
        "/v1/transactions",
    ] {
        assert_eq!(
            fleet.api.get_with_token(path, &token).await.code(),
            (403, "forbidden"),
            "{path}"
        );
    }
    let forged = token.replace(&lab.address().first_key().to_string(), &"0".repeat(64));
    assert_eq!(fleet.api.get_with_token("/v1/access", &forged).await.code(), (401, "unauthorized"));

    fleet.sell_to_bob(1, fleet.sensor.key()).await;
    assert_eq!(fleet.api.get_with_token("/v1/access", &token).await.code(), (401, "unauthorized"));
    assert_eq!(fleet.post(&fleet.sensor, "hall/temp", "under bob").await, "applied");
    let grant = fleet.apply(&fleet.bob, fleet.read_grant(&lab, 2)).await;
    let token = fleet.token(&lab, grant).await;
    fleet.node.shutdown().await;
    fleet.node = Fleet::start_node(&fleet.world, 4).await;
    fleet.api = Api::of(&fleet.node);
    assert_eq!(fleet.texts(&token).await, ["under bob"]);
    let path = "/v1/readings.csv?stream=hall/temp&per=series";
    let table = fleet.api.get_with_token(path, &token).await.expect(200).bytes;
    let table = String::from_utf8_lossy(&table);
    assert!(table.lines().count() == 2 && table.contains("under bob"), "{table}");
    fleet.apply(&fleet.bob, Payload::GrantUpdate(GrantUpdate::Revoke(vec![grant]))).await;
    assert_eq!(fleet.api.get_with_token("/v1/access", &token).await.code(), (401, "unauthorized"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_request_needs_the_key_of_the_receiver_this_node_and_this_time() {
    let fleet = Fleet::start().await;
    let Fleet { api, ann, bob, sensor, .. } = &fleet;
    let grant = fleet.apply(ann, fleet.read_grant(bob, 1)).await;
    let (node, now) = (fleet.node.id(), machine_time());
    for (node, time, account, key, status) in [
        (node, now, bob, bob, 200),
        (node, now, ann, ann, 403),
        (node, now, bob, ann, 403),
        (NodeId::ZERO, now, bob, bob, 403),
        (node, now.before(Span::from_secs(600)), bob, bob, 403),
        (node, now + Span::from_secs(600), bob, bob, 403),
    ] {
        let signer = (account.address(), key.key() as _);
        let request = TokenRequest::sign((&node, time), signer, grant, sensor.address()).unwrap();
        api.post("/v1/access/tokens", request.to_bytes()).await.expect(status);
    }
    assert_eq!(api.post("/v1/access/tokens", vec![1; 9]).await.code(), (400, "malformed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_did_document_follows_owner_key_and_state() {
    let fleet = Fleet::start().await;
    let did = |of: &Account| format!("did:weft:{}:{}", fleet.world.genesis.id(), of.address_text());
    let path = format!("/v1/devices/{}/did", fleet.sensor.address_text());
    let check = async |owner: &Account, key: Option<&HostKey>| {
        let document = fleet.api.get(&path).await.expect(200).json;
        assert!(document["id"] == did(&fleet.sensor) && document["controller"] == did(owner));
        let method = &document["verificationMethod"][0];
        let bytes = key.map(|key| BASE64URL_NOPAD.encode(key.public_key().as_bytes()));
        let jwk = bytes.map(|bytes| json!({ "kty": "AKP", "alg": "ML-DSA-44", "pub": bytes }));
        assert_eq!(method["publicKeyJwk"], json!(jwk));
        assert_eq!(document["authentication"][0], method["id"]);
        for list in ["verificationMethod", "authentication", "assertionMethod"] {
            assert_eq!(document.get(list).is_some(), key.is_some(), "{list}");
        }
    };
    check(&fleet.ann, Some(fleet.sensor.key())).await;
    fleet.apply(&fleet.ann, fleet.update(DeviceOperation::Disable(DisableReason::Stolen))).await;
    check(&fleet.ann, None).await;
    let key = HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap();
    fleet.sell_to_bob(0, &key).await;
    check(&fleet.bob, Some(&key)).await;
}

/// Returns whether the node sends a message before it closes the connection.
async fn is_served(peer: &mut Peer) -> bool {
    peer.until(|event| match event {
        FromNet::Message { .. } => Some(true),
        FromNet::PeerDown { .. } => Some(false),
        _ => None,
    })
    .await
}

async fn until_served(peer: &mut Peer, expected: bool) {
    timeout(PATIENCE, async { while is_served(peer).await != expected {} }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_network_for_members_connects_a_node_while_it_is_a_member() {
    let fleet = Fleet::start().await;
    let mut peer = Peer::connect(&fleet.world.genesis, 9, &fleet.node).await;
    assert!(is_served(&mut peer).await);
    let (organisation, governor) = (&fleet.ann, &fleet.governor);
    let changes = vec![
        ConfigChange::Members(Some(organisation.address())),
        ConfigChange::Nodes(NodePolicy::Members),
    ];
    let proposal = GovernanceProposal { deadline: Time::ZERO, changes };
    fleet.apply(governor, Payload::GovernanceProposal(proposal)).await;
    until_served(&mut peer, false).await;
    assert!(!is_served(&mut peer).await, "the next connection gets nothing");

    let address = Account::new(&fleet.world.genesis, 9).address();
    let member = Receiver::Account(AccountRef { address, generation: 0 });
    let rights = Rights::new(member, Actions::MEMBER, Scope::parse("node").unwrap());
    let issuance = Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None }));
    let grant = fleet.apply(organisation, issuance).await;
    until_served(&mut peer, true).await;
    fleet.apply(organisation, Payload::GrantUpdate(GrantUpdate::Revoke(vec![grant]))).await;
    until_served(&mut peer, false).await;
}
