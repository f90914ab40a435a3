//! Inclusion proofs for a verifier that trusts the committee of a given epoch.
//!
//! Programs of protocol 1 read only proofs without handovers. If the trusted validators that remain
//! can still certify a commit, a request therefore waits for their late votes.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::State,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};
use weft_api::codes;
use weft_core::{
    codec::Encode as _,
    committee::Committee,
    digest::{BodyId, TxId},
    epoch::{EpochProof, InclusionProof},
    machine::{Archive, Epoch, NoProof},
    tx::Body,
};
use weft_routes::{audiences::PURCHASES, routes};
use weft_storage::Store;

use super::Routes;
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::{Params, Segment},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    services::{
        members::{Located, locate_body, locate_transaction, read_body},
        pruned::has_lost_commit,
        reader::Reader,
    },
    views::tx_status::consumer,
};

/// Longest wait for late votes: three rounds of an idle network.
const LATE_VOTES_WAIT: Duration = Duration::from_secs(3);

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Returns the proof of a transaction and its outcome, or of the attachment that decided a
        /// body. `weft verify` checks the proof with the keys of the trusted committee alone. If
        /// too few of its validators remain, the proof has version 2 and begins with handovers.
        ///
        /// The proof of a member of a bundle has version 3, and shows no other member. A reader
        /// token gets the proofs of the readings of its streams; all other proofs need a token for
        /// all content.
        get "/v1/proofs/{id}" => proof, Rule::streams(&PURCHASES), (
            params(("id" = String, Path), ProofParams),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, description = "Unknown, or not certified yet", body = Problem),
                (status = 409, body = Problem,
                    description = "No signatures lead from the trusted epoch"),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct ProofParams {
    /// Epoch whose committee the verifier trusts. Default 0, the genesis.
    trust: Option<u32>,
}

async fn proof(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Segment(id): Segment<TxId>,
    Params(ProofParams { trust }): Params<ProofParams>,
) -> ApiResult<Response> {
    let trusted = api.epoch(trust.unwrap_or(0)).await?;
    let as_of = api.as_of();
    let found = api.read(move |store| {
        let located = locate_decisive(store, id)?;
        let body = read_body(store, &store.entry(&located.id)?.body)?;
        let place = Archive::new(store).place(&located.id);
        (!has_lost_commit(store, &located.id, as_of.round)).then_some((located, body, place))
    });
    let absent = || api.absent(&format!("transaction or body {id}"));
    let Some((Located { id: tx, member }, body, place)) = found.await? else {
        // A buyer asks again for a batch that this node has not received yet.
        if !api.opens_offers {
            reader.require_all()?;
        }
        return Err(absent());
    };
    if let Err(refusal) = require_access(&reader, &body, member)
        && !api.is_open_to_buyers(&body, member).await?
    {
        return Err(refusal);
    }
    let not_yet = |detail: String| {
        Problem::new(StatusCode::NOT_FOUND, codes::NOT_FINAL, detail)
            .retry_after(Duration::from_secs(1))
    };
    let Some(place) = place else {
        return Err(not_yet(format!(
            "{id} is attached but not ordered yet; retry in a second, or see /readyz"
        )));
    };
    let certified = api.certified();
    match api.shortest_proof(tx, &trusted).await? {
        Ok(proof) => {
            let proof = match member {
                Some(index) => InclusionProof::of_member(proof, index).ok_or_else(absent)?,
                None => proof.into(),
            };
            let octets = HeaderValue::from_static("application/octet-stream");
            Ok(([(header::CONTENT_TYPE, octets)], proof.to_bytes()).into_response())
        }
        Err(NoProof::NotCertified) if place.index < trusted.first_commit => Err(not_yet(format!(
            "no commit of epoch {} is certified yet; retry in a second",
            trusted.number()
        ))),
        Err(NoProof::NotCertified) => Err(not_yet(format!(
            "{id} is in commit {}, and only {certified} is certified yet; retry in a second",
            place.index
        ))),
        Err(cause @ NoProof::NotLinked(_)) => {
            Err(Problem::new(StatusCode::CONFLICT, "not_linked", cause.to_string()))
        }
    }
}

/// A token for some streams opens one reading of them, and never a whole bundle. The refusal names
/// no stream.
fn require_access(reader: &Reader, body: &Body, member: Option<u16>) -> ApiResult<()> {
    let proven = body.readings().find(|reading| reading.member == member);
    if proven.is_some_and(|reading| reader.reads(reading.data.stream.as_str())) {
        return Ok(());
    }
    reader.require_all()
}

/// Resolves the id of a transaction, or that of a body to its [`decisive`] attachment.
pub(super) fn locate_decisive(store: &dyn Store, id: TxId) -> Option<Located<TxId>> {
    locate_transaction(store, id).or_else(|| {
        let Located { id, member } = locate_body(store, BodyId(id.0))?;
        Some(Located { id: decisive(store, &id)?, member })
    })
}

/// Returns the attachment that consumed the sequence of a body, else an ordered one, else the
/// first.
fn decisive(store: &dyn Store, body: &BodyId) -> Option<TxId> {
    let attachments = store.attachments(body);
    let first = *attachments.first()?;
    let archive = Archive::new(store);
    let ordered = || attachments.iter().find(|id| archive.place(id).is_some()).copied();
    consumer(archive, &attachments).or_else(ordered).or(Some(first))
}

impl Api {
    /// Returns the proof with the fewest handovers that exists within [`LATE_VOTES_WAIT`].
    async fn shortest_proof(
        &self,
        tx: TxId,
        trusted: &Epoch,
    ) -> ApiResult<Result<EpochProof, NoProof>> {
        let mut certificates = self.feed.certificates();
        let until = Instant::now() + LATE_VOTES_WAIT;
        loop {
            let recent = certificates.borrow_and_update().clone();
            let epoch = trusted.clone();
            let found = self.read(move |store| {
                let recent: Vec<_> = recent.values().rev().map(Arc::as_ref).collect();
                Archive::new(store).epoch_proof(&tx, &epoch, &recent)
            });
            let found = found.await?;
            let lacks_votes = match &found {
                Ok(proof) => !proof.handovers.is_empty(),
                Err(cause) => matches!(cause, NoProof::NotLinked(_)),
            };
            let waits = lacks_votes
                && Instant::now() < until
                && self.has_running_quorum(&trusted.config.committee);
            if !waits || !matches!(timeout_at(until, certificates.changed()).await, Ok(Ok(()))) {
                return Ok(found);
            }
        }
    }

    /// Whether a quorum of `trusted` is running, at the same places of the current committee.
    fn has_running_quorum(&self, trusted: &Committee) -> bool {
        let status = self.status.borrow().clone();
        let current = &status.epoch.current.config.committee;
        let validators = current.authors().zip(current.nodes()).zip(&status.epoch.validators);
        let remaining = validators.filter_map(|((author, node), validator)| {
            let is_connected = *node == self.own || status.peers.iter().any(|one| one.id == *node);
            let is_running = validator.is_signing || is_connected;
            (is_running && trusted.node(author) == Some(*node)).then_some(author)
        });
        trusted.weigh(remaining) >= trusted.quorum()
    }
}
