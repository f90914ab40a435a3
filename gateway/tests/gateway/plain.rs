//! The plain ports at a site, for callers that its rule takes for outsiders.

use std::{net::IpAddr, sync::Arc};

use tokio::io::AsyncWriteExt as _;
use weft_core::keys::{HostKey, Scheme};
use weft_gateway::{
    Clock, Gateway,
    hosted::{Host, PlainPorts},
};
use weft_registry::{DeviceName, TokenHash};

use crate::{
    coap::post_code,
    support::{TestNetwork, get, post, unreachable_node},
    transports::{connect, frame, open_websocket, read},
    wire::{accepted, dial},
};

/// Each address is outside, and only the device `old` is exempt.
struct Outside {
    is_open_to_devices: bool,
}

impl PlainPorts for Outside {
    fn takes_tokens(&self, _: IpAddr) -> bool {
        false
    }

    fn takes_device_tokens(&self, _: IpAddr) -> bool {
        self.is_open_to_devices
    }

    fn is_exempt(&self, device: &DeviceName, _: Option<&TokenHash>) -> bool {
        device.as_str() == "old"
    }
}

async fn open(network: &TestNetwork, clock: &Clock, is_open_to_devices: bool) -> Gateway {
    let ports: Arc<dyn PlainPorts> = Arc::new(Outside { is_open_to_devices });
    let host = Host { plain_ports: Some(ports), ..Host::default() };
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap());
    let config = network.config(&unreachable_node());
    Gateway::open(config, host, key, clock.clone()).await.unwrap()
}

/// The return code of CONNACK, over TCP and over WebSocket.
async fn connect_codes(gateway: &Gateway, user: &str, token: &str) -> [u8; 2] {
    let mut link = dial(gateway).await;
    link.write_all(&connect(user, token)).await.unwrap();
    let [.., over_tcp] = read::<4>(&mut link).await;
    let mut socket = open_websocket(gateway).await;
    socket.write_all(&frame(&connect(user, token))).await.unwrap();
    let [.., over_websocket] = read::<6>(&mut socket).await;
    [over_tcp, over_websocket]
}

fn subjects(gateway: &Gateway) -> Vec<String> {
    let problems = gateway.queue().device_problems().into_iter();
    problems.map(|it| format!("{} {}", it.device, it.subject)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_protocol_refuses_outsiders_alike_and_the_owner_learns_of_valid_tokens() {
    let network = TestNetwork::new();
    let old = network.device("old");
    let new = network.device("new");
    let clock = Clock::default();
    let gateway = open(&network, &clock, false).await;
    let coap = gateway.addresses().coap;
    let wrong = "5a".repeat(20);
    for (device, token) in [("new", &new), ("old", &wrong), ("unknown", &wrong)] {
        for (path, status) in [
            (format!("/up/{device}/t"), 401),
            (format!("/ctl/{device}/claim"), 401),
            ("/api/v2/write".to_owned(), 401),
            // Telegraf would drop its points after 401.
            ("/write".to_owned(), 503),
        ] {
            let (found, answer) = post(&gateway, &path, token, &[], "t v=1").await;
            assert_eq!((found, answer["code"].as_str()), (status, Some("insecure")), "{path}");
        }
        for path in [
            format!("/up/{device}/t?token={token}&v=1"),
            format!("/time/{device}"),
            format!("/payments/{device}"),
            format!("/receipts/{device}/0000000000000000"),
            format!("/epcis/{device}/events"),
        ] {
            let (status, text) = get(&gateway, &path, token).await;
            assert!(status == 401 && text.contains("access.plain"), "{path}: {status} {text}");
        }
        assert_eq!(post_code(coap, device, token, b"1").await, (4, 1), "{device}");
        assert_eq!(connect_codes(&gateway, device, token).await, [5, 5], "{device}");
    }
    assert_eq!(accepted(&gateway).await, "0");
    assert_eq!(subjects(&gateway), ["new connection"]);

    assert_eq!(post(&gateway, "/up/old/t", &old, &[], "1").await.0, 201);
    assert_eq!(post_code(coap, "old", &old, b"2").await, (2, 4));
    assert_eq!(connect_codes(&gateway, "old", &old).await, [0, 0]);
    assert_eq!(subjects(&gateway), ["new connection", "old encryption"]);
    // The old device can stay connected for weeks.
    clock.advance(2 * 86_400_000);
    assert_eq!(subjects(&gateway), ["old encryption"]);
    assert_eq!(connect_codes(&gateway, "new", &new).await, [5, 5]);
    assert_eq!(subjects(&gateway), ["new connection", "old encryption"]);
    gateway.shutdown().await;

    let gateway = open(&network, &clock, true).await;
    assert_eq!(subjects(&gateway), [""; 0]);
    assert_eq!(post(&gateway, "/up/new/t", &new, &[], "3").await.0, 201);
    for user in ["new", "unknown"] {
        assert_eq!(connect_codes(&gateway, user, &wrong).await, [4, 4], "{user}");
        assert_eq!(connect_codes(&gateway, user, "panel.secret").await, [5, 5], "{user}");
    }
    assert_eq!(subjects(&gateway), [""; 0]);
    gateway.shutdown().await;
}
