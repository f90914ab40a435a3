//! Nodes on a failing disk.

mod disk_limit;
mod disk_share;
mod site_disk;

use std::{
    assert_matches,
    sync::atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Notify;
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::{BodyId, KeyId, StreamId, TxId},
    ingest::QueueLimits,
    keys::{HostKey, PublicKey, Scheme},
    machine::{Batch, LogEntry, Reads, Table},
    message::PeerAddress,
    params::Params,
    time::Time,
    tx::{Body, CommitRef, ContentType, Data, Payload, Seal, SealedBody, StreamName},
    units::{Position, Sequence},
};
use weft_keys::Seed;
use weft_net::NetConfig;
use weft_storage::{MemoryStore, Space, Stats, StoreError, Totals};

use super::*;
use crate::{ops::config::FixedPeer, supervise::spawn};

/// A memory store that can be told to fail all writes.
#[derive(Default)]
struct Failing {
    store: MemoryStore,
    full: AtomicBool,
    failed: AtomicBool,
    /// Reads for clients and peers return damaged data.
    damaged: AtomicBool,
    /// Signals a read of damaged data.
    met: Notify,
    /// The free bytes of a disk of 100 GiB; `None` for 30 GiB.
    free_bytes: Mutex<Option<u64>>,
}

impl Reads for Failing {
    fn entry(&self, id: &TxId) -> Option<LogEntry> {
        self.store.entry(id)
    }
    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        self.store.sealed_body(id)
    }
    fn key(&self, id: &KeyId) -> Option<PublicKey> {
        self.store.key(id)
    }
    fn log(&self, from: Position, limit: usize) -> Vec<LogEntry> {
        self.store.log(from, limit)
    }
    fn newest(&self, limit: usize) -> Vec<LogEntry> {
        self.store.newest(limit)
    }
    fn addresses(&self) -> Vec<PeerAddress> {
        self.store.addresses()
    }
    fn record(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        self.store.record(table, key)
    }
    fn records(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        self.store.records(table, from, limit)
    }
}

impl Store for Failing {
    fn commit(&self, batch: &Batch, durable: bool) -> Result<(), StoreError> {
        self.failed.fetch_or(self.full.load(Ordering::Relaxed), Ordering::Relaxed);
        self.health()?;
        self.store.commit(batch, durable)
    }
    fn health(&self) -> Result<(), StoreError> {
        if self.failed.load(Ordering::Relaxed) {
            return Err(StoreError::Stopped { cause: "no space left on device".into() });
        }
        Ok(())
    }
    fn totals(&self) -> Totals {
        self.store.totals()
    }
    fn readings(&self, stream: &StreamId, after: Option<Position>, limit: usize) -> Vec<LogEntry> {
        self.store.readings(stream, after, limit)
    }
    fn attachments(&self, body: &BodyId) -> Vec<TxId> {
        self.store.attachments(body)
    }
    fn highest_sequence(&self, issuer: &Address) -> Option<Sequence> {
        self.store.highest_sequence(issuer)
    }
    fn transaction(&self, id: &TxId) -> Option<Bytes> {
        self.store.transaction(id)
    }
    fn stats(&self) -> Stats {
        self.store.stats()
    }
    fn space(&self) -> Option<Space> {
        let free_bytes = self.free_bytes.lock().unwrap_or(30 << 30);
        Some(Space { used_bytes: 50 << 30, free_bytes, total_bytes: 100 << 30, ..Space::default() })
    }
    fn serve(&self, request: &mut dyn FnMut(&dyn Store)) -> Result<(), StoreError> {
        request(self);
        if self.damaged.load(Ordering::Relaxed) {
            self.met.notify_one();
            return Err(StoreError::Unreadable { cause: "a bit flipped".into() });
        }
        self.health()
    }
}

fn genesis() -> Genesis {
    Genesis::without_finality("test", Params { work_bits: 0, ..Params::dev() })
}

fn registration(seed: u8) -> SealedBody {
    let key = HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap();
    let body = Body {
        network: genesis().network(),
        issuer: Address::of(key.public_key().id()),
        signer: None,
        sequence: Sequence(0),
        time: Time::ZERO,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload: Payload::Data(Data {
            stream: StreamName::parse("s").unwrap(),
            content_type: ContentType::TEXT,
            bytes: Bytes::new(),
        }),
    };
    let seal = Seal::new(&body, &key).unwrap();
    SealedBody { body, seal }
}

fn config(dir: &tempfile::TempDir) -> Config {
    let mut config = Config::default();
    config.node.data_dir = dir.path().into();
    config.api.listen = SocketAddr::from(([127, 0, 0, 1], 0));
    config.p2p.listen = SocketAddr::from(([127, 0, 0, 1], 0));
    config
}

fn key(byte: u8) -> Key {
    Key::from_seed(&seed(byte)).unwrap()
}

const fn seed(byte: u8) -> Seed {
    Seed { scheme: Scheme::MlDsa44, bytes: [byte; 32] }
}

#[tokio::test]
async fn default_queue_limits_are_those_of_the_simulator() {
    let (shipped, simulated) = (queue_limits(&Config::default()), QueueLimits::default());
    assert_eq!(shipped, simulated);
    let net = net_config(&Config::default()).await;
    assert_eq!(usize::try_from(net.events_bytes), Ok(simulated.event_bytes_max));
    assert_eq!(net.events_max, simulated.events_max);
    assert_eq!(net.events_bytes, NetConfig::default().events_bytes);
    assert_eq!(net.events_max, NetConfig::default().events_max);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_requests_damaged_data_does_not_stop_the_node() {
    let [dir, other_dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut parts = Components::open(config(&dir), genesis(), key(1)).await.unwrap();
    let store = Arc::new(Failing::default());
    parts.store = store.clone();
    let (url, id, p2p) = (format!("http://{}", parts.api.plain), parts.id, parts.p2p);
    let (stop, stopping) = StopSender::new();
    let (told, cause) = watch::channel(None);
    let (supervisor, _) = parts.run(Clock::start(), stopping, told).await.unwrap();
    let http = weft_testing::http_client();
    let body = registration(1).to_bytes();
    let posted = http.post(format!("{url}/v1/bodies")).body(body).send().await.unwrap();
    assert_eq!(posted.status(), 201);

    store.damaged.store(true, Ordering::Relaxed);
    let mut config = config(&other_dir);
    config.p2p.peers = vec![FixedPeer { id, host: p2p.ip().to_string(), port: p2p.port() }];
    let other = crate::Node::start(config, genesis(), &seed(2), Clock::start()).await.unwrap();
    let events = format!("http://{}/v1/events", other.api_addr());
    let mut events = http.get(events).send().await.unwrap();
    store.met.notified().await;
    assert_eq!(*cause.borrow(), None, "the node keeps running");
    store.damaged.store(false, Ordering::Relaxed);
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains("event: attached") {
        received.extend_from_slice(&events.chunk().await.unwrap().unwrap());
    }
    other.shutdown().await;
    stop.stop();
    supervisor.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_store_stops_the_node_and_the_api_reports_the_cause() {
    fail_a_write(usize::MAX).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_in_the_writer_thread_stops_the_node_too() {
    fail_a_write(0).await;
}

async fn fail_a_write(wake_bytes_min: usize) {
    let dir = tempfile::tempdir().unwrap();
    let mut parts = Components::open(config(&dir), genesis(), key(1)).await.unwrap();
    parts.wake_bytes_min = wake_bytes_min;
    let store = Arc::new(Failing::default());
    parts.store = store.clone();
    let url = format!("http://{}", parts.api.plain);
    let (stop, stopping) = StopSender::new();
    let (told, mut cause) = watch::channel(None);
    let (supervisor, _) = parts.run(Clock::start(), stopping, told).await.unwrap();

    let http = weft_testing::http_client();
    let post = async |seed| {
        let body = registration(seed).to_bytes();
        http.post(format!("{url}/v1/bodies")).body(body).send().await.unwrap().status()
    };
    assert_eq!(post(1).await, 201);
    store.damaged.store(true, Ordering::Relaxed);
    let damaged = http.get(format!("{url}/v1/transactions")).send().await.unwrap();
    assert_eq!(damaged.status(), 503);
    assert!(damaged.text().await.unwrap().contains("a bit flipped"));
    store.damaged.store(false, Ordering::Relaxed);
    assert_eq!(post(4).await, 201, "the node keeps running");
    store.full.store(true, Ordering::Relaxed);
    assert_eq!(post(2).await, 503, "never acknowledged");
    let cause = cause.wait_for(Option::is_some).await.unwrap().clone();
    assert_matches!(cause, Some(StopCause::Store { .. }));
    // The API stays up to report the cause.
    let ready = http.get(format!("{url}/readyz")).send().await.unwrap();
    assert_eq!(ready.status(), 503);
    let ready: Value = ready.json().await.unwrap();
    for (name, check) in [("store", 0), ("machine", 1)] {
        assert_eq!(ready["checks"][check]["name"], name);
        assert_eq!(ready["checks"][check]["ok"], false);
        let detail = ready["checks"][check]["detail"].as_str().unwrap();
        assert!(detail.contains("no space left on device"), "{detail}");
    }
    assert_eq!(post(3).await, 503);
    stop.stop();
    supervisor.await.unwrap();
    assert!(http.get(format!("{url}/healthz")).send().await.is_err(), "the API ended");
}

#[tokio::test]
async fn a_panic_is_reported_with_its_message_unless_the_store_failed() {
    let store = Arc::new(Failing::default());
    let trips = |store: &Arc<Failing>| {
        spawn("test", store.clone(), || panic!("at the {}", "disco")).unwrap()
    };
    let expected = StopCause::Panic { thread: "test", message: "at the disco".into() };
    assert_eq!(trips(&store).await, Ok(Err(expected)));
    store.failed.store(true, Ordering::Relaxed);
    let Ok(Err(StopCause::Store { cause })) = trips(&store).await else { panic!("not the store") };
    assert!(cause.contains("no space left on device"), "{cause}");
}
