//! MQTT with packets encoded by hand: backpressure, long messages and refused CONNECT packets,
//! which client libraries avoid or hide.

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use weft_gateway::Gateway;
use weft_testing::WAIT;

use crate::{
    support::{TestNetwork, get, unreachable_node},
    transports::{CONNACK, connect, read, text},
};

const PINGREQ: [u8; 2] = [0xc0, 0];
const PINGRESP: [u8; 2] = [0xd0, 0];
pub(crate) const DISCONNECT: [u8; 2] = [0xe0, 0];

/// Encodes a packet of less than 2^21 bytes.
pub(crate) fn packet(first: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![first];
    let mut left = body.len();
    while left > 127 {
        bytes.push(u8::try_from(left & 127 | 128).unwrap());
        left >>= 7;
    }
    bytes.push(u8::try_from(left).unwrap());
    [bytes, body.to_vec()].concat()
}

/// Encodes a PUBLISH; `id` 0 for QoS 0.
pub(crate) fn publish(topic: &str, id: u16, payload: &[u8]) -> Vec<u8> {
    let (first, id) = if id == 0 { (0x30, vec![]) } else { (0x32, id.to_be_bytes().to_vec()) };
    packet(first, &[&text(topic), &id, payload].concat())
}

pub(crate) fn puback(id: u16) -> [u8; 4] {
    let [high, low] = id.to_be_bytes();
    [0x40, 2, high, low]
}

pub(crate) async fn dial(gateway: &Gateway) -> TcpStream {
    TcpStream::connect(gateway.addresses().mqtt).await.unwrap()
}

/// Opens a connection that the gateway accepts.
pub(crate) async fn link(gateway: &Gateway, device: &str, token: &str) -> TcpStream {
    let mut link = dial(gateway).await;
    link.write_all(&connect(device, token)).await.unwrap();
    assert_eq!(read(&mut link).await, CONNACK);
    link
}

pub(crate) async fn accepted(gateway: &Gateway) -> String {
    let (_, metrics) = get(gateway, "/metrics", "").await;
    let line = metrics.lines().find_map(|line| line.strip_prefix("weft_gateway_accepted_total "));
    line.unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn bursts_arrive_completely_with_and_without_acknowledgements() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let mut device = link(&gateway, "a", &token).await;
    let burst = (1..=300_u16).flat_map(|id| publish("up/a/n", id, id.to_string().as_bytes()));
    device.write_all(&burst.collect::<Vec<_>>()).await.unwrap();
    for id in 1..=300 {
        assert_eq!(read(&mut device).await, puback(id));
    }
    let burst = (0..1_000).flat_map(|number| publish("up/a/n", 0, number.to_string().as_bytes()));
    let burst = burst.chain(PINGREQ).collect::<Vec<_>>();
    device.write_all(&burst).await.unwrap();
    // The response to the last packet shows that all packets were read. DISCONNECT waits for the
    // disk.
    assert_eq!(read(&mut device).await, PINGRESP);
    device.write_all(&DISCONNECT).await.unwrap();
    assert_eq!(device.read_to_end(&mut Vec::new()).await.unwrap(), 0);
    assert_eq!(accepted(&gateway).await, "1300");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_applies_backpressure_and_still_answers_pings() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.queue.messages_max = 3;
    let gateway = network.gateway_with(config).await;
    let mut device = link(&gateway, "a", &token).await;
    for id in 1..=3 {
        device.write_all(&publish("up/a/n", id, b"1")).await.unwrap();
        assert_eq!(read(&mut device).await, puback(id));
    }
    device.write_all(&publish("up/a/n", 4, b"1")).await.unwrap();
    for _ in 0..3 {
        device.write_all(&PINGREQ).await.unwrap();
        assert_eq!(read(&mut device).await, PINGRESP, "neither refused nor acknowledged");
    }
    gateway.shutdown().await;
    // The next gateway has space, and the device retransmits the unacknowledged message.
    let gateway = network.gateway(&unreachable_node()).await;
    let mut device = link(&gateway, "a", &token).await;
    device.write_all(&publish("up/a/n", 4, b"1")).await.unwrap();
    assert_eq!(read(&mut device).await, puback(4));
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_above_the_free_space_is_acknowledged_as_far_as_it_fits() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.queue.messages_max = 3;
    let gateway = network.gateway_with(config).await;
    let mut device = link(&gateway, "a", &token).await;
    // The second message is refused, so it needs no space.
    let topic = |id| if id == 2 { "up/b/n" } else { "up/a/n" };
    let burst = (1..=60).flat_map(|id| publish(topic(id), id, b"1"));
    device.write_all(&burst.collect::<Vec<_>>()).await.unwrap();
    for id in 1..=4 {
        assert_eq!(read(&mut device).await, puback(id));
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_gets_the_receipt_of_each_message_of_a_burst() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let mut device = link(&gateway, "a", &token).await;
    let subscribe = packet(0x82, &[&[0, 1], &text("dn/a/rcpt")[..], &[0]].concat());
    device.write_all(&subscribe).await.unwrap();
    assert_eq!(read(&mut device).await, [0x90, 3, 0, 1, 0]);
    let burst = (1..=300).flat_map(|id| publish("up/a/n", id, b"1"));
    device.write_all(&burst.collect::<Vec<_>>()).await.unwrap();
    let (mut acknowledged, mut receipts) = (0, 0);
    while acknowledged < 300 || receipts < 300 {
        let [first, length] = read(&mut device).await;
        let mut body = vec![0; length.into()];
        device.read_exact(&mut body).await.unwrap();
        if first == 0x40 {
            acknowledged += 1;
            assert_eq!(packet(first, &body), puback(acknowledged));
        } else {
            let expected = format!(r#"{{"state":"accepted","messages":["{receipts:016x}"]}}"#);
            assert_eq!(packet(first, &body), publish("dn/a/rcpt", 0, expected.as_bytes()));
            receipts += 1;
        }
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_message_that_is_too_long_is_refused() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let mut device = link(&gateway, "a", &token).await;
    for (id, length) in [(1, 17_000), (2, 200_000)] {
        device.write_all(&publish("up/a/list", id, &vec![b'x'; length])).await.unwrap();
        device.write_all(&publish("up/a/n", id + 10, b"1")).await.unwrap();
        assert_eq!(read(&mut device).await, puback(id));
        assert_eq!(read(&mut device).await, puback(id + 10));
    }
    assert_eq!(accepted(&gateway).await, "2");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_connect_gets_its_return_code() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    // Protocol level, flags (user, password, clean session), return code. A bridge can set the
    // highest bit of the level.
    for (level, flags, code) in [(6, 0xc0, 1), (0x84, 0xc2, 0), (4, 0xc0, 2), (4, 0xc2, 0)] {
        let head = [&text("MQTT")[..], &[level, flags, 0, 60], &text("")].concat();
        let login = [text("a"), text(&token)].concat();
        let mut device = dial(&gateway).await;
        device.write_all(&packet(0x10, &[head, login].concat())).await.unwrap();
        assert_eq!(read(&mut device).await, [0x20, 2, 0, code], "{level:x} {flags:x}");
    }
    // MQTT 5 assigns an identifier to a client without one, also with Clean Start 0.
    let head = [&text("MQTT")[..], &[5, 0xc0, 0, 60, 0], &text("")].concat();
    let login = [text("a"), text(&token)].concat();
    let mut device = dial(&gateway).await;
    device.write_all(&packet(0x10, &[head, login].concat())).await.unwrap();
    let [kind, _, _, reason] = read(&mut device).await;
    assert_eq!((kind, reason), (0x20, 0));
    gateway.shutdown().await;
}

/// Connects with MQTT 5, a session of one day, and a will with this delay.
async fn link_with_will(gateway: &Gateway, token: &str, is_clean: bool, delay_s: u32) -> TcpStream {
    let flags = [5, 0xc4 | u8::from(is_clean) << 1, 0, 0];
    let head =
        [&text("MQTT")[..], &flags, &[5, 0x11], &86_400_u32.to_be_bytes(), &text("c")].concat();
    let will =
        [&[5, 0x18][..], &delay_s.to_be_bytes(), &text("up/a/state"), &text("offline")].concat();
    let mut link = dial(gateway).await;
    link.write_all(&packet(0x10, &[head, will, text("a"), text(token)].concat())).await.unwrap();
    let [kind, length, _, reason] = read(&mut link).await;
    assert_eq!((kind, reason), (0x20, 0));
    link.read_exact(&mut vec![0; usize::from(length) - 2]).await.unwrap();
    link
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_will_is_stored_only_if_its_session_is_not_resumed() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    drop(link_with_will(&gateway, &token, false, 3_600).await);
    let _resumed = link_with_will(&gateway, &token, false, 3_600).await;
    let _taken_over = link_with_will(&gateway, &token, false, 3_600).await;
    assert_eq!(accepted(&gateway).await, "0");
    let clean = link_with_will(&gateway, &token, true, 1).await;
    assert_eq!(accepted(&gateway).await, "1", "a clean start ends the earlier session");
    drop(clean);
    WAIT.until_async(async || accepted(&gateway).await == "2").await;

    // DISCONNECT with the will. The connection closes once the will waits.
    let mut last = link_with_will(&gateway, &token, false, 3_600).await;
    last.write_all(&[0xe0, 1, 4]).await.unwrap();
    last.read_to_end(&mut Vec::new()).await.unwrap();
    assert_eq!(accepted(&gateway).await, "2");
    gateway.shutdown().await;
    let gateway = network.gateway(&unreachable_node()).await;
    assert!(get(&gateway, "/metrics", "").await.1.contains("weft_gateway_waiting_messages 3\n"));
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_normal_disconnect_discards_the_will() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    for (reason, count) in [(0, "0"), (0x04, "1"), (0x80, "2"), (0x98, "3")] {
        let mut device = link_with_will(&gateway, &token, true, 0).await;
        device.write_all(&[0xe0, 1, reason]).await.unwrap();
        device.read_to_end(&mut Vec::new()).await.unwrap();
        assert_eq!(accepted(&gateway).await, count, "{reason:#x}");
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_with_qos_2_is_stored_once_until_its_release() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let mut device = link(&gateway, "a", &token).await;
    let message = packet(0x34, &[&text("up/a/n")[..], &[0, 7], b"1"].concat());
    let release = vec![0x62, 2, 0, 7];
    for (sent, response, count) in
        [(&message, 0x50, "1"), (&message, 0x50, "1"), (&release, 0x70, "1"), (&message, 0x50, "2")]
    {
        device.write_all(sent).await.unwrap();
        assert_eq!(read(&mut device).await, [response, 2, 0, 7]);
        assert_eq!(accepted(&gateway).await, count);
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authentication_method_and_an_invalid_filter_get_their_reason_codes() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let head = [&text("MQTT")[..], &[5, 0xc2, 0, 60, 14, 0x15], &text("SCRAM-SHA-1")].concat();
    let mut device = dial(&gateway).await;
    let connect = packet(0x10, &[head, text("c"), text("a"), text(&token)].concat());
    device.write_all(&connect).await.unwrap();
    assert_eq!(read::<4>(&mut device).await[3], 0x8c);

    let mut device = link_with_will(&gateway, &token, true, 0).await;
    let subscribe = packet(0x82, &[&[0, 1, 0], &text("dn/a/#/x")[..], &[0]].concat());
    device.write_all(&subscribe).await.unwrap();
    assert_eq!(read(&mut device).await, [0x90, 4, 0, 1, 0, 0x8f]);
    gateway.shutdown().await;
}
