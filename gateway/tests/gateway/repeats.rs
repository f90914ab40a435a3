//! Equal readings that state one time: separate messages count separately, and repeats once.

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UdpSocket},
    time::timeout,
};
use weft_api::machine_time;
use weft_gateway::{Clock, Gateway};

use crate::{
    support::{DEADLINE, TestNetwork, post, unreachable_node},
    transports::{read, text},
    wire::{DISCONNECT, accepted, dial, link, packet, puback, publish},
};

const INPUTS: &str = "devices.a.time_field = 'ts'\n\
     devices.b = { time_field = 'ts', deduplicate = true }\n\
     devices.c.merge_points = true";

/// One reading of this second in each format that can state a time.
fn payloads() -> [String; 3] {
    let now = machine_time().as_millis() / 1_000;
    [
        format!(r#"{{"ts":{now},"bottles":1}}"#),
        format!("ts={now}&bottles=1"),
        format!(r#"[{{"n":"bottles","v":1,"t":{now}}}]"#),
    ]
}

async fn start(network: &TestNetwork, clock: &Clock) -> Gateway {
    std::fs::write(network.path("inputs.toml"), INPUTS).unwrap();
    network.gateway_at(network.config(&unreachable_node()), clock).await
}

/// Returns a confirmable CoAP POST to `/up/a/n`.
fn coap_post(id: u8, token: &str, payload: &str) -> Vec<u8> {
    let query = format!("token={token}");
    let length = u8::try_from(query.len() - 13).unwrap();
    let head = [0x40, 2, 0, id, 0xb2, b'u', b'p', 1, b'a', 1, b'n', 0x4d, length];
    [&head, query.as_bytes(), &[0xff], payload.as_bytes()].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_transport_stores_equal_messages_and_drops_their_repeats() {
    let network = TestNetwork::new();
    let (token, comparing) = (network.device("a"), network.device("b"));
    let gateway = start(&network, &Clock::default()).await;
    let mut count = 0;
    let mut assert_added = async |added: u32, case: &str| {
        count += added;
        assert_eq!(accepted(&gateway).await, count.to_string(), "{case}");
    };
    let mut device = link(&gateway, "a", &token).await;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(gateway.addresses().coap).await.unwrap();
    for (format, payload) in payloads().iter().enumerate() {
        for (id, dup) in [(0, 0), (0, 0), (1, 0), (1, 0), (2, 0), (2, 8)] {
            let mut message = publish("up/a/n", id, payload.as_bytes());
            message[0] |= dup;
            device.write_all(&message).await.unwrap();
            if id > 0 {
                assert_eq!(read(&mut device).await, puback(id));
            }
        }
        assert_added(5, &format!("MQTT: {payload}")).await;
        for id in [1, 2, 2] {
            socket.send(&coap_post(id, &token, payload)).await.unwrap();
            timeout(DEADLINE, socket.recv(&mut [0; 256])).await.unwrap().unwrap();
        }
        assert_added(2, &format!("CoAP: {payload}")).await;
        let (first, second) = (format!("{format}.1"), format!("{format}.2"));
        for key in [None, None, Some(&first), Some(&second), Some(&second)] {
            let headers = Vec::from_iter(key.map(|key| ("idempotency-key", key.as_str())));
            post(&gateway, "/up/a/n", &token, &headers, payload.as_str()).await;
        }
        assert_added(4, &format!("HTTP: {payload}")).await;
        for status in [201, 200] {
            let answer = post(&gateway, "/up/b/n", &comparing, &[], payload.as_str()).await;
            assert_eq!(answer.0, status);
        }
        assert_added(1, &format!("deduplicate: {payload}")).await;
    }
    for added in [3, 0] {
        let points = "gate bottles=1 1700000000\n".repeat(3);
        assert_eq!(post(&gateway, "/write?precision=s", &token, &[], points).await.0, 204);
        assert_added(added, "write API").await;
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resumed_session_repeats_a_timed_reading_without_dup() {
    let (network, clock) = (TestNetwork::new(), Clock::default());
    let token = network.device("a");
    let gateway = start(&network, &clock).await;
    let resume = async || {
        clock.advance(1);
        let head = [text("MQTT"), vec![4, 0xc0, 0, 0], text("c"), text("a"), text(&token)];
        let mut device = dial(&gateway).await;
        device.write_all(&packet(0x10, &head.concat())).await.unwrap();
        assert_eq!(read::<4>(&mut device).await[3], 0);
        device
    };
    let send = async |device: &mut TcpStream, id, payload: &str| {
        device.write_all(&publish("up/a/n", id, payload.as_bytes())).await.unwrap();
        assert_eq!(read(device).await, puback(id));
        accepted(&gateway).await
    };
    let [timed, ..] = payloads();
    let mut device = resume().await;
    send(&mut device, 1, &timed).await;
    assert_eq!(send(&mut device, 2, "1").await, "2");

    let mut device = resume().await;
    assert_eq!(send(&mut device, 1, &timed).await, "2", "the acknowledgement may be lost");
    assert_eq!(send(&mut device, 2, "1").await, "3", "no stated time");
    assert_eq!(send(&mut device, 1, &timed).await, "4", "the identifier was free");
    device.write_all(&DISCONNECT).await.unwrap();
    device.read_to_end(&mut Vec::new()).await.unwrap();
    assert_eq!(send(&mut resume().await, 1, &timed).await, "5", "after DISCONNECT");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_version_of_a_merging_point_is_stored_and_no_retry() {
    let network = TestNetwork::new();
    let token = network.device("c");
    let mut count = 0;
    let gateway = start(&network, &Clock::default()).await;
    for (lines, added) in [
        ("m,a=1,b=2 v=30 T", 1),
        ("m,a=1,b=2 v=30 T", 0),
        ("m,b=2,a=1 v=45 T", 1),
        ("m,a=1,b=2 v=30 T", 1),
        ("m v=1 T\nm w=2 T\nm v=1 T", 3),
        ("m v=1 T\nother v=1 T\nm w=2 T\nm v=1 T", 1),
        ("m w=3 T", 1),
        ("m v=1 T\nm w=2 T\nm v=1 T", 3),
        ("m v=1\nm w=2\nother v=1", 3),
        ("m v=1\nm w=2\nother v=1", 3),
    ] {
        let lines = lines.replace('T', "1700000000");
        assert_eq!(post(&gateway, "/write?precision=s", &token, &[], lines.clone()).await.0, 204);
        count += added;
        assert_eq!(accepted(&gateway).await, count.to_string(), "{lines}");
    }
    assert_eq!(post(&gateway, "/query", &token, &[], "q=CREATE DATABASE home").await.0, 200);
    assert_eq!(post(&gateway, "/query", "wrong", &[], "q=SHOW DATABASES").await.0, 401);
    gateway.shutdown().await;
}
