//! Re-attachment: the proof of work and the submission for open bodies that the machine finds due.
//!
//! The machine keeps each body until it has a settled outcome, so a failure here loses nothing.

use tokio::sync::mpsc;
use weft_core::{digest::TxId, tx::SealedBody};

use crate::{
    api::{
        context::{Api, SharedApi},
        http::problem::ApiResult,
    },
    pipeline::submission_link::DueBodies,
};

/// Runs until the node stops.
pub(crate) async fn run(api: SharedApi, mut due: mpsc::Receiver<DueBodies>) {
    let mut stop = api.stopping.clone();
    let work = async {
        while let Some(DueBodies { bodies, turn: _turn }) = due.recv().await {
            for of_issuer in bodies.chunk_by(|one, next| one.body.issuer == next.body.issuer) {
                api.attach_in_order(of_issuer).await;
            }
        }
    };
    tokio::select! {
        () = stop.wait() => {}
        () = work => {}
    }
}

impl Api {
    /// Attaches each body as a child of the one before, so that none passes a key rotation.
    async fn attach_in_order(&self, bodies: &[SealedBody]) {
        let mut before = None;
        for sealed in bodies {
            match self.attach_again(sealed, before).await {
                Ok(id) => before = Some(id),
                Err(problem) => {
                    let body = sealed.body.id();
                    let code = problem.code();
                    tracing::warn!(%body, code, "cannot attach an open body; retrying later");
                    if problem.is_temporary() {
                        return;
                    }
                }
            }
        }
    }

    pub(super) async fn attach_again(
        &self,
        sealed: &SealedBody,
        before: Option<TxId>,
    ) -> ApiResult<TxId> {
        let _lock = self.body_locks.lock(sealed.body.id()).await;
        let candidate = self.attach(sealed, before).await?;
        let id = candidate.id();
        self.acknowledged(candidate, false).await.map(|_| id)
    }
}
