//! Open-loop load of the wide-area benchmark: schedule, posts and the commits of each reading.
//!
//! As in the simulator, each issuer posts to one validator. The latency of a reading lasts from its
//! scheduled creation until that validator reports its commit, so it includes all repeats.

use std::{collections::HashMap, ops::Range, pin::pin, sync::Arc};

use futures_util::{StreamExt as _, future::try_join_all};
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep_until},
};
use weft_api::{
    ClientError, Cursor, EventFilter, EventKinds, NodeClient, NodeEvent, Poster, Retry,
};
use weft_cli::failure::Failure;
use weft_core::{digest::BodyId, tx::SealedBody};
use weft_sim_kernel::random::Seed;

use super::links::uniform;
use crate::{load::Sender, stats::Latencies, testnet::Testnet};

/// Behaviour of the issuers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Issuing {
    /// Readings have even gaps. A refused reading is repeated after its retry time.
    EvenWithRepeats,
    /// The open loop of the simulator: readings arrive at random, and none is repeated.
    PoissonOnce,
}

/// The offered load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// Readings per second of all issuers together.
    pub(crate) rate: u32,
    /// Size of a reading.
    pub(crate) bytes: usize,
    pub(crate) issuers: u16,
    pub(crate) issuing: Issuing,
    pub(crate) warmup_seconds: u32,
    /// Measured duration after the warm-up.
    pub(crate) seconds: u32,
    /// Longest wait for commits after the load.
    pub(crate) drain_seconds: u32,
}

impl Load {
    /// The measured part of the load, since its start.
    fn window(&self) -> Range<Duration> {
        seconds(self.warmup_seconds)..seconds(self.warmup_seconds + self.seconds)
    }

    fn deadline(&self) -> Duration {
        self.window().end + seconds(self.drain_seconds)
    }

    /// Creation times of the readings of each issuer. Warm-up and measured part each have exactly
    /// the stated rate.
    fn schedule(&self, seed: u64) -> Vec<Vec<Duration>> {
        let mut dice = Seed::new(seed).dice("arrivals", 0);
        let mut issuers = vec![Vec::new(); self.issuers.into()];
        let mut turn = 0;
        for (start, length) in [(0, self.warmup_seconds), (self.warmup_seconds, self.seconds)] {
            for number in 0..length * self.rate {
                let (offset, issuer) = match self.issuing {
                    Issuing::EvenWithRepeats => (seconds(number) / self.rate, turn % issuers.len()),
                    Issuing::PoissonOnce => {
                        (seconds(length).mul_f64(uniform(&mut dice)), dice.index(issuers.len()))
                    }
                };
                if let Some(times) = issuers.get_mut(issuer) {
                    times.push(seconds(start) + offset);
                }
                turn += 1;
            }
        }
        for times in &mut issuers {
            times.sort_unstable();
        }
        issuers
    }

    fn retry(&self) -> Retry {
        let tries = if self.issuing == Issuing::PoissonOnce { 1 } else { u32::MAX };
        // The deadline of the load ends the repeats.
        Retry { tries, patience: Duration::MAX }
    }
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

struct Reading {
    /// Scheduled creation, since the start.
    due: Duration,
    poster: Arc<Poster>,
    sealed: SealedBody,
}

/// The signed readings for one validator.
pub(super) struct NodeLoad {
    load: Load,
    node: NodeClient,
    /// Position of the node before the load.
    after: Cursor,
    /// In the order of their creation.
    readings: Vec<Reading>,
}

/// Registers the issuers at the validators in turn, and signs all readings.
pub(super) async fn prepare(
    net: &Testnet,
    load: Load,
    seed: u64,
) -> Result<Vec<NodeLoad>, Failure> {
    let schedule = &load.schedule(seed);
    let nodes = net.nodes.iter().enumerate().map(async |(index, node)| {
        let issuers = schedule.iter().skip(index).step_by(net.nodes.len());
        let signed = try_join_all(issuers.map(|times| sign(&node.client, load, times))).await?;
        let mut readings = Vec::from_iter(signed.into_iter().flatten());
        readings.sort_by_key(|reading| reading.due);
        let after = node.client.status().await?.position;
        Ok(NodeLoad { load, node: node.client.clone(), after, readings })
    });
    try_join_all(nodes).await
}

async fn sign(node: &NodeClient, load: Load, times: &[Duration]) -> Result<Vec<Reading>, Failure> {
    let sender = Sender::register_with(node.clone(), load.retry()).await?;
    let bodies = sender.sign(times.len(), load.bytes).await?;
    let reading = |(due, sealed)| Reading { due, poster: sender.poster.clone(), sealed };
    Ok(times.iter().copied().zip(bodies).map(reading).collect())
}

impl NodeLoad {
    /// Posts each reading at its time, without a wait for earlier ones. Ends when all are final or
    /// refused for good, or after the drain time.
    pub(super) async fn post(self, start: Instant) -> Result<Tally, Failure> {
        let Self { load, node, after, readings } = self;
        let kinds = EventKinds { attached: false, committed: true, certified: false };
        let filter = EventFilter { after: Some(after), kinds, ..EventFilter::default() };
        let mut events = pin!(node.events(filter));
        let mut readings = readings.into_iter().peekable();
        let mut posts = JoinSet::new();
        let mut tally = Tally::new(load.window());
        while readings.peek().is_some() || !tally.open.is_empty() {
            let wake = readings.peek().map_or_else(|| load.deadline(), |next| next.due);
            tokio::select! {
                () = sleep_until(start + wake) => {
                    let Some(Reading { due, poster, sealed }) = readings.next() else { break };
                    let body = sealed.body.id();
                    tally.handle_post(body, due, start.elapsed());
                    posts.spawn(async move { (body, poster.send(&sealed).await) });
                }
                Some(ended) = posts.join_next() => match ended.map_err(Failure::failed)? {
                    (_, Ok(_)) => {}
                    (body, Err(error)) if is_overload(&error) => tally.handle_refusal(body),
                    (body, Err(ClientError::Unreachable { .. })) => {
                        tally.unanswered += 1;
                        tally.handle_refusal(body);
                    }
                    (_, Err(error)) => return Err(error.into()),
                },
                Some(event) = events.next() => {
                    if let NodeEvent::Committed(commit) = event? {
                        let is_applied = commit.outcome.is_applied();
                        tally.handle_commit(is_applied.then_some(commit.body), start.elapsed());
                    }
                }
            }
        }
        tally.finish(start.elapsed());
        Ok(tally)
    }
}

/// Whether the node refused a valid reading only for now.
fn is_overload(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| problem.is_transient() || problem.status == 409)
}

/// Results at one validator. Times count from the start of the load.
#[derive(Default)]
pub(super) struct Tally {
    window: Range<Duration>,
    /// Posted readings that are not applied yet, with their scheduled creation.
    open: HashMap<BodyId, Duration>,
    /// Refused readings that are not repeated. A node may still commit one after a timeout.
    abandoned: HashMap<BodyId, Duration>,
    last_commit: Duration,
    /// Latencies of the measured readings. An open reading counts with its age at the end.
    pub(super) latencies: Latencies,
    /// Readings whose first post began within the measured time.
    pub(super) posted: u64,
    /// Posts that ended without a response, and are not repeated.
    pub(super) unanswered: u64,
    /// Measured readings that were applied.
    pub(super) finals: u64,
    /// Readings that were applied within the measured time, also those of the warm-up.
    pub(super) steady: u64,
    /// Longest time in which the validator reported no commit of any transaction.
    pub(super) commit_gap_max: Duration,
}

impl Tally {
    fn new(window: Range<Duration>) -> Self {
        Self { window, ..Self::default() }
    }

    /// Number of readings that the node accepted or still had to answer, and did not apply.
    pub(super) fn unfinished(&self) -> u64 {
        self.open.len() as u64
    }

    fn handle_post(&mut self, body: BodyId, due: Duration, now: Duration) {
        self.open.insert(body, due);
        self.posted += u64::from(self.window.contains(&now));
    }

    fn handle_refusal(&mut self, body: BodyId) {
        self.abandoned.extend(self.open.remove_entry(&body));
    }

    /// Handles the commit of a transaction of any issuer, with its body if that was applied.
    fn handle_commit(&mut self, applied: Option<BodyId>, now: Duration) {
        self.commit_gap_max = self.commit_gap_max.max(now.saturating_sub(self.last_commit));
        self.last_commit = now;
        let due =
            applied.and_then(|id| self.open.remove(&id).or_else(|| self.abandoned.remove(&id)));
        self.steady += u64::from(due.is_some() && self.window.contains(&now));
        if let Some(due) = due.filter(|due| self.window.contains(due)) {
            self.finals += 1;
            self.latencies.record(now.saturating_sub(due));
        }
    }

    /// Counts the time until `now` for open readings. Without them, a stall would look good.
    fn finish(&mut self, now: Duration) {
        if !self.open.is_empty() {
            self.handle_commit(None, now);
        }
        for due in self.open.values().filter(|due| self.window.contains(*due)) {
            self.latencies.record(now.saturating_sub(*due));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schedule_has_exactly_the_stated_rate() {
        for issuing in [Issuing::EvenWithRepeats, Issuing::PoissonOnce] {
            for rate in [1, 7, 1_999] {
                let (bytes, issuers, warmup_seconds, drain_seconds) = (0, 3, 2, 0);
                let load = Load {
                    rate,
                    bytes,
                    issuers,
                    issuing,
                    warmup_seconds,
                    seconds: 5,
                    drain_seconds,
                };
                let times = load.schedule(1).concat();
                let measured = times.iter().filter(|due| load.window().contains(*due)).count();
                assert_eq!([measured, times.len()], [5, 7].map(|s| s * rate as usize), "{load:?}");
            }
        }
    }

    #[test]
    fn the_steady_rate_counts_neither_the_warmup_nor_the_drain() {
        let mut tally = Tally::new(seconds(2)..seconds(5));
        for (number, due, applied) in [(0, 0, 1), (1, 1, 2), (2, 2, 5), (3, 3, 9)] {
            tally.handle_post(BodyId([number; 32]), seconds(due), seconds(due));
            tally.handle_commit(Some(BodyId([number; 32])), seconds(applied));
        }
        assert_eq!([tally.steady, tally.finals], [1, 2]);
    }

    #[test]
    fn a_stall_counts_until_the_end_and_a_refused_reading_does_not() {
        let body = |number| BodyId([number; 32]);
        let mut tally = Tally::new(seconds(1)..seconds(5));
        for (number, due) in [(0, 0), (1, 1), (2, 2), (3, 3)] {
            tally.handle_post(body(number), seconds(due), seconds(due));
        }
        // The generator is late.
        tally.handle_post(body(4), seconds(4), seconds(5));
        tally.handle_refusal(body(3));
        for (number, now) in [(0, 5), (1, 6), (4, 6)] {
            tally.handle_commit(Some(body(number)), seconds(now));
        }
        assert_eq!(tally.commit_gap_max, seconds(5));
        tally.finish(seconds(22));
        assert_eq!([tally.posted, tally.finals, tally.unfinished()], [3, 2, 1]);
        assert_eq!(tally.commit_gap_max, seconds(16));
        let found = [0.1, 0.5, 1.0].map(|quantile| tally.latencies.us(quantile) / 1_000_000);
        assert_eq!((tally.latencies.count(), found), (3, [2, 5, 20]));
    }
}
