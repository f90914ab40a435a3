//! Live readings of a site: each private reading once, in each step from the queue to the ledger.

mod history;
mod index;
mod local;
mod points;
pub(crate) mod readers;
mod restores;
mod retained;
pub(crate) mod union;

use std::{fs, sync::Arc};

use tokio::{task::spawn_blocking, time::timeout};
use weft_api::machine_time;
use weft_core::{
    address::{Address, NetworkKind},
    device::AccountRef,
    digest::{BodyId, KeyId},
    keys::{HostKey, Scheme},
    market::batch::Reading,
    time::Time,
    tx::{ContentType, StreamName},
};
use weft_gateway::{
    Clock, Gateway,
    hosted::Host,
    live::{LiveFollower, LiveQuery, LiveReadings, LostProof},
    shared::SharedCopies,
};
use weft_node::{
    Node,
    tokens::{ReaderToken, Scope, TokenStore},
};
use weft_sealed::access::{PrivateStore, PrivateStream};

use crate::{
    private::{closed_store, private_device},
    support::{DEADLINE, TestNetwork, post, unreachable_node},
};

/// The device of [`private_device`].
const DEVICE: AccountRef = AccountRef { address: Address::of(KeyId([1; 32])), generation: 1 };

/// Starts the gateway of a site, whose private readings wait until a flush.
pub(crate) async fn site(network: &TestNetwork, node: Option<&Node>) -> Gateway {
    site_with_copies(network, node, SharedCopies::default()).await
}

async fn site_with_copies(
    network: &TestNetwork,
    node: Option<&Node>,
    shared: SharedCopies,
) -> Gateway {
    let url = node.map_or_else(unreachable_node, |node| format!("http://{}", node.api_addr()));
    let mut config = network.config(&url);
    config.queue.proof_interval = "1h".to_owned().try_into().unwrap();
    let node_token = node.map(|node| node.reader_token().to_owned());
    let host =
        Host { node_token, opens_private: true, has_soft_quota: true, shared, ..Host::default() };
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap());
    Gateway::open(config, host, key, Clock::default()).await.unwrap()
}

/// Adds a reader token for one pattern to the node.
pub(crate) fn reader_token(network: &TestNetwork, name: &str, pattern: &str) -> String {
    let token = ReaderToken::generate(name.parse().unwrap()).unwrap();
    let scope = Scope { read: vec![pattern.parse().unwrap()], all: false, until: None };
    TokenStore::new(&network.path("node")).add(&token, &scope).unwrap();
    token.as_str().to_owned()
}

/// Posts a reading, and returns the number of its message.
async fn send(gateway: &Gateway, stream: &str, token: &str, text: &str) -> u64 {
    let (status, answer) = post(gateway, &format!("/up/{stream}"), token, &[], text).await;
    assert_eq!(status, 201, "{answer}");
    u64::from_str_radix(answer["messages"][0].as_str().unwrap(), 16).unwrap()
}

async fn flush(gateway: &Gateway) {
    timeout(DEADLINE, gateway.queue().flush()).await.unwrap().unwrap();
}

fn stream(name: &str) -> PrivateStream {
    PrivateStream { device: DEVICE, name: StreamName::parse(name).unwrap() }
}

fn text_reading(time: Time, text: &str) -> Reading {
    Reading { time, content_type: ContentType::TEXT, bytes: text.into() }
}

/// Changes the private store of the stopped gateway.
async fn with_store(network: &TestNetwork, change: impl AsyncFnOnce(&PrivateStore)) {
    change(&PrivateStore::open(Arc::new(closed_store(network).await))).await;
    drop(closed_store(network).await);
}

/// Erases a span of all streams of the device, from the next start on.
pub(crate) fn erase(network: &TestNetwork, since: u64, until: u64) {
    let address = DEVICE.address.text(NetworkKind::Test);
    let rules = format!(
        "[devices.hall]\nclaim = {{ address = '{address}', generation = 1 }}\n\
         erased = [{{ since = {since}, until = {until} }}]\n"
    );
    fs::write(network.path("retention.toml"), rules).unwrap();
}

/// Returns the text of each selected reading, and whether the reading is proved.
async fn read(live: &LiveReadings, stream: &str, query: LiveQuery) -> Vec<(String, bool)> {
    let rows = live.read(stream, query).await.unwrap().rows;
    rows.into_iter().map(|row| (row.decoded.text.unwrap(), row.is_proved)).collect()
}

async fn follow(live: &LiveReadings, after: Option<u64>, stream: &str) -> LiveFollower {
    let stream = stream.to_owned();
    live.follow(after, Arc::new(move |name| name == stream)).await.unwrap()
}

async fn next(follower: &mut LiveFollower) -> (String, bool) {
    let next = timeout(DEADLINE, follower.next()).await.unwrap().unwrap();
    (String::from_utf8(next.reading.bytes.clone()).unwrap(), next.is_proved)
}

/// Returns time and number of each row of each group of a stream, from its series.
async fn series(live: &LiveReadings, stream: &str, descending: bool) -> Vec<Vec<(u64, f64)>> {
    let further = live.series();
    let stream = stream.to_owned();
    let read = move || {
        let source = further.source().unwrap();
        let times = 0..u64::MAX;
        let groups = source.groups(&stream, &times).unwrap();
        let rows = groups.iter().map(|group| {
            let rows = source.rows(&group.key, &times, descending).map(Result::unwrap);
            rows.map(|row| (row.id.time, row.fields().next().unwrap().1.value.unwrap())).collect()
        });
        rows.collect()
    };
    spawn_blocking(read).await.unwrap()
}

/// The gateway has crashed with three chunks of each stream, of which each subset is final. All
/// messages are still in the queue, and the last one is in no chunk.
#[tokio::test(flavor = "multi_thread")]
async fn each_reading_appears_once_whichever_chunks_are_final() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let gateway = site(&network, None).await;
    let names = Vec::from_iter((0..8).map(|subset| format!("hall/{subset}")));
    let mut sent = vec![Vec::new(); names.len()];
    for text in ["0", "1", "2", "3", "4", "5", "6"] {
        for (name, readings) in names.iter().zip(&mut sent) {
            let time = machine_time();
            readings.push((send(&gateway, name, &token, text).await, text_reading(time, text)));
        }
    }
    assert_eq!(gateway.live().streams("hall/").await.unwrap(), names);
    let stopped = gateway.live();
    gateway.shutdown().await;
    assert!(stopped.streams("").await.unwrap_err().is_temporary());
    let is_final = |subset: usize, chunk: usize| subset >> chunk & 1 == 1;
    with_store(&network, async |store| {
        for (subset, name) in names.iter().enumerate() {
            for (chunk, readings) in sent[subset].as_chunks::<2>().0.iter().enumerate() {
                store.seal(&stream(name), readings.to_vec()).await.unwrap();
                if is_final(subset, chunk) {
                    store.finish(&stream(name), readings[0].0, BodyId([1; 32])).await.unwrap();
                }
            }
        }
    })
    .await;

    let gateway = site(&network, None).await;
    let live = gateway.live();
    for (subset, name) in names.iter().enumerate() {
        let all = Vec::from_iter((0..7).map(|it| (it.to_string(), is_final(subset, it / 2))));
        assert_eq!(read(&live, name, LiveQuery::default()).await, all);
        let last = LiveQuery { last: Some(4), ..LiveQuery::default() };
        assert_eq!(read(&live, name, last).await, all[3..]);
        assert_eq!(series(&live, name, false).await.concat().len(), 7);
        let mut position = 0;
        for expected in &all {
            let mut follower = follow(&live, Some(position), name).await;
            assert_eq!(next(&mut follower).await, *expected);
            position = follower.position();
        }
    }
    assert!(live.read("hall/0", LiveQuery { rows_max: 6, ..LiveQuery::default() }).await.is_err());

    let claims = fs::read_to_string(network.path("claimed.toml")).unwrap();
    fs::write(network.path("claimed.toml"), claims.replace("= 1", "= 22")).unwrap();
    assert_eq!(live.streams("").await.unwrap(), [""; 0], "the streams of the earlier owner");
    assert_eq!(read(&live, "hall/7", LiveQuery::default()).await, []);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_see_each_acknowledged_reading_once_while_it_becomes_final() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let (node, _) = network.node().await;
    let gateway = site(&network, Some(&node)).await;
    let live = gateway.live();
    let mut follower = follow(&live, None, "hall/t").await;
    let mut all = Vec::new();
    for number in 0..12 {
        all.push(number.to_string());
        send(&gateway, "hall/t", &token, &all[number]).await;
        assert_eq!(next(&mut follower).await.0, all[number]);
        let check = async || {
            let rows = read(&live, "hall/t", LiveQuery::default()).await;
            assert!(rows.iter().map(|row| &row.0).eq(&all), "{rows:?}");
            rows.iter().all(|row| row.1)
        };
        if number % 4 == 3 {
            let until_proved = async { while !check().await {} };
            tokio::join!(flush(&gateway), timeout(DEADLINE, until_proved)).1.unwrap();
        }
        check().await;
    }
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_follower_misses_nothing_and_gets_no_erased_reading() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    erase(&network, 1_700_000_010_000, 1_700_000_020_000);
    let gateway = site(&network, None).await;
    let live = gateway.live();
    let mut slow = follow(&live, None, "hall/t").await;
    let point = |number: u64| format!("t v={number} {}", (1_700_000_000 + number) * 1_000_000_000);
    // Each point is a message. Together they exceed the announcements and a page of a catch-up.
    let lines = Vec::from_iter((0..4_500).map(point)).join("\n");
    assert_eq!(post(&gateway, "/write?db=site", &token, &[], lines).await.0, 204);
    let kept = Vec::from_iter((0..10).chain(20..4_500).map(point));
    for expected in &kept {
        assert_eq!(next(&mut slow).await.0, *expected);
    }
    send(&gateway, "hall/t", &token, &point(15)).await;
    send(&gateway, "hall/t", &token, &point(9_000)).await;
    assert_eq!(next(&mut slow).await.0, point(9_000));
    assert_eq!(read(&live, "hall/t", LiveQuery::default()).await.len(), kept.len() + 1);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_preview_of_an_erasure_is_the_same_before_and_after_the_proof() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let (node, _) = network.node().await;
    let gateway = site(&network, Some(&node)).await;
    let start = 1_700_000_000_000_u64;
    for time in start..start + 3 {
        send(&gateway, "hall/t", &token, &format!("t v=1 {}", time * 1_000_000)).await;
    }
    let live = gateway.live();
    let preview = async || live.preview_erasure("hall/t", start..start + 1).await.unwrap();
    let lost = Some(LostProof { readings: 2, signatures: 0, times: start + 1..start + 3 });
    assert_eq!(preview().await, lost);
    flush(&gateway).await;
    assert_eq!(preview().await, lost);
    gateway.shutdown().await;
    node.shutdown().await;
}
