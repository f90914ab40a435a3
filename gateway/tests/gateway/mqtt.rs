//! MQTT with an independent client (rumqttc, with its own codec), in both versions.

use std::assert_matches;

use rumqttc::v5::mqttbytes::v5::{
    ConnectReturnCode, DisconnectReasonCode, Packet as PacketV5, PubAckReason, PublishProperties,
    SubscribeReasonCode,
};
use rumqttc::{
    AsyncClient, ConnectionError, Event, EventLoop, MqttOptions, Packet, QoS,
    SubscribeReasonCode as SubscribeCode,
};
use rumqttc::{v5, v5::mqttbytes::QoS as QoS5};
use weft_gateway::Gateway;

use crate::support::{DEADLINE, TestNetwork, get, post, readings, texts, unreachable_node};

pub(crate) fn v4_client(gateway: &Gateway, device: &str, token: &str) -> (AsyncClient, EventLoop) {
    let port = gateway.addresses().mqtt.port();
    let mut options = MqttOptions::new("client", "127.0.0.1", port);
    options.set_credentials(device, token);
    options.set_max_packet_size(1 << 16, 1 << 16);
    AsyncClient::new(options, 32)
}

pub(crate) fn v5_client(
    gateway: &Gateway,
    device: &str,
    token: &str,
) -> (v5::AsyncClient, v5::EventLoop) {
    let port = gateway.addresses().mqtt.port();
    let mut options = v5::MqttOptions::new("client", "127.0.0.1", port);
    options.set_credentials(device, token);
    v5::AsyncClient::new(options, 32)
}

/// Returns the next packet for which `wanted` returns a value.
pub(crate) async fn next<T>(events: &mut EventLoop, wanted: impl Fn(Packet) -> Option<T>) -> T {
    let found = async {
        loop {
            if let Event::Incoming(packet) = events.poll().await.unwrap()
                && let Some(found) = wanted(packet)
            {
                return found;
            }
        }
    };
    tokio::time::timeout(DEADLINE, found).await.unwrap()
}

pub(crate) async fn next_v5<T>(
    events: &mut v5::EventLoop,
    wanted: impl Fn(PacketV5) -> Option<T>,
) -> T {
    let found = async {
        loop {
            if let v5::Event::Incoming(packet) = events.poll().await.unwrap()
                && let Some(found) = wanted(packet)
            {
                return found;
            }
        }
    };
    tokio::time::timeout(DEADLINE, found).await.unwrap()
}

/// Polls until the connection ends.
pub(crate) async fn end(events: &mut EventLoop) -> ConnectionError {
    let ended = async {
        loop {
            if let Err(error) = events.poll().await {
                return error;
            }
        }
    };
    tokio::time::timeout(DEADLINE, ended).await.unwrap()
}

pub(crate) fn puback(packet: PacketV5) -> Option<PubAckReason> {
    match packet {
        PacketV5::PubAck(ack) => Some(ack.reason),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_v3_reading_becomes_final_and_its_receipts_arrive() {
    let network = TestNetwork::new();
    let token = network.device("thermo-1");
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    let (client, mut events) = v4_client(&gateway, "thermo-1", &token);
    client.subscribe("dn/thermo-1/#", QoS::AtLeastOnce).await.unwrap();
    client.subscribe("dn/other/#", QoS::AtLeastOnce).await.unwrap();
    let suback = |packet| match packet {
        Packet::SubAck(ack) => Some(ack.return_codes),
        _ => None,
    };
    assert_eq!(next(&mut events, suback).await, [SubscribeCode::Success(QoS::AtMostOnce)]);
    assert_eq!(next(&mut events, suback).await, [SubscribeCode::Failure]);
    client.publish("up/thermo-1/temp", QoS::AtLeastOnce, false, "21.4").await.unwrap();
    let mut states = Vec::new();
    while states.last().is_none_or(|state| state != "final") {
        let payload = next(&mut events, |packet| match packet {
            Packet::Publish(publish) => Some(publish.payload),
            _ => None,
        });
        let receipt: serde_json::Value = serde_json::from_slice(&payload.await).unwrap();
        states.push(receipt["state"].as_str().unwrap().to_owned());
    }
    assert_eq!(states, ["accepted", "attached", "final"]);
    assert_eq!(texts(&readings(&api, "thermo-1/temp", 1).await), ["21.4"]);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v5_refusals_have_reason_codes_and_keep_the_connection() {
    let network = TestNetwork::new();
    let token = network.device_with("a", |device| device.quota.messages_per_day = 1);
    let gateway = network.gateway(&unreachable_node()).await;
    let (client, mut events) = v5_client(&gateway, "a", &token);
    let publish = async |topic: &str, payload: &str, json: bool| {
        let content_type = json.then(|| "application/json".to_owned());
        let properties = PublishProperties { content_type, ..PublishProperties::default() };
        let payload = payload.to_owned();
        client
            .publish_with_properties(topic, QoS5::AtLeastOnce, false, payload, properties)
            .await
            .unwrap();
    };
    for (topic, payload, json, expected) in [
        ("up/b/temp", "1", false, PubAckReason::NotAuthorized),
        ("up/a/temp", "{", true, PubAckReason::PayloadFormatInvalid),
        ("up/a/temp", "1", false, PubAckReason::Success),
        ("up/a/temp", "2", false, PubAckReason::QuotaExceeded),
    ] {
        publish(topic, payload, json).await;
        assert_eq!(next_v5(&mut events, puback).await, expected, "{topic} {payload}");
    }
    client.subscribe("dn/b/#", QoS5::AtLeastOnce).await.unwrap();
    let suback = |packet| match packet {
        PacketV5::SubAck(ack) => Some(ack.return_codes),
        _ => None,
    };
    assert_eq!(next_v5(&mut events, suback).await, [SubscribeReasonCode::NotAuthorized]);
    client.subscribe("$share/g/dn/a/rcpt", v5::mqttbytes::QoS::AtMostOnce).await.unwrap();
    let shared = SubscribeReasonCode::SharedSubscriptionsNotSupported;
    assert_eq!(next_v5(&mut events, suback).await, [shared]);

    let (_client, mut events) = v5_client(&gateway, "a", "wrong");
    let refused = tokio::time::timeout(DEADLINE, events.poll()).await.unwrap().unwrap_err();
    let code = ConnectReturnCode::BadUserNamePassword;
    assert_matches!(&refused, v5::ConnectionError::ConnectionRefused(found) if *found == code);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v3_refusals_send_receipts_and_do_not_block_later_messages() {
    let network = TestNetwork::new();
    let token = network.device_with("a", |device| device.quota.messages_per_day = 1);
    let gateway = network.gateway(&unreachable_node()).await;
    let (client, mut events) = v4_client(&gateway, "a", &token);
    client.subscribe("dn/a/rcpt", QoS::AtMostOnce).await.unwrap();
    next(&mut events, |packet| matches!(packet, Packet::SubAck(_)).then_some(())).await;
    let topics = ["up/b/temp", "up/a/long"];
    let long = "2".repeat(17_000);
    for (topic, payload) in [(topics[0], "1"), (topics[1], &long), ("up/a/t", "3")] {
        client.publish(topic, QoS::AtLeastOnce, false, payload).await.unwrap();
    }
    client.publish("up/a/t", QoS::AtMostOnce, false, "4").await.unwrap();
    let (mut acknowledged, mut told) = (0, Vec::new());
    while acknowledged < 3 || told.len() < 4 {
        let receipt = next(&mut events, |packet| match packet {
            Packet::PubAck(_) => Some(None),
            Packet::Publish(publish) => Some(Some(publish.payload)),
            _ => None,
        });
        let Some(receipt) = receipt.await else {
            acknowledged += 1;
            continue;
        };
        let receipt: serde_json::Value = serde_json::from_slice(&receipt).unwrap();
        let part = |name: &str| receipt[name].as_str().unwrap_or_default().to_owned();
        told.push((part("state"), part("code"), part("topic")));
    }
    let refused = |code: &str, topic: &str| ("refused".into(), code.into(), topic.into());
    let mut expected = [
        ("accepted".into(), String::new(), String::new()),
        refused("not_allowed", topics[0]),
        refused("format", topics[1]),
        refused("quota", "up/a/t"),
    ];
    expected.sort();
    told.sort();
    assert_eq!(told, expected);
    let (_, mut events) = v4_client(&gateway, "a", "wrong");
    assert_matches!(end(&mut events).await, ConnectionError::ConnectionRefused(_));
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    for reason in ["login", "not_allowed", "format", "quota"] {
        let line = format!("weft_gateway_refused_total{{reason=\"{reason}\"}} 1");
        assert!(metrics.contains(&line), "{line}: {metrics}");
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn device_names_may_be_addresses_in_every_protocol() {
    let network = TestNetwork::new();
    let names = ["02:42:ac:11:00:02", "0b3f8c5e-7d11-4c36-9a52-6f0e2d9b7a41", "hall@plant.example"];
    let tokens = names.map(|name| network.device(name));
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    for (name, token) in names.iter().zip(&tokens) {
        let (client, mut events) = v4_client(&gateway, name, token);
        let topic = format!("up/{name}/t");
        client.publish(&topic, QoS::AtLeastOnce, false, "1").await.unwrap();
        next(&mut events, |packet| matches!(packet, Packet::PubAck(_)).then_some(())).await;
        let (status, answer) = post(&gateway, &format!("/{topic}"), token, &[], "2").await;
        assert_eq!(status, 201, "{answer}");
        let id = answer["messages"][0].as_str().unwrap();
        assert_eq!(get(&gateway, &format!("/receipts/{name}/{id}"), token).await.0, 200);
        assert_eq!(texts(&readings(&api, &format!("{name}/t"), 2).await), ["1", "2"]);
    }
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_with_qos_2_are_stored_once_and_completed() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let (client, mut events) = v4_client(&gateway, "a", &token);
    for _ in 0..3 {
        client.publish("up/a/temp", QoS::ExactlyOnce, false, "1").await.unwrap();
        next(&mut events, |packet| matches!(packet, Packet::PubComp(_)).then_some(())).await;
    }
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    assert!(metrics.contains("weft_gateway_accepted_total 3\n"), "{metrics}");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_device_is_disconnected_within_five_seconds() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let (_client, mut events) = v5_client(&gateway, "a", &token);
    next_v5(&mut events, |packet| matches!(packet, PacketV5::ConnAck(_)).then_some(())).await;
    network.change(|registrar| {
        registrar.registry.devices.values_mut().for_each(|device| device.enabled = false);
    });
    let told = async {
        loop {
            if let Err(error) = events.poll().await {
                return error;
            }
        }
    };
    // The client reports a DISCONNECT as an error.
    let told = tokio::time::timeout(DEADLINE, told).await.unwrap();
    let v5::ConnectionError::MqttState(v5::StateError::ServerDisconnect { reason_code, .. }) = told
    else {
        panic!("{told:?}")
    };
    assert_eq!(reason_code, DisconnectReasonCode::NotAuthorized);
    gateway.shutdown().await;
}
