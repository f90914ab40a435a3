//! MQTT readers of a site: private readings at once, retained, and after a reconnect.

use rumqttc::{
    AsyncClient, EventLoop, MqttOptions, Packet, QoS,
    v5::{
        self,
        mqttbytes::{QoS as QoS5, v5::Packet as PacketV5},
    },
};
use weft_core::{address::NetworkKind, device::Scope};
use weft_gateway::{
    Gateway,
    shared::{SharedCopies, SharedDevice},
};
use weft_keys::Seed;
use weft_node::{Clock, config::Readers};

use super::{DEVICE, flush, reader_token, send, site, site_with_copies};
use crate::{
    mqtt::{next, next_v5, v5_client},
    private::private_device,
    support::{TestNetwork, post_final, seed},
};

/// Returns the next message as its topic, its payload, and its property `proved`.
pub(crate) async fn message(events: &mut v5::EventLoop) -> String {
    let describe = |packet| {
        let PacketV5::Publish(it) = packet else { return None };
        let properties = it.properties?.user_properties;
        let proved = properties.iter().find(|(name, _)| name == "proved");
        let [topic, payload] = [&it.topic, &it.payload].map(|it| String::from_utf8_lossy(it));
        Some(format!("{topic} {payload} {}", proved.map_or("-", |(_, value)| value)))
    };
    next_v5(events, describe).await
}

fn stored_client(gateway: &Gateway, token: &str) -> (AsyncClient, EventLoop) {
    let mut options = MqttOptions::new("stored", "127.0.0.1", gateway.addresses().mqtt.port());
    options.set_credentials("reader", token).set_clean_session(false);
    AsyncClient::new(options, 32)
}

async fn expect_stored(events: &mut EventLoop, payload: &str) {
    let publish = |packet| if let Packet::Publish(it) = packet { Some(it) } else { None };
    let message = next(events, publish).await;
    assert_eq!((&message.payload[..], message.qos), (payload.as_bytes(), QoS::AtLeastOnce));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_gets_its_private_readings_at_once_and_never_their_batches() {
    let network = TestNetwork::new();
    let hall = private_device(&network);
    let yard = network.device("yard");
    let (node, _) = network.node_with(Clock::start(), |it| it.api.readers = Readers::Tokens).await;
    let gateway = site(&network, Some(&node)).await;
    let token = reader_token(&network, "ann", "*/t");
    send(&gateway, "hall/closed", &hall, "0").await;
    send(&gateway, "hall/t", &hall, "1").await;
    flush(&gateway).await;

    let (client, mut events) = v5_client(&gateway, "ann", &token);
    client.subscribe("#", QoS5::AtMostOnce).await.unwrap();
    assert_eq!(message(&mut events).await, "weft/hall/t 1 true");
    send(&gateway, "hall/closed", &hall, "2").await;
    send(&gateway, "hall/t", &hall, "t,room=a v=3").await;
    assert_eq!(message(&mut events).await, "weft/hall/t t,room=a v=3 false");
    client.subscribe("weft/hall/t/%tags/+", QoS5::AtMostOnce).await.unwrap();
    assert_eq!(message(&mut events).await, "weft/hall/t/%tags/room=a t,room=a v=3 false");
    flush(&gateway).await;
    post_final(&gateway, "yard/t", &yard, b"4").await;
    assert_eq!(message(&mut events).await, "weft/yard/t 4 -");
    gateway.shutdown().await;
    node.shutdown().await;
}

/// Subscribes without a session, and waits for each SUBACK.
async fn subscribe_v5(
    gateway: &Gateway,
    token: &str,
    filters: [&str; 2],
) -> (v5::AsyncClient, v5::EventLoop) {
    let (client, mut events) = v5_client(gateway, "reader", token);
    for filter in filters {
        client.subscribe(filter, QoS5::AtMostOnce).await.unwrap();
        next_v5(&mut events, |packet| matches!(packet, PacketV5::SubAck(_)).then_some(())).await;
    }
    (client, events)
}

#[tokio::test(flavor = "multi_thread")]
async fn public_readings_of_a_shared_device_reach_only_those_who_name_the_partner() {
    let network = TestNetwork::new();
    let trailer = network.device("trailer");
    let truck = network.device("truck");
    let (node, api) =
        network.node_with(Clock::start(), |it| it.api.readers = Readers::Tokens).await;
    let acme = network.other_gateway_at(api.url(), &weft_gateway::Clock::default()).await;
    let shared = |name: &str, copy: u32| SharedDevice {
        partner: "acme".to_owned(),
        name: name.to_owned(),
        device: DEVICE,
        signer: acme.account(),
        issuer: acme.account().text(NetworkKind::Test),
        scopes: vec![Scope::parse(&format!("{name}/*")).unwrap()],
        copy,
    };
    let copies = SharedCopies::new(network.path("shared"), 0);
    copies.set_devices(vec![shared("trailer", 1), shared("truck", 2)]);
    let at_node = copies.clone();
    node.add_shared_readings(move |stream, issuer, content_type| {
        at_node.is_public_reading(stream, issuer, content_type)
    });
    let gateway = site_with_copies(&network, Some(&node), copies.clone()).await;
    let named = reader_token(&network, "named", "acme/*");
    let wide = reader_token(&network, "wide", "*");
    let (_live, mut live) = subscribe_v5(&gateway, &named, ["weft/acme/+/t", "#"]).await;
    let (_other, mut other) = subscribe_v5(&gateway, &wide, ["weft/acme/#", "weft/+/own"]).await;
    let (client, mut stored) = stored_client(&gateway, &named);
    client.subscribe("weft/acme/#", QoS::AtLeastOnce).await.unwrap();
    next(&mut stored, |packet| matches!(packet, Packet::SubAck(_)).then_some(())).await;

    post_final(&gateway, "trailer/t", &trailer, b"of another issuer").await;
    post_final(&acme, "trailer/t", &trailer, b"1").await;
    assert_eq!(message(&mut live).await, "weft/acme/trailer/t 1 -");
    expect_stored(&mut stored, "1").await;

    copies.set_devices(vec![shared("truck", 2)]);
    post_final(&acme, "trailer/t", &trailer, b"after the share").await;
    post_final(&acme, "truck/t", &truck, b"2").await;
    assert_eq!(message(&mut live).await, "weft/acme/truck/t 2 -");
    expect_stored(&mut stored, "2").await;

    post_final(&gateway, "truck/own", &truck, b"3").await;
    assert_eq!(message(&mut other).await, "weft/truck/own 3 -");
    tokio::join!(gateway.shutdown(), acme.shutdown());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_session_gets_missed_private_readings_while_the_ledger_stands_still() {
    let network = TestNetwork::new();
    let hall = private_device(&network);
    let no_validator = Seed { bytes: [200; 32], ..seed() };
    let tokens = |config: &mut weft_node::Config| config.api.readers = Readers::Tokens;
    let (node, _) = network.start_node(&no_validator, Clock::start(), tokens).await;
    let gateway = site(&network, Some(&node)).await;
    let token = reader_token(&network, "ann", "hall/t");
    let (client, mut events) = stored_client(&gateway, &token);
    let subscribe = async |client: &AsyncClient, events: &mut EventLoop, filter: &str| {
        client.subscribe(filter, QoS::AtLeastOnce).await.unwrap();
        next(events, |packet| matches!(packet, Packet::SubAck(_)).then_some(())).await;
    };
    subscribe(&client, &mut events, "weft/hall/#").await;
    // The second answer follows the retained values of the first subscription.
    subscribe(&client, &mut events, "weft/hall/t/none").await;
    send(&gateway, "hall/t", &hall, "1").await;
    expect_stored(&mut events, "1").await;
    // This answer follows the acknowledgement.
    subscribe(&client, &mut events, "weft/hall/t/none").await;
    gateway.shutdown().await;

    let gateway = site(&network, Some(&node)).await;
    for (stream, text) in [("hall/t", "2"), ("hall/closed", "0"), ("hall/t", "3")] {
        send(&gateway, stream, &hall, text).await;
    }
    let (_client, mut events) = stored_client(&gateway, &token);
    expect_stored(&mut events, "2").await;
    expect_stored(&mut events, "3").await;
    send(&gateway, "hall/t", &hall, "4").await;
    expect_stored(&mut events, "4").await;
    gateway.shutdown().await;
    node.shutdown().await;
}
