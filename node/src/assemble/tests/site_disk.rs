//! The node of a site, which keeps its ledger on a full disk and after a long absence.

use std::time::Duration;

use weft_core::{
    committee::Committee,
    machine::WaitsFor,
    market::batch::{SealLevel, SealedBatch},
    time::Time,
    tx::{Output, Transfer},
    units::Amount,
};
use weft_testing::{WAIT, Wait};

use super::*;
use crate::{DiskLevel, NodeHandle, SitePeers, ops::config::ByteSize};

/// The seeds of three accounts.
const GATEWAY: u8 = 2;
const OWNER: u8 = 3;
const STRANGER: u8 = 4;

struct SiteNode {
    genesis: Genesis,
    store: Arc<Failing>,
    url: String,
    peer: FixedPeer,
    handle: NodeHandle,
    http: reqwest::Client,
    stop: StopSender,
    supervisor: JoinHandle<()>,
    _dir: tempfile::TempDir,
}

impl SiteNode {
    /// Starts a node with the key of `number`, on a disk that has just reached `level`. The node
    /// with the number 1 is the only validator.
    async fn start(number: u8, level: DiskLevel, peers: Vec<FixedPeer>) -> Self {
        let free_bytes = Some(level.threshold(100 << 30) - 1).into();
        let store = Arc::new(Failing { free_bytes, ..Failing::default() });
        Self::start_with(number, store, |config| config.p2p.peers = peers).await
    }

    async fn start_with(number: u8, store: Arc<Failing>, set: impl FnOnce(&mut Config)) -> Self {
        let committee = Committee::of([seed(1).key().unwrap().public_key().clone()]).unwrap();
        let genesis = Genesis { committee, ..genesis() };
        let dir = tempfile::tempdir().unwrap();
        let mut config = config(&dir);
        config.site = Some(SitePeers::default());
        set(&mut config);
        let mut parts = Components::open(config, genesis.clone(), key(number)).await.unwrap();
        parts.store = store.clone();
        parts.site_owner.set(address(OWNER)).unwrap();
        let url = format!("http://{}", parts.api.plain);
        let peer = FixedPeer { id: parts.id, host: "127.0.0.1".into(), port: parts.p2p.port() };
        let handle = parts.handle.clone();
        let (stop, stopping) = StopSender::new();
        let (supervisor, _) =
            parts.run(Clock::start(), stopping, watch::channel(None).0).await.unwrap();
        handle.set_site_gateway(address(GATEWAY));
        let http = weft_testing::http_client();
        Self { genesis, store, url, peer, handle, http, stop, supervisor, _dir: dir }
    }

    /// Returns the answer once the body is committed or refused.
    async fn post(&self, account: u8, sequence: u64, payload: Payload) -> Value {
        let network = self.genesis.network();
        let body =
            Body { network, sequence: Sequence(sequence), payload, ..registration(account).body };
        let seal = Seal::new(&body, &seed(account).key().unwrap()).unwrap();
        let request = self.http.post(format!("{}/v1/bodies?wait=committed", self.url));
        let answer = request.body(SealedBody { body, seal }.to_bytes()).send().await.unwrap();
        serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap()
    }

    async fn status(&self) -> Value {
        let answer = self.http.get(format!("{}/v1/status", self.url)).send().await.unwrap();
        serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap()
    }

    async fn committed(&self) -> u64 {
        self.status().await["finality"]["committed"].as_u64().unwrap()
    }

    async fn stop(self) {
        self.stop.stop();
        self.supervisor.await.unwrap();
    }
}

fn address(account: u8) -> Address {
    registration(account).body.issuer
}

/// Each content type gets the bytes of a sealed batch, because that type must have them.
fn reading(content_type: ContentType) -> Payload {
    let stream = StreamName::parse("s").unwrap();
    let batch = SealedBatch {
        level: SealLevel::Gateway,
        chunk: 0,
        first: Time::ZERO,
        last: Time::ZERO,
        count: 1,
        plain_root: [1; 32],
        ciphertext: [2; 32],
        key_commitment: [3; 32],
    };
    Payload::Data(Data { stream, content_type, bytes: batch.to_bytes().into() })
}

fn payment() -> Payload {
    let outputs = vec![Output { to: address(GATEWAY), amount: Amount(1_000) }];
    Payload::Transfer(Transfer::new(outputs, Default::default()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_refuses_public_posts_first_and_its_own_batches_at_the_reserve() {
    let [text, batch] = [ContentType::TEXT, ContentType::SEALED_BATCH].map(reading);
    // Each body, with the level from which the node refuses it.
    let bodies = [
        (STRANGER, text.clone(), Some(DiskLevel::NoPublicPosts)),
        (STRANGER, batch.clone(), Some(DiskLevel::NoPublicPosts)),
        (OWNER, text.clone(), Some(DiskLevel::NoPublicPosts)),
        (OWNER, batch, Some(DiskLevel::Reserve)),
        (GATEWAY, text, Some(DiskLevel::Reserve)),
        (OWNER, payment(), None),
    ];
    for level in [DiskLevel::NoBulk, DiskLevel::NoPublicPosts, DiskLevel::Reserve] {
        let node = SiteNode::start(1, level, Vec::new()).await;
        assert_eq!(node.handle.refuses_public_posts(), level >= DiskLevel::NoPublicPosts);
        let mut sequences = std::collections::BTreeMap::<u8, u64>::new();
        for (row, (account, payload, refused_from)) in bodies.iter().enumerate() {
            let sequence = sequences.entry(*account).or_default();
            let answer = node.post(*account, *sequence, payload.clone()).await;
            if refused_from.is_some_and(|from| level >= from) {
                assert_eq!(answer["code"], "disk_full", "row {row} at {level:?}: {answer}");
            } else {
                assert!(answer["commit"].is_u64(), "row {row} at {level:?}: {answer}");
                *sequence += 1;
            }
        }
        let by_account = node.handle.recent_bytes_by_account().await.unwrap();
        for (account, posts) in sequences {
            assert_eq!(by_account.contains_key(&address(account)), posts > 0, "{level:?}");
        }
        node.stop().await;
    }
}

/// Only a ledger that is longer than the keep window can be pruned, or joined from a snapshot.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_site_on_a_full_disk_keeps_its_ledger_and_another_joins_from_a_snapshot() {
    let founder = SiteNode::start(1, DiskLevel::NoPublicPosts, Vec::new()).await;
    let mut sequence = 0;
    while founder.committed().await < 2_400 {
        let answer = founder.post(GATEWAY, sequence, reading(ContentType::TEXT)).await;
        assert!(answer["commit"].is_u64(), "{answer}");
        sequence += 1;
    }
    assert_eq!(founder.status().await["retention"]["state"], "refusing");
    assert!(founder.handle.oldest_commit().await.unwrap() <= 1);
    assert_eq!(founder.store.log(Position::ZERO, 1)[0].position, Position::ZERO);

    let member = SiteNode::start(5, DiskLevel::NoPublicPosts, vec![founder.peer.clone()]).await;
    WAIT.until_async(async || member.committed().await >= 2_400).await;
    assert!(member.handle.oldest_commit().await.unwrap() > 1, "it has replayed all commits");
    member.stop().await;
    founder.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_returning_site_gives_up_its_ledger_only_under_a_limit() {
    const PATIENT: Wait = Wait::new(Duration::from_secs(300), Duration::from_millis(200));
    let prunes = |config: &mut Config| config.node.retention = "10s".parse().unwrap();
    let founder = SiteNode::start_with(1, Arc::default(), prunes).await;
    let start = async |number, store: &Arc<Failing>, disk_max| {
        let set = |config: &mut Config| {
            config.p2p.peers = vec![founder.peer.clone()];
            config.node.disk_max = disk_max;
        };
        SiteNode::start_with(number, store.clone(), set).await
    };
    let limit = Some(ByteSize(100 << 30));
    let [unlimited_store, limited_store] = [(); 2].map(|()| Arc::<Failing>::default());
    for (number, store) in [(5, &unlimited_store), (6, &limited_store)] {
        let member = start(number, store, None).await;
        WAIT.until_async(async || member.committed().await >= 2).await;
        member.stop().await;
    }
    let missed = founder.committed().await + 1;
    let mut sequence = 0;
    while founder.handle.oldest_commit().await.unwrap() <= missed {
        let answer = founder.post(GATEWAY, sequence, reading(ContentType::TEXT)).await;
        assert!(answer["commit"].is_u64(), "{answer}");
        sequence += 1;
    }
    let has_continued = async |node: &SiteNode| {
        node.handle.sync_status().is_none() && node.handle.oldest_commit().await > Some(missed)
    };
    let is_waiting = |node: &SiteNode| {
        node.handle.sync_status().is_some_and(|sync| matches!(sync.waits_for, WaitsFor::Commits(_)))
    };

    // The site with a limit begins later, so its snapshot shows that the other has had the time.
    let unlimited = start(5, &unlimited_store, None).await;
    WAIT.until_async(async || is_waiting(&unlimited)).await;
    let limited = SiteNode::start_with(6, limited_store, |config: &mut Config| {
        config.p2p.peers = vec![founder.peer.clone()];
        config.node.retention = "3650d".parse().unwrap();
    })
    .await;
    // Its limit covers its ledger, so it first asks for the commits.
    WAIT.until_async(async || is_waiting(&limited)).await;
    PATIENT.until_async(async || has_continued(&limited).await).await;
    limited.stop().await;
    WAIT.until_async(async || is_waiting(&unlimited)).await;
    assert!(unlimited.handle.oldest_commit().await.unwrap() <= 1);
    assert!(unlimited.committed().await < missed);
    unlimited.stop().await;

    let released = start(5, &unlimited_store, limit).await;
    PATIENT.until_async(async || has_continued(&released).await).await;
    released.stop().await;
    founder.stop().await;
}
