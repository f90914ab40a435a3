//! Refused bodies: keeps the gateway's bodies while its key or its membership does not count.
//!
//! ```text
//! in flight -> bad_key, not_member -> waits -> same sequence, key in force -> final
//!                                       +----> another body used the sequence -> messages requeued
//! ```
//!
//! Anybody can attach such a body again. So its messages get a new sequence only after the ledger
//! has used the old one.
//!
//! Invariant: no new body is sealed while one waits, so messages keep their order.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use tokio::{sync::Notify, time::timeout};
use weft_client::host::{ClientError, Posted, Resumption, codes};
use weft_core::{codec::Encode as _, time::Span, tx::SealedBody, units::Sequence};

use super::{DeliveryPipeline, InFlightBody};
use crate::{
    account::AccountProblem,
    lock::lock,
    queue::{Outgoing, StoreError},
    receipt::Stage,
};

/// Interval of checks while bodies wait or the key is not in force, and the interval otherwise.
const POLL_PERIOD: Duration = Duration::from_secs(1);
const IDLE_PERIOD: Duration = Duration::from_secs(5);

/// Bodies that are posted together.
const PAGE: usize = 64;

/// Time to wait for an outcome. A body without one waits on.
const OUTCOME_TIME: Duration = Duration::from_secs(30);

pub(super) const SEQ_USED: &str = "seq_used";

/// The waiting bodies by sequence. All were in flight at once, which limits their number.
#[derive(Default)]
pub(super) struct RefusedBodies {
    bodies: Mutex<BTreeMap<Sequence, Arc<InFlightBody>>>,
    added: Notify,
}

/// Error after which the bodies wait on.
#[derive(Debug, thiserror::Error)]
enum ResumeError {
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl DeliveryPipeline {
    /// Whether new bodies must wait.
    pub(super) fn is_paused(&self) -> bool {
        !lock(&self.refused.bodies).is_empty() || self.sender.key.problem().is_some()
    }

    /// Keeps a body of the gateway that took no effect, and can still do so.
    pub(super) fn keep_refused(&self, body: &InFlightBody) {
        self.keep(body.sealed.clone(), body.outgoing.clone());
        self.refused.added.notify_one();
    }

    fn keep(&self, sealed: SealedBody, outgoing: Arc<Outgoing>) -> Arc<InFlightBody> {
        let id = sealed.body.id();
        let sequence = sealed.body.sequence;
        let body =
            InFlightBody { id, sealed, outgoing, _permit: None, _flight: self.begin_flight() };
        let body = Arc::new(body);
        lock(&self.refused.bodies).insert(sequence, body.clone());
        body
    }

    /// Watches key and membership, and continues the waiting bodies, until the future is dropped.
    pub(in crate::send) async fn resume_refused(self: Arc<Self>) {
        loop {
            let result = self.resume_page().await;
            if let Err(error) = &result {
                tracing::debug!(%error, "refused bodies stay on disk");
            }
            if !matches!(result, Ok(true)) {
                let period = if self.is_paused() { POLL_PERIOD } else { IDLE_PERIOD };
                let _ = timeout(period, self.refused.added.notified()).await;
            }
        }
    }

    /// Handles the oldest bodies. Returns whether one of them has stopped waiting.
    async fn resume_page(self: &Arc<Self>) -> Result<bool, ResumeError> {
        let waiting = Vec::from_iter(lock(&self.refused.bodies).values().cloned());
        // Only a refusal shows that the gateway needs a membership for its bodies.
        let obstacle = self.poster.obstacle().await?;
        let obstacle = obstacle.filter(|obstacle| obstacle.is_key() || !waiting.is_empty());
        if obstacle.is_none() && !self.is_paused() {
            return Ok(false);
        }
        let account = self.sender.node.account(&self.poster.address()).await?;
        let next = Sequence(account.next);
        if self.sender.follow_restart(next)? {
            self.next.store(next.0, Ordering::Relaxed);
        }
        self.next.fetch_max(next.0, Ordering::Relaxed);
        if obstacle.is_none() {
            self.sender.key.record(self.kind);
        }
        let is_due = |body: &Arc<InFlightBody>| {
            obstacle.is_none() || account.ledger.has_used(body.sealed.body.sequence)
        };
        let due = Vec::from_iter(waiting.into_iter().filter(is_due).take(PAGE));
        self.sender.key.set_problem(obstacle.map(AccountProblem::Obstacle));
        let mut has_progress = false;
        let mut sent = Vec::new();
        for body in due {
            match self.resumption(&body, next).await? {
                Resumption::Wait(_) => break,
                Resumption::Send(sealed) => sent.push(self.send_anew(body, *sealed).await?),
                Resumption::Applied(id) => {
                    let stage = Stage::Final { body: id, tx: None, outcome: "applied".to_owned() };
                    has_progress |= self.complete_refused(&body, stage).await;
                }
                Resumption::Pruned => {
                    let outcome = codes::PRUNED.to_owned();
                    let stage = Stage::Final { body: body.id, tx: None, outcome };
                    has_progress |= self.complete_refused(&body, stage).await;
                }
                Resumption::Void => {
                    self.requeue_refused(&body).await;
                    has_progress = true;
                }
            }
        }
        for (body, posted) in sent {
            let outcome = self.poster.outcome_of(&posted, OUTCOME_TIME).await?;
            if outcome.is_applied() {
                let stage =
                    Stage::Final { body: body.id, tx: Some(posted.id), outcome: outcome.code };
                has_progress |= self.complete_refused(&body, stage).await;
            } else if outcome.code == SEQ_USED && !self.has_used(&body).await? {
                // A restart of the sequences keeps the body out, and leaves its sequence unused.
                self.requeue_refused(&body).await;
                has_progress = true;
            }
        }
        Ok(has_progress)
    }

    /// Decides about a body of an account that continues at `next`. A sequence from before a
    /// restart is not signed again, because that would use up the account once more.
    async fn resumption(
        &self,
        body: &InFlightBody,
        next: Sequence,
    ) -> Result<Resumption, ClientError> {
        let is_old = self.sender.is_before_restart(body.sealed.body.sequence, next);
        Ok(match self.poster.resume(&body.sealed).await? {
            Resumption::Send(_) if is_old => Resumption::Void,
            other => other,
        })
    }

    async fn has_used(&self, body: &InFlightBody) -> Result<bool, ClientError> {
        let account = self.sender.node.account(&self.poster.address()).await?;
        Ok(account.ledger.has_used(body.sealed.body.sequence))
    }

    async fn requeue_refused(self: &Arc<Self>, body: &InFlightBody) {
        self.requeue_after(body, Span::default()).await;
        lock(&self.refused.bodies).remove(&body.sealed.body.sequence);
    }

    /// Stores `sealed` in place of `body` if the two differ, and attaches it.
    async fn send_anew(
        self: &Arc<Self>,
        mut body: Arc<InFlightBody>,
        sealed: SealedBody,
    ) -> Result<(Arc<InFlightBody>, Posted), ResumeError> {
        let old = body.id;
        let new = sealed.body.id();
        if old != new {
            let Outgoing { sequence, entries, .. } = &*body.outgoing;
            let sequence = *sequence;
            let entries = entries.clone();
            let outgoing = Arc::new(Outgoing { sequence, sealed: sealed.to_bytes(), entries });
            let pipeline = self.clone();
            let stored = outgoing.clone();
            let written = self.write(move || {
                let mut writes = pipeline.sender.store.write_batch();
                writes.requeue(old);
                writes.mark_in_flight(new, &stored);
                writes.commit(None)
            });
            written.await?;
            body = self.keep(sealed, outgoing);
        }
        let posted = self.poster.attach_anew(&body.sealed).await?;
        self.sender.metrics.attached();
        self.publish_stage(&body, Stage::Attached { body: body.id, tx: posted.id });
        Ok((body, posted))
    }

    /// Stores the final receipt. Returns whether the write succeeded.
    async fn complete_refused(self: &Arc<Self>, body: &InFlightBody, stage: Stage) -> bool {
        let is_stored = self.complete_with(body, stage, |_| ()).await;
        if is_stored {
            self.sender.metrics.finalized(true);
            lock(&self.refused.bodies).remove(&body.sealed.body.sequence);
        }
        is_stored
    }
}
