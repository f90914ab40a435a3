//! Waits for the outcome of a body.

use std::time::{Duration, Instant};

use serde::Deserialize;
use tokio::{
    sync::broadcast::{self, error::RecvError},
    time::timeout_at,
};
use weft_client::host::TxStatus;
use weft_core::digest::BodyId;

use super::Api;
use crate::{
    api::{http::problem::ApiResult, views::tx_status::lacks_compute_budget},
    pipeline::feed::Finality,
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(crate) struct WaitParams {
    /// `attached` (default): respond once the body is on disk. `committed`: respond once the body
    /// has an outcome, or without one after some 20 s.
    #[cfg_attr(test, param(inline))]
    pub(crate) wait: Option<Wait>,
}

/// The state to wait for.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum Wait {
    /// Stored on disk at this node.
    Attached,
    /// Ordered by a commit, with an outcome.
    Committed,
}

/// A subscription to finality events, and the deadline of the wait.
pub(crate) struct FinalityWait {
    events: broadcast::Receiver<Finality>,
    until: Instant,
}

impl FinalityWait {
    /// Starts the wait if the client asked for an outcome.
    pub(crate) fn begin(api: &Api, wait: Option<Wait>) -> Option<Self> {
        let patience = Duration::from_millis(api.config.submit_timeout_ms);
        let wanted = wait == Some(Wait::Committed);
        wanted.then(|| Self { events: api.feed.finality(), until: Instant::now() + patience })
    }

    /// Waits for an event that may concern `body`. Returns `None` after the deadline.
    async fn next(&mut self, body: &BodyId) -> Option<()> {
        loop {
            let event = timeout_at(self.until.into(), self.events.recv()).await.ok()?;
            match event {
                Ok(Finality::Committed { leaves, .. }) => {
                    if leaves.iter().any(|leaf| leaf.body == *body) {
                        return Some(());
                    }
                }
                Ok(Finality::Stale(_)) | Err(RecvError::Lagged(_)) => return Some(()),
                Err(RecvError::Closed) => return None,
            }
        }
    }
}

impl Api {
    /// Waits until a body has its outcome, needs another attachment, or the deadline passes.
    /// Returns its status.
    pub(crate) async fn await_outcome(
        &self,
        body: BodyId,
        finals: &mut FinalityWait,
    ) -> ApiResult<TxStatus> {
        loop {
            let as_of = self.as_of();
            let tx_status = self.read(move |store| {
                let attachments = store.attachments(&body);
                (!attachments.is_empty(), as_of.body_status(store, &attachments))
            });
            let (is_here, tx_status) = tx_status.await?;
            // The node attaches a body again that lacked compute budget.
            let needs_client = tx_status.needs_attachment() && !lacks_compute_budget(&tx_status);
            let done = !is_here || tx_status.is_settled() || needs_client;
            if done || finals.next(&body).await.is_none() {
                return Ok(tx_status);
            }
        }
    }
}
