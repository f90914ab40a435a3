//! Bridges: replays of retained messages, management topics, and what the owner hears of both.

use std::{fs, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{sleep, timeout},
};
use weft_api::machine_time;
use weft_gateway::{Gateway, live::LiveQuery};

use crate::{
    live::{erase, site},
    private::private_device,
    support::{DEADLINE, TestNetwork, post},
    transports::{CONNACK, read, text},
    wire::{DISCONNECT, accepted, dial, link, packet, puback},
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

/// Ends a connection, and with it the backlog. Returns once its messages are stored.
async fn disconnect(mut link: TcpStream) {
    link.write_all(&DISCONNECT).await.unwrap();
    timeout(DEADLINE, link.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
}

async fn times(gateway: &Gateway, topic: &str) -> Vec<u64> {
    let page = gateway.live().read(&format!("hall/{topic}"), LiveQuery::default()).await.unwrap();
    page.rows.into_iter().map(|row| row.decoded.time).collect()
}

async fn texts(gateway: &Gateway, topic: &str) -> Vec<String> {
    let page = gateway.live().read(&format!("hall/{topic}"), LiveQuery::default()).await.unwrap();
    page.rows.into_iter().map(|row| row.decoded.text.unwrap()).collect()
}

fn subjects(gateway: &Gateway) -> Vec<&'static str> {
    gateway.queue().device_problems().into_iter().map(|it| it.subject).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_keeps_each_reading_and_revives_no_sensor() {
    let dead = ("dead", "-18");
    let [five, six] = [("live", "5"), ("live", "6")];
    // A backlog, the texts that it adds to the live sensor, and the copies of the dead one.
    let cases: [(&[_], &[&str], usize); 7] = [
        // Most builds of mosquitto replay each topic once.
        (&[dead, five], &[], 0),
        (&[five, dead, five], &["5"], 0),
        (&[five, five, five, dead, five], &["5", "5", "5"], 0),
        (&[five, six, six, dead, six], &["5", "6", "6", "6"], 0),
        // That of Debian does so twice, and once more for each failed attempt.
        (&[dead, five, dead, five], &[], 0),
        (&[five, six, dead, six, dead, six], &["5", "6", "6", "6"], 0),
        (&[dead, five, five, dead, five, dead, five], &["5", "5"], 1),
    ];
    for (backlog, added, copies) in cases {
        let network = TestNetwork::new();
        let token = private_device(&network);
        let gateway = site(&network, None).await;
        publish(&mut link(&gateway, "hall", &token).await, &[dead, five]).await;
        let last_heard = times(&gateway, "dead").await;
        gateway.shutdown().await;

        let gateway = site(&network, None).await;
        disconnect(connect_broker(&gateway, &token, backlog).await).await;
        assert_eq!(texts(&gateway, "live").await[1..], *added, "{backlog:?}");
        assert_eq!(times(&gateway, "dead").await, last_heard.repeat(1 + copies), "{backlog:?}");
        gateway.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_message_after_a_backlog_is_a_sign_of_life() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = site(&network, None).await;
    let mut broker = connect_broker(&gateway, &token, &[("temp", "5")]).await;
    // A pause is what ends a backlog. This one does so after the longest round trip too.
    sleep(Duration::from_millis(2_500)).await;
    publish(&mut broker, &[("temp", "5"); 2]).await;
    let times = times(&gateway, "temp").await;
    assert!(times.len() == 3 && times[0] < times[1], "{times:?}");
    assert!(subjects(&gateway).is_empty());
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backlog_of_a_public_device_is_compared_with_its_retained_readings() {
    let network = TestNetwork::new();
    let token = network.device("hall");
    let gateway = site(&network, None).await;
    let dead = [("json", r#"{"t": -18}"#), ("points", "t,room=a v=1\nt,room=b v=2")];
    publish(&mut link(&gateway, "hall", &token).await, &dead).await;
    disconnect(connect_broker(&gateway, &token, &dead).await).await;
    assert_eq!(accepted(&gateway).await, "2");
    let changed = [("json", r#"{"t": -2}"#), ("points", "t,room=a v=9\nt,room=b v=2")];
    disconnect(connect_broker(&gateway, &token, &changed).await).await;
    assert_eq!(accepted(&gateway).await, "4");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_repeats_of_another_broker_are_all_stored_and_the_owner_hears_of_their_time() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = site(&network, None).await;
    publish(&mut link(&gateway, "hall", &token).await, &[("temp", "5")]).await;
    let last_heard = times(&gateway, "temp").await;
    gateway.shutdown().await;

    let gateway = site(&network, None).await;
    let head = [text("MQTT"), vec![0x84, 0xc2, 0, 60], text("c"), text("hall"), text(&token)];
    let mut broker = dial(&gateway).await;
    let backlog = retained(&[("temp", "5")]);
    broker.write_all(&[packet(0x10, &head.concat()), backlog].concat()).await.unwrap();
    assert_eq!(read::<8>(&mut broker).await, [CONNACK, puback(1)].concat()[..]);
    assert_eq!(times(&gateway, "temp").await, last_heard.repeat(2));
    assert_eq!(subjects(&gateway), ["replay"]);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_tells_an_erased_value_from_another_one_and_the_owner_hears_of_that() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = site(&network, None).await;
    disconnect(connect_broker(&gateway, &token, &[("a", "dry"), ("b", "dry")]).await).await;
    gateway.shutdown().await;

    erase(&network, 0, machine_time().as_millis());
    let gateway = site(&network, None).await;
    disconnect(connect_broker(&gateway, &token, &[("a", "dry"), ("b", "leak")]).await).await;
    assert_eq!([texts(&gateway, "a").await, texts(&gateway, "b").await], [["dry"], ["leak"]]);
    assert_eq!(subjects(&gateway), ["erasure"]);
    gateway.shutdown().await;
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
