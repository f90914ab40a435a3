//! Outcome tracker: resolves the outcomes of all bodies in flight from one event stream.
//!
//! Polling each body would need one open request per body, which would dominate the load on the
//! node.
//!
//! Invariant: a resolved outcome is final for all attachments of the body. An outcome may be missed
//! if the stream was interrupted for long, or if the event came before the subscription.
//! Subscribers poll the node after a timeout, or at once if the node requires a reader token for
//! its events.

use std::{collections::HashMap, mem, pin::pin, sync::Arc, time::Duration};

use futures_util::StreamExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{oneshot, watch},
    time::{sleep, timeout},
};
use weft_api::{EventFilter, EventKinds, NodeClient, NodeEvent, TxOutcome};
use weft_core::digest::BodyId;
use weft_tls::wait_until_set;

use super::PAUSE_MAX;

/// The bytes that the id of a body shares with the ids of its members, which events name.
type BodyKey = [u8; BodyId::BUNDLE_PREFIX_BYTES];

/// An outcome, and the index of its commit.
type Settled = (TxOutcome, u64);

/// Subscribers by body, as many as there are bodies in flight.
#[derive(Debug, Default)]
pub(super) struct OutcomeTracker {
    expected: Mutex<HashMap<BodyKey, oneshot::Sender<Settled>>>,
    /// Set while the node refuses the event stream.
    is_refused: watch::Sender<bool>,
}

/// Subscription to an outcome, until dropped.
#[derive(Debug)]
pub(super) struct PendingOutcome {
    outcomes: Arc<OutcomeTracker>,
    body: BodyId,
    receiver: oneshot::Receiver<Settled>,
}

impl PendingOutcome {
    /// Returns the outcome; `None` after the timeout, or if no event can arrive.
    pub(super) async fn wait(mut self, patience: Duration) -> Option<Settled> {
        let mut is_refused = self.outcomes.is_refused.subscribe();
        tokio::select! {
            outcome = timeout(patience, &mut self.receiver) => outcome.ok()?.ok(),
            () = wait_until_set(&mut is_refused) => None,
        }
    }
}

impl Drop for PendingOutcome {
    fn drop(&mut self) {
        self.outcomes.lock().remove(&key(self.body));
    }
}

impl OutcomeTracker {
    /// Subscribes to the outcome of a body. Must be called before the body is submitted.
    pub(super) fn subscribe(self: &Arc<Self>, body: BodyId) -> PendingOutcome {
        let (sender, receiver) = oneshot::channel();
        self.lock().insert(key(body), sender);
        PendingOutcome { outcomes: self.clone(), body, receiver }
    }

    /// Follows the events of the node until the future is dropped.
    pub(super) async fn follow(self: Arc<Self>, node: NodeClient) {
        let kinds = EventKinds { attached: false, committed: true, certified: false };
        loop {
            let mut events = pin!(node.events(EventFilter { kinds, ..EventFilter::default() }));
            while let Some(followed) = events.next().await {
                let is_refused = followed.as_ref().is_err_and(|error| !error.is_transient());
                self.is_refused
                    .send_if_modified(|flag| mem::replace(flag, is_refused) != is_refused);
                match followed {
                    Ok(NodeEvent::Committed(committed)) if committed.outcome.is_settled() => {
                        self.resolve(&committed.body, (committed.outcome, committed.commit));
                    }
                    // The node that has the bodies may hang, so their subscribers ask another one.
                    Ok(NodeEvent::Cut { .. }) if node.can_fail_over() => self.lock().clear(),
                    Ok(_) => {}
                    Err(error) => {
                        tracing::debug!(%error, "event stream failed; outcomes are polled")
                    }
                }
            }
            sleep(PAUSE_MAX).await;
        }
    }

    fn resolve(&self, body: &BodyId, outcome: Settled) {
        if let Some(sender) = self.lock().remove(&key(*body)) {
            // The subscriber may have timed out.
            let _ = sender.send(outcome);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<BodyKey, oneshot::Sender<Settled>>> {
        self.expected.lock()
    }
}

const fn key(BodyId([shared @ .., _, _]): BodyId) -> BodyKey {
    shared
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn no_subscriber_waits_for_a_refused_event_stream() {
        let outcomes = Arc::new(OutcomeTracker::default());
        let mut waiting = pin!(outcomes.subscribe(BodyId([1; 32])).wait(Duration::MAX));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        outcomes.is_refused.send_replace(true);
        assert_eq!(waiting.now_or_never(), Some(None));
    }

    #[tokio::test]
    async fn subscribers_receive_only_their_outcome_and_leave_no_state() {
        let outcomes = Arc::new(OutcomeTracker::default());
        let (one, two) = (BodyId([1; 32]), BodyId([2; 32]));
        let (first, second) = (outcomes.subscribe(one), outcomes.subscribe(two));
        let applied = (TxOutcome { code: "applied".to_owned(), detail: String::new() }, 7);
        outcomes.resolve(&one, applied.clone());
        outcomes.resolve(&BodyId([3; 32]), applied.clone());
        assert_eq!(first.wait(Duration::from_secs(60)).await, Some(applied));
        assert_eq!(second.wait(Duration::ZERO).await, None);
        assert!(outcomes.lock().is_empty());
    }
}
