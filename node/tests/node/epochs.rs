//! Epoch changes: parameters, committee and protocol, as clients and verifiers see them.

use std::{assert_matches, sync::Arc};

use serde_json::{Value, json};
use tokio::time::timeout;
use weft_api::{Attach, NewReading, Poster};
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    epoch::{ConfigChange, Trust, TrustFileError},
    keys::{HostVerifier, Scheme},
    params::Params,
    proof::Proof,
    tx::{Attachment, GovernanceApproval, Payload},
    units::Round,
};
use weft_keys::Seed;
use weft_node::{Node, StopCause};
use weft_trade::ledger::{HttpLedger, Ledger as _};

use crate::support::{
    World,
    account::Account,
    governance::{client, node_key, proposal},
    http::{Api, PATIENCE},
};

fn approval(proposal: BodyId) -> Payload {
    Payload::GovernanceApproval(GovernanceApproval { proposal })
}

async fn poster(node: &Node, seed: Seed) -> Poster {
    Poster::open(client(node), Arc::new(seed.key().unwrap()), Attach::Here).await.unwrap()
}

fn browser_verdict(trusted: &[u8], proof: &[u8]) -> Value {
    serde_json::from_str(&weft_verifier::check_proof(trusted, proof)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_epoch_of_the_anchor_selects_work_and_schemes() {
    let world = World::of(&["a"]);
    let node = world.start("a", &[]).await;
    let (api, device) = (Api::of(&node), Account::new(&world.genesis, 1));
    let running = poster(&node, World::seed("poster")).await;
    running.post(NewReading::text("hall/temp", "1")).await.unwrap();
    api.certify(&device).await;
    let mut released = api.events("kinds=committed,certified", None).await;
    let params = Params { work_bits: 16, schemes: vec![Scheme::MlDsa44], ..Params::dev() };
    let change = proposal(ConfigChange::Params(params));
    assert_eq!(api.outcome(&world.governor("a"), change).await, "applied");
    api.until_epoch(1).await;
    api.certify(&device).await;

    let tips = client(&node).tips().await.unwrap();
    assert_eq!((tips.work_bits, tips.schemes), (16, vec![Scheme::MlDsa44]));
    running.post(NewReading::text("hall/temp", "2")).await.unwrap();
    let last = api.certify(&device).await.to_string();
    let old = device.attach(device.reading("hall/temp", "3"), [TxId::ZERO; 2]);
    api.post_transaction(&old).await.expect(201);
    // Long content needs so much work that no nonce passes by chance.
    let long = device.reading("hall/temp", &"4".repeat(16_000));
    let mut new = long.attach(Attachment::new([TxId::ZERO; 2], tips.anchor));
    assert_eq!(api.post_transaction(&new).await.code(), (400, "work"));
    new.attachment.anchor.round = Round::new(9, 9);
    assert_eq!(api.post_transaction(&new).await.code(), (400, "anchor"));
    let key = Seed { scheme: Scheme::MlDsa65, bytes: [2; 32] }.key().unwrap();
    let withdrawn = Account::with_key(&world.genesis, key).reading("hall/temp", "5");
    assert_eq!(api.post_body(&withdrawn).await.code(), (400, "scheme"));

    while let Some(event) = released.next().await.filter(|event| event.data["body"] != *last) {
        assert_ne!(event.kind, "epochs");
    }
    node.shutdown().await;
    let node = world.start("a", &[]).await;
    let api = Api::of(&node);
    api.until_epoch(1).await;
    let (status, commit) = (api.get("/v1/status").await, api.get("/v1/commits/latest").await);
    for view in [&status.json["finality"], &commit.json] {
        assert_eq!(view["epoch"], 1);
        assert!(view["round"].as_u64().unwrap() < Round::COUNT_MAX, "{view}");
    }
    assert!(client(&node).metrics().await.unwrap().contains("\nweft_epoch 1\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_after_one_replacement_of_four_has_version_1() {
    let world = World::of(&["a", "b", "c", "d"]);
    let mut nodes: Vec<Node> = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        nodes.push(world.start(name, &Vec::from_iter(&nodes)).await);
    }
    let (api, device) = (Api::of(&nodes[0]), Account::new(&world.genesis, 1));
    let [a, b, c] = ["a", "b", "c"].map(|name| world.governor(name));
    api.certify(&device).await;
    let replace = |at: usize| ConfigChange::Replace { node: nodes[at].id(), key: node_key("e") };
    // Only a governor can post the first proposal.
    let refused = api.settle(&device.say(proposal(replace(3)))).await.expect(409);
    assert_eq!(refused.text("code"), "not_governor");
    assert_eq!(api.outcome(&a, proposal(replace(4))).await, "bad_config");
    assert_eq!(api.outcome(&a, proposal(replace(3))).await, "applied");
    assert_eq!(api.outcome(&device, proposal(replace(3))).await, "not_governor");
    let network = client(&nodes[0]).network().await.unwrap();
    let open = &network.proposals[0];
    assert_eq!((open.weight, network.config.required_weight), (1, 3));
    assert_eq!(open.decoded().changes, [replace(3)]);
    let line = format!("replace validator {} by {}", nodes[3].id(), nodes[4].id());
    let content = json!({ "kind": "governance_proposal", "changes": [line], "deadline": 0 });
    assert_eq!(api.get(&format!("/v1/bodies/{}", open.id)).await.json["content"], content);
    for (governor, outcome) in [(&b, "applied"), (&c, "applied"), (&a, "no_proposal")] {
        assert_eq!(api.outcome(governor, approval(open.id)).await, outcome);
    }

    // The new validator counts its own vote first, so its certificates need late votes.
    let (api, client) = (Api::of(&nodes[4]), client(&nodes[4]));
    api.until_epoch(1).await;
    for _ in 0..3 {
        let proof = client.proof(api.certify(&device).await).await.unwrap();
        let (proof, genesis) = (Proof::from_bytes(&proof).unwrap(), &world.genesis);
        assert_eq!(proof.certificate.epoch(), 1);
        proof.verify(&genesis.committee, genesis.network(), &HostVerifier, None).unwrap();
    }
    let network = client.network().await.unwrap();
    assert_eq!((network.validators[3].node, network.proposals.len()), (nodes[4].id(), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn verifiers_and_buyers_follow_a_replaced_committee() {
    let world = World::of(&["a"]);
    let old = world.start("a", &[]).await;
    let node = world.start("b", &[&old]).await;
    let (api, client, device) = (Api::of(&node), client(&node), Account::new(&world.genesis, 1));
    api.until_certified(1).await;
    let before = api.certify(&device).await;
    let change = proposal(ConfigChange::Replace { node: old.id(), key: node_key("b") });
    assert_eq!(api.outcome(&world.governor("a"), change).await, "applied");
    api.until_epoch(1).await;
    let after = api.certify(&device).await;

    let mut proof = client.epoch_proof(after, 0).await.unwrap();
    let genesis = world.genesis.to_bytes();
    assert_eq!(browser_verdict(&genesis, &proof.to_bytes())["proven"]["committee_epoch"], 1);
    proof.handovers[0].config.params.work_bits += 1;
    let forged = browser_verdict(&genesis, &proof.to_bytes());
    assert!(forged["refused"].as_str().unwrap().contains("did not hand over to epoch 1"));

    let mut trust = Trust::from(&world.genesis);
    assert!(trust.advance(&proof.handovers[0], &HostVerifier).is_err());
    client.advance_trust(&mut trust).await.unwrap();
    let file = trust.to_string();
    assert_eq!(file.replace('\n', "\r\n").parse(), Ok(trust));
    for damaged in [&file.replace("epoch = 1", "epoch = 2"), &file[..file.len() - 9]] {
        assert_eq!(damaged.parse::<Trust>(), Err(TrustFileError::Damaged));
    }
    let buyer = HttpLedger::open(client.clone(), poster(&node, World::seed("buyer")).await.into());
    let buyer = buyer.await.unwrap().proving(world.genesis.clone());
    for body in [after, before] {
        let proof = client.epoch_proof(body, 1).await.unwrap();
        assert!(proof.handovers.is_empty());
        let verdict = browser_verdict(file.as_bytes(), &proof.to_bytes());
        assert_eq!(verdict["proven"]["body"], body.to_string(), "{verdict}");
        assert_eq!(buyer.data(BodyId(body.0)).await.unwrap().unwrap().0, device.address());
    }
    for path in [format!("/v1/proofs/{after}?trust="), "/v1/network/configs/".into()] {
        assert_eq!(api.get(&format!("{path}2")).await.code(), (404, "unknown_epoch"));
        assert_eq!(api.get(&format!("{path}-1")).await.code(), (400, "parameter"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stops_at_a_newer_protocol_and_continues_after_its_upgrade() {
    let world = World::of(&["a"]);
    let validator = world.start("a", &[]).await;
    let (api, device) = (Api::of(&validator), Account::new(&world.genesis, 1));
    let mut config = world.config("b", &[&validator]);
    config.machine.protocol_max = 0;
    assert!(config.check().unwrap_err().to_string().contains("machine.protocol_max"));
    config.machine.protocol_max = 1;
    let outdated = world.start_with("b", config).await;
    api.certify(&device).await;
    let upgrade = proposal(ConfigChange::Protocol(2));
    assert_eq!(api.outcome(&world.governor("a"), upgrade).await, "applied");

    let cause = timeout(PATIENCE, outdated.stopped()).await.unwrap();
    assert_matches!(cause, StopCause::Unsupported { protocol: 2, supported: 1, .. });
    Api::of(&outdated).get("/readyz").await.expect(503);
    outdated.shutdown().await;
    let upgraded = world.start("b", &[&validator]).await;
    Api::of(&upgraded).until_epoch(1).await;
    let first_commit = client(&upgraded).network().await.unwrap().first_commit;
    Api::of(&upgraded).until_certified(first_commit).await;
}
