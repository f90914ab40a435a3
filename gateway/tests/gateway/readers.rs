//! Subscriptions to readings: last values, issuers, formats, logins and restarts.

use rumqttc::{
    EventLoop, Packet, QoS,
    v5::{
        self,
        mqttbytes::{
            QoS as QoS5,
            v5::{
                DisconnectReasonCode, Filter, Packet as PacketV5, PubAckReason, Publish,
                RetainForwardRule, SubscribeProperties, SubscribeReasonCode,
            },
        },
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};
use weft_api::machine_time;
use weft_gateway::{Clock, Gateway, config::AnonymousReaders};
use weft_node::{
    Clock as NodeClock,
    config::Readers,
    tokens::{ReaderToken, Scope, TokenStore},
};

use crate::{
    mqtt::{next, next_v5, puback, v4_client, v5_client},
    support::{DEADLINE, TestNetwork, post, post_final, readings},
    transports::{CONNACK, connect, frame, open_websocket, publish, read, text},
};

/// Returns topic, payload and retain flag of the next message.
async fn message(events: &mut EventLoop) -> (String, Vec<u8>, bool) {
    let fields = |packet| match packet {
        Packet::Publish(it) => Some((it.topic, it.payload.to_vec(), it.retain)),
        _ => None,
    };
    next(events, fields).await
}

async fn message_v5(events: &mut v5::EventLoop) -> Publish {
    next_v5(events, |packet| if let PacketV5::Publish(it) = packet { Some(it) } else { None }).await
}

async fn suback_v5(events: &mut v5::EventLoop) -> SubscribeReasonCode {
    let code =
        |packet| if let PacketV5::SubAck(it) = packet { Some(it.return_codes[0]) } else { None };
    next_v5(events, code).await
}

/// Returns the reason code of the DISCONNECT that must be the next packet.
async fn disconnect_v5(events: &mut v5::EventLoop) -> DisconnectReasonCode {
    match timeout(DEADLINE, events.poll()).await.unwrap() {
        Err(v5::ConnectionError::MqttState(v5::StateError::ServerDisconnect {
            reason_code,
            ..
        })) => reason_code,
        other => panic!("{other:?}"),
    }
}

/// Returns the return code of a login with MQTT 3.1.1.
async fn log_in(gateway: &Gateway, user: &str, password: &str) -> u8 {
    let mut link = TcpStream::connect(gateway.addresses().mqtt).await.unwrap();
    link.write_all(&connect(user, password)).await.unwrap();
    read::<4>(&mut link).await[3]
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_get_last_and_new_values_of_the_own_device_across_restarts() {
    let network = TestNetwork::new();
    let token = network.device("hall");
    let address = weft_testing::reserve_address();
    let (node, api) = network.node_with(NodeClock::start(), |it| it.api.listen = address).await;
    let gateway = network.gateway(api.url()).await;
    let stranger = network.other_gateway_at(api.url(), &Clock::default()).await;
    post_final(&stranger, "hall/temp", &token, b"97").await;
    post_final(&gateway, "hall/temp", &token, b"20").await;
    post_final(&gateway, "hall/temp", &token, b"21").await;
    post_final(&stranger, "hall/temp", &token, b"98").await;
    post_final(&gateway, "hall/cleared", &token, b"").await;
    gateway.shutdown().await;

    let gateway = network.gateway(api.url()).await;
    let (client, mut events) = v4_client(&gateway, "", "");
    client.subscribe("weft/hall/+", QoS::AtLeastOnce).await.unwrap();
    assert_eq!(message(&mut events).await, ("weft/hall/temp".into(), b"21".into(), true));
    post_final(&stranger, "hall/temp", &token, b"99").await;
    post_final(&gateway, "hall/two/levels", &token, b"1").await;
    post_final(&gateway, "hall/a+%23", &token, &[0xff, 0]).await;
    assert_eq!(message(&mut events).await, ("weft/hall/a%2B%23".into(), vec![0xff, 0], false));

    node.shutdown().await;
    assert_eq!(log_in(&gateway, "", "").await, 3, "server unavailable");
    assert_eq!(post(&gateway, "/up/hall/temp", &token, &[], "22").await.0, 201);
    let (node, _) = network.node_with(NodeClock::start(), |it| it.api.listen = address).await;
    assert_eq!(message(&mut events).await, ("weft/hall/temp".into(), b"22".into(), false));
    tokio::join!(gateway.shutdown(), stranger.shutdown());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_and_senml_arrive_decoded_with_the_options_of_version_5() {
    let network = TestNetwork::new();
    let token = network.device_with("pack", |device| device.batch = true);
    let (node, api) = network.node().await;
    let mut config = network.config(api.url());
    config.queue.batch_messages = 2;
    let gateway = network.gateway_with(config).await;
    let (client, mut events) = v5_client(&gateway, "", "");
    let filter = Filter {
        preserve_retain: true,
        retain_forward_rule: RetainForwardRule::Never,
        ..Filter::new("weft/pack/#", QoS5::AtMostOnce)
    };
    let properties = SubscribeProperties { id: Some(7), user_properties: Vec::new() };
    client.subscribe_many_with_properties([filter], properties).await.unwrap();
    assert_eq!(suback_v5(&mut events).await, SubscribeReasonCode::Success(QoS5::AtMostOnce));
    client.publish("homeassistant/status", QoS5::AtLeastOnce, false, "online").await.unwrap();
    assert_eq!(next_v5(&mut events, puback).await, PubAckReason::NotAuthorized);

    for pack in [
        r#"[{"n":"t","v":0,"t":1500000000},{"n":"t","v":1,"t":1500000001}]"#,
        r#"[{"n":"t","v":2,"t":1500000002}]"#,
    ] {
        let senml = [("content-type", "application/senml+json")];
        assert_eq!(post(&gateway, "/up/pack/t", &token, &senml, pack).await.0, 201);
    }
    let issuer = readings(&api, "pack/t", 1).await.remove(0).issuer;
    for value in 0..3 {
        let message = message_v5(&mut events).await;
        let records: serde_json::Value = serde_json::from_slice(&message.payload).unwrap();
        assert_eq!(records[0]["v"], value, "{records}");
        let (properties, time) =
            (message.properties.unwrap(), format!("2017-07-14T02:40:0{value}.000Z"));
        assert_eq!(
            properties.user_properties,
            [("issuer".into(), issuer.clone()), ("time".into(), time)]
        );
        assert_eq!((message.retain, properties.subscription_identifiers), (true, vec![7]));
    }
    let (_again, mut newer) = v5_client(&gateway, "", "");
    newer.poll().await.unwrap();
    assert_eq!(disconnect_v5(&mut events).await, DisconnectReasonCode::SessionTakenOver);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_series_has_its_topic_and_retained_value_beside_those_of_its_stream() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    let [old, kitchen, freezer, new] = [
        "t,room=kitchen v=20 1700000001",
        "t,room=kitchen v=21 1700000002",
        "t,room=freezer v=-18 1700000003",
        "t,room=kitchen v=22 1700000004",
    ];
    post_final(&gateway, "a/t", &token, [old, kitchen, freezer].join("\n").as_bytes()).await;
    let (client, mut events) = v4_client(&gateway, "", "");
    let mut expect = async |level: &str, payload: &str, retain| {
        let expected = (format!("weft/a/t{level}"), payload.as_bytes().to_vec(), retain);
        assert_eq!(message(&mut events).await, expected);
    };
    client.subscribe("weft/a/+/%tags/+", QoS::AtMostOnce).await.unwrap();
    expect("/%tags/room=freezer", freezer, true).await;
    expect("/%tags/room=kitchen", kitchen, true).await;
    client.subscribe("weft/a/#", QoS::AtMostOnce).await.unwrap();
    expect("", freezer, true).await;
    post_final(&gateway, "a/t", &token, new.as_bytes()).await;
    expect("", new, false).await;
    expect("/%tags/room=kitchen", new, false).await;
    // The filter with `%tags` selects one tag, and `#` selects no series.
    for payload in ["t,floor=1,room=hall v=1", "2"] {
        post_final(&gateway, "a/t", &token, payload.as_bytes()).await;
        expect("", payload, false).await;
    }
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_opens_its_streams_until_its_removal_or_expiry() {
    let network = TestNetwork::new();
    let (hall, lab) = (network.device("hall"), network.device("lab"));
    let (node, api) =
        network.node_with(NodeClock::start(), |it| it.api.readers = Readers::Tokens).await;
    let gateway = network.gateway(api.url()).await;
    let store = TokenStore::new(&network.path("node"));
    let token = ReaderToken::generate("ann".parse().unwrap()).unwrap();
    let scope = Scope { read: vec!["hall/*".parse().unwrap()], all: false, until: None };
    store.add(&token, &scope).unwrap();
    assert_eq!([log_in(&gateway, "", "").await, log_in(&gateway, "ann", "ann.0").await], [4, 4]);
    post_final(&gateway, "lab/temp", &lab, b"1").await;
    post_final(&gateway, "hall/temp", &hall, b"2").await;

    let (client, mut events) = v5_client(&gateway, "ann", token.as_str());
    for filter in ["weft/lab/#", "dn/hall/#"] {
        client.subscribe(filter, QoS5::AtMostOnce).await.unwrap();
        assert_eq!(suback_v5(&mut events).await, SubscribeReasonCode::NotAuthorized);
    }
    client.subscribe("#", QoS5::AtMostOnce).await.unwrap();
    assert_eq!(message_v5(&mut events).await.payload, "2");
    post_final(&gateway, "lab/temp", &lab, b"3").await;
    post_final(&gateway, "hall/temp", &hall, b"4").await;
    assert_eq!(message_v5(&mut events).await.payload, "4");

    store.remove(token.name()).unwrap();
    assert_eq!(disconnect_v5(&mut events).await, DisconnectReasonCode::NotAuthorized);
    assert_eq!(log_in(&gateway, "ann", token.as_str()).await, 4);
    store.add(&token, &Scope { until: Some(machine_time().as_millis()), ..scope }).unwrap();
    assert_eq!(log_in(&gateway, "ann", token.as_str()).await, 4);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_node_admits_only_the_configured_clients_and_no_wrong_login() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, api) = network.node().await;
    let open = async |setting| {
        let mut config = network.config(api.url());
        config.mqtt.anonymous_readers = setting;
        let gateway = network.gateway_with(config).await;
        let mut websocket = open_websocket(&gateway).await;
        websocket.write_all(&frame(&connect("", ""))).await.unwrap();
        let codes = [log_in(&gateway, "", "").await, read::<6>(&mut websocket).await[5]];
        (gateway, codes)
    };
    for (setting, expected) in [(AnonymousReaders::None, [4, 4]), (AnonymousReaders::Local, [0, 4])]
    {
        let (gateway, codes) = open(setting).await;
        assert_eq!(codes, expected, "{setting:?}");
        gateway.shutdown().await;
    }
    let (gateway, codes) = open(AnonymousReaders::All).await;
    assert_eq!(codes, [0, 0]);
    for (user, password) in [("a", "wrong"), ("a", ""), ("b", ""), ("b", &token), ("b", "b.0")] {
        assert_eq!(log_in(&gateway, user, password).await, 4, "{user} {password}");
    }
    let mut link = TcpStream::connect(gateway.addresses().mqtt).await.unwrap();
    link.write_all(&[connect("", ""), publish("up/a/t", "0")].concat()).await.unwrap();
    let mut answers = Vec::new();
    timeout(DEADLINE, link.read_to_end(&mut answers)).await.unwrap().unwrap();
    assert_eq!(answers, CONNACK, "a device without its login gets no PUBACK");

    post_final(&gateway, "a/t", &token, b"1").await;
    let mut websocket = open_websocket(&gateway).await;
    let packets = [connect("", ""), vec![0x82, 13, 0, 1], text("weft/a/t"), vec![0]].concat();
    websocket.write_all(&frame(&packets)).await.unwrap();
    let retained = [&[0x31, 11][..], &text("weft/a/t"), b"1"].concat();
    assert!(read::<28>(&mut websocket).await.ends_with(&retained), "after CONNACK and SUBACK");
    gateway.shutdown().await;
    node.shutdown().await;
}
