//! Batches: delivers the next messages of one device, in their order.

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use tokio::{
    sync::OwnedSemaphorePermit,
    task::{JoinSet, spawn_blocking},
};
use weft_client::host::Attach;
use weft_core::time::{Span, Time};

use super::{DeliveryPipeline, FAILURE_PAUSE, InFlightBody, NotPosted};
use crate::queue::ScheduledBatch;

/// Delay of a device whose derived reading waits for the ledger.
const START_PAUSE: Span = Span::from_millis(200);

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

    /// Submits bodies in order. Returns the tasks that follow them, and the earliest time of the
    /// next batch.
    async fn submit_all(self: &Arc<Self>, bodies: Vec<InFlightBody>) -> (JoinSet<()>, Time) {
        let subscribe = |body: InFlightBody| (self.outcomes.subscribe(body.id), body);
        let mut bodies: VecDeque<_> = bodies.into_iter().map(subscribe).collect();
        let mut followed = JoinSet::new();
        let mut not_before = Time::ZERO;
        let sealed_at = Some(Instant::now());
        let mut is_batching = self.has_batch_route.load(Ordering::Relaxed);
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
}
