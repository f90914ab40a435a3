//! Agreements through the API: objects, steps, events, proofs, access and the compute budget.
//!
//! The module takes its answer from its input (`core/tests/data/scripted.wat`).

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, future::join_all};
use serde_json::json;
use tokio::time::timeout;
use wast::{Wat, parser};
use weft_api::{
    NodeClient,
    agreements::{StepCursor, StepEvent},
    attach_on_all_cores, machine_time,
};
use weft_core::{
    agreement::{Answer, CODE_BYTES_MAX, Effect, Level, Party, Pledge, Source, Spec, Step},
    codec::Encode as _,
    device::Actions,
    digest::{BodyId, ModuleId, TxId},
    epoch::{ConfigChange, PROTOCOL_AGREEMENTS},
    keys::HostVerifier,
    time::{Span, Time},
    tx::{
        AgreementCall, AgreementProposal, AgreementSettlement, CallInput, ContentType, Data,
        DeviceClaim, ModulePublication, Payload, StreamName,
    },
    units::{Amount, Sequence},
};
use weft_device::AttachPoint;
use weft_node::{
    Node,
    config::Readers,
    tokens::{ReaderToken, Scope, TokenStore},
};

use crate::support::{
    World,
    account::Account,
    governance::{client, proposal},
    http::{Api, PATIENCE},
};

mod pruned_steps;

/// A network of protocol 6 whose node requires tokens. Ann owns the goods, and Bob has the sensor.
struct Trade {
    world: World,
    node: Node,
    api: Api,
    /// A token for all content, and its client.
    token: String,
    operator: NodeClient,
    ann: Account,
    bob: Account,
    goods: Account,
    module: ModuleId,
}

impl Trade {
    async fn start() -> Self {
        let world = World::of_one(&[1, 2]);
        let mut config = world.config("a", &[]);
        (config.api.readers, config.machine.protocol_max) = (Readers::Tokens, PROTOCOL_AGREEMENTS);
        // At the default rate, the queue keeps bodies within the compute budget.
        config.machine.take_bytes_per_s = 1 << 40;
        let node = world.start_with("a", config).await;
        let token = add_token(&world, "operator", &Scope { all: true, ..Scope::default() });
        let (api, operator) = (Api::of(&node), client(&node).with_token(&token));
        let query = format!("kinds=epochs,certified&access_token={token}");
        let mut events = api.events(&query, None).await;
        let (governor, upgrade) =
            (world.governor("a"), ConfigChange::Protocol(PROTOCOL_AGREEMENTS));
        api.settle(&governor.reading("start", "1")).await.expect(201);
        assert_eq!(api.outcome(&governor, proposal(upgrade)).await, "applied");
        while api.get("/v1/commits/latest").await.json["epoch"] != 1 {
            events.next().await.unwrap();
        }
        let [ann, bob, goods] = [1, 2, 3].map(|seed| Account::new(&world.genesis, seed));
        let (genesis, owner) = (world.genesis.id(), ann.address());
        let claim = DeviceClaim::new(&genesis, &owner, Sequence(0), goods.address(), goods.key());
        let text = include_str!("../../../core/tests/data/scripted.wat");
        let text = parser::ParseBuffer::new(text).unwrap();
        let code = parser::parse::<Wat<'_>>(&text).unwrap().encode().unwrap();
        let module = ModuleId::of(&code);
        let trade = Self { world, node, api, token, operator, ann, bob, goods, module };
        trade.apply(&trade.ann, Payload::DeviceClaim(Box::new(claim.unwrap()))).await;
        trade.apply(&trade.bob, publication(code)).await;
        trade
    }

    async fn apply(&self, issuer: &Account, payload: Payload) -> BodyId {
        let sealed = issuer.say(payload);
        assert_eq!(self.api.settle(&sealed).await.json["outcome"]["code"], "applied");
        sealed.body.id()
    }

    /// Ann deposits 500 and pledges the goods. The agreement starts at once, with step 2.
    async fn propose(&self) -> BodyId {
        let party = |account: &Account, must_accept, deposit| Party {
            address: account.address(),
            must_accept,
            deposit: Amount(deposit),
        };
        let spec = Spec {
            module: self.module,
            parties: vec![party(&self.ann, true, 500), party(&self.bob, false, 0)],
            devices: vec![Pledge { device: self.goods.address(), party: 0 }],
            sources: vec![Source { account: self.bob.address(), stream: stream() }],
            arbiters: Vec::new(),
            arbiters_required: 0,
            terms: proceed(None, &[], Vec::new()),
            state_limit: 64,
            timers: 1,
            deadline: in_an_hour(),
            end: in_an_hour() + Span::from_secs(1),
        };
        let proposal = AgreementProposal { fuel: 10_000, spec };
        self.apply(&self.ann, Payload::AgreementProposal(Box::new(proposal))).await
    }

    /// Bob reports a reading that is the answer of the module.
    async fn report(&self, agreement: BodyId, bytes: Bytes) -> BodyId {
        let input =
            CallInput::Reading(Data { stream: stream(), content_type: ContentType::RAW, bytes });
        let call = AgreementCall { agreement, fuel: 10_000, input };
        self.apply(&self.bob, Payload::AgreementCall(Box::new(call))).await
    }

    async fn get(&self, path: &str) -> serde_json::Value {
        self.api.get_with_token(path, &self.token).await.expect(200).json
    }

    /// The first `count` events with a step after `after`.
    async fn step_events(
        &self,
        account: &Account,
        after: StepCursor,
        count: usize,
    ) -> Vec<StepEvent> {
        let address = account.address_text();
        let events = self.operator.agreement_events(Some(&address), after).await.unwrap();
        let steps = events.try_filter(|event| std::future::ready(event.step.is_some()));
        timeout(PATIENCE, steps.take(count).try_collect()).await.unwrap().unwrap()
    }
}

fn add_token(world: &World, name: &str, scope: &Scope) -> String {
    let token = ReaderToken::generate(name.parse().unwrap()).unwrap();
    TokenStore::new(&world.data_dir("a")).add(&token, scope).unwrap();
    token.as_str().to_owned()
}

fn stream() -> StreamName {
    StreamName::parse("box/temp").unwrap()
}

fn in_an_hour() -> Time {
    machine_time() + Span::from_secs(3_600)
}

fn publication(code: Vec<u8>) -> Payload {
    let module = ModulePublication { expiry: in_an_hour(), code: code.into() };
    Payload::ModulePublication(Box::new(module))
}

fn proceed(timer: Option<Time>, state: &[u8], effects: Vec<Effect>) -> Bytes {
    Answer::Proceed { timer, state: Bytes::copy_from_slice(state), effects }.to_bytes().into()
}

fn settlement(agreement: BodyId, effects: Vec<Effect>) -> Payload {
    Payload::AgreementSettlement(Box::new(AgreementSettlement { agreement, effects }))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agreement_shows_in_objects_steps_events_and_proofs() {
    let trade = Trade::start().await;
    let Trade { operator, ann, bob, goods, world, .. } = &trade;
    let id = trade.propose().await;
    let path = format!("/v1/agreements/{id}");
    assert_eq!(
        trade.get(&format!("/v1/devices/{}", goods.address_text())).await["lock"],
        id.to_string()
    );
    assert_eq!(
        trade.get(&format!("/v1/bodies/{id}")).await["content"]["kind"],
        "agreement_proposal"
    );
    assert_eq!(operator.module(&trade.module).await.unwrap().unwrap().holder, ann.address());

    let warning = Effect::Notify { level: Level::Warning, text: "warm".to_owned() };
    let (polled, reading) = tokio::join!(
        operator.final_steps(&id, 3, Some(PATIENCE)),
        trade.report(id, proceed(None, &[], vec![warning])),
    );
    let polled = &polled.unwrap()[0].json;
    assert_eq!(
        (&polled["action"], &polled["body"]),
        (&json!("readings"), &json!(reading.to_string()))
    );
    assert_eq!(
        polled["effects"],
        json!([{ "kind": "notify", "level": "warning", "text": "warm" }])
    );
    let listed = &trade.get("/v1/readings?stream=box/temp").await["readings"][0];
    assert_eq!((&listed["kind"], &listed["agreement"]), (&json!("data"), &json!(id.to_string())));

    let evidence = operator.reading_evidence(&TxId(reading.0)).await.unwrap();
    let call =
        AgreementCall { agreement: id, fuel: 10_000, input: CallInput::Evidence(evidence.into()) };
    trade.apply(ann, Payload::AgreementCall(Box::new(call))).await;
    let no_reading = operator.reading_evidence(&TxId(id.0)).await.unwrap_err();
    assert_eq!(no_reading.problem().unwrap().code, "no_reading");
    let payment = || settlement(id, vec![Effect::Pay { from: 0, to: 1, amount: Amount(200) }]);
    trade.apply(ann, payment()).await;
    trade.apply(bob, payment()).await;

    let proof = operator.agreement_proof(&id).await.unwrap();
    let proven = proof.verify(&world.genesis.committee, world.genesis.network(), &HostVerifier);
    assert_eq!(
        operator.agreements_of(&bob.address()).await.unwrap(),
        [proven.unwrap().agreement.clone()]
    );
    let shown = trade.get(&path).await;
    assert_eq!([&shown["status"], &shown["result"]], [&json!("ended"), &json!(65_534)]);
    let page = trade.get(&format!("{path}/steps?from=1&limit=2")).await;
    assert_eq!(
        [&page["steps"][1]["action"], &page["next"], &page["ended"]],
        [&json!("start"), &json!(3), &json!(false)]
    );
    assert_eq!(trade.get(&format!("{path}/steps?from=6")).await["ended"], true);
    assert_eq!(operator.agreement_steps(&id, 7, Some(Duration::MAX)).await.unwrap(), []);

    check_events(&trade, &proof.steps).await;

    assert_eq!(operator.agreement(&reading).await.unwrap(), None);
    assert_eq!(operator.module(&ModuleId(id.0)).await.unwrap(), None);
    for (path, expected) in [
        (format!("/v1/agreements/{reading}/steps"), (404, "not_found")),
        (format!("{path}/steps?from=-1"), (400, "parameter")),
        ("/v1/events?kinds=agreements,committed".to_owned(), (400, "parameter")),
    ] {
        assert_eq!(trade.api.get_with_token(&path, &trade.token).await.code(), expected, "{path}");
    }
}

async fn check_events(trade: &Trade, proven: &[Step]) {
    let Trade { operator, goods, world, .. } = trade;
    let events = trade.step_events(goods, StepCursor::START, 7).await;
    let steps = Vec::from_iter(events.iter().map(|event| event.step.clone().unwrap()));
    assert_eq!(Vec::from_iter(steps.iter().map(|one| one.step.clone())), proven);
    assert_eq!(steps.iter().position(|one| one.ends), Some(6));
    // Steps 0 to 2 share a commit.
    assert_eq!(trade.step_events(goods, events[0].cursor, 6).await, events[1..]);
    let mut others = pin!(
        operator
            .agreement_events(Some(&world.governor("a").address_text()), StepCursor::START)
            .await
            .unwrap()
    );
    let first = others.try_next().await.unwrap().unwrap();
    assert!(first.step.is_none() && first.cursor >= events[6].cursor, "{first:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_token_for_all_content_opens_agreements() {
    let trade = Trade::start().await;
    let id = trade.propose().await;
    let reading = trade.report(id, proceed(None, &[], Vec::new())).await;
    let scope = Scope { read: vec!["other/*".parse().unwrap()], ..Scope::default() };
    let token = add_token(&trade.world, "other", &scope);
    let listed = trade.get("/v1/agreements").await;
    let listed = listed["agreements"].as_array().unwrap().iter().map(|one| one["id"].clone());
    assert_eq!(Vec::from_iter(listed), [id.to_string()], "once for all its accounts");
    let search = format!("/v1/ids?prefix={:.11}", id.to_string().to_uppercase());
    let found = json!([{ "kind": "agreement", "id": id.to_string() }]);
    assert_eq!(trade.get(&search).await["ids"], found);
    assert_eq!(trade.api.get_with_token(&search, &token).await.json["ids"], json!([]));
    for path in [
        format!("/v1/agreements/{id}"),
        "/v1/agreements".to_owned(),
        format!("/v1/agreements/{id}/steps"),
        format!("/v1/accounts/{}/agreements", trade.ann.address_text()),
        format!("/v1/proofs/objects/agreement/{id}"),
        format!("/v1/proofs/reading/{reading}"),
        "/v1/events?kinds=agreements".to_owned(),
    ] {
        assert_eq!(trade.api.get(&path).await.code(), (401, "unauthorized"), "{path}");
        assert_eq!(
            trade.api.get_with_token(&path, &token).await.code(),
            (403, "forbidden"),
            "{path}"
        );
    }
    let body = trade.api.get_with_token(&format!("/v1/bodies/{reading}"), &token).await;
    assert_eq!(body.json["content"], json!({ "kind": "withheld" }));
}

#[tokio::test(flavor = "multi_thread")]
async fn device_events_show_the_effects_of_readings_timers_and_settlements() {
    let trade = Trade::start().await;
    let id = trade.propose().await;
    let commit = trade.operator.commit(None).await.unwrap().index;
    let mut events = pin!(trade.operator.device_events(commit).await.unwrap());
    let mut next = async || timeout(PATIENCE, events.try_next()).await.unwrap().unwrap().unwrap();
    let grant = Effect::Grant { device: 0, to: 1, actions: Actions::READ, expiry: in_an_hour() };
    let at_timer = proceed(None, &[], vec![Effect::Transfer { device: 0, to: 1 }]);
    trade.report(id, proceed(Some(Time::from_millis(1)), &at_timer, vec![grant])).await;
    let (granted, transferred) = (next().await, next().await);
    let goods = trade.goods.address_text();
    assert_eq!(trade.operator.device(&goods).await.unwrap().owner, trade.bob.address());

    // Bob's acceptance makes the first vote one without an effect.
    let call = AgreementCall { agreement: id, fuel: 0, input: CallInput::Acceptance };
    trade.apply(&trade.bob, Payload::AgreementCall(Box::new(call))).await;
    let back = || settlement(id, vec![Effect::Transfer { device: 0, to: 0 }]);
    trade.apply(&trade.ann, back()).await;
    let vote = trade.apply(&trade.bob, back()).await;
    let returned = next().await;
    let (ann, bob) = (trade.ann.address_text(), trade.bob.address_text());
    for (event, expected) in [
        (&granted, format!("grant read on device {goods} to {bob} by agreement {id}")),
        (&transferred, format!("transfer device {goods} to {bob} by agreement {id}")),
        (&returned, format!("transfer device {goods} to {ann} by agreement {id}")),
    ] {
        assert_eq!(
            (&event.content.payload.summary, event.content.payload.device.as_ref()),
            (&expected, Some(&goods))
        );
    }
    assert_eq!(
        [transferred.id, returned.id],
        [TxId::ZERO, trade.operator.body(vote).await.unwrap().id]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_node_attaches_a_body_again_that_lacked_compute_budget() {
    let Trade { api, token, operator, bob, .. } = &Trade::start().await;
    // A full budget admits 34 of these at once. A slow machine can spread a burst over commits.
    for _ in 0..10 {
        let burst = Vec::from_iter((0..50).map(|_| bob.say(publication(vec![0; CODE_BYTES_MAX]))));
        // The budget recovers faster than the node finds the proof of work for such a body.
        let tips = operator.tips().await.unwrap();
        let (parents, anchor, work_bits) =
            ([TxId::ZERO, tips.tips[0]], tips.anchor, tips.work_bits);
        let point = AttachPoint { parents, anchor, work_bits };
        let attached = burst.iter().map(|sealed| attach_on_all_cores(sealed.clone(), point));
        let bytes = attached.flat_map(|tx| tx.to_bytes()).collect();
        assert!(operator.submit_transactions(bytes).await.unwrap().refused.is_none());
        let settled = join_all(burst.iter().map(|sealed| operator.settled(sealed.body.id()))).await;
        let settled = Vec::from_iter(settled.into_iter().map(Result::unwrap));
        for known in &settled {
            assert_eq!(known.fate.outcome.as_ref().unwrap().code, "no_module");
        }
        if let Some(again) = settled.iter().find(|known| known.attachments.len() > 1) {
            let path = format!("/v1/transactions/{}?access_token={token}", again.attachments[0]);
            let first = api.get(&path).await.expect(200).json;
            return assert_eq!(first["outcome"]["code"], "compute_limit", "{first}");
        }
    }
    panic!("no burst used up the compute budget");
}
