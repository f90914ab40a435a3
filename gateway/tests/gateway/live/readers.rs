//! MQTT readers of a site: private readings at once, retained, and after a reconnect.

use rumqttc::{
    AsyncClient, EventLoop, MqttOptions, Packet, QoS,
    v5::{
        self,
        mqttbytes::{QoS as QoS5, v5::Packet as PacketV5},
    },
};
use weft_gateway::Gateway;
use weft_node::{Clock, Seed, config::Readers};

use super::{flush, reader_token, send, site};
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
