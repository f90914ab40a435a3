//! Load generator: sends signed bodies to all nodes in turn and measures the commit latency.
//!
//! ```text
//! bodies -> injector 0 (attacher, peer) -> node 0 \
//!        -> injector 1 ..               -> node 1  > the last node reports each commit
//! ```
//! At a fixed rate, each body has a scheduled time and its latency counts from then, so a stalled
//! network gets no better results. Latencies include only bodies that were sent to other nodes than
//! the observed one; the counts include all.

use std::{collections::HashMap, mem, pin::pin, sync::Arc};

use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Duration, Instant, sleep, sleep_until, timeout},
};
use weft_api::{
    ClientError, Committed, Cursor, EventFilter, EventKinds, NodeClient, NodeEvent, Tips,
};
use weft_cli::failure::Failure;
use weft_core::{
    codec::Encode as _, digest::BodyId, genesis::Genesis, message::Message, tx::SealedBody,
};

use crate::{
    attach::Attacher, cluster::ClusterNode, peer::GossipPeer, stats::Latencies, testnet::Testnet,
};

/// How long to wait for commits after the last body.
pub(super) const DRAIN_TIME: Duration = Duration::from_secs(20);

/// Interval for new tips and a new anchor of a node.
const TIPS_INTERVAL: Duration = Duration::from_millis(250);

/// Polling interval while the window is full.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Schedule of the load.
#[derive(Clone, Copy, Debug)]
pub(super) enum LoadMode {
    /// Sends a body as soon as fewer than this many are in flight.
    Window(u64),
    /// Sends this many bodies per second.
    PerSecond(f64),
}

/// Number of bodies that are scheduled within `time`.
pub(super) fn scheduled_within(time: Duration, per_second: f64) -> usize {
    let gap = Duration::from_secs_f64(1.0 / per_second);
    usize::try_from(time.as_nanos() / gap.as_nanos().max(1)).unwrap_or(usize::MAX)
}

/// Sends bodies to one node: attaches them and gossips them as its peer.
pub(super) struct Injector {
    pub(super) peer: GossipPeer,
    attacher: Attacher,
    tips: watch::Receiver<Tips>,
    renews: JoinHandle<()>,
}

impl Drop for Injector {
    fn drop(&mut self) {
        self.renews.abort();
    }
}

impl Injector {
    /// Connects to `node`. Injectors of a network need different names.
    pub(super) async fn open(
        genesis: &Genesis,
        node: &ClusterNode,
        name: [u8; 2],
    ) -> Result<Self, Failure> {
        let peer = GossipPeer::connect(genesis, node.address, name).await?;
        let (sender, mut tips) = watch::channel(node.client.tips().await?);
        let renews = tokio::spawn(renew(node.client.clone(), sender));
        tips.mark_changed();
        Ok(Self { peer, attacher: Attacher::new(genesis), tips, renews })
    }

    /// The attacher, updated with the latest tips of the node.
    pub(super) fn attacher(&mut self) -> &mut Attacher {
        if self.tips.has_changed().unwrap_or(false) {
            self.attacher.update_tips(&self.tips.borrow_and_update());
        }
        &mut self.attacher
    }

    /// Attaches and sends a body. Returns the size of the transaction.
    pub(super) fn send(&mut self, sealed: SealedBody) -> usize {
        let bytes = self.attacher().attach_body(sealed).to_bytes();
        let length = bytes.len();
        self.peer.send(Message::Transaction(bytes.into()));
        length
    }
}

/// Fetches tips and anchor in the background, because a busy node answers late.
async fn renew(node: NodeClient, sender: watch::Sender<Tips>) {
    loop {
        sleep(TIPS_INTERVAL).await;
        if let Ok(tips) = node.tips().await {
            sender.send_replace(tips);
        }
    }
}

/// Result of a load.
pub(super) struct LoadResult {
    pub(super) sent: usize,
    /// Size of all transactions, in bytes.
    pub(super) bytes: u64,
    /// Time from schedule to commit on another node. For bodies without a commit, the time until
    /// the end.
    pub(super) latencies: Latencies,
    /// Time of each commit since the start, ascending.
    finals: Vec<Duration>,
    /// Duration of the load; with a window, the time until the last commit.
    time: Duration,
    /// Committed transactions without effect.
    pub(super) refused: usize,
}

impl LoadResult {
    pub(super) const fn finals(&self) -> usize {
        self.finals.len()
    }

    /// Rate at which the generator sent. A busy generator falls behind a fixed rate.
    pub(super) fn sent_per_second(&self) -> f64 {
        self.sent as f64 / self.time.as_secs_f64().max(0.001)
    }

    /// Commits per second during the load, without its first quarter. Later commits do not count.
    pub(super) fn per_second(&self) -> f64 {
        let until = |time: Duration| self.finals.partition_point(|at| *at <= time);
        let count = until(self.time) - until(self.time / 4);
        count as f64 / (self.time.as_secs_f64() * 0.75).max(0.001)
    }
}

/// Sends `bodies` through `injectors` in turn and waits until all are committed, or no more commits
/// arrive. Injector N belongs to node N of `cluster`.
pub(super) async fn send_load(
    cluster: &Testnet,
    injectors: &mut [Injector],
    bodies: Vec<SealedBody>,
    mode: LoadMode,
) -> Result<LoadResult, Failure> {
    let watched = cluster.nodes.last().ok_or_else(|| Failure::failed("no node"))?;
    let after = watched.client.status().await?.position;
    let start = Instant::now() + POLL_INTERVAL;
    let sent = bodies.len();
    let turns = injectors.len().max(1);
    let due = |turn: usize| match mode {
        LoadMode::Window(_) => start,
        LoadMode::PerSecond(rate) => start + Duration::from_secs_f64(turn as f64 / rate),
    };
    let open = bodies.iter().enumerate().map(|(turn, sealed)| {
        let is_elsewhere = turn % turns + 1 < cluster.nodes.len();
        (sealed.body.id(), is_elsewhere.then(|| due(turn)))
    });
    let watch = Arc::new(Mutex::new(CommitWatcher::new(open.collect(), start)));
    let mut watching = tokio::spawn(follow(watched.client.clone(), after, watch.clone()));
    let mut bytes = 0;
    let mut window = Window::new(cluster).await?;
    for (turn, sealed) in bodies.into_iter().enumerate() {
        match mode {
            LoadMode::PerSecond(_) => sleep_until(due(turn)).await,
            LoadMode::Window(width) => window.until_fewer(cluster, turn as u64, width).await?,
        }
        if let Some(injector) = injectors.get_mut(turn % turns) {
            bytes += injector.send(sealed) as u64;
        }
    }
    // The last body has its share of the time too.
    let sending = Instant::now().max(due(sent)).saturating_duration_since(start);
    match timeout(DRAIN_TIME, &mut watching).await {
        Ok(ended) => ended.map_err(Failure::failed)??,
        Err(_) => watching.abort(),
    }
    let mut watch = watch.lock();
    watch.give_up();
    let latencies = mem::take(&mut watch.latencies);
    let finals = mem::take(&mut watch.finals);
    let time = match (mode, finals.last()) {
        (LoadMode::PerSecond(_), _) => sending,
        (LoadMode::Window(_), Some(last)) => *last,
        (LoadMode::Window(_), None) => {
            return Err(
                Failure::failed("no transaction became final").next("check the logs of the nodes")
            );
        }
    };
    Ok(LoadResult { sent, bytes, latencies, finals, time, refused: watch.refused })
}

/// Bodies in flight, by the progress of the slowest node.
struct Window {
    before: u64,
    finals: u64,
}

impl Window {
    async fn new(cluster: &Testnet) -> Result<Self, Failure> {
        Ok(Self { before: cluster.finals().await?, finals: 0 })
    }

    /// Waits until fewer than `width` of the `sent` bodies are in flight.
    async fn until_fewer(
        &mut self,
        cluster: &Testnet,
        sent: u64,
        width: u64,
    ) -> Result<(), Failure> {
        let mut moved = Instant::now();
        while sent >= self.finals + width {
            let finals = cluster.finals().await?.saturating_sub(self.before);
            if finals > self.finals {
                self.finals = finals;
                moved = Instant::now();
            } else if moved.elapsed() > DRAIN_TIME {
                let cause = format!("the network stopped at {finals} of {sent} transactions");
                return Err(Failure::failed(cause).next("check the logs of the nodes"));
            } else {
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

/// Commits that the observed node reports.
struct CommitWatcher {
    /// Bodies without a commit, with their scheduled time if their latency counts.
    open: HashMap<BodyId, Option<Instant>>,
    start: Instant,
    latencies: Latencies,
    finals: Vec<Duration>,
    refused: usize,
}

impl CommitWatcher {
    fn new(open: HashMap<BodyId, Option<Instant>>, start: Instant) -> Self {
        Self { open, start, latencies: Latencies::default(), finals: Vec::new(), refused: 0 }
    }

    /// Ignores later attachments of a committed body.
    fn committed(&mut self, committed: &Committed) {
        let Some(due) = self.open.remove(&committed.body) else { return };
        let now = Instant::now();
        self.finals.push(now.saturating_duration_since(self.start));
        self.refused += usize::from(!committed.outcome.is_applied());
        if let Some(due) = due {
            self.latencies.record(now.saturating_duration_since(due));
        }
    }

    /// Counts bodies without a commit with their latency so far. Without them, the results would be
    /// too good.
    fn give_up(&mut self) {
        let now = Instant::now();
        for due in self.open.drain().filter_map(|(_, due)| due) {
            self.latencies.record(now.saturating_duration_since(due));
        }
    }
}

/// Follows the events of `node` until all bodies are committed.
async fn follow(
    node: NodeClient,
    after: Cursor,
    watch: Arc<Mutex<CommitWatcher>>,
) -> Result<(), ClientError> {
    let kinds = EventKinds { attached: false, committed: true, certified: false };
    let mut events =
        pin!(node.events(EventFilter { after: Some(after), kinds, ..EventFilter::default() }));
    while let Some(followed) = events.next().await {
        let mut watch = watch.lock();
        if let NodeEvent::Committed(committed) = followed? {
            watch.committed(&committed);
        }
        if watch.open.is_empty() {
            break;
        }
    }
    Ok(())
}
