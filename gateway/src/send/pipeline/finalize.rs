//! Finality: follows submitted bodies to the verdict of the delivery machine, and stores it.
//!
//! ```text
//! applied, pruned       final receipt
//! refused for good      the messages are requeued; a device that has signed gets a receipt
//! bad_key, not_member   the body waits, and keeps its sequence under the key in force
//! ```
//!
//! Invariants: one write removes a body and stores its receipt, or requeues its messages. The
//! device is notified afterwards. No new body is sealed while one waits, so messages keep their
//! order.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use weft_api::{ClientError, FinalOutcome, Finding, Posted, Resumption, TxStatus};
use weft_core::{
    codec::Encode as _,
    digest::TxId,
    outcome::Outcome,
    time::Span,
    tx::SealedBody,
    units::{CommitIndex, Sequence},
};
use weft_delivery::{Origin, Signer, Verdict};
use weft_registry::DeviceName;

use super::{DeliveryPipeline, FAILURE_PAUSE, InFlightBody, PAUSE_MIN, PendingOutcome};
use crate::{
    account::AccountProblem,
    queue::{Entry, Outgoing, StoreError, WriteBatch},
    receipt::{Receipt, Stage},
};

/// Time to wait for an outcome from the event stream.
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of one poll for an outcome.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(600);

/// Interval of checks while bodies wait or the key is not in force, and the interval otherwise.
const POLL_PERIOD: Duration = Duration::from_secs(1);
const IDLE_PERIOD: Duration = Duration::from_secs(5);

/// Refused bodies that are posted together.
const PAGE: usize = 64;

/// Time to wait for the outcome of a refused body's new attachment. A body without one waits on.
const RENEWAL_TIME: Duration = Duration::from_secs(30);

/// The waiting bodies by sequence. All were in flight at once, which limits their number.
#[derive(Default)]
pub(super) struct RefusedBodies {
    bodies: Mutex<BTreeMap<Sequence, Arc<InFlightBody>>>,
    added: Notify,
}

/// Error after which refused or held bodies wait on.
#[derive(Debug, thiserror::Error)]
pub(super) enum ResumeError {
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl DeliveryPipeline {
    /// Follows a body to its final outcome, also across restarts of the node.
    pub(super) async fn follow(
        self: Arc<Self>,
        mut body: InFlightBody,
        mut posted: Posted,
        mut pending: Option<PendingOutcome>,
    ) {
        while let Some(found) = self.await_verdict(&body, &mut posted, pending.take()).await {
            if found.verdict != Verdict::Refused(Outcome::ModuleFailed) || !body.is_report() {
                self.await_reports(&body, found.status.commit.unwrap_or(0)).await;
                return self.finalize(&body, found).await;
            }
            let Some(next) = self.replace_report(&body).await else { return };
            pending = Some(self.outcomes.subscribe(next.id));
            let Ok(again) = self.submit(&next, Some(Instant::now())).await else { return };
            body = InFlightBody { _permit: body._permit, ..next };
            posted = again;
        }
    }

    /// Returns `None` if a repeated submission has ended the flight of the body.
    async fn await_verdict(
        self: &Arc<Self>,
        body: &InFlightBody,
        posted: &mut Posted,
        pending: Option<PendingOutcome>,
    ) -> Option<Finding> {
        let mut tx = Some(posted.id);
        let event = match pending {
            Some(pending) => pending.wait(EVENT_TIMEOUT).await,
            None => None,
        };
        let announced = event.as_ref().map(|(outcome, _)| outcome.typed());
        if let Some(verdict) = announced.and_then(Verdict::of_outcome) {
            let (outcome, commit) = event.unzip();
            let status = TxStatus { outcome, commit, ..TxStatus::default() };
            return Some(Finding { verdict, body: body.id, id: tx, status });
        }
        let _turn = self.following.acquire().await.ok()?;
        loop {
            match self.poll_verdict(body).await {
                Ok(found) if found.verdict == Verdict::Open => {}
                Ok(found) => {
                    // An event is about one attachment, and another one can have decided.
                    let outcome = found.status.typed().settled();
                    if found.body != body.id || announced.is_some_and(|it| Some(it) != outcome) {
                        tx = None;
                    }
                    return Some(Finding { id: tx, ..found });
                }
                // The node does not know the body: it was replaced or reset.
                Err(error) if error.is_missing() => {
                    *posted = self.submit(body, None).await.ok()?;
                    tx = Some(posted.id);
                }
                Err(error) => tracing::debug!(%error, body = %body.id, "no final outcome yet"),
            }
            sleep(PAUSE_MIN).await;
        }
    }

    async fn poll_verdict(&self, body: &InFlightBody) -> Result<Finding, ClientError> {
        if let FinalOutcome::Outcome(status) = self.poster.finish(body.id, OUTCOME_TIMEOUT).await? {
            let outcome = status.typed().settled();
            // Only the version under the key in force can decide, which `resume_refused` signs.
            let is_kept =
                body.outgoing.sequence.is_some() && outcome.is_some_and(Outcome::is_revocable);
            let verdict =
                if is_kept { Some(Verdict::Obstructed) } else { status.typed().verdict() };
            if let Some(verdict) = verdict {
                return Ok(Finding { verdict, body: body.id, id: None, status: *status });
            }
        }
        self.examine(body, body.signed_after).await
    }

    /// Runs the delivery machine for a body that had no effect up to the commit `after`.
    pub(super) async fn examine(
        &self,
        body: &InFlightBody,
        after: CommitIndex,
    ) -> Result<Finding, ClientError> {
        let signer = if body.outgoing.sequence.is_some() { Signer::Ready } else { Signer::Absent };
        let issuer = body.sealed.body.issuer.text(self.kind);
        self.sender.node.examine(&issuer, &body.sealed.body, Origin::Queue { after, signer }).await
    }

    /// Waits until each agreement that started up to `commit` has its readings from `body`. Only
    /// the owner of a claimed device can start a report from afar.
    async fn await_reports(&self, body: &InFlightBody, commit: u64) {
        let is_claimed = |one: &Entry| self.sender.ingest.devices.address_of(&one.device).is_some();
        let is_plain = body.outgoing.sequence.is_some() && !body.is_report();
        if is_plain && body.outgoing.entries.iter().any(is_claimed) {
            self.sender.reported.await_derived(commit).await;
        }
    }

    async fn finalize(self: &Arc<Self>, body: &InFlightBody, found: Finding) {
        let is_own = body.outgoing.sequence.is_some();
        let has_bad_key = found.status.typed().settled() == Some(Outcome::BadKey);
        let outcome = found.status.outcome.map(|outcome| outcome.code).unwrap_or_default();
        match found.verdict {
            Verdict::Applied => {
                self.sender.metrics.finalized(true);
                self.complete(body, Stage::applied(found.body, found.id)).await;
            }
            Verdict::Pruned => self.complete_pruned(body).await,
            Verdict::Refused(_) if is_own => {
                self.sender.metrics.finalized(false);
                tracing::warn!(
                    outcome,
                    body = %body.id,
                    "a body took no effect; requeueing messages"
                );
                self.requeue(body).await;
            }
            _ if is_own => self.keep_refused(body),
            _ if has_bad_key && let Some(tx) = found.id => self.hold_body(body, tx).await,
            // Only the device can sign its content again.
            _ => {
                self.sender.metrics.finalized(false);
                self.complete(body, Stage::Final { body: body.id, tx: found.id, outcome }).await;
            }
        }
    }

    pub(super) async fn complete_pruned(self: &Arc<Self>, body: &InFlightBody) {
        tracing::warn!(
            body = %body.id,
            "the node has pruned the outcome of a body whose sequence is used; its messages are \
             not posted again; ask an archive node for the outcome"
        );
        self.complete(body, Stage::pruned(body.id)).await;
    }

    /// Requeues the messages of a body of the gateway. Its sequence is not used again.
    pub(super) async fn requeue(self: &Arc<Self>, body: &InFlightBody) {
        self.requeue_after(body, FAILURE_PAUSE).await;
    }

    /// As [`Self::requeue`]. The device then waits for `pause`.
    async fn requeue_after(self: &Arc<Self>, body: &InFlightBody, pause: Span) {
        let address = self.poster.address();
        if let Ok(account) = self.sender.node.account(&address).await {
            self.next.fetch_max(account.next, Ordering::Relaxed);
        }
        let pipeline = self.clone();
        let id = body.id;
        let requeued = self.write(move || {
            let mut writes = pipeline.sender.store.write_batch();
            writes.requeue(id);
            writes.commit(None)
        });
        if let Err(error) = requeued.await {
            tracing::error!(%error, "cannot requeue a body before the next start");
            return;
        }
        self.sender.metrics.requeued();
        let not_before = self.now() + pause;
        let mut backlog = self.backlog();
        for entry in &body.outgoing.entries {
            backlog.add(entry, self.sender.ingest.packing(&entry.device, &entry.content));
            backlog.defer(entry, not_before);
        }
        self.sender.wakeup.notify_one();
    }

    /// Completes a body: stores the result durably, then notifies the device.
    pub(super) async fn complete(self: &Arc<Self>, body: &InFlightBody, stage: Stage) {
        self.complete_with(body, stage, |_| ()).await;
    }

    /// Completes a body, with `more` changes in the same write. Returns whether that succeeded.
    pub(super) async fn complete_with(
        self: &Arc<Self>,
        body: &InFlightBody,
        stage: Stage,
        more: impl FnOnce(&mut WriteBatch<'_>) + Send + 'static,
    ) -> bool {
        let receipts = body.receipts(&stage);
        let pipeline = self.clone();
        let id = body.id;
        let kept = receipts.clone();
        let outgoing = body.outgoing.clone();
        let chunks = body.chunks();
        let ended = self.write(move || {
            pipeline.sender.chunks.finish(id, &chunks)?;
            let mut writes = pipeline.sender.store.write_batch();
            writes.finish(id, &outgoing);
            kept.iter().for_each(|receipt| writes.keep_receipt(receipt));
            more(&mut writes);
            writes.commit(None)
        });
        if let Err(error) = ended.await {
            tracing::error!(%error, "cannot complete a body before the next start");
            return false;
        }
        if let (None, Some(cause)) = (body.outgoing.sequence, stage.failure()) {
            let device = body.outgoing.flow().map(DeviceName::as_str);
            tracing::warn!(device, body = %body.id, cause, "an accepted body took no effect");
            self.sender.metrics.lost_body();
        }
        for receipt in &receipts {
            self.publish(receipt);
            self.sender.ingest.waiters.wake(&receipt.device);
        }
        true
    }

    /// Writes in a blocking task, so that concurrent writes share a sync.
    pub(super) async fn write(
        &self,
        write: impl FnOnce() -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), StoreError> {
        spawn_blocking(write).await.unwrap_or(Err(StoreError::Stopped))
    }

    /// Publishes a receipt for the messages of a body.
    pub(super) fn publish_stage(&self, body: &InFlightBody, stage: Stage) {
        body.receipts(&stage).iter().for_each(|receipt| self.publish(receipt));
    }

    fn publish(&self, receipt: &Receipt) {
        let downlink = &self.sender.downlink;
        let device = &receipt.device;
        if downlink.has_subscriber(device) {
            downlink.publish(device, &receipt.topic(), receipt.to_json().into());
        }
    }

    /// Whether new bodies must wait.
    pub(super) fn is_paused(&self) -> bool {
        !self.refused.bodies.lock().is_empty() || self.sender.key.problem().is_some()
    }

    /// Keeps a body of the gateway that took no effect, and can still do so.
    pub(super) fn keep_refused(&self, body: &InFlightBody) {
        self.keep(body.sealed.clone(), body.outgoing.clone(), body.signed_after);
        self.refused.added.notify_one();
    }

    fn keep(
        &self,
        sealed: SealedBody,
        outgoing: Arc<Outgoing>,
        signed_after: CommitIndex,
    ) -> Arc<InFlightBody> {
        let sequence = sealed.body.sequence;
        let body =
            Arc::new(InFlightBody { signed_after, ..self.in_flight(sealed, outgoing, None) });
        self.refused.bodies.lock().insert(sequence, body.clone());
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
        let waiting = Vec::from_iter(self.refused.bodies.lock().values().cloned());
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
            match self.poster.resume_after(&body.sealed, body.signed_after, None).await? {
                Resumption::Wait(_) => break,
                Resumption::Send(sealed) => sent.push(self.send_anew(body, *sealed).await?),
                end => has_progress |= self.end_refused(&body, end, None).await,
            }
        }
        for (body, posted) in sent {
            if self.poster.outcome_of(&posted, RENEWAL_TIME).await?.is_applied() {
                let end = Resumption::Applied(body.id);
                has_progress |= self.end_refused(&body, end, Some(posted.id)).await;
                continue;
            }
            let status = Some(self.sender.node.transaction(posted.id).await?.fate.typed());
            let end = self.poster.resume_after(&body.sealed, body.signed_after, status).await?;
            has_progress |= self.end_refused(&body, end, None).await;
        }
        Ok(has_progress)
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
            body = self.keep(sealed, outgoing, body.signed_after);
        }
        let posted = self.poster.attach_anew(&body.sealed).await?;
        self.sender.metrics.attached();
        self.publish_stage(&body, Stage::Attached { body: body.id, tx: posted.id });
        Ok((body, posted))
    }

    /// Stores the result of a refused body, if it has one. Returns whether its wait is over.
    async fn end_refused(
        self: &Arc<Self>,
        body: &InFlightBody,
        end: Resumption,
        tx: Option<TxId>,
    ) -> bool {
        let stage = match end {
            Resumption::Wait(_) | Resumption::Send(_) => return false,
            Resumption::Applied(version) => Some(Stage::applied(version, tx)),
            Resumption::Pruned => Some(Stage::pruned(body.id)),
            Resumption::Void => None,
        };
        if let Some(stage) = stage {
            if !self.complete_with(body, stage, |_| ()).await {
                return false;
            }
            self.sender.metrics.finalized(true);
        } else {
            self.requeue_after(body, Span::default()).await;
        }
        self.refused.bodies.lock().remove(&body.sealed.body.sequence);
        true
    }
}
