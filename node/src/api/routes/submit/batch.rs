//! Batch submission: the bodies or transactions of one request share a round trip and a disk sync.
//!
//! Invariant: each body that this node attaches has the previous one as a parent. No node attaches
//! or orders a body before its predecessor, and the first rejected body ends the batch. A client
//! that submits transactions gets the same guarantee by choosing the same parents.

use axum::{Extension, Json, extract::State};
use futures_util::future::join_all;
use serde::Serialize;
use weft_core::{
    admit::Refusal,
    codec::{Decode, Encode as _, Reader},
    digest::{BodyId, TxId},
    tx::{SealedBody, Transaction},
};
use weft_routes::{audiences::POSTING, routes};

use super::{
    Api, ApiResult, Attachable, Client, Octets, Problem, SharedApi, Submitted, Visitor,
    issuers::Charged,
};
use crate::api::{middleware::classes::Rule, routes::Routes};
use crate::pipeline::submit::Pending;

/// Maximum number of bodies per request.
const BODIES_MAX: usize = 64;

/// Maximum size of a request, in bytes.
const BYTES_MAX: usize = 1 << 20;

/// Result of a batch: the attached bodies and the first error.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct SubmittedBodies {
    /// The attached bodies, in the order of the request and on disk.
    submitted: Vec<Submitted>,
    /// Error of the next body, which ended the batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused: Option<Problem>,
}

/// A checked body in the submission queue or on disk.
enum Queued {
    OnDisk(Submitted),
    Pending(BodyId, Pending, Charged),
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "submit";

        /// Submits up to 64 signed bodies in one request: their bytes without separators, at most 1
        /// MiB. The node attaches them in order up to the first error, and responds once they are
        /// on disk.
        post "/v1/bodies/batch" => post_bodies, Rule::public(&POSTING), (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, body = SubmittedBodies,
                    description = "Attached bodies, and the error that ended the batch"),
                (status = 400, description = "Malformed bodies; none was attached", body = Problem),
                (status = 413, description = "Request too long; none was attached", body = Problem),
                (status = 503, description = "Overloaded or stopping", body = Problem),
            ),
        );

        /// Submits up to 64 complete transactions in one request: their bytes without separators,
        /// at most 1 MiB. A transaction may have earlier ones of the request as parents. The
        /// response lists the transactions before the first error, once they are on disk. A later
        /// transaction may be attached too, unless it descends from the rejected one.
        post "/v1/transactions/batch" => post_transactions, Rule::public(&POSTING), (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, body = SubmittedBodies,
                    description = "Attached transactions, and the first error"),
                (status = 400, body = Problem,
                    description = "Malformed transactions; none was attached"),
                (status = 413, description = "Request too long; none was attached", body = Problem),
                (status = 503, description = "Overloaded or stopping", body = Problem),
            ),
        );
    }
}

async fn post_bodies(
    State(api): State<SharedApi>,
    Extension(client): Extension<Client>,
    visitor: Option<Extension<Visitor>>,
    Octets(bytes): Octets<BYTES_MAX>,
) -> ApiResult<Json<SubmittedBodies>> {
    let bodies: Vec<SealedBody> = parse(&bytes, "bodies")?;
    if let Some(Extension(visitor)) = &visitor {
        for sealed in &bodies {
            api.check_visitor(visitor, sealed).await?;
        }
    }
    let mut ids: Vec<BodyId> = bodies.iter().map(|sealed| sealed.body.id()).collect();
    // Sorted, so that two requests with the same bodies cannot deadlock.
    ids.sort_unstable();
    ids.dedup();
    let mut locks = Vec::with_capacity(ids.len());
    for id in ids {
        locks.push(api.body_locks.lock(id).await);
    }
    // The checks share the cores. The work does not: each one needs the parent before it.
    let checked = join_all(bodies.iter().map(|sealed| api.known_or_due(sealed))).await;
    let mut queued = Vec::new();
    let mut refused = None;
    let mut before = None;
    for (sealed, state) in bodies.iter().zip(checked) {
        match api.queue_body(client, sealed, state, before).await {
            Ok((id, body)) => {
                before = Some(id);
                queued.push(body);
            }
            Err(problem) => {
                refused = Some(problem);
                break;
            }
        }
    }
    Ok(Json(acknowledge(&api, queued, refused).await))
}

async fn post_transactions(
    State(api): State<SharedApi>,
    visitor: Option<Extension<Visitor>>,
    Octets(bytes): Octets<BYTES_MAX>,
) -> ApiResult<Json<SubmittedBodies>> {
    let transactions: Vec<Transaction> = parse(&bytes, "transactions")?;
    api.require_one_history()?;
    api.submitter.joined().await?;
    if let Some(Extension(visitor)) = &visitor {
        for Transaction { body, seal, .. } in transactions.clone() {
            api.check_visitor(visitor, &SealedBody { body, seal }).await?;
        }
    }
    let keyless = transactions.iter().filter(|tx| tx.seal.key.is_none());
    let fetched = join_all(keyless.map(|tx| api.fetch_key(tx.body.signing_key()))).await;
    fetched.into_iter().collect::<ApiResult<()>>()?;
    let mut queued = Vec::with_capacity(transactions.len());
    for tx in &transactions {
        match api.queue_transaction(tx).await {
            Ok(pending) => queued.push(pending),
            Err(problem) => return Ok(Json(acknowledge(&api, queued, Some(problem)).await)),
        }
    }
    Ok(Json(acknowledge(&api, queued, None).await))
}

/// Splits a request into its items. `noun` names them in errors.
fn parse<T: Decode>(bytes: &[u8], noun: &str) -> ApiResult<Vec<T>> {
    let mut reader = Reader::new(bytes);
    let mut items = Vec::new();
    while reader.remaining() > 0 {
        if items.len() == BODIES_MAX {
            let detail =
                format!("at most {BODIES_MAX} {noun} per request; send the rest in another one");
            return Err(Problem::parameter(detail));
        }
        items.push(T::decode(&mut reader).map_err(Refusal::from)?);
    }
    if items.is_empty() {
        return Err(Problem::parameter(format!("empty request; send the bytes of signed {noun}")));
    }
    Ok(items)
}

/// Waits until the queued bodies are on disk. `refused` is the error of the body after them.
async fn acknowledge(api: &Api, queued: Vec<Queued>, refused: Option<Problem>) -> SubmittedBodies {
    let mut submitted = Vec::with_capacity(queued.len());
    // Also waits for the bodies after a refused one, which can need a refund.
    for placed in join_all(queued.into_iter().map(|body| body.placed(api))).await {
        match placed {
            Ok(placed) => submitted.push(placed),
            Err(problem) => return SubmittedBodies { submitted, refused: Some(problem) },
        }
    }
    SubmittedBodies { submitted, refused }
}

impl Queued {
    async fn placed(self, api: &Api) -> ApiResult<Submitted> {
        match self {
            Self::OnDisk(submitted) => Ok(submitted),
            Self::Pending(body, pending, charged) => {
                let id = pending.id();
                let placed = pending.placed().await;
                let placed = placed.map_err(|error| Problem::of_submission(error, &id));
                Ok(Submitted::new(id, body, api.refund_refused(charged, placed)?.position))
            }
        }
    }
}

impl Api {
    /// Queues a complete transaction without waiting for the disk.
    async fn queue_transaction(&self, tx: &Transaction) -> ApiResult<Queued> {
        // A copy, because a slice would keep the whole request in memory.
        let candidate = self
            .checks
            .parse(tx.to_bytes().into())
            .inspect_err(|refusal| self.metrics.refusal("local", refusal.code()))?;
        let charged = self.check_transaction(&candidate).await?;
        let body = candidate.body_id();
        Ok(Queued::Pending(body, self.refund_refused(charged, self.queue(candidate))?, charged))
    }

    /// Queues a checked body without waiting for the disk. A new attachment has the parent
    /// `before`.
    async fn queue_body(
        &self,
        client: Client,
        sealed: &SealedBody,
        state: ApiResult<Attachable>,
        before: Option<TxId>,
    ) -> ApiResult<(TxId, Queued)> {
        let body = sealed.body.id();
        let (candidate, charged) = match state? {
            Attachable::OnDisk(id, submitted) => {
                return Ok((id, Queued::OnDisk(*submitted)));
            }
            Attachable::Attached(candidate) => (*candidate, None),
            Attachable::Due(bits) => {
                let charged = self.check_issuer(sealed).await?;
                self.refund_refused(charged, self.charge(client, bits))?;
                (self.refund_refused(charged, self.attach(sealed, before).await)?, charged)
            }
        };
        let id = candidate.id();
        let pending = self.refund_refused(charged, self.queue(candidate))?;
        Ok((id, Queued::Pending(body, pending, charged)))
    }
}
