//! Background load: posts readings at a fixed rate until it is stopped, and follows node 0.
//!
//! Latencies count from the time at which a reading was due. No request is repeated.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    fmt, mem,
    pin::pin,
    sync::Arc,
};

use futures_util::{StreamExt as _, future::try_join_all};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    task::{JoinHandle, JoinSet},
    time::{Duration, Instant, interval},
};
use weft_api::{ClientError, EventFilter, EventKinds, NodeClient, NodeEvent, SubmittedBodies};
use weft_cli::failure::Failure;
use weft_core::{codec::Encode as _, digest::BodyId, genesis::Genesis, tx::SealedBody};

use crate::testnet::Testnet;
use crate::{
    attach::Attacher,
    load::{Sender, error_code},
    stats::Latencies,
};

/// Accounts that post in turn.
const SENDERS: usize = 16;
const READING_BYTES: usize = 32;
/// Interval of batches, in ms. Single requests would take more CPU time than consensus does.
const BATCH_MS: u64 = 20;
/// Limit of open requests. Beyond, readings are sent late.
const IN_FLIGHT_MAX: usize = 128;
/// Longest wait for commits after the last reading.
const DRAIN_TIME: Duration = Duration::from_secs(60);

/// A running load.
pub(super) struct Load {
    tally: Arc<Mutex<Tally>>,
    posting: JoinHandle<Result<(), Failure>>,
    following: JoinHandle<()>,
}

#[derive(Default)]
struct Tally {
    is_ending: bool,
    /// Readings that are not final, with the time at which each was due.
    open: HashMap<BodyId, Instant>,
    acknowledged: Vec<BodyId>,
    last_final: Option<Instant>,
    finality: Finality,
    readings: Readings,
}

/// Finality in one part of a run.
#[derive(Default)]
pub(super) struct Finality {
    pub(super) latencies: Latencies,
    /// Time without a final reading before each commit that has readings.
    pauses: BTreeMap<u64, Duration>,
}

impl Finality {
    pub(super) fn longest_pause(&self) -> Duration {
        self.pauses.values().copied().max().unwrap_or_default()
    }

    /// Time between the last final reading below `commit` and the next one.
    pub(super) fn pause_before(&self, commit: u64) -> Option<Duration> {
        self.pauses.range(commit..).next().map(|(_, pause)| *pause)
    }
}

/// Counts of all readings of a run.
#[derive(Default)]
pub(super) struct Readings {
    acknowledged: usize,
    missing: usize,
    doubled: usize,
    /// Failed requests, by code.
    failed: BTreeMap<String, u64>,
}

impl Load {
    /// Starts posting to the first `entries` nodes.
    pub(super) async fn start(net: &Testnet, entries: usize, rate: u32) -> Result<Self, Failure> {
        let entry = async |node| {
            let client = net.client(node).clone();
            let sender = Sender::register(client.clone()).await?;
            Ok::<_, Failure>(Entry { sender, sequence: 1, client })
        };
        let entries = try_join_all((0..entries).cycle().take(SENDERS).map(entry)).await?;
        let genesis = net.client(0).genesis().await?;
        let tally = Arc::<Mutex<Tally>>::default();
        let following = tokio::spawn(follow(net.client(0).clone(), tally.clone()));
        let posting = tokio::spawn(post(entries.into(), genesis, rate.into(), tally.clone()));
        Ok(Self { tally, posting, following })
    }

    /// Returns the finality since the last call.
    pub(super) fn take_finality(&self) -> Finality {
        mem::take(&mut self.tally.lock().finality)
    }

    /// Ends the load, and counts each acknowledged reading in the commits of node 0.
    pub(super) async fn finish(self, net: &Testnet) -> Result<Readings, Failure> {
        self.tally.lock().is_ending = true;
        self.posting.await.map_err(Failure::failed)??;
        self.following.abort();
        let Tally { acknowledged, readings, .. } = mem::take(&mut *self.tally.lock());
        let mut applied: HashMap<BodyId, u32> = acknowledged.iter().map(|id| (*id, 0)).collect();
        let mut next = 1;
        let until = Instant::now() + DRAIN_TIME;
        net.wait_for("the last commits", async || {
            let last = net.client(0).status().await?.finality.committed;
            for index in mem::replace(&mut next, last + 1)..=last {
                for leaf in net.client(0).commit(Some(index)).await?.leaves {
                    applied
                        .entry(leaf.body)
                        .and_modify(|count| *count += u32::from(leaf.outcome.is_applied()));
                }
            }
            Ok(applied.values().all(|count| *count > 0) || Instant::now() > until)
        })
        .await?;
        let missing = applied.values().filter(|count| **count == 0).count();
        let doubled = applied.values().filter(|count| **count > 1).count();
        Ok(Readings { acknowledged: acknowledged.len(), missing, doubled, ..readings })
    }
}

/// An account, and the node that gets its readings.
struct Entry {
    sender: Sender,
    sequence: u64,
    client: NodeClient,
}

/// Posts the readings of each interval as one batch, through one entry after the other.
async fn post(
    mut entries: VecDeque<Entry>,
    genesis: Genesis,
    rate: u64,
    tally: Arc<Mutex<Tally>>,
) -> Result<(), Failure> {
    let mut ticks = interval(Duration::from_millis(BATCH_MS));
    let mut requests = JoinSet::new();
    let due_until = |turn: u64| turn * rate * BATCH_MS / 1_000;
    for turn in (0..).take_while(|_| !tally.lock().is_ending) {
        let due = ticks.tick().await;
        let count = due_until(turn + 1) - due_until(turn);
        let Some(entry) = entries.front_mut().filter(|_| count > 0) else { continue };
        while requests.try_join_next().is_some() {}
        if requests.len() >= IN_FLIGHT_MAX {
            requests.join_next().await;
        }
        let seal = |number| entry.sender.seal(entry.sequence + number, READING_BYTES);
        let bodies = (0..count).map(seal).collect::<Result<Vec<_>, _>>()?;
        entry.sequence += count;
        tally.lock().open.extend(bodies.iter().map(|sealed| (sealed.body.id(), due)));
        let request = submit(entry.client.clone(), Attacher::new(&genesis), bodies);
        requests.spawn(count_answer(request, tally.clone()));
        entries.rotate_left(1);
    }
    requests.join_all().await;
    Ok(())
}

async fn submit(
    node: NodeClient,
    mut attacher: Attacher,
    bodies: Vec<SealedBody>,
) -> Result<SubmittedBodies, ClientError> {
    attacher.update_tips(&node.tips().await?);
    let mut bytes = Vec::new();
    bodies.into_iter().for_each(|sealed| attacher.attach_body(sealed).encode(&mut bytes));
    node.submit_transactions(bytes).await
}

async fn count_answer(
    request: impl Future<Output = Result<SubmittedBodies, ClientError>>,
    tally: Arc<Mutex<Tally>>,
) {
    let answer = request.await;
    let mut tally = tally.lock();
    let failure = match answer {
        Ok(SubmittedBodies { submitted, refused }) => {
            tally.acknowledged.extend(submitted.iter().map(|one| one.body));
            refused.map(|problem| problem.code)
        }
        Err(error) => Some(error_code(&error)),
    };
    if let Some(code) = failure {
        *tally.readings.failed.entry(code).or_default() += 1;
    }
}

async fn follow(node: NodeClient, tally: Arc<Mutex<Tally>>) {
    let kinds = EventKinds { attached: false, committed: true, certified: false };
    let mut events = pin!(node.events(EventFilter { kinds, ..EventFilter::default() }));
    while let Some(Ok(event)) = events.next().await {
        let NodeEvent::Committed(committed) = event else { continue };
        let now = Instant::now();
        let mut tally = tally.lock();
        let Some(due) = tally.open.remove(&committed.body) else { continue };
        let pause = now - tally.last_final.replace(now).unwrap_or(now);
        tally.finality.pauses.entry(committed.commit).or_insert(pause);
        tally.finality.latencies.record(now - due);
    }
}

impl Readings {
    pub(super) fn is_complete(&self) -> bool {
        self.missing == 0 && self.doubled == 0 && self.failed.is_empty()
    }

    pub(super) fn value(&self) -> Value {
        json!({
            "acknowledged": self.acknowledged, "missing": self.missing, "doubled": self.doubled,
            "failed": self.failed,
        })
    }
}

impl fmt::Display for Readings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { acknowledged, missing, doubled, failed } = self;
        let requests: u64 = failed.values().sum();
        writeln!(
            f,
            "readings   {acknowledged} acknowledged, {missing} missing, {doubled} doubled"
        )?;
        writeln!(f, "requests   {requests} failed")?;
        failed.iter().try_for_each(|(code, count)| writeln!(f, "           {count} {code}"))
    }
}
