//! Finality: follows submitted bodies to their outcome and stores the result.
//!
//! Invariant: one batch removes a body and stores its receipt, or requeues its messages. The device
//! is notified afterwards.

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use tokio::{task::spawn_blocking, time::sleep};
use weft_client::host::{
    Final, Obstacle, Posted,
    codes::{BAD_KEY, NOT_MEMBER},
};
use weft_core::{digest::TxId, time::Span};

use super::{
    DeliveryPipeline, FAILURE_PAUSE, InFlightBody, PAUSE_MIN, PendingOutcome, fuel::MODULE_FAILED,
    refused::SEQ_USED,
};
use crate::{
    device::DeviceName,
    queue::{StoreError, WriteBatch},
    receipt::{Receipt, Stage},
};

/// Time to wait for an outcome from the event stream.
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of one poll for an outcome.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(600);

/// Outcomes that a further attachment of an applied body can have.
const REPEAT_OUTCOMES: [&str; 4] = [SEQ_USED, EXPIRED, BAD_KEY, NOT_MEMBER];

const EXPIRED: &str = "expired";

impl DeliveryPipeline {
    pub(super) async fn refused(self: &Arc<Self>, body: &InFlightBody, reason: String) {
        if body.outgoing.sequence.is_some() {
            self.requeue(body).await;
        } else {
            self.complete(body, Stage::Refused { body: body.id, reason }).await;
        }
    }

    /// Follows a body to its final outcome, also across restarts of the node.
    pub(super) async fn follow(
        self: Arc<Self>,
        mut body: InFlightBody,
        mut posted: Posted,
        mut pending: Option<PendingOutcome>,
    ) {
        let mut first = None;
        while let Some((outcome, commit)) =
            self.await_outcome(&body, &mut posted, pending.take()).await
        {
            // An event is about one attachment. An earlier one of this body may have taken effect.
            if first.is_none() && REPEAT_OUTCOMES.contains(&&*outcome) {
                first = Some(outcome);
                continue;
            }
            let tx = first.take().is_none_or(|first| first == outcome).then_some(posted.id);
            if outcome != MODULE_FAILED || !body.is_report() {
                self.await_reports(&body, commit).await;
                return self.finalize(&body, tx, outcome).await;
            }
            let Some(next) = self.replace_report(&body).await else { return };
            pending = Some(self.outcomes.subscribe(next.id));
            let Ok(again) = self.submit(&next, Some(Instant::now())).await else { return };
            body = InFlightBody { _permit: body._permit, ..next };
            posted = again;
        }
    }

    /// Returns the final outcome of a body, with its commit; `None` if a repeated submission has
    /// ended its flight.
    async fn await_outcome(
        self: &Arc<Self>,
        body: &InFlightBody,
        posted: &mut Posted,
        pending: Option<PendingOutcome>,
    ) -> Option<(String, u64)> {
        if let Some(pending) = pending
            && let Some(outcome) = pending.wait(EVENT_TIMEOUT).await
        {
            return Some(outcome);
        }
        let _turn = self.following.acquire().await.ok()?;
        loop {
            let error = match self.poster.finish(body.id, OUTCOME_TIMEOUT).await {
                Ok(Final::Outcome(fate)) => {
                    let code = fate.outcome.map(|told| told.code).unwrap_or_default();
                    return Some((code, fate.commit.unwrap_or(0)));
                }
                Ok(Final::Expired) => return Some((EXPIRED.to_owned(), 0)),
                Err(error) => error,
            };
            tracing::debug!(%error, body = %body.id, "no final outcome yet");
            sleep(PAUSE_MIN).await;
            // The node does not know the body: it was replaced or reset.
            if error.problem().is_some_and(|problem| problem.status == 404) {
                *posted = self.submit(body, None).await.ok()?;
            }
        }
    }

    async fn finalize(self: &Arc<Self>, body: &InFlightBody, tx: Option<TxId>, outcome: String) {
        if let (Some(tx), None, BAD_KEY) = (tx, body.outgoing.sequence, &*outcome) {
            return self.hold_body(body, tx).await;
        }
        if Obstacle::explains(&outcome) && body.outgoing.sequence.is_some() {
            return self.keep_refused(body);
        }
        let is_applied = outcome == "applied";
        self.sender.metrics.finalized(is_applied);
        if is_applied || body.outgoing.sequence.is_none() {
            self.complete(body, Stage::Final { body: body.id, tx, outcome }).await;
        } else {
            tracing::warn!(outcome, body = %body.id, "a body took no effect; requeueing messages");
            self.requeue(body).await;
        }
    }

    /// Requeues the messages of a body of the gateway. Its sequence is not used again.
    pub(super) async fn requeue(self: &Arc<Self>, body: &InFlightBody) {
        self.requeue_after(body, FAILURE_PAUSE).await;
    }

    /// As [`Self::requeue`]. The device then waits for `pause`.
    pub(super) async fn requeue_after(self: &Arc<Self>, body: &InFlightBody, pause: Span) {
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
            backlog.defer(entry.flow(), not_before);
        }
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
        let ended = self.write(move || {
            pipeline.sender.chunks.finish(id, &outgoing.entries)?;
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
        receipts.iter().for_each(|receipt| self.publish(receipt));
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
}
