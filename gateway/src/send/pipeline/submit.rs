//! Submission: sends sealed bodies to the node, together or one by one, until it has them on disk.
//!
//! Invariant: the bodies of one device reach the node in the order of their messages.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{
    sync::OwnedSemaphorePermit,
    task::{JoinSet, spawn_blocking},
    time::sleep,
};
use weft_api::{Attach, ClientError, Obstacle, Posted, Problem, Submitted, codes};
use weft_core::time::{Backoff, Span, Time};

use super::{
    DeliveryPipeline, FAILURE_PAUSE, InFlightBody, PAUSE_MAX, PAUSE_MIN, PendingOutcome,
    seal::SealFailure,
};
use crate::{
    queue::{ScheduledBatch, ScheduledMember},
    receipt::Stage,
};

/// Delay of a device whose derived reading waits for the ledger.
const START_PAUSE: Span = Span::from_millis(200);

/// Age of a body from which each try first asks whether an earlier one has a pruned outcome.
const CHECKED_AGE_MIN: Duration = Duration::from_secs(10);

/// Reason why a body is no longer in flight after its submission.
pub(super) enum NotPosted {
    /// The node refuses the body permanently.
    Refused,
    /// The body waits until the key or the membership of the gateway counts.
    Obstructed,
    /// The body is complete, because the node has pruned its outcome.
    Pruned,
}

impl DeliveryPipeline {
    /// Seals the bodies of a batch, submits them in order, and follows each to its final outcome.
    pub(super) async fn deliver(
        self: Arc<Self>,
        batch: ScheduledBatch,
        permit: OwnedSemaphorePermit,
        submitting: OwnedSemaphorePermit,
    ) {
        let device = batch.device.clone();
        let pipeline = self.clone();
        let periods = self.read_periods(&device).await;
        let sealed = spawn_blocking(move || pipeline.seal_batch(&batch, &periods, permit)).await;
        let (bodies, has_waiting) = match sealed {
            Ok(Ok(sealed)) => sealed,
            Ok(Err(error)) => {
                tracing::error!(%error, %device, "cannot seal a body; its messages stay queued");
                return self.release(&device, self.now() + FAILURE_PAUSE);
            }
            Err(_) => return,
        };
        let has_report = bodies.iter().any(InFlightBody::is_report);
        let (mut followed, mut not_before) = self.submit_all(bodies).await;
        drop(submitting);
        if has_waiting {
            self.learn_starts().await;
            not_before = not_before.max(self.now() + START_PAUSE);
        }
        while has_report && followed.join_next().await.is_some() {}
        self.release(&device, not_before);
        while followed.join_next().await.is_some() {}
    }

    /// Seals a bundle, submits it, and follows it to its final outcome.
    pub(super) async fn deliver_bundle(
        self: Arc<Self>,
        members: Vec<ScheduledMember>,
        permit: OwnedSemaphorePermit,
        submitting: OwnedSemaphorePermit,
    ) {
        let devices = BTreeSet::from_iter(members.iter().map(|member| member.device.clone()));
        let pipeline = self.clone();
        let sealed = spawn_blocking(move || pipeline.seal_bundle(&members, permit)).await;
        let Ok(sealed) = sealed else { return };
        let release = |not_before| {
            drop(submitting);
            devices.iter().for_each(|device| self.release(device, not_before));
        };
        self.submit_bundle(sealed, release).await;
    }

    /// As [`Self::deliver_bundle`], for the chunks of a proof interval.
    pub(super) async fn deliver_chunks(
        self: Arc<Self>,
        chunks: Vec<ScheduledBatch>,
        permit: OwnedSemaphorePermit,
        submitting: OwnedSemaphorePermit,
    ) {
        let pipeline = self.clone();
        let sealed = spawn_blocking(move || pipeline.seal_chunks(&chunks, permit)).await;
        let Ok(sealed) = sealed else { return };
        let release = |not_before| {
            drop(submitting);
            self.backlog().release_chunks(not_before);
            self.sender.wakeup.notify_one();
        };
        self.submit_bundle(sealed.map(Some), release).await;
    }

    /// Submits a bundle and follows it. In between, `release` gets the earliest time of the next.
    async fn submit_bundle(
        self: &Arc<Self>,
        sealed: Result<Option<InFlightBody>, SealFailure>,
        release: impl FnOnce(Time),
    ) {
        let body = match sealed {
            Ok(Some(body)) => body,
            Ok(None) => return release(Time::ZERO),
            Err(error) => {
                tracing::error!(%error, "cannot seal a bundle; its messages stay queued");
                return release(self.now() + FAILURE_PAUSE);
            }
        };
        let pending = self.outcomes.subscribe(body.id);
        let posted = self.submit(&body, Some(Instant::now())).await;
        release(Time::ZERO);
        if let Ok(posted) = posted {
            self.clone().follow(body, posted, Some(pending)).await;
        }
    }

    /// Waits until the streams of a body of the gateway have the counts that they get.
    async fn await_counts(&self, body: &InFlightBody) {
        if let (Some(counter), Some(_)) = (&self.sender.counter, body.outgoing.sequence) {
            let readings = body.sealed.body.readings();
            counter.prepare(&Vec::from_iter(readings.map(|one| one.data.stream.clone()))).await;
        }
    }

    /// Submits bodies in order. Returns the tasks that follow them, and the earliest time of the
    /// next batch.
    async fn submit_all(self: &Arc<Self>, bodies: Vec<InFlightBody>) -> (JoinSet<()>, Time) {
        let subscribe = |body: InFlightBody| (self.outcomes.subscribe(body.id), body);
        let mut bodies: VecDeque<_> = bodies.into_iter().map(subscribe).collect();
        let mut followed = JoinSet::new();
        let mut not_before = Time::ZERO;
        let sealed_at = Some(Instant::now());
        let mut is_batching = true;
        loop {
            if is_batching && bodies.len() > 1 {
                let (acknowledged, is_accepted) = self.submit_batch(&bodies).await;
                for posted in acknowledged {
                    let Some((pending, body)) = bodies.pop_front() else { break };
                    followed.spawn(self.clone().follow(body, posted, Some(pending)));
                }
                if is_accepted {
                    continue;
                }
                // Each refusal wastes the proof of work that this machine did for later bodies.
                is_batching = self.sender.attach == Attach::AtNode;
            }
            let Some((pending, body)) = bodies.pop_front() else { break };
            let is_obstructed = match self.submit(&body, sealed_at).await {
                Ok(posted) => {
                    followed.spawn(self.clone().follow(body, posted, Some(pending)));
                    continue;
                }
                Err(NotPosted::Pruned) => continue,
                Err(NotPosted::Obstructed) => true,
                Err(NotPosted::Refused) => false,
            };
            if !is_obstructed {
                not_before = self.now() + FAILURE_PAUSE;
            }
            // Later bodies wait like the refused one, to keep the order.
            for (_, later) in bodies.drain(..) {
                match is_obstructed && later.outgoing.sequence.is_some() {
                    true => self.keep_refused(&later),
                    false => self.requeue(&later).await,
                }
            }
        }
        (followed, not_before)
    }

    /// Submits the first bodies of a batch in one request. Returns the acknowledged ones, and
    /// whether the node accepted the whole request.
    async fn submit_batch(
        &self,
        bodies: &VecDeque<(PendingOutcome, InFlightBody)>,
    ) -> (Vec<Posted>, bool) {
        for (_, body) in bodies {
            self.await_counts(body).await;
        }
        let sealed = bodies.iter().map(|(_, body)| body.sealed.clone()).collect();
        let answer = match self.poster.send_batch(sealed).await {
            Ok(answer) => answer,
            Err(error) => {
                tracing::debug!(%error, "batch submission failed; submitting bodies individually");
                return (Vec::new(), false);
            }
        };
        let is_accepted = answer.refused.is_none() && !answer.submitted.is_empty();
        let submitted = answer.submitted.into_iter().zip(bodies);
        let posted = submitted.map(|(Submitted { id, body, position }, (_, sent))| {
            self.sender.metrics.attached();
            self.publish_stage(sent, Stage::Attached { body, tx: id });
            Posted { id, body, position, sequence: sent.sealed.body.sequence }
        });
        (posted.collect(), is_accepted)
    }

    /// Submits a body until the node has stored it durably. `sealed_at` is `None` for a body
    /// that a node has or may have acknowledged before.
    pub(super) async fn submit(
        self: &Arc<Self>,
        body: &InFlightBody,
        sealed_at: Option<Instant>,
    ) -> Result<Posted, NotPosted> {
        self.await_counts(body).await;
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        let mut has_warned = false;
        loop {
            let error = match self.send_unless_pruned(body, sealed_at).await {
                Ok(None) => return Err(NotPosted::Pruned),
                Ok(Some(posted)) => {
                    self.sender.metrics.attached();
                    self.publish_stage(body, Stage::Attached { body: body.id, tx: posted.id });
                    return Ok(posted);
                }
                Err(error) => error,
            };
            // A node that lags attaches below the upgrade, where bundles are invalid, or cannot
            // decode them. Another node may have this one already.
            let is_early = body.is_bundle()
                && [codes::ANCHOR, codes::MALFORMED].iter().any(|code| error.has_code(code));
            if !is_early && let Some(problem) = refusal_of_body(&error) {
                if body.outgoing.sequence.is_some() && Obstacle::explains(&problem.code) {
                    self.keep_refused(body);
                    return Err(NotPosted::Obstructed);
                }
                // An earlier try may have arrived, whatever the last answer is.
                if let Some(posted) = self.find_posted(body).await {
                    return Ok(posted);
                }
                tracing::warn!(%error, body = %body.id, "the node refused a body");
                if body.outgoing.sequence.is_some() {
                    self.requeue(body).await;
                } else {
                    let reason = error.to_string();
                    self.complete(body, Stage::Refused { body: body.id, reason }).await;
                }
                return Err(NotPosted::Refused);
            }
            let may_last = error.has_code(codes::DISK_SHARE) || !(error.is_transient() || is_early);
            if may_last && !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(%error, "the node delays a body; its messages stay queued");
            }
            tracing::debug!(%error, "the node is not available; retrying");
            sleep(backoff.next_pause()).await;
        }
    }

    /// Sends a body, or completes it with the outcome `pruned` and returns `None`.
    async fn send_unless_pruned(
        self: &Arc<Self>,
        body: &InFlightBody,
        sealed_at: Option<Instant>,
    ) -> Result<Option<Posted>, ClientError> {
        let is_old = || sealed_at.is_none_or(|at| at.elapsed() >= CHECKED_AGE_MIN);
        if !is_old() || !self.poster.is_outcome_pruned(&body.sealed).await? {
            match self.poster.send(&body.sealed).await {
                // A node returned while the poster was retrying.
                Err(error) if is_old() && error.has_code(codes::PRUNED) => {}
                Err(error) if error.has_code(codes::UNKNOWN_KEY) => {
                    if let Some(device) = body.outgoing.flow() {
                        self.sender.ingest.note_unknown_key(device, body.id);
                    }
                    return Err(error);
                }
                sent => return sent.map(Some),
            }
        }
        self.complete_pruned(body).await;
        Ok(None)
    }
}

/// The problem of an error that concerns the body itself. The error page of a proxy and an invalid
/// token say nothing about an earlier try, which may have arrived.
fn refusal_of_body(error: &ClientError) -> Option<&Problem> {
    let problem = error.problem()?;
    match problem.status {
        401 => None,
        // The body is too long for each try.
        413 => Some(problem),
        _ => error.declined(),
    }
}
