//! Readers with a session: missed readings, repeats, rights and lifetimes.

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use weft_core::machine::{Batch, Table};
use weft_durable::OpenFiles;
use weft_gateway::{Clock, Gateway};
use weft_node::{
    Clock as NodeClock,
    config::Readers,
    tokens::{ReaderToken, Scope, TokenStore},
};
use weft_storage::{Config, FjallStore, Store as _};

use crate::{
    support::{TestNetwork, post_final},
    transports::{read, text},
    wire::{DISCONNECT, dial, packet, puback},
};

/// First bytes of a PUBLISH with QoS 1.
const NEW: u8 = 0x32;
const RESENT: u8 = 0x3a;

/// Reader that acknowledges only on request.
struct Reader {
    link: TcpStream,
    is_v5: bool,
    is_present: bool,
}

impl Reader {
    /// Connects with MQTT 3.1.1, or with MQTT 5 and these `properties`.
    async fn connect(gateway: &Gateway, token: &str, is_clean: bool, properties: &[u8]) -> Self {
        let reader = Self::try_connect(gateway, "c", token, is_clean, properties).await;
        reader.expect("the gateway admits the reader")
    }

    /// Fails with the reason code of the refusal.
    async fn try_connect(
        gateway: &Gateway,
        client: &str,
        token: &str,
        is_clean: bool,
        properties: &[u8],
    ) -> Result<Self, u8> {
        let is_v5 = !properties.is_empty();
        let flags = vec![4 + u8::from(is_v5), 0xc0 | u8::from(is_clean) << 1, 0, 0];
        let body = [text("MQTT"), flags, properties.to_vec(), text(client), text(""), text(token)];
        let mut reader = Self { link: dial(gateway).await, is_v5, is_present: false };
        reader.send(&packet(0x10, &body.concat())).await;
        let (kind, connack) = reader.receive().await;
        assert_eq!(kind, 0x20);
        match connack[1] {
            0 => Ok(Self { is_present: connack[0] == 1, ..reader }),
            code => Err(code),
        }
    }

    async fn send(&mut self, packet: &[u8]) {
        self.link.write_all(packet).await.unwrap();
    }

    async fn receive(&mut self) -> (u8, Vec<u8>) {
        let [kind, mut length] = read(&mut self.link).await;
        if length > 127 {
            length &= 127;
            length += read::<1>(&mut self.link).await[0] << 7;
        }
        let mut body = vec![0; length.into()];
        self.link.read_exact(&mut body).await.unwrap();
        (kind, body)
    }

    /// Subscribes with QoS 2, and returns the granted QoS.
    async fn subscribe(&mut self, filter: &str) -> u8 {
        let body = [vec![0, 1], vec![0; self.is_v5.into()], text(filter), vec![2]];
        self.send(&packet(0x82, &body.concat())).await;
        let granted = self.receive().await.1.pop().unwrap();
        self.assert_silent().await;
        granted
    }

    /// The answer to a ping follows all retained values, and all messages that were sent before.
    async fn assert_silent(&mut self) {
        self.send(&[0xc0, 0]).await;
        assert_eq!(self.receive().await.0, 0xd0);
    }

    async fn expect(&mut self, kind: u8, id: u16, payload: &str) {
        let (actual, body) = self.receive().await;
        let rest = &body[2 + usize::from(body[1])..];
        assert_eq!((actual, &rest[..2]), (kind, &id.to_be_bytes()[..]), "{payload}");
        assert!(rest.ends_with(payload.as_bytes()), "{}", String::from_utf8_lossy(rest));
    }

    /// Returns once the gateway has stored the session.
    async fn disconnect(mut self) {
        self.send(&DISCONNECT).await;
        self.link.read_to_end(&mut Vec::new()).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_continues_at_its_first_unacknowledged_reading() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    let mut reader = Reader::connect(&gateway, "", false, &[]).await;
    assert_eq!((reader.is_present, reader.subscribe("weft/a/t").await), (false, 1));
    post_final(&gateway, "a/t", &token, b"t v=1 1700000001\nt v=2 1700000002").await;
    reader.expect(NEW, 1, "v=1 1700000001").await;
    reader.expect(NEW, 2, "v=2 1700000002").await;
    reader.send(&puback(1)).await;
    reader.assert_silent().await;

    let mut reader = Reader::connect(&gateway, "", false, &[]).await;
    assert!(reader.is_present, "taken over");
    reader.expect(RESENT, 2, "v=2 1700000002").await;
    post_final(&gateway, "a/t", &token, b"3").await;
    reader.expect(NEW, 3, "3").await;
    reader.send(&puback(2)).await;
    reader.assert_silent().await;
    gateway.shutdown().await;

    let gateway = network.gateway(api.url()).await;
    for (stream, value) in [("a/t", b"4"), ("a/other", b"0"), ("a/t", b"5")] {
        post_final(&gateway, stream, &token, value).await;
    }
    let mut reader = Reader::connect(&gateway, "", false, &[]).await;
    for (kind, id) in [(RESENT, 3), (NEW, 4), (NEW, 5)] {
        reader.expect(kind, id, &id.to_string()).await;
    }
    let mut clean = Reader::connect(&gateway, "", true, &[]).await;
    assert_eq!((clean.is_present, clean.subscribe("weft/b").await), (false, 0));
    assert!(!Reader::connect(&gateway, "", false, &[]).await.is_present);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_has_the_present_rights_of_its_token_and_a_limited_lifetime() {
    let (network, clock) = (TestNetwork::new(), Clock::default());
    let device = network.device("a");
    let (node, api) =
        network.node_with(NodeClock::start(), |it| it.api.readers = Readers::Tokens).await;
    let gateway = network.gateway_at(network.config(api.url()), &clock).await;
    let store = TokenStore::new(&network.path("node"));
    let [ann, bob] = ["ann", "bob"].map(|it| ReaderToken::generate(it.parse().unwrap()).unwrap());
    let scope = |read: &str| Scope { read: vec![read.parse().unwrap()], all: false, until: None };
    store.add(&ann, &scope("a/*")).unwrap();
    store.add(&bob, &scope("a/*")).unwrap();
    // An unlimited lifetime, one unacknowledged message, and packets of up to 200 bytes.
    let properties = [13, 0x11, 255, 255, 255, 255, 0x21, 0, 1, 0x27, 0, 0, 0, 200];
    let connect = async |token: &ReaderToken| {
        Reader::connect(&gateway, token.as_str(), false, &properties).await
    };
    let mut reader = connect(&ann).await;
    assert_eq!(reader.subscribe("weft/#").await, 1);
    reader.disconnect().await;
    let long = "9".repeat(200);
    for (stream, value) in [("a/closed", "0"), ("a/t", &long), ("a/t", "2"), ("a/t", "3")] {
        post_final(&gateway, stream, &device, value.as_bytes()).await;
    }
    assert!(!connect(&bob).await.is_present, "the same client identifier with another token");

    store.remove(ann.name()).unwrap();
    store.add(&ann, &scope("a/t")).unwrap();
    let mut reader = connect(&ann).await;
    reader.expect(NEW, 2, "2").await;
    reader.assert_silent().await;
    reader.send(&puback(2)).await;
    reader.expect(NEW, 3, "3").await;
    reader.disconnect().await;
    for (days, is_present) in [(6, true), (8, false)] {
        clock.advance(days * 86_400_000);
        let reader = connect(&ann).await;
        assert_eq!(reader.is_present, is_present, "after {days} days");
        reader.disconnect().await;
    }
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_whose_cursor_is_pruned_is_reported_as_absent_and_begins_again() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    post_final(&gateway, "a/other", &token, b"0").await;
    let mut reader = Reader::connect(&gateway, "", false, &[]).await;
    reader.subscribe("weft/a/t").await;
    reader.disconnect().await;
    post_final(&gateway, "a/t", &token, b"1").await;
    post_final(&gateway, "a/other", &token, b"0").await;
    let oldest = api.status().await.unwrap().finality.committed;
    gateway.shutdown().await;
    node.shutdown().await;

    let dir = network.path("node").join("store");
    let opened = FjallStore::open(&dir, Config { cache_bytes: 8 << 20 }).unwrap();
    let floor = [oldest, 0, oldest, 0, 0, 0].map(u64::to_le_bytes).concat();
    let mut batch = Batch::default();
    batch.records.set(Table::State, b"p", Some(floor.into()));
    opened.store.commit(&batch, true).unwrap();
    drop(opened);
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    let mut reader = Reader::connect(&gateway, "", false, &[]).await;
    assert_eq!((reader.is_present, reader.subscribe("weft/a/new").await), (false, 1));
    reader.disconnect().await;
    post_final(&gateway, "a/t", &token, b"2").await;
    post_final(&gateway, "a/new", &token, b"3").await;
    let mut reader = Reader::connect(&gateway, "", false, &[]).await;
    assert!(reader.is_present);
    reader.expect(NEW, 1, "3").await;
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn beyond_64_sessions_a_new_reader_gets_none_and_a_stored_one_waits() {
    const UNAVAILABLE: u8 = 3;
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, api) =
        network.node_with(NodeClock::start(), |it| it.api.readers = Readers::Tokens).await;
    let gateway = network.gateway(api.url()).await;
    let [ann, bob] = ["ann", "bob"].map(|it| ReaderToken::generate(it.parse().unwrap()).unwrap());
    let scope = Scope { read: vec!["a/*".parse().unwrap()], all: false, until: None };
    for reader in [&ann, &bob] {
        TokenStore::new(&network.path("node")).add(reader, &scope).unwrap();
    }
    let connect = async |client: &str| {
        let login = if client == "stored" { &ann } else { &bob };
        Reader::try_connect(&gateway, client, login.as_str(), false, &[]).await
    };
    let mut stored = connect("stored").await.unwrap();
    stored.subscribe("weft/a/t").await;
    stored.disconnect().await;
    let mut readers = Vec::new();
    let limit = OpenFiles::of_process().outgoing(64);
    for number in 0..=limit {
        let mut reader = connect(&number.to_string()).await.unwrap();
        assert_eq!(reader.subscribe("weft/a/t").await, u8::from(number < limit), "{number}");
        readers.push(reader);
    }
    assert_eq!(connect("stored").await.err(), Some(UNAVAILABLE));
    post_final(&gateway, "a/t", &token, b"1").await;
    assert_eq!(readers.pop().unwrap().receive().await.0, 0x30, "QoS 0 without a session");
    for reader in &mut readers {
        reader.expect(NEW, 1, "1").await;
    }
    assert!(connect("0").await.unwrap().is_present, "a takeover needs no further place");
    readers.pop().unwrap().disconnect().await;
    connect("stored").await.unwrap().expect(NEW, 1, "1").await;
    gateway.shutdown().await;
    node.shutdown().await;
}
