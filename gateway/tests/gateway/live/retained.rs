//! Devices that retain only messages with RETAIN: flags, restarts, rights and erasures.

use std::fs;

use rumqttc::v5::{
    self,
    mqttbytes::{
        QoS,
        v5::{Filter, Packet, Publish},
    },
};
use tokio::io::AsyncWriteExt as _;
use weft_gateway::Gateway;
use weft_node::{Clock, Node, config::Readers};

use super::{erase, flush, reader_token, site};
use crate::{
    mqtt::{next_v5, v5_client},
    private::private_device,
    support::TestNetwork,
    transports::{read, text},
    wire::{link, packet, puback},
};

/// First bytes of a PUBLISH with QoS 1, without and with RETAIN.
const EVENT: u8 = 0x32;
const STATE: u8 = 0x33;

async fn start(network: &TestNetwork) -> (Node, Gateway) {
    let settings = "devices.hall = { retain = 'flagged', time_field = 'ts' }";
    fs::write(network.path("inputs.toml"), settings).unwrap();
    let (node, _) = network.node_with(Clock::start(), |it| it.api.readers = Readers::Tokens).await;
    let gateway = site(network, Some(&node)).await;
    (node, gateway)
}

async fn publish(gateway: &Gateway, token: &str, kind: u8, topic: &str, payload: &str) {
    let mut device = link(gateway, "hall", token).await;
    let body = [&text(topic)[..], &[0, 1], payload.as_bytes()].concat();
    device.write_all(&packet(kind, &body)).await.unwrap();
    assert_eq!(read(&mut device).await, puback(1));
}

/// Subscribes with Retain As Published, and returns the retained payloads.
async fn subscribe(
    client: &v5::AsyncClient,
    events: &mut v5::EventLoop,
    filter: &str,
) -> Vec<String> {
    let filter = Filter { preserve_retain: true, ..Filter::new(filter, QoS::AtLeastOnce) };
    client.subscribe_many([filter]).await.unwrap();
    // The answer follows the retained messages.
    client.unsubscribe("none").await.unwrap();
    let mut payloads = Vec::new();
    loop {
        match next_v5(events, Some).await {
            Packet::Publish(Publish { payload, retain, .. }) => {
                assert!(retain);
                payloads.push(String::from_utf8(payload.to_vec()).unwrap());
            }
            Packet::UnsubAck(_) => return payloads,
            _ => {}
        }
    }
}

async fn retained(gateway: &Gateway, token: &str, filter: &str) -> Vec<String> {
    let (client, mut events) = v5_client(gateway, "reader", token);
    subscribe(&client, &mut events, filter).await
}

fn stored_client(gateway: &Gateway, token: &str) -> (v5::AsyncClient, v5::EventLoop) {
    let mut options = v5::MqttOptions::new("stored", "127.0.0.1", gateway.addresses().mqtt.port());
    options.set_credentials("reader", token).set_session_expiry_interval(Some(600));
    v5::AsyncClient::new(options, 32)
}

async fn check_flags(network: &TestNetwork, device: &str) {
    let (node, gateway) = start(network).await;
    let token = reader_token(network, "ann", "hall/*");
    let mut readers = [v5_client(&gateway, "reader", &token), stored_client(&gateway, &token)];
    for (client, events) in &mut readers {
        assert_eq!(subscribe(client, events, "weft/#").await, [""; 0]);
    }
    for (kind, topic, payload) in [
        (EVENT, "button", "single"),
        (STATE, "door", "closed"),
        (EVENT, "door", "closed"),
        (EVENT, "door", "knock"),
        (EVENT, "door", ""),
        (STATE, "lamp", "on"),
        (STATE, "lamp", ""),
        (STATE, "air", "air,room=a t=1"),
        (STATE, "air", "air,room=b t=2"),
        (EVENT, "air", "air,room=a t=3"),
    ] {
        publish(&gateway, device, kind, topic, payload).await;
        for (_, events) in &mut readers {
            let select = |packet| if let Packet::Publish(it) = packet { Some(it) } else { None };
            let live = next_v5(events, select).await;
            assert_eq!(live.payload, payload);
            assert_eq!(live.retain, kind == STATE, "{topic} {payload}");
        }
    }
    let states = ["air,room=b t=2", "closed"];
    assert_eq!(retained(&gateway, &token, "weft/#").await, states);
    flush(&gateway).await;
    gateway.shutdown().await;

    let gateway = site(network, Some(&node)).await;
    assert_eq!(retained(&gateway, &token, "weft/#").await, states);
    let series = retained(&gateway, &token, "weft/hall/air/%tags/#").await;
    assert_eq!(series, ["air,room=a t=1", "air,room=b t=2"]);
    let narrow = reader_token(network, "ben", "hall/door");
    assert_eq!(retained(&gateway, &narrow, "#").await, ["closed"]);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_public_device_retains_only_flagged_messages() {
    let network = TestNetwork::new();
    check_flags(&network, &network.device("hall")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_device_retains_only_flagged_messages() {
    let network = TestNetwork::new();
    check_flags(&network, &private_device(&network)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_or_a_sale_ends_a_retained_message_and_brings_back_no_older_one() {
    let network = TestNetwork::new();
    let device = private_device(&network);
    let (node, gateway) = start(&network).await;
    let token = reader_token(&network, "ann", "hall/*");
    let kept = r#"{"ts":1700000000}"#;
    let erased = r#"{"ts":1700000015}"#;
    for (topic, payload) in [("a", kept), ("a", erased), ("b", erased), ("b", kept)] {
        publish(&gateway, &device, STATE, topic, payload).await;
    }
    flush(&gateway).await;
    assert_eq!(retained(&gateway, &token, "#").await, [erased, kept]);
    gateway.shutdown().await;

    erase(&network, 1_700_000_010_000, 1_700_000_020_000);
    let gateway = site(&network, Some(&node)).await;
    publish(&gateway, &device, STATE, "queued", erased).await;
    assert_eq!(retained(&gateway, &token, "#").await, [kept]);
    let claims = fs::read_to_string(network.path("claimed.toml")).unwrap();
    fs::write(network.path("claimed.toml"), claims.replace("= 1", "= 22")).unwrap();
    assert_eq!(retained(&gateway, &token, "#").await, [""; 0]);
    gateway.shutdown().await;
    node.shutdown().await;
}
