//! Refusal of submissions that may have taken effect in a pruned commit.

use axum::http::StatusCode;
use weft_core::{digest::BodyId, machine::Archive, tx::SealedBody};

use crate::api::{
    context::Api,
    http::problem::ApiResult,
    services::pruned::{is_body_pruned, is_consumer_pruned},
};

impl Api {
    /// Rejects a body whose sequence was consumed by a pruned commit. It may be the very body that
    /// consumed the sequence; attached again, it would seem to have lost to another one.
    pub(super) async fn refuse_pruned_sequence(&self, sealed: &SealedBody) -> ApiResult<()> {
        let Some(pruned) = self.pruned_at() else { return Ok(()) };
        let issuer = sealed.body.issuer;
        let sequence = sealed.body.sequence;
        let is_lost =
            self.read(move |store| is_consumer_pruned(Archive::new(store), &issuer, sequence));
        if !is_lost.await? {
            return Ok(());
        }
        let detail = format!(
            "sequence {sequence} of this account was consumed or skipped, and its transaction is \
             pruned at commit {pruned}; ask an archive node whether it was this body"
        );
        Err(self.pruned_problem(StatusCode::CONFLICT, detail))
    }

    /// Rejects a stored body whose remaining attachments would give a wrong status.
    pub(super) async fn refuse_pruned_body(&self, body: BodyId) -> ApiResult<()> {
        let Some(pruned) = self.pruned_at() else { return Ok(()) };
        if !self.read(move |store| is_body_pruned(store, &body)).await? {
            return Ok(());
        }
        let detail = format!(
            "body {body} may have taken effect, and its outcome is pruned at commit {pruned}; ask \
             an archive node for the outcome"
        );
        Err(self.pruned_problem(StatusCode::CONFLICT, detail))
    }
}
