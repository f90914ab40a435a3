//! Bodies that devices sign: an accepted body takes effect, or its receipt states a doubt.

use futures_util::future::join_all;
use rumqttc::{Packet, QoS};
use serde_json::{Value, json};
use weft_core::{
    codec::Encode as _,
    params::GAPS_MAX,
    time::Time,
    tx::{ContentType, DeviceOperation, KeyRotate},
    units::Sequence,
};
use weft_device::Builder;
use weft_gateway::{Clock, Gateway};
use weft_node::config::Readers;
use weft_testing::WAIT;

use crate::{
    fleet::{Fleet, address, key},
    mqtt::{next, v4_client},
    support::{final_receipt, get, post, unreachable_node},
};

/// A network, and a gateway with the device `a`.
struct Site {
    fleet: Fleet,
    gateway: Gateway,
    clock: Clock,
    token: String,
}

impl Site {
    async fn start(claimed: &[u8]) -> Self {
        // A gateway has no reader token.
        let fleet = Fleet::start(Readers::Tokens, claimed).await;
        let (token, clock) = (fleet.network.device("a"), Clock::default());
        let gateway = fleet.network.gateway_at(fleet.network.config(fleet.api.url()), &clock).await;
        Self { fleet, gateway, clock, token }
    }

    async fn restart(self, node: &str) -> Self {
        self.gateway.shutdown().await;
        let gateway = self.fleet.network.gateway_at(self.fleet.network.config(node), &self.clock);
        Self { gateway: gateway.await, ..self }
    }

    fn body(&self, sequence: u64, text: &str) -> Vec<u8> {
        let builder = Builder::new(self.fleet.network.genesis.network(), address(20));
        let draft = builder.reading(Sequence(sequence), "hall/t", ContentType::TEXT, text);
        draft.unwrap().seal(&key(20)).unwrap().to_bytes()
    }

    async fn post(&self, body: &[u8]) -> (u16, Value) {
        post(&self.gateway, "/up/a/t", &self.token, &[], body).await
    }

    async fn outcome(&self, accepted: &Value) -> Value {
        let path = format!("/receipts/a/{}", accepted["messages"][0].as_str().unwrap());
        final_receipt(&self.gateway, &path, &self.token).await["outcome"].clone()
    }

    /// Requires a plain acceptance, and then the outcome `applied`.
    async fn apply(&self, body: &[u8]) {
        let (status, answer) = self.post(body).await;
        assert!(status < 300 && answer["checked"].is_null(), "{answer}");
        assert_eq!(self.outcome(&answer).await, "applied");
    }

    /// Requires a refusal, and returns its outcome and the next free sequence.
    async fn refuse(&self, body: &[u8]) -> Value {
        let (status, answer) = self.post(body).await;
        assert_eq!((status, &answer["state"]), (409, &json!("refused")), "{answer}");
        json!([answer["outcome"], answer["next_sequence"]])
    }

    async fn has_metric(&self, line: &str) -> bool {
        get(&self.gateway, "/metrics", "").await.1.lines().any(|one| one == line)
    }

    async fn stop(self) {
        self.gateway.shutdown().await;
        self.fleet.node.shutdown().await;
    }
}

fn damaged(body: &[u8]) -> Vec<u8> {
    let mut body = body.to_vec();
    body[500] ^= 1;
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_names_its_cause_and_the_next_sequence_and_blocks_no_repeat() {
    let site = Site::start(&[]).await;
    let early = site.body(1, "early");
    assert_eq!(site.refuse(&early).await, json!(["no_account", 0]));
    assert_eq!(site.post(&site.body(0, "registration")).await.0, 201);
    site.apply(&early).await;

    let intact = site.body(7, "intact");
    assert_eq!(site.refuse(&damaged(&intact)).await, json!(["bad_signature", 2]));
    site.apply(&intact).await;
    assert_eq!(site.refuse(&site.body(7, "after a reset")).await, json!(["seq_used", 8]));
    site.apply(&site.body(8, "after a reset")).await;
    site.apply(&site.body(3, "in a gap")).await;
    assert_eq!(site.post(&site.body(0, "registration")).await.1["next_sequence"], 9);
    assert!(site.has_metric(r#"weft_gateway_refused_total{reason="signed_body"} 3"#).await);
    assert!(site.has_metric("weft_gateway_lost_bodies_total 0").await);
    let builder = Builder::new(site.fleet.network.genesis.network(), address(20));
    let draft = builder.reading(Sequence(9), "hall/t", ContentType::TEXT, "expired").unwrap();
    let expired = draft.expires(Time::from_millis(1)).seal(&key(20)).unwrap().to_bytes();
    let (status, answer) = site.post(&expired).await;
    let is_refused = status == 409 && answer["outcome"] == "expired";
    assert!(is_refused || answer["checked"] == false, "{answer}");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_applied_body_stays_acceptable_after_its_key_is_replaced() {
    let site = Site::start(&[20]).await;
    site.apply(&site.body(0, "registration")).await;
    let applied = site.body(1, "applied");
    site.apply(&applied).await;
    let owner = &site.fleet.owner;
    let next = owner.next_sequence().await;
    let new_key = KeyRotate::new(owner.network(), &owner.issuer(), next, &key(30)).unwrap();
    site.fleet.update(20, DeviceOperation::SetKey(new_key)).await;
    assert_eq!(site.refuse(&site.body(2, "late")).await, json!(["bad_key", 2]));

    // Another gateway knows the body only from the ledger.
    site.gateway.shutdown().await;
    let gateway = site.fleet.network.other_gateway_at(site.fleet.api.url(), &site.clock).await;
    let site = Site { gateway, ..site };
    site.apply(&applied).await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_accepted_body_of_a_backlog_in_reverse_order_is_applied() {
    let site = Site::start(&[]).await;
    site.apply(&site.body(0, "registration")).await;
    let (mut accepted, count) = (Vec::new(), GAPS_MAX as u64 + 20);
    for start in (1..=count).rev() {
        let (status, answer) = site.post(&site.body(256 * start, "1")).await;
        match status {
            201 => accepted.push(answer),
            _ => assert_eq!(answer["next_sequence"], 256 * count + 1, "{answer}"),
        }
    }
    assert_eq!(accepted.len(), GAPS_MAX + 1);
    for page in accepted.chunks(16) {
        let outcomes = join_all(page.iter().map(|answer| site.outcome(answer))).await;
        assert!(outcomes.iter().all(|outcome| outcome == "applied"), "{outcomes:?}");
    }
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_node_a_body_is_accepted_with_a_doubt_and_its_loss_is_counted() {
    let site = Site::start(&[]).await;
    site.apply(&site.body(0, "registration")).await;
    site.apply(&site.body(1, "first")).await;
    let site = site.restart(&unreachable_node()).await;
    let (intact, mut answers) = (site.body(2, "intact"), Vec::new());
    for body in [site.body(1, "second"), damaged(&intact), intact] {
        let (status, answer) = site.post(&body).await;
        assert_eq!((status, &answer["checked"]), (201, &json!(false)), "{answer}");
        answers.push(answer);
    }
    let node = site.fleet.api.url().to_owned();
    let site = site.restart(&node).await;
    assert_eq!(site.refuse(&site.body(2, "queued before")).await, json!(["seq_used", 3]));
    WAIT.until_async(async || site.has_metric("weft_gateway_lost_bodies_total 2").await).await;
    // Skips the pause of the device after a refusal.
    WAIT.until_async(async || {
        site.clock.advance(1_000);
        site.has_metric("weft_gateway_waiting_messages 0").await
    })
    .await;
    assert_eq!(site.outcome(&answers[0]).await, "seq_used");
    assert_eq!(site.outcome(&answers[2]).await, "applied");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_in_one_mqtt_window_are_checked_against_each_other() {
    let site = Site::start(&[]).await;
    let (client, mut events) = v4_client(&site.gateway, "a", &site.token);
    client.subscribe("dn/a/rcpt", QoS::AtMostOnce).await.unwrap();
    for (sequence, text) in [(0, "registration"), (1, "first"), (1, "second"), (2, "third")] {
        let body = site.body(sequence, text);
        client.publish("up/a/t", QoS::AtLeastOnce, false, body).await.unwrap();
    }
    let mut ends = Vec::new();
    while ends.len() < 5 {
        if ends.len() == 4 {
            let repeat = site.body(2, "third");
            client.publish("up/a/t", QoS::AtLeastOnce, false, repeat).await.unwrap();
        }
        let end = next(&mut events, |packet| {
            let Packet::Publish(receipt) = packet else { return None };
            let receipt: Value = serde_json::from_slice(&receipt.payload).unwrap();
            Some(format!("{} {}", receipt["outcome"].as_str()?, receipt["next_sequence"]))
        });
        ends.push(end.await);
    }
    ends.sort();
    assert_eq!(ends, [&["applied null"; 4][..], &["seq_used 2"]].concat());
    site.stop().await;
}
