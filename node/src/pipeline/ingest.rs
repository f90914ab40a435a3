//! Ingest thread: checks arrivals from the network and the API in batches and queues them for the
//! machine.
//!
//! ```text
//! network, API -> batch -> repeated bytes? -> checks on all cores -> in order -> machine queue
//! ```
//! While the machine queue is full, this thread waits. The network is not read meanwhile, so peers
//! are paused, and the API rejects submissions with 503 once its own queue is full.
//!
//! Invariant: inputs leave in the order of their arrivals, held transactions excepted.

use std::{
    collections::HashSet,
    iter,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use rayon::prelude::*;
use tokio::{runtime::Handle, sync::mpsc};
use weft_core::{
    admit::Candidate,
    digest::TxId,
    ingest::{Arrival, Checked, input_bytes},
    machine::{Input, Source},
    message::Message,
};
use weft_net::{Events, FromNet};

use crate::{
    ops::metrics::{Metrics, source_kind},
    pipeline::{
        checks::Checks,
        feed::{Feed, Receipt},
        queue::{Closed, Queue},
    },
    stop::StopSignal,
};

/// Minimum time between two batches that network events start. Each batch costs a wake-up of every
/// thread of the pipeline, a write, and datagrams to all neighbours, whatever its size.
const BATCH_INTERVAL: Duration = Duration::from_millis(4);

/// A transaction that a client submits to this node.
#[derive(Debug)]
pub(crate) struct Submission {
    pub(crate) candidate: Candidate,
    pub(crate) receipt: Receipt,
}

/// State of the thread.
pub(crate) struct Ingest {
    pub(crate) checks: Arc<Checks>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) events: Events,
    pub(crate) submissions: mpsc::Receiver<Box<Submission>>,
    pub(crate) machine: Arc<Queue<Input>>,
    /// Ends the thread after the queued submissions.
    pub(crate) stop: StopSignal,
    pub(crate) runtime: Handle,
    pub(crate) batch_max: usize,
}

/// Reason why the thread woke up.
enum Wake {
    Network(FromNet),
    Submission(Box<Submission>),
    /// Held transactions were released.
    Released,
    StopSignal,
}

/// One item of a batch.
struct Item {
    arrival: Arrival,
    /// The client that waits for the result.
    submitter: Option<(TxId, Receipt)>,
    /// Whether the batch contains the same bytes before.
    is_repeat: bool,
}

/// Result of the parallel part of the checks.
enum Outcome {
    Checked(Checked),
    /// To be checked after the first copy of the same bytes.
    Repeat(Arrival),
}

impl Ingest {
    /// Runs until the node stops and all earlier submissions are checked, or until the machine
    /// ended. Then closes the queue of the machine.
    pub(crate) fn run(mut self) {
        let runtime = self.runtime.clone();
        let mut began = Instant::now();
        loop {
            let wake = runtime.block_on(self.wake());
            // No client waits for network events, so they can be batched.
            if matches!(wake, Wake::Network(_)) {
                thread::sleep(BATCH_INTERVAL.saturating_sub(began.elapsed()));
            }
            began = Instant::now();
            let Some(batch) = self.batch(wake) else { break };
            if self.process(batch) == Err(Closed) {
                break;
            }
        }
        self.machine.close();
    }

    async fn wake(&mut self) -> Wake {
        tokio::select! {
            biased;
            () = self.stop.wait() => Wake::StopSignal,
            Some(submission) = self.submissions.recv() => Wake::Submission(submission),
            Some(event) = self.events.recv() => Wake::Network(event),
            () = self.checks.released() => Wake::Released,
        }
    }

    /// Collects what is available, at most `batch_max` from each source. Returns `None` once the
    /// node stops and no submission is left.
    fn batch(&mut self, wake: Wake) -> Option<Vec<Item>> {
        let mut batch = Vec::new();
        let is_stopping = matches!(wake, Wake::StopSignal);
        match wake {
            Wake::Network(event) => batch.push(self.network_item(event)),
            Wake::Submission(submission) => batch.push(submission.into()),
            Wake::Released | Wake::StopSignal => {}
        }
        let submissions = iter::from_fn(|| self.submissions.try_recv().ok());
        batch.extend(submissions.take(self.batch_max).map(Item::from));
        if is_stopping {
            return if batch.is_empty() { None } else { Some(batch) };
        }
        for _ in 0..self.batch_max {
            let Some(event) = self.events.try_recv() else { break };
            batch.push(self.network_item(event));
        }
        batch.extend(self.checks.take_released(self.batch_max).into_iter().map(Item::from));
        Some(batch)
    }

    /// Checks a batch and queues the resulting inputs in order.
    fn process(&self, mut batch: Vec<Item>) -> Result<(), Closed> {
        mark_repeats(&mut batch);
        let checked = map_parallel(batch, |Item { arrival, submitter, is_repeat }| {
            let outcome = if is_repeat {
                Outcome::Repeat(arrival)
            } else {
                Outcome::Checked(self.checks.check(arrival))
            };
            (outcome, submitter)
        });
        let inputs = checked.into_iter().filter_map(|(outcome, submitter)| {
            let input = self.conclude(outcome, submitter)?;
            let bytes = input_bytes(&input);
            Some((input, bytes))
        });
        // Collected first: repeated bytes are checked here, and must not hold the queue's lock.
        self.machine.put(inputs.collect::<Vec<_>>())
    }

    fn network_item(&self, event: FromNet) -> Item {
        let arrival = match event {
            FromNet::Message { from, message, .. } => {
                self.metrics.received(&message);
                self.checks.received(from, Source::Gossip(from), message)
            }
            FromNet::Part { from, ticket, message } => {
                self.metrics.received(&message);
                match message {
                    Message::Part(bytes) => Arrival::Plain(Input::Part { from, ticket, bytes }),
                    message => self.checks.received(from, Source::Answer(from), message),
                }
            }
            FromNet::Request { from, ticket, message } => {
                self.metrics.received(&message);
                Arrival::Plain(Input::Request { from, ticket, message })
            }
            FromNet::Answered { from, ticket, end } => {
                Arrival::Plain(Input::Answered { from, ticket, end })
            }
            FromNet::PeerUp { peer, address, remote, fixed, inbound } => {
                tracing::info!(peer.id = %peer, %remote, inbound, "peer connected");
                Arrival::Plain(Input::PeerUp { peer, address, fixed })
            }
            FromNet::PeerDown { peer } => {
                tracing::info!(peer.id = %peer, "peer disconnected");
                Arrival::Plain(Input::PeerDown { peer })
            }
            FromNet::DialFailed { peer } => Arrival::Plain(Input::DialFailed { peer }),
            FromNet::Misbehaved { from, fault } => {
                Arrival::Plain(Input::Misbehaved { from, fault })
            }
        };
        arrival.into()
    }

    /// Records one result. Returns the input for the machine, and tells the submitter of a
    /// rejection.
    fn conclude(&self, outcome: Outcome, submitter: Option<(TxId, Receipt)>) -> Option<Input> {
        let checked = match outcome {
            Outcome::Checked(checked) => checked,
            Outcome::Repeat(arrival) => self.checks.check(arrival),
        };
        let applied = self.checks.apply(checked);
        if let Some((source, reason)) = applied.rejected {
            self.metrics.refusal(source_kind(&source), reason.code());
            if let Some((id, receipt)) = submitter {
                self.feed.refused_one(&id, receipt, reason);
            }
        }
        applied.input
    }
}

impl From<Arrival> for Item {
    fn from(arrival: Arrival) -> Self {
        Self { arrival, submitter: None, is_repeat: false }
    }
}

impl From<Box<Submission>> for Item {
    fn from(submission: Box<Submission>) -> Self {
        let Submission { candidate, receipt } = *submission;
        let submitter = Some((candidate.id(), receipt));
        Self { arrival: Arrival::Submission(Box::new(candidate)), submitter, is_repeat: false }
    }
}

/// Marks transactions whose bytes occur earlier in the batch, so that each is verified once.
fn mark_repeats(batch: &mut [Item]) {
    let mut seen = HashSet::new();
    for item in batch {
        if let Arrival::Transaction { tag, .. } = &item.arrival {
            item.is_repeat = !seen.insert(*tag);
        }
    }
}

/// Maps in order, on all cores if the batch is large enough. Woken threads look for more work for
/// about as long as a few checks take, which a small batch does not repay.
fn map_parallel<T: Send, U: Send>(items: Vec<T>, map: impl Fn(T) -> U + Sync + Send) -> Vec<U> {
    const PARALLEL_MIN: usize = 48;
    if items.len() < PARALLEL_MIN {
        return items.into_iter().map(map).collect();
    }
    items.into_par_iter().map(map).collect()
}
