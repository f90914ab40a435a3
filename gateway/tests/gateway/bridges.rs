//! Bridges: replays of retained messages, management topics, and what the owner hears of both.

use std::{fs, time::Duration};

use tokio::{io::AsyncWriteExt as _, net::TcpStream, time::sleep};
use weft_gateway::{Gateway, live::LiveQuery};

use crate::{
    live::site,
    private::private_device,
    support::{TestNetwork, post},
    transports::{read, text},
    wire::{accepted, link, packet, puback},
};

/// Encodes messages with RETAIN.
fn retained(messages: &[(&str, &str)]) -> Vec<u8> {
    let encode = |(topic, payload): &(&str, &str)| {
        let topic = text(&format!("up/hall/{topic}"));
        packet(0x33, &[&topic[..], &[0, 1], payload.as_bytes()].concat())
    };
    messages.iter().flat_map(encode).collect()
}

async fn publish(link: &mut TcpStream, messages: &[(&str, &str)]) {
    link.write_all(&retained(messages)).await.unwrap();
    for _ in messages {
        assert_eq!(read(link).await, puback(1));
    }
}

/// Connects as mosquitto does: it unsubscribes from its topics, and sends its backlog.
async fn connect_broker(gateway: &Gateway, token: &str, backlog: &[(&str, &str)]) -> TcpStream {
    let mut broker = link(gateway, "hall", token).await;
    let unsubscribe = packet(0xa2, &[&[0, 9], &text("up/hall/#")[..]].concat());
    broker.write_all(&[unsubscribe, retained(backlog)].concat()).await.unwrap();
    assert_eq!(read(&mut broker).await, [0xb0, 2, 0, 9]);
    for _ in backlog {
        assert_eq!(read(&mut broker).await, puback(1));
    }
    broker
}

async fn texts(gateway: &Gateway, topic: &str) -> Vec<String> {
    let page = gateway.live().read(&format!("hall/{topic}"), LiveQuery::default()).await.unwrap();
    page.rows.into_iter().map(|row| row.decoded.text.unwrap()).collect()
}

fn subjects(gateway: &Gateway) -> Vec<&'static str> {
    gateway.queue().device_problems().into_iter().map(|it| it.subject).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replay_of_a_broker_is_no_reading_and_its_later_messages_are() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = site(&network, None).await;
    connect_broker(&gateway, &token, &[("dead", "-18"), ("live", "5"), ("dead", "-18")]).await;
    gateway.shutdown().await;

    // Each attempt to connect has added the retained messages of its time.
    let gateway = site(&network, None).await;
    let attempts = ["5", "6", "6", "5", "5"].map(|value| [("dead", "-18"), ("live", value)]);
    let mut broker = connect_broker(&gateway, &token, attempts.as_flattened()).await;
    assert_eq!(texts(&gateway, "dead").await, ["-18"]);
    assert_eq!(texts(&gateway, "live").await, ["5", "6", "5"]);

    // A pause is what ends a backlog. This one does so after the longest round trip too.
    sleep(Duration::from_millis(2_500)).await;
    publish(&mut broker, &[("live", "5"), ("live", "5"), ("dead", "-18")]).await;
    assert_eq!(texts(&gateway, "dead").await, ["-18"; 2]);
    assert_eq!(texts(&gateway, "live").await, ["5", "6", "5", "5", "5"]);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_backlog_of_a_broker_is_compared_with_the_retained_readings() {
    for is_private in [true, false] {
        let network = TestNetwork::new();
        let token = if is_private { private_device(&network) } else { network.device("hall") };
        let gateway = site(&network, None).await;
        let mut sensor = link(&gateway, "hall", &token).await;
        publish(&mut sensor, &[("dead", r#"{"t": -18}"#), ("live", "5")]).await;
        let backlog = [("dead", r#"{"t": -18}"#), ("live", "6"), ("live", "5"), ("new", "5")];
        connect_broker(&gateway, &token, &backlog).await;
        assert_eq!(accepted(&gateway).await, "5", "all but the replay of the dead sensor");
        gateway.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sleeping_sensor_keeps_each_equal_retained_value() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = site(&network, None).await;
    connect_broker(&gateway, &token, &[("temp", "-18")]).await;
    for _ in 0..3 {
        let mut sensor = link(&gateway, "hall", &token).await;
        let unsubscribe = packet(0xa2, &[&[0, 9], &text("cmnd/hall/#")[..]].concat());
        sensor.write_all(&unsubscribe).await.unwrap();
        assert_eq!(read(&mut sensor).await, [0xb0, 2, 0, 9]);
        publish(&mut sensor, &[("temp", "-18"), ("battery", "90"), ("battery", "90")]).await;
    }
    assert_eq!(texts(&gateway, "temp").await, ["-18"; 4]);
    assert_eq!(texts(&gateway, "battery").await, ["90"; 6]);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_base_of_a_bridge_loses_its_log_and_the_owner_hears_of_it_once() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let other = network.device("yard");
    let send = async |gateway: &Gateway, stream: &str, payload: &str| {
        let token = if stream.starts_with("hall") { &token } else { &other };
        post(gateway, &format!("/up/{stream}"), token, &[], payload).await.0
    };
    let gateway = site(&network, None).await;
    let strain = r#"{"strain":412.5}"#;
    assert_eq!(send(&gateway, "hall/north/bridge/log", strain).await, 201);
    assert!(subjects(&gateway).is_empty());
    let info = r#"{"config":{"advanced":{"network_key":[1,3,5]}}}"#;
    assert_eq!(send(&gateway, "hall/home/bridge/info", info).await, 204);
    assert_eq!(subjects(&gateway), ["topic"]);
    assert_eq!(send(&gateway, "hall/modem", r#"{"password":"abc"}"#).await, 201);
    assert_eq!(subjects(&gateway), ["topic", "secret"]);
    gateway.shutdown().await;

    // A change of the settings ends the notice about the topic.
    fs::write(network.path("inputs.toml"), "devices.hall.topics = ['home/bridge/config=kept']")
        .unwrap();
    let gateway = site(&network, None).await;
    for (stream, status) in [
        ("hall/home/bridge/log", 204),
        ("hall/home/bridge/config", 201),
        ("hall/north/bridge/log", 201),
        ("yard/home/bridge/log", 201),
    ] {
        assert_eq!(send(&gateway, stream, strain).await, status, "{stream}");
    }
    assert_eq!(subjects(&gateway), ["secret"]);
    gateway.shutdown().await;
}
