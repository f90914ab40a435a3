//! Submission: sends sealed bodies to the node, together or one by one, until it has them on disk.

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use tokio::time::sleep;
use weft_client::host::{Obstacle, Posted, Submitted, codes};
use weft_core::time::Backoff;

use super::{DeliveryPipeline, InFlightBody, NotPosted, PAUSE_MAX, PAUSE_MIN, PendingOutcome};
use crate::receipt::Stage;

impl DeliveryPipeline {
    /// Submits the first bodies of a batch in one request. Returns the acknowledged ones, and
    /// whether the node accepted the whole request.
    pub(super) async fn submit_batch(
        &self,
        bodies: &VecDeque<(PendingOutcome, InFlightBody)>,
    ) -> (Vec<Posted>, bool) {
        let sealed = bodies.iter().map(|(_, body)| body.sealed.clone()).collect();
        let answer = match self.poster.send_batch(sealed).await {
            Ok(answer) => answer,
            Err(error) => {
                if error.problem().is_some_and(|problem| matches!(problem.status, 404 | 405)) {
                    self.has_batch_route.store(false, Ordering::Relaxed);
                }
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
            if let Some(problem) = error.problem().filter(|it| !it.is_transient() && !is_early) {
                if body.outgoing.sequence.is_some() && Obstacle::explains(&problem.code) {
                    self.keep_refused(body);
                    return Err(NotPosted::Obstructed);
                }
                tracing::warn!(%error, body = %body.id, "the node refused a body");
                self.refused(body, error.to_string()).await;
                return Err(NotPosted::Refused);
            }
            if error.has_code(codes::DISK_SHARE) && !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(%error, "the node delays a body; its messages stay queued");
            }
            tracing::debug!(%error, "the node is not available; retrying");
            sleep(backoff.next_pause()).await;
        }
    }
}
