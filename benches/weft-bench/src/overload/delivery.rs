//! Delivery: posts bodies to one node until another node reports a lasting outcome of each.
//!
//! A body is attached again after a failed request and after `compute_limit`. Its latency counts
//! from the time at which it was due.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    mem,
    pin::pin,
    sync::Arc,
};

use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep},
};
use weft_api::{ClientError, Cursor, EventFilter, EventKinds, NodeClient, NodeEvent};
use weft_cli::failure::Failure;
use weft_core::{codec::Encode as _, digest::BodyId, genesis::Genesis, tx::SealedBody};

use crate::{attach::Attacher, stats::Latencies};

/// Bodies per request, the limit of a node.
const BATCH_MAX: usize = 64;
/// Pause between two requests that are not full, and between two looks at the progress.
const PAUSE: Duration = Duration::from_millis(10);
/// Longest wait for the next outcome.
const STALL_MAX: Duration = Duration::from_secs(60);

/// A running delivery. Stops when dropped.
pub(super) struct Delivery {
    state: Arc<Mutex<State>>,
    _tasks: JoinSet<()>,
}

/// Results of the bodies since the last call of [`Delivery::finish`].
#[derive(Default)]
pub(super) struct Delivered {
    /// Time until the commit with the lasting outcome.
    pub(super) latencies: Latencies,
    /// Attachments with a void outcome, mostly `compute_limit`.
    pub(super) repeated: u64,
    /// Lasting outcomes other than `applied`, by code.
    refused: BTreeMap<String, u64>,
}

#[derive(Default)]
struct State {
    /// Bodies without a lasting outcome, with the time at which each was due.
    open: HashMap<BodyId, (SealedBody, Instant)>,
    /// Open bodies that need an attachment.
    queue: VecDeque<BodyId>,
    delivered: Delivered,
    last_error: Option<String>,
}

impl Delivery {
    /// Starts a delivery through `entry`, with the outcomes of `observed`.
    pub(super) async fn start(entry: &NodeClient, observed: &NodeClient) -> Result<Self, Failure> {
        let genesis = entry.genesis().await?;
        let after = observed.status().await?.position;
        let state = Arc::<Mutex<State>>::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(post(entry.clone(), genesis, state.clone()));
        tasks.spawn(follow(observed.clone(), after, state.clone()));
        Ok(Self { state, _tasks: tasks })
    }

    /// Queues a body that was due at `due`.
    pub(super) fn push(&self, sealed: SealedBody, due: Instant) -> BodyId {
        let id = sealed.body.id();
        let mut state = self.state.lock();
        state.open.insert(id, (sealed, due));
        state.queue.push_back(id);
        id
    }

    /// Delivers `bodies`, and returns their ids.
    pub(super) async fn apply(
        &self,
        bodies: impl IntoIterator<Item = Result<SealedBody, Failure>>,
    ) -> Result<Vec<BodyId>, Failure> {
        let ids = bodies.into_iter().map(|sealed| Ok(self.push(sealed?, Instant::now())));
        let ids = ids.collect::<Result<_, Failure>>()?;
        self.finish().await.map(|_| ids)
    }

    /// Waits for all outcomes. Fails unless each is `applied`.
    pub(super) async fn finish(&self) -> Result<Delivered, Failure> {
        let count = || self.state.lock().open.len();
        let mut open = count();
        let mut progressed = Instant::now();
        while open > 0 && progressed.elapsed() < STALL_MAX {
            sleep(PAUSE).await;
            if mem::replace(&mut open, count()) > open {
                progressed = Instant::now();
            }
        }
        let mut state = self.state.lock();
        let delivered = mem::take(&mut state.delivered);
        let error = state.last_error.take();
        if open == 0 && delivered.refused.is_empty() {
            return Ok(delivered);
        }
        let cause = format!(
            "{open} bodies have no outcome after {} repeated attachments; refused: {:?}; last \
             error: {}",
            delivered.repeated,
            delivered.refused,
            error.as_deref().unwrap_or("none"),
        );
        Err(Failure::failed(cause).next("check the logs of the nodes"))
    }
}

async fn post(node: NodeClient, genesis: Genesis, state: Arc<Mutex<State>>) {
    let mut attacher = Attacher::new(&genesis);
    loop {
        let batch: Vec<SealedBody> = {
            let State { open, queue, .. } = &mut *state.lock();
            let ids = queue.drain(..queue.len().min(BATCH_MAX));
            ids.filter_map(|id| open.get(&id).map(|(sealed, _)| sealed.clone())).collect()
        };
        let (count, error) = match submit(&node, &mut attacher, &batch).await {
            Ok(answer) => answer,
            Err(error) => (0, Some(error.to_string())),
        };
        {
            let mut state = state.lock();
            batch.iter().skip(count).rev().for_each(|one| state.queue.push_front(one.body.id()));
            state.last_error = error.or(state.last_error.take());
        }
        if count < BATCH_MAX {
            sleep(PAUSE).await;
        }
    }
}

/// Returns the number of acknowledged bodies, and the code for the refusal of the next one.
async fn submit(
    node: &NodeClient,
    attacher: &mut Attacher,
    batch: &[SealedBody],
) -> Result<(usize, Option<String>), ClientError> {
    if batch.is_empty() {
        return Ok((0, None));
    }
    attacher.update_tips(&node.tips().await?);
    let mut bytes = Vec::new();
    batch.iter().for_each(|sealed| attacher.attach_body(sealed.clone()).encode(&mut bytes));
    let answer = node.submit_transactions(bytes).await?;
    Ok((answer.submitted.len(), answer.refused.map(|problem| problem.code)))
}

async fn follow(node: NodeClient, after: Cursor, state: Arc<Mutex<State>>) {
    let kinds = EventKinds { attached: false, committed: true, certified: false };
    let filter = EventFilter { after: Some(after), kinds, ..EventFilter::default() };
    let mut events = pin!(node.events(filter));
    while let Some(event) = events.next().await {
        let State { open, queue, delivered, last_error } = &mut *state.lock();
        match event {
            Ok(NodeEvent::Committed(one)) if !one.outcome.is_settled() => {
                let own = open.contains_key(&one.body).then_some(one.body);
                delivered.repeated += u64::from(own.is_some());
                queue.extend(own);
            }
            Ok(NodeEvent::Committed(one)) => {
                let Some((_, due)) = open.remove(&one.body) else { continue };
                delivered.latencies.record(due.elapsed());
                if !one.outcome.is_applied() {
                    *delivered.refused.entry(one.outcome.code).or_default() += 1;
                }
            }
            Ok(_) => {}
            Err(error) => *last_error = Some(error.to_string()),
        }
    }
}
