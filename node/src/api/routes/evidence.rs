//! Evidence against validators that signed conflicting messages.
//!
//! Invariant: each proof consists of two conflicting signed messages of one validator. Anyone who
//! knows the committee can check it without this node (docs/spec/consensus.md).

use axum::{Json, extract::State};
use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_core::{
    codec::Encode as _,
    commit::{Evidence, Offence},
    machine::Archive,
};
use weft_routes::{
    audiences::{READINGS, WHOLE_LEDGER},
    routes,
};

use super::Routes;
use crate::{
    api::{
        context::SharedApi,
        http::problem::{ApiResult, Problem},
        middleware::classes::Rule,
    },
    ops::history::HistoryEvidenceView,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Lists validators that broke the protocol, with the first proof of each kind that this
        /// node has. Other validators then reference them only if no quorum exists without them;
        /// there is no further penalty.
        get "/v1/evidence" => evidence, Rule::content(&WHOLE_LEDGER), (
            responses((status = 200, body = Vec<EvidenceView>), (status = 503, body = Problem)),
        );

        /// Returns the votes with which the committee has signed a second history, and its votes
        /// for the chain of this node.
        get "/v1/second-history" => second_history, Rule::content(&READINGS), (
            responses((status = 200, body = HistoryEvidenceView), (status = 404, body = Problem)),
        );
    }
}

/// Proof that a validator broke the protocol.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = EvidenceShown))]
struct EvidenceView {
    /// Epoch of the committee.
    epoch: u32,
    /// Committee index of the validator.
    validator: u16,
    /// `two_checkpoints`: two checkpoints of one round; `two_votes`: votes for two commits of one
    /// index.
    offence: &'static str,
    /// Round or commit index.
    at: u64,
    /// Both signed messages, in hexadecimal.
    proof: String,
}

impl EvidenceView {
    fn of(evidence: &Evidence) -> Self {
        let (offence, at) = match evidence.offence() {
            Offence::TwoCheckpoints(round) => ("two_checkpoints", round.count()),
            Offence::TwoVotes(index) => ("two_votes", index.0),
        };
        let validator = evidence.author().0;
        let proof = HEXLOWER.encode(&evidence.to_bytes());
        Self { epoch: evidence.epoch(), validator, offence, at, proof }
    }
}

async fn evidence(State(api): State<SharedApi>) -> ApiResult<Json<Vec<EvidenceView>>> {
    let found = api.read(|store| Archive::new(store).evidence()).await?;
    Ok(Json(found.iter().map(EvidenceView::of).collect()))
}

async fn second_history(State(api): State<SharedApi>) -> ApiResult<Json<HistoryEvidenceView>> {
    let found = api.read(|store| Archive::new(store).second_history()).await?;
    let found = found.ok_or_else(|| Problem::not_found("this node has seen no second history"))?;
    Ok(Json(HistoryEvidenceView::from(&found)))
}
