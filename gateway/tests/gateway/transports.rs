//! MQTT over TLS and over WebSocket, with packets and frames encoded by hand.

use std::{fs, sync::Arc};

use data_encoding::BASE64;
use rustls::{
    ClientConfig, NamedGroup, RootCertStore,
    crypto::{
        CryptoProvider,
        aws_lc_rs::{default_provider, kx_group},
    },
    pki_types::ServerName,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use crate::support::{DEADLINE, TestNetwork, get, post, unreachable_node};

pub(crate) fn text(text: &str) -> Vec<u8> {
    [&u16::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat()
}

/// Encodes a CONNECT of MQTT 3.1.1 (section 3.1): clean session, user and password.
pub(crate) fn connect(device: &str, token: &str) -> Vec<u8> {
    let head = [text("MQTT"), vec![4, 0xc2, 0, 60], text("c"), text(device), text(token)].concat();
    crate::wire::packet(0x10, &head)
}

/// Encodes a PUBLISH with QoS 1 and packet identifier 1.
pub(crate) fn publish(topic: &str, payload: &str) -> Vec<u8> {
    let head = [text(topic), vec![0, 1], payload.as_bytes().to_vec()].concat();
    [vec![0x32, u8::try_from(head.len()).unwrap()], head].concat()
}

pub(crate) const CONNACK: [u8; 4] = [0x20, 2, 0, 0];
const PUBACK: [u8; 4] = [0x40, 2, 0, 1];

pub(crate) async fn read<const N: usize>(io: &mut (impl AsyncRead + Unpin)) -> [u8; N] {
    let mut bytes = [0; N];
    tokio::time::timeout(DEADLINE, io.read_exact(&mut bytes)).await.unwrap().unwrap();
    bytes
}

/// Encodes a PEM file (RFC 7468) with a single line.
fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(der))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hybrid_key_exchange_is_used_if_the_client_offers_it() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let mut config = network.config(&unreachable_node());
    config.tls.certificate_file = config.gateway.devices_file.with_extension("crt");
    config.tls.key_file = config.gateway.devices_file.with_extension("key");
    fs::write(&config.tls.certificate_file, pem("CERTIFICATE", made.cert.der())).unwrap();
    let key = made.signing_key.serialize_der();
    fs::write(&config.tls.key_file, pem("PRIVATE KEY", &key)).unwrap();
    config.mqtt.tls_listen = config.mqtt.listen;
    config.http.tls_listen = config.http.listen;
    let gateway = network.gateway_with(config).await;

    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let mqtts = gateway.addresses().mqtts.unwrap();
    let dial = async |kx_groups| {
        let provider = CryptoProvider { kx_groups, ..default_provider() };
        let client = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots.clone())
            .with_no_client_auth();
        let stream = TcpStream::connect(mqtts).await.unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let stream = TlsConnector::from(Arc::new(client)).connect(name, stream).await.unwrap();
        let group = stream.get_ref().1.negotiated_key_exchange_group().unwrap().name();
        (stream, group)
    };
    let (_old, group) = dial(vec![kx_group::X25519]).await;
    assert_eq!(group, NamedGroup::X25519, "older clients can connect too");
    let (mut stream, group) = dial(vec![kx_group::X25519MLKEM768, kx_group::X25519]).await;
    assert_eq!(group, NamedGroup::X25519MLKEM768);
    stream.write_all(&connect("a", &token)).await.unwrap();
    assert_eq!(read(&mut stream).await, CONNACK);
    stream.write_all(&publish("up/a/t", "1")).await.unwrap();
    assert_eq!(read(&mut stream).await, PUBACK);
    drop(stream);
    gateway.shutdown().await;
}

/// Opens a connection for MQTT over WebSocket.
pub(crate) async fn open_websocket(gateway: &weft_gateway::Gateway) -> TcpStream {
    let mut stream = TcpStream::connect(gateway.addresses().http).await.unwrap();
    let request = "GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
        Sec-WebSocket-Protocol: mqtt\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(read::<1>(&mut stream).await[0]);
    }
    let head = String::from_utf8(head).unwrap().to_lowercase();
    assert!(head.starts_with("http/1.1 101") && head.contains("protocol: mqtt"), "{head}");
    stream
}

/// Encodes a binary frame of a client (RFC 6455 section 5.2). Its mask is zero, so the payload is
/// plain.
pub(crate) fn frame(payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    assert!(length < 126);
    [&[0x82, 0x80 | length, 0, 0, 0, 0], payload].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn websocket_frames_need_no_alignment_with_packets() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let mut stream = open_websocket(&gateway).await;
    // One packet in two frames, then the next packet in one.
    let first = connect("a", &token);
    let (begin, rest) = first.split_at(9);
    stream.write_all(&frame(begin)).await.unwrap();
    stream.write_all(&frame(rest)).await.unwrap();
    assert_eq!(read::<6>(&mut stream).await, [&[0x82, 4][..], &CONNACK].concat()[..]);
    stream.write_all(&frame(&publish("up/a/t", "1"))).await.unwrap();
    assert_eq!(read::<6>(&mut stream).await, [&[0x82, 4][..], &PUBACK].concat()[..]);
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    assert!(metrics.contains("weft_gateway_accepted_total 1\n"), "{metrics}");
    for length in [65_536, 200_000] {
        let long = crate::wire::publish("up/a/t", 1, &vec![b'1'; length]);
        let head = [&[0x82, 0xff][..], &(long.len() as u64).to_be_bytes(), &[0; 4]].concat();
        stream.write_all(&[head, long].concat()).await.unwrap();
        assert_eq!(read::<6>(&mut stream).await, [&[0x82, 4][..], &PUBACK].concat()[..]);
    }
    assert!(gateway.queue().device_problems()[0].text.contains("too long"));
    // The other routes still work.
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "2").await.0, 201);
    drop(stream);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_owner_learns_of_a_message_that_is_too_long_for_websocket() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let mut stream = open_websocket(&gateway).await;
    stream.write_all(&frame(&connect("a", &token))).await.unwrap();
    assert_eq!(read::<6>(&mut stream).await, [&[0x82, 4][..], &CONNACK].concat()[..]);
    let head = [&[0x82, 0xff][..], &(5_u64 << 20).to_be_bytes(), &[0; 4]].concat();
    stream.write_all(&head).await.unwrap();
    let _closed =
        tokio::time::timeout(DEADLINE, stream.read_to_end(&mut Vec::new())).await.unwrap();
    let problems = gateway.queue().device_problems();
    assert!(problems[0].subject == "format" && problems[0].text.contains("too long"));
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn websocket_clients_occupy_mqtt_slots() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.mqtt.connections_max = 1;
    let gateway = network.gateway_with(config).await;
    let request = "GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    let dial = async || {
        let mut stream = TcpStream::connect(gateway.addresses().http).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let status = read::<12>(&mut stream).await;
        (stream, String::from_utf8(status.to_vec()).unwrap())
    };
    let mut mqtt = TcpStream::connect(gateway.addresses().mqtt).await.unwrap();
    mqtt.write_all(&connect("a", &token)).await.unwrap();
    assert_eq!(read(&mut mqtt).await, CONNACK);
    assert_eq!(dial().await.1, "HTTP/1.1 503", "the only slot is occupied");
    drop(mqtt);
    let (_websocket, status) = loop {
        let dialled = dial().await;
        if dialled.1 != "HTTP/1.1 503" {
            break dialled;
        }
    };
    assert_eq!(status, "HTTP/1.1 101");
    // Shutdown also ends the WebSocket client; otherwise it would wait for the slot.
    gateway.shutdown().await;
}
