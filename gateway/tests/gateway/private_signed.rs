//! Private devices that sign: the journal of the tiny client against a gateway and its node.

use std::{fs, sync::Arc};

use rumqttc::v5::mqttbytes::QoS;
use serde_json::{Value, json};
use weft_api::{Cursor, NodeClient, machine_time};
use weft_client::tiny::journal::{
    Geometry, Journal, JournalError, JournalFlash, Progress, Refusal, Sender, buffer_bytes,
};
use weft_core::{
    address::NetworkKind,
    codec::{Decode as _, Encode as _},
    device::AccountRef,
    digest::BodyId,
    keys::{HostKey, HostVerifier, Scheme, SeedKey},
    time::{Span, Time},
    tx::{self, ContentType, Output, SealedBody, StreamName},
    units::{Amount, Sequence},
};
use weft_device::Builder;
use weft_formats::signed::{self, Mark};
use weft_gateway::Gateway;
use weft_node::{Clock, Node, config::Readers};
use weft_sealed::access::{PrivateStore, PrivateStream, Response};
use weft_sealed::seal;
use weft_testing::WAIT;

use crate::{
    live,
    mqtt::v5_client,
    private::{DEVICE, closed_store, private_device},
    support::{TestNetwork, final_receipt, post},
};

const PAGES: u32 = 16;
const PAGE_BYTES: u32 = 4_096;

struct RamFlash(Vec<u8>);

impl JournalFlash for RamFlash {
    fn geometry(&self) -> Geometry {
        Geometry::new(PAGES, PAGE_BYTES, 4)
    }

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), JournalError> {
        bytes.copy_from_slice(&self.0[offset as usize..][..bytes.len()]);
        Ok(())
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), JournalError> {
        self.0[offset as usize..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }

    fn erase(&mut self, offset: u32) -> Result<(), JournalError> {
        self.0[offset as usize..][..PAGE_BYTES as usize].fill(0xff);
        Ok(())
    }
}

/// A board with an erased flash.
struct Board {
    seed: u8,
    journal: Journal<RamFlash>,
    sender: Sender<SeedKey>,
}

impl Board {
    fn new(network: &TestNetwork, seed: u8) -> Self {
        let journal = Journal::open(RamFlash(vec![0xff; (PAGES * PAGE_BYTES) as usize])).unwrap();
        let key = SeedKey::new(Scheme::MlDsa44, &[seed; 32]).unwrap();
        Self { seed, journal, sender: Sender::new(network.genesis.network(), key) }
    }

    fn record(&mut self, text: &str, time: Time) {
        let bytes = text.as_bytes();
        let reading = tx::Reading { stream: "hall/temp", content_type: ContentType::TEXT, bytes };
        self.journal.record(&reading, time).unwrap();
    }

    fn next_message(&mut self) -> Option<Vec<u8>> {
        let mut buffer = vec![0; buffer_bytes(Scheme::MlDsa44, 96, 4)];
        let sealed = self.journal.next_message(&self.sender, &mut buffer).unwrap()?;
        Some(buffer[..sealed.bytes].to_vec())
    }

    fn handle(&mut self, answer: &Value) -> Progress {
        self.journal.handle_answer(&self.sender, answer.to_string().as_bytes()).unwrap()
    }
}

/// A node, and a gateway with the private device `hall` and the public device `yard`.
struct Site {
    network: TestNetwork,
    node: Node,
    api: NodeClient,
    gateway: Gateway,
    token: String,
    public_token: String,
}

impl Site {
    async fn start() -> Self {
        let network = TestNetwork::new();
        let token = private_device(&network);
        let public_token = network.device("yard");
        let (node, api) = network.node().await;
        let gateway = network.gateway(api.url()).await;
        Self { network, node, api, gateway, token, public_token }
    }

    async fn restart(self) -> Self {
        self.gateway.shutdown().await;
        Self { gateway: self.network.gateway(self.api.url()).await, ..self }
    }

    async fn post(&self, body: &[u8]) -> (u16, Value) {
        post(&self.gateway, "/up/hall/sealed?wait_final=30", &self.token, &[], body).await
    }

    /// Delivers the journal, and returns its messages.
    async fn sync(&self, board: &mut Board) -> Vec<Vec<u8>> {
        let mut messages = Vec::new();
        while let Some(message) = board.next_message() {
            let (_, answer) = self.post(&message).await;
            assert_eq!(board.handle(&answer), Progress::Applied, "{answer}");
            messages.push(message);
        }
        messages
    }

    /// Stops, and returns text and mark of each stored reading.
    async fn stop(self) -> Vec<(String, Mark)> {
        self.gateway.queue().flush().await.unwrap();
        self.gateway.shutdown().await;
        self.node.shutdown().await;
        let store = PrivateStore::open(Arc::new(closed_store(&self.network).await));
        let device = AccountRef { address: DEVICE, generation: 1 };
        let stream = PrivateStream { device, name: StreamName::parse("hall/temp").unwrap() };
        let mut stored = Vec::new();
        for frame in store.owner_frames(&stream, 0).await.unwrap() {
            let Response::Chunk(chunk) = frame else { panic!("each chunk is whole") };
            let opened = seal::open(&chunk.batch, &chunk.key, &chunk.ciphertext).unwrap();
            let (blinding, readings) = opened.readings().split_last().unwrap();
            let marks = signed::check("hall/temp", readings, Some(blinding), &HostVerifier);
            let sequences = signed::Signatures::of(blinding).copies();
            assert_eq!(sequences.len(), readings.len(), "each reading names its message");
            let texts = readings.iter().map(|one| String::from_utf8(one.bytes.clone()).unwrap());
            stored.extend(texts.zip(marks.unwrap()));
        }
        stored
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_reading_is_stored_once_with_its_signature_over_lost_answers_and_an_erased_flash() {
    let mut site = Site::start().await;
    let mut board = Board::new(&site.network, 20);
    let mark = Mark::Signed(board.sender.address());
    let time = machine_time();
    (0..200).for_each(|number| board.record(&number.to_string(), time));
    let messages = site.sync(&mut board).await;
    assert_eq!(messages.len(), 3, "the registration, and two batches");

    board.record("200", time);
    let unanswered = board.next_message().unwrap();
    let (status, receipt) = post(&site.gateway, "/up/hall/t", &site.token, &[], &*unanswered).await;
    assert_eq!((status, &receipt["state"]), (201, &json!("final")), "without a wait");
    site = site.restart().await;
    assert_eq!(site.sync(&mut board).await, [unanswered]);
    assert_eq!(site.post(&messages[1]).await.0, 200, "an older repeat");
    site.gateway.queue().flush().await.unwrap();
    let location = format!("/receipts/hall/{}", receipt["messages"][0].as_str().unwrap());
    assert_eq!(final_receipt(&site.gateway, &location, &site.token).await, receipt);

    // The same content must not pass for a repeat.
    let mut board = Board::new(&site.network, board.seed);
    (0..2).for_each(|_| board.record("200", time));
    site.sync(&mut board).await;

    let on_ledger =
        site.api.readings("hall/temp", Cursor(0), 1_000, Some("all")).await.unwrap().items;
    assert!(on_ledger.iter().all(|it| it.content.content_type == ContentType::SEALED_BATCH.0));
    let expected = (0..=200).chain([200, 200]).map(|number| (number.to_string(), mark));
    assert_eq!(site.stop().await, Vec::from_iter(expected));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgery_and_a_second_signer_are_refused_and_changed_readings_lose_their_signature() {
    let site = Site::start().await;
    let mut board = Board::new(&site.network, 20);
    let sensor = board.sender.address();
    site.sync(&mut board).await;
    board.record("21.4", machine_time());
    let mut forged = board.next_message().unwrap();
    let value = forged.windows(4).position(|window| window == b"21.4").unwrap();
    forged[value] = b'3';
    assert_eq!(site.post(&forged).await.1["outcome"], "bad_signature");
    site.sync(&mut board).await;

    let mut other = Board::new(&site.network, 21);
    site.sync(&mut other).await;
    other.record("99", machine_time());
    let (_, answer) = site.post(&other.next_message().unwrap()).await;
    assert_eq!(other.handle(&answer), Progress::Refused(Refusal::BadKey));

    let future = machine_time() + Span::from_secs(86_400);
    for (text, time) in [("1", Time::ZERO), ("2", future), ("password=hunter22", machine_time())] {
        board.record(text, time);
        site.sync(&mut board).await;
    }
    let problems = site.gateway.queue().device_problems();
    let subjects = Vec::from_iter(problems.iter().map(|problem| problem.subject));
    assert_eq!(subjects, ["signer", "time", "signature", "secret"]);
    let (texts, marks): (Vec<_>, Vec<_>) = site.stop().await.into_iter().unzip();
    assert_eq!(texts[..3], ["21.4", "1", "2"]);
    assert!(!texts[3].contains("hunter22"), "{texts:?}");
    let undated = Mark::Undated(sensor);
    assert_eq!(marks, [Mark::Signed(sensor), undated, undated, Mark::Unsigned]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_stays_private_warns_the_owner_and_blocks_no_later_reading() {
    let site = Site::start().await;
    let mut board = Board::new(&site.network, 20);
    let sensor = board.sender.address();
    site.sync(&mut board).await;
    let report = tx::Reading { stream: "hall/temp", content_type: ContentType::TEXT, bytes: b"9" };
    board.journal.report(&BodyId([7; 32]), &report, machine_time()).unwrap();
    site.sync(&mut board).await;
    board.record("4", machine_time());
    site.sync(&mut board).await;

    let problems = site.gateway.queue().device_problems();
    assert_eq!(Vec::from_iter(problems.iter().map(|problem| problem.subject)), ["report"]);
    site.gateway.queue().flush().await.unwrap();
    let on_ledger = site.api.readings("hall/temp", Cursor(0), 1_000, None).await.unwrap().items;
    assert!(on_ledger.iter().all(|it| it.content.content_type == ContentType::SEALED_BATCH.0));
    let (texts, marks): (Vec<_>, Vec<_>) = site.stop().await.into_iter().unzip();
    assert_eq!(texts, ["9", "4"]);
    assert_eq!(marks, [Mark::Unsigned, Mark::Signed(sensor)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_time_keeps_the_signature_of_the_whole_message() {
    let site = Site::start().await;
    let mut board = Board::new(&site.network, 20);
    let sensor = board.sender.address();
    site.sync(&mut board).await;
    let now = machine_time();
    let in_2000 = Time::from_millis(960_000_000_000);
    for time in [in_2000, now, now + Span::from_secs(7_200), now + Span::from_secs(40_000_000)] {
        board.record("1", time);
    }
    site.sync(&mut board).await;
    let named = site.gateway.live().sensor(&"hall".parse().unwrap()).await.unwrap();
    assert_eq!(named, Some(sensor));
    let marks = Vec::from_iter(site.stop().await.into_iter().map(|(_, mark)| mark));
    let undated = Mark::Undated(sensor);
    assert_eq!(marks, [undated, Mark::Signed(sensor), undated, undated]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_preview_of_an_erasure_counts_the_rest_of_each_touched_message() {
    let site = Site::start().await;
    let mut board = Board::new(&site.network, 20);
    let start = 1_700_000_000_000;
    for message in [0..4, 4..7] {
        message.for_each(|ms| board.record("1", Time::from_millis(start + ms)));
        site.sync(&mut board).await;
    }
    let live = site.gateway.live();
    let signatures = async || {
        let lost = live.preview_erasure("hall/temp", start + 1..start + 2).await.unwrap();
        lost.unwrap().signatures
    };
    assert_eq!(signatures().await, 3);
    site.gateway.queue().flush().await.unwrap();
    assert_eq!(signatures().await, 3);
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_on_the_ledger_is_reported_and_blocks_neither_readings_nor_payments() {
    let site = Site::start().await;
    let mut board = Board::new(&site.network, 20);
    site.sync(&mut board).await;
    board.record("1", machine_time());
    let first = site.sync(&mut board).await.remove(0);
    board.record("2", machine_time());
    let second = board.next_message().unwrap();
    assert_eq!(site.post(&second).await.0, 201);

    // The gateway itself publishes neither body.
    let publicly = async |body: &[u8]| {
        post(&site.gateway, "/up/yard/sealed", &site.public_token, &[], body).await.1
    };
    assert_eq!(publicly(&first).await["outcome"], "pruned");
    assert_eq!(publicly(&second).await["state"], "final");

    // A payment uses a sequence of the ledger, and is no disclosure.
    let sealed = SealedBody::from_bytes(&second).unwrap();
    let key = HostKey::from_seed(Scheme::MlDsa44, &[board.seed; 32]).unwrap();
    let builder = Builder::new(site.network.genesis.network(), board.sender.address());
    let pay = async |site: &Site, sequence| {
        let outputs = vec![Output { to: DEVICE, amount: Amount(1_000_000) }];
        let draft = builder.transfer(Sequence(sequence), outputs, "");
        let (_, answer) = site.post(&draft.unwrap().seal(&key).unwrap().to_bytes()).await;
        assert_eq!(answer["outcome"], "insufficient", "{answer}");
    };
    pay(&site, 5).await;
    site.api.submit_body(&sealed).await.unwrap();
    site.api.settled(sealed.body.id()).await.unwrap();
    pay(&site, sealed.body.sequence.0 + 9).await;
    assert!(site.gateway.queue().device_problems().iter().all(|it| it.subject == "privacy"));

    let site = site.restart().await;
    let is_reported = async || {
        site.gateway.queue().device_problems().iter().any(|problem| problem.subject == "privacy")
    };
    WAIT.until_async(is_reported).await;
    board.record("3", machine_time());
    site.sync(&mut board).await;
    let texts = Vec::from_iter(site.stop().await.into_iter().map(|(text, _)| text));
    assert_eq!(texts, ["1", "2", "3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attached_body_of_the_claimed_key_counts_once() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let mut board = Board::new(&network, 20);
    let sensor = board.sender.address().text(NetworkKind::Test);
    let claims = format!("[devices.hall]\naddress = '{sensor}'\ngeneration = 1\n");
    fs::write(network.path("claimed.toml"), claims).unwrap();
    let (node, api) =
        network.node_with(Clock::start(), |config| config.api.readers = Readers::Tokens).await;
    let gateway = live::site(&network, Some(&node)).await;
    node.add_series(gateway.live().series());
    let site = Site { network, node, api, gateway, token, public_token: String::new() };
    site.sync(&mut board).await;
    board.record("7", machine_time());
    let message = site.sync(&mut board).await.remove(0);
    let sealed = SealedBody::from_bytes(&message).unwrap();
    site.api.submit_body(&sealed).await.unwrap();

    let reader = live::reader_token(&site.network, "ann", "hall/*");
    let sums = async |query: &str| live::union::sums(&site.node, query, &reader).await;
    let on_ledger = format!("stream=hall/temp&issuer={sensor}");
    WAIT.until_async(async || sums(&on_ledger).await == ["hall/temp 7.0"]).await;
    assert_eq!(sums("stream=hall/temp").await, ["hall/temp 7.0"]);
    site.gateway.shutdown().await;
    site.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attached_body_of_a_device_that_was_public_counts_once() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let mut board = Board::new(&network, 20);
    let sensor = board.sender.address().text(NetworkKind::Test);
    let claims = format!("[devices.hall]\naddress = '{sensor}'\ngeneration = 1\n");
    fs::write(network.path("claimed.toml"), claims).unwrap();
    fs::write(network.path("profiles.toml"), "[devices.hall]\nwas_public = true\n").unwrap();
    let (node, api) =
        network.node_with(Clock::start(), |config| config.api.readers = Readers::Tokens).await;
    let gateway = live::site(&network, Some(&node)).await;
    node.add_series(gateway.live().series());
    let site = Site { network, node, api, gateway, token, public_token: String::new() };
    site.sync(&mut board).await;
    board.record("7", machine_time());
    let private = SealedBody::from_bytes(&site.sync(&mut board).await.remove(0)).unwrap();
    board.record("100", machine_time());
    let public = SealedBody::from_bytes(&board.next_message().unwrap()).unwrap();

    let reader = live::reader_token(&site.network, "ann", "hall/*");
    let (client, mut events) = v5_client(&site.gateway, "ann", &reader);
    client.subscribe("#", QoS::AtMostOnce).await.unwrap();
    assert!(live::readers::message(&mut events).await.starts_with("weft/hall/temp 7 "));
    let sums = async |query: &str| live::union::sums(&site.node, query, &reader).await;
    let on_ledger = format!("stream=hall/temp&issuer={sensor}");
    for (sealed, sum) in [(private, "hall/temp 7.0"), (public, "hall/temp 107.0")] {
        site.api.submit_body(&sealed).await.unwrap();
        WAIT.until_async(async || sums(&on_ledger).await == [sum]).await;
        assert_eq!(sums("stream=hall/temp").await, [sum]);
    }
    assert_eq!(live::readers::message(&mut events).await, "weft/hall/temp 100 -");

    // The gateway gets the second message after the ledger.
    assert_eq!(site.sync(&mut board).await.len(), 1);
    board.record("5", machine_time());
    site.sync(&mut board).await;
    assert!(live::readers::message(&mut events).await.starts_with("weft/hall/temp 5 "));
    assert_eq!(sums("stream=hall/temp").await, ["hall/temp 112.0"]);
    site.gateway.shutdown().await;
    site.node.shutdown().await;
}
