//! CoAP: single datagrams, block-wise transfer, and the code of each refusal.

use std::{net::SocketAddr, sync::Arc};

use tokio::net::UdpSocket;
use weft_client::tiny::{Device, RECORD_BYTES, SLOTS, Sealed};
use weft_core::{
    keys::{Scheme, SeedKey},
    tx::{ContentType, Reading},
};
use weft_node::Clock;

use crate::{
    offline::{ErasedFlash, TestClock},
    support::{DEADLINE, TestNetwork, final_receipt, get, readings, texts, unreachable_node},
};

const ACCEPT: u16 = 17;
const BLOCK1: u16 = 27;
const SIZE1: u16 = 60;
const GET: u8 = 0x01;
const CONFIRMABLE: u8 = 0x41;
const NON_CONFIRMABLE: u8 = 0x51;

/// Posts `payload` in one datagram, and returns the code of the response.
pub(crate) async fn post_code(
    gateway: SocketAddr,
    device: &str,
    token: &str,
    payload: &[u8],
) -> (u8, u8) {
    let sensor = Sensor::new(gateway, device, token).await;
    sensor.ask(&sensor.post(CONFIRMABLE, 1, &[], payload)).await.code
}

/// CoAP client of a device, with the token of its URL.
#[derive(Clone)]
struct Sensor {
    socket: Arc<UdpSocket>,
    path: String,
    query: String,
}

/// Response: code as in RFC 7252, options and payload.
#[derive(Debug, PartialEq, Eq)]
struct Answer {
    code: (u8, u8),
    options: Vec<(u16, Vec<u8>)>,
    payload: Vec<u8>,
}

impl Sensor {
    async fn new(gateway: SocketAddr, device: &str, token: &str) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(gateway).await.unwrap();
        let query = format!("token={token}");
        Self { socket: Arc::new(socket), path: format!("up/{device}/t"), query }
    }

    /// Encodes a POST (RFC 7252 section 3): header, token, options, payload.
    fn post(&self, kind: u8, id: u16, options: &[(u16, &[u8])], payload: &[u8]) -> Vec<u8> {
        let path = Vec::from_iter(self.path.split('/').map(|part| (11, part.as_bytes())));
        let query = Vec::from_iter(self.query.split('&').map(|part| (15, part.as_bytes())));
        let mut options = [&path[..], &query, options].concat();
        options.sort_by_key(|(number, _)| *number);
        let [high, low] = id.to_be_bytes();
        let mut bytes = vec![kind, 0x02, high, low, 0x77];
        let mut last = 0;
        for (number, value) in options {
            // 13 means that a byte with the rest follows.
            let (delta, length) = (number - last, u16::try_from(value.len()).unwrap());
            bytes.push(u8::try_from(delta.min(13) << 4 | length.min(13)).unwrap());
            let rests = [delta, length].into_iter().filter(|number| *number >= 13);
            bytes.extend(rests.map(|number| u8::try_from(number - 13).unwrap()));
            bytes.extend_from_slice(value);
            last = number;
        }
        if !payload.is_empty() {
            bytes.push(0xff);
            bytes.extend_from_slice(payload);
        }
        bytes
    }

    async fn ask(&self, request: &[u8]) -> Answer {
        self.socket.send(request).await.unwrap();
        let mut answer = vec![0; 2_048];
        let length = tokio::time::timeout(DEADLINE, self.socket.recv(&mut answer)).await;
        answer.truncate(length.unwrap().unwrap());
        assert_eq!((&answer[2..4], answer[4]), (&request[2..4], 0x77), "identifier and token");
        let code = (answer[1] >> 5, answer[1] & 31);
        let (mut options, mut number, mut at) = (Vec::new(), 0, 5);
        while at < answer.len() && answer[at] != 0xff {
            let (mut delta, length) = (u16::from(answer[at] >> 4), usize::from(answer[at] & 15));
            assert!(delta < 14 && length < 13, "responses contain no longer options");
            if delta == 13 {
                at += 1;
                delta += u16::from(answer[at]);
            }
            number += delta;
            options.push((number, answer[at + 1..=at + length].to_vec()));
            at += 1 + length;
        }
        Answer { code, options, payload: answer.split_off((at + 1).min(answer.len())) }
    }

    /// Sends `payload` in blocks of 2^(exponent + 4) bytes, and each request `copies` times.
    async fn post_blocks(&self, first: u16, exponent: u8, copies: usize, payload: &[u8]) -> Answer {
        let size = 16 << exponent;
        let mut last = None;
        for (number, block) in payload.chunks(size).enumerate() {
            let more = u32::from((number + 1) * size < payload.len());
            let option = u32::try_from(number).unwrap() << 4 | more << 3 | u32::from(exponent);
            let option = option.to_be_bytes();
            let id = first + u16::try_from(number).unwrap();
            let request = self.post(CONFIRMABLE, id, &[(BLOCK1, &option[1..])], block);
            for _ in 0..copies {
                let answer = self.ask(&request).await;
                if more == 0 || answer.code != (2, 31) {
                    last = Some(answer);
                }
            }
        }
        last.unwrap()
    }
}

/// Makes a POST in blocks, or else a GET. Returns the code as an HTTP status, and the payload.
pub(crate) async fn request(
    gateway: SocketAddr,
    target: &str,
    token: &str,
    body: Option<&[u8]>,
) -> (u16, Vec<u8>) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut sensor = Sensor::new(gateway, "", token).await;
    sensor.path = path.trim_start_matches('/').to_owned();
    sensor.query = format!("{}&{query}", sensor.query);
    let answer = if let Some(body) = body {
        sensor.post_blocks(1, 6, 1, body).await
    } else {
        let mut request = sensor.post(CONFIRMABLE, 1, &[], &[]);
        request[1] = GET;
        sensor.ask(&request).await
    };
    (u16::from(answer.code.0) * 100 + u16::from(answer.code.1), answer.payload)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_datagram_is_stored_once_and_answered_on_its_acknowledgement() {
    let network = TestNetwork::new();
    let token = network.device("c");
    let gateway = network.gateway(&unreachable_node()).await;
    let sensor = Sensor::new(gateway.addresses().coap, "c", &token).await;
    let post = |id, options: &[(u16, &[u8])], payload: &[u8]| {
        sensor.post(CONFIRMABLE, id, options, payload)
    };
    let senml = b"\x81\xa2\x00\x61t\x02\x01";
    let request = post(7, &[(12, &[112])], senml);
    let first = sensor.ask(&request).await;
    assert_eq!((first.code, first.payload.len()), ((2, 4), 8), "the message number");
    assert_eq!(sensor.ask(&request).await, first, "a retransmission has the same response");
    for (id, options, payload, code) in [
        (8, &[(12_u16, &[112_u8][..])][..], &b"21.4"[..], (4, 0)),
        (10, &[(ACCEPT, &[60])], senml, (4, 6)),
        (11, &[(5, &[])], senml, (4, 2)),
        (12, &[(BLOCK1, &[0x0f])], senml, (4, 0)),
    ] {
        assert_eq!(sensor.ask(&post(id, options, payload)).await.code, code, "{options:?}");
    }
    let stranger = Sensor { query: "token=no".to_owned(), ..sensor.clone() };
    assert_eq!(stranger.ask(&stranger.post(CONFIRMABLE, 13, &[], senml)).await.code, (4, 1));
    let receipt = sensor.ask(&post(14, &[(ACCEPT, &[50])], b"21.4")).await;
    assert_eq!((receipt.code, &receipt.options[..]), ((2, 4), &[(12, vec![50])][..]));
    assert!(receipt.payload.starts_with(b"{\"state\":\"accepted\""));
    // A non-confirmable request with an unknown option gets no response; the next request does.
    sensor.socket.send(&sensor.post(NON_CONFIRMABLE, 15, &[(5, &[])], senml)).await.unwrap();
    assert_eq!(sensor.ask(&sensor.post(NON_CONFIRMABLE, 16, &[], b"1")).await.code, (2, 4));
    // A ping is an empty message, and is answered by a reset.
    sensor.socket.send(&[0x40, 0, 0, 12]).await.unwrap();
    let mut reset = [0; 8];
    let length = sensor.socket.recv(&mut reset).await.unwrap();
    assert_eq!(reset[..length], [0x70, 0, 0, 12]);
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    assert!(metrics.contains("weft_gateway_accepted_total 3\n"), "{metrics}");
    assert!(metrics.contains("weft_gateway_repeated_total 1\n"), "{metrics}");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_of_16_kib_arrives_once_in_blocks() {
    let network = TestNetwork::new();
    let token = network.device("c");
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let sensor = Sensor::new(gateway.addresses().coap, "c", &token).await;
    let text = |length: usize| "0123456789 ".chars().cycle().take(length).collect::<String>();
    for (at, (exponent, copies, length)) in
        [(6, 1, 16_384), (2, 2, 1_000), (0, 1, 16)].into_iter().enumerate()
    {
        let first = u16::try_from(at * 1_000).unwrap();
        let answer = sensor.post_blocks(first, exponent, copies, text(length).as_bytes()).await;
        assert_eq!((answer.code, answer.payload.len()), ((2, 4), 8), "{length} bytes");
        assert_eq!(answer.options[0].0, BLOCK1);
    }
    let stored = readings(&client, "c/t", 3).await;
    assert_eq!(texts(&stored), [text(16_384), text(1_000), text(16)]);

    // A body that is too long is refused at once if its length is stated, otherwise at the limit.
    let limit = (SIZE1, 16_384_u32.to_be_bytes()[2..].to_vec());
    let long = sensor.post_blocks(4_000, 6, 1, &[b'x'; 16_385]).await;
    assert_eq!((long.code, long.options.contains(&limit)), ((4, 13), true), "{long:?}");
    let size: &[u8] = &[0x40, 0x01];
    let stated = sensor.post(CONFIRMABLE, 5_000, &[(BLOCK1, &[0x0e]), (SIZE1, size)], &[1; 1_024]);
    assert_eq!(sensor.ask(&stated).await.code, (4, 13));
    let without_first = sensor.post(CONFIRMABLE, 5_001, &[(BLOCK1, &[0x16])], b"rest");
    assert_eq!(sensor.ask(&without_first).await.code, (4, 8));
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_of_the_tiny_client_fit_into_blocks() {
    let network = TestNetwork::new();
    let token = network.device("c");
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let sensor = Sensor::new(gateway.addresses().coap, "c", &token).await;
    let key = SeedKey::new(Scheme::MlDsa44, &[3; 32]).unwrap();
    let flash = ErasedFlash([[0xff; RECORD_BYTES]; SLOTS]);
    let mut device =
        Device::open(network.genesis.network(), key, flash, TestClock(Clock::start())).unwrap();
    let mut memory = [0; 4_096];

    let Sealed { bytes, .. } = device.register(&mut memory).unwrap();
    assert!(bytes > 3_000, "a key and a signature");
    let answer = sensor.post_blocks(1, 5, 1, &memory[..bytes]).await;
    assert_eq!(answer.code, (2, 4));
    let id = u64::from_be_bytes(answer.payload.try_into().unwrap());
    let receipt = final_receipt(&gateway, &format!("/receipts/c/{id:016x}"), &token).await;
    assert_eq!(receipt["outcome"], "applied", "{receipt}");

    let reading = Reading { stream: "own/c", content_type: ContentType::TEXT, bytes: b"19.5" };
    let Sealed { bytes, .. } = device.seal(&reading, &mut memory).unwrap();
    assert_eq!(sensor.post_blocks(100, 6, 1, &memory[..bytes]).await.code, (2, 4));
    assert_eq!(texts(&readings(&client, "own/c", 1).await), ["19.5"]);
    gateway.shutdown().await;
    node.shutdown().await;
}
