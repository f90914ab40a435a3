//! Ledger tasks of the seller: channel lookups, claims, closes, and the subscription to commits.
//!
//! Invariants:
//! - At most [`REQUESTS_MAX`] lookups are in flight, and as many claims and closes. Lookups
//!   therefore delay no claim.
//! - At most one request of each kind waits per channel, and [`HELLOS_MAX`] for unknown channels.
//! - A failed request is repeated, and never reported as a result.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinHandle,
    time::sleep,
};
use weft_core::{
    digest::BodyId,
    outcome::Outcome,
    time::Time,
    tx::{ChannelClaim, ChannelClose, Payload},
};
use weft_market::seller::Input;
use weft_sealed::ledger_error::LedgerError;

use super::task_event::TaskEvent;
use crate::ledger::{Ledger, post_sealed, retry_transient};

/// Maximum number of lookups in flight, and of claims and closes.
const REQUESTS_MAX: usize = 32;

/// Maximum number of requests for proofs in flight. Further ones wait.
const PROOFS_MAX: usize = 4;

/// Maximum number of unanswered lookups of unknown channels, which any caller can cause. Further
/// hellos are refused with `Busy`.
pub(super) const HELLOS_MAX: usize = 1_024;

/// Pause after a refused request for the newest commit. Without commits, service pauses.
const WATCH_PAUSE: Duration = Duration::from_secs(30);

/// Limits the ledger requests of all services that have a clone.
#[derive(Clone)]
pub(super) struct LedgerPermits {
    hellos: Arc<Semaphore>,
    lookups: Arc<Semaphore>,
    changes: Arc<Semaphore>,
    pub(super) proofs: Arc<Semaphore>,
}

/// Runs the ledger requests of the seller, and reports their results as events.
pub(super) struct LedgerTasks {
    ledger: Arc<dyn Ledger>,
    events: mpsc::Sender<TaskEvent>,
    permits: LedgerPermits,
    waiting: Arc<Mutex<WaitingRequests>>,
    commits: JoinHandle<()>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum RequestKind {
    Lookup,
    Claim,
    Close,
}

/// A claim or a close, with the ticks that it claims.
type Change = (Payload, u32);

/// Requests that wait for a permit. A later one replaces the earlier one.
type WaitingRequests = HashMap<(BodyId, RequestKind), Option<Change>>;

impl LedgerPermits {
    pub(super) fn new() -> Self {
        let [hellos, lookups, changes, proofs] =
            [HELLOS_MAX, REQUESTS_MAX, REQUESTS_MAX, PROOFS_MAX]
                .map(|max| Arc::new(Semaphore::new(max)));
        Self { hellos, lookups, changes, proofs }
    }
}

impl LedgerTasks {
    pub(super) fn new(
        ledger: Arc<dyn Ledger>,
        events: mpsc::Sender<TaskEvent>,
        permits: LedgerPermits,
    ) -> Self {
        let commits = tokio::spawn(watch_commits(ledger.clone(), events.clone()));
        Self { ledger, events, permits, waiting: Arc::default(), commits }
    }

    /// Looks up a channel that the seller knows.
    pub(super) fn look_up(&self, channel: BodyId) {
        self.spawn((channel, RequestKind::Lookup), None, None);
    }

    /// Looks up the unknown channel of a hello. Returns false above [`HELLOS_MAX`].
    pub(super) fn look_up_unknown(&self, channel: BodyId) -> bool {
        let Ok(place) = self.permits.hellos.clone().try_acquire_owned() else { return false };
        self.spawn((channel, RequestKind::Lookup), None, Some(place));
        true
    }

    pub(super) fn claim(&self, claim: ChannelClaim) {
        let channel = claim.channel;
        let index = claim.claim.index;
        self.spawn(
            (channel, RequestKind::Claim),
            Some((Payload::ChannelClaim(claim), index)),
            None,
        );
    }

    /// Closes a channel at the request of its buyer.
    pub(super) fn close(&self, close: ChannelClose) {
        let channel = close.channel;
        let index = close.claim.as_ref().map_or(0, |claim| claim.index);
        self.spawn(
            (channel, RequestKind::Close),
            Some((Payload::ChannelClose(close), index)),
            None,
        );
    }

    /// Looks up a channel, after its `change`. Holds `place` until the answer.
    fn spawn(
        &self,
        request: (BodyId, RequestKind),
        change: Option<Change>,
        place: Option<OwnedSemaphorePermit>,
    ) {
        let LedgerPermits { lookups, changes, .. } = &self.permits;
        let permits = if change.is_some() { changes.clone() } else { lookups.clone() };
        if self.waiting.lock().insert(request, change).is_some() {
            return;
        }
        let ledger = self.ledger.clone();
        let events = self.events.clone();
        let waiting = self.waiting.clone();
        let (channel, _) = request;
        tokio::spawn(async move {
            // The semaphore is never closed.
            let Ok(_permit) = permits.acquire_owned().await else { return };
            let change = waiting.lock().remove(&request).flatten();
            let mut claimed = None;
            if let Some((payload, index)) = change {
                match submit(&*ledger, payload).await {
                    Ok(()) => claimed = Some(index),
                    // A close was first, or the lookup leads to the report of a lapse.
                    Err(error) if error.has_outcome(&[Outcome::NoChannel]) => {}
                    Err(error) => {
                        let trouble =
                            format!("cannot claim {index} ticks of channel {channel}: {error}");
                        let _ = events.send(TaskEvent::Trouble(trouble)).await;
                    }
                }
            }
            let event = match look_up(&*ledger, channel, claimed).await {
                TaskEvent::Channel { id, found: None, .. } if place.is_none() => {
                    let settled = retry_transient(|| ledger.settled_ticks(id)).await;
                    TaskEvent::Settled { id, claimed: settled.ok().flatten().max(claimed) }
                }
                event => event,
            };
            // The receiver may be closed during shutdown.
            let _ = events.send(event).await;
            drop(place);
        });
    }
}

impl Drop for LedgerTasks {
    fn drop(&mut self) {
        self.commits.abort();
    }
}

async fn look_up(ledger: &dyn Ledger, id: BodyId, claimed: Option<u32>) -> TaskEvent {
    match retry_transient(|| ledger.channel(id)).await {
        Ok(found) => TaskEvent::Channel { id, found, claimed },
        Err(error) => TaskEvent::Trouble(format!("cannot look up channel {id}: {error}")),
    }
}

async fn submit(ledger: &dyn Ledger, payload: Payload) -> Result<(), LedgerError> {
    let sealed = retry_transient(|| ledger.seal(payload.clone())).await?;
    post_sealed(ledger, &sealed).await
}

/// Reports the time of each new commit.
async fn watch_commits(ledger: Arc<dyn Ledger>, events: mpsc::Sender<TaskEvent>) {
    let mut last = Time::ZERO;
    loop {
        match retry_transient(|| ledger.committed(last)).await {
            Ok(time) => last = time,
            Err(error) => {
                let trouble = format!("cannot watch the commits of the ledger: {error}");
                let _ = events.send(TaskEvent::Trouble(trouble)).await;
                sleep(WATCH_PAUSE).await;
            }
        }
        if events.send(TaskEvent::Input(Input::Committed { time: last })).await.is_err() {
            return;
        }
    }
}
