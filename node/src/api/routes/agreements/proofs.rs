//! Proofs for agreements: the state proof of an agreement, and the evidence of a reading.

use std::time::Duration;

use axum::{extract::State, http::StatusCode, response::Response};
use tokio::time::{Instant, timeout_at};
use weft_api::codes;
use weft_core::{
    digest::{BodyId, TxId},
    machine::Archive,
    object::ObjectKey,
};
use weft_routes::{
    audiences::{READINGS, WHOLE_LEDGER},
    routes,
};

use super::no_agreement;
use crate::api::{
    context::{
        SharedApi,
        ledger_state::{LedgerState, not_proven, octets},
    },
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::{Routes, proofs::locate_decisive},
    services::{members::Located, pruned::has_lost_commit},
};

/// Longest wait for a certified state root: two periods of state roots. An agreement with frequent
/// readings has a proof only from such a certificate to its next step, which polling would miss.
const CERTIFICATE_WAIT: Duration = Duration::from_secs(4);

pub(super) fn routes() -> Routes {
    routes! {
        tag "agreements";

        /// Returns a state proof of an agreement and its module, signed by the committee in force.
        /// The answer is 503 with the code `not_proven` if the current state is not certified
        /// within 4 s.
        get "/v1/proofs/objects/agreement/{id}" => agreement_proof, Rule::content(&WHOLE_LEDGER), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Returns the evidence of an applied reading for payload 29, by the id of its transaction
        /// or body. The evidence leads to the last commit, and the ledger accepts it for 30 s. The
        /// answer is 503 with the code `not_proven` until a commit follows that of the reading. For
        /// a member of a bundle, the evidence is that of payload 34, which begins with the opening
        /// of the member.
        get "/v1/proofs/reading/{id}" => reading_evidence, Rule::content(&READINGS), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
                (status = 409, description = "No applied reading", body = Problem),
            ),
        );
    }
}

async fn agreement_proof(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Response> {
    let keys = move |ledger: LedgerState<'_>| {
        let agreement = ledger.archive.agreement(&id).ok_or_else(|| no_agreement(&id))?;
        Ok([ObjectKey::agreement(&id), ObjectKey::module(&agreement.spec.module)].into())
    };
    let mut certificates = api.feed.certificates();
    let until = Instant::now() + CERTIFICATE_WAIT;
    loop {
        let answer = api.state_proof(keys).await;
        let waits = answer.as_ref().is_err_and(|problem| problem.code() == codes::NOT_PROVEN)
            && Instant::now() < until;
        if !waits || !matches!(timeout_at(until, certificates.changed()).await, Ok(Ok(()))) {
            return answer;
        }
    }
}

async fn reading_evidence(
    State(api): State<SharedApi>,
    Segment(id): Segment<TxId>,
) -> ApiResult<Response> {
    let recent = api.committed();
    let as_of = api.as_of();
    let found = api.read(move |store| {
        let Located { id: tx, member } = locate_decisive(store, id)?;
        let archive = Archive::new(store);
        if archive.place(&tx).is_none_or(|place| place.index >= recent) {
            let early = || not_proven(&format!("no commit follows that of {id} yet"));
            return (!has_lost_commit(store, &tx, as_of.round)).then(|| Err(early()));
        }
        let evidence = match member {
            Some(index) => archive.member_evidence(&tx, index, recent).map(|found| octets(&found)),
            None => archive.reading_evidence(&tx, recent).map(|found| octets(&found)),
        };
        Some(evidence.ok_or_else(|| {
            let detail = format!("{id} is no applied reading; see `weft get {id}`");
            Problem::new(StatusCode::CONFLICT, "no_reading", detail)
        }))
    });
    let absent = || api.absent(&format!("transaction or body {id}"));
    found.await?.ok_or_else(absent)?
}
