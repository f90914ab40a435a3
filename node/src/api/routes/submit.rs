//! Submission of transactions and bodies.
//!
//! The response is sent when the machine reports the transaction as attached, after a sync to disk.
//! Acknowledged transactions therefore survive a crash.

mod batch;
mod issuers;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Extension, Json, extract::State, http::StatusCode};
use bytes::Bytes;
use tokio::sync::{Semaphore, SemaphorePermit};
use weft_api::codes;
use weft_core::{
    address::Address,
    admit::{Candidate, Refusal, check_signatures},
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    machine::{Archive, LogEntry, SubmitRefusal},
    tx::{Attachment, SealedBody, Transaction, choose_parents},
};
use weft_routes::{audiences::POSTING, routes};
use weft_storage::Store;
use weft_tls::Client;

use super::Routes;
use crate::{
    api::context::{Api, FinalityWait, SharedApi, WaitParams},
    api::http::params::{Octets, Params},
    api::http::problem::{ApiResult, Problem},
    api::middleware::classes::Rule,
    api::services::proof_of_work::{PoolFull, random},
    api::services::pruned::{is_body_pruned, is_consumer_pruned},
    api::services::visitors::Visitor,
    api::views::Submitted,
    pipeline::submit::Pending,
};

/// Response of both submit operations.
type Acknowledged = ApiResult<(StatusCode, Json<Submitted>)>;

/// Responses that both submit operations share.
#[cfg(test)]
#[derive(utoipa::IntoResponses)]
#[expect(dead_code, reason = "describes the responses for the OpenAPI document")]
enum SubmitResponses {
    #[response(status = 200, description = "Attached before, and on disk")]
    Known(Submitted),
    #[response(status = 202, description = "Stored durably; not final before the timeout")]
    Pending(Submitted),
    #[response(status = 400, description = "Rejected by a protocol rule")]
    Rejected(Problem),
    #[response(status = 403, description = "The network admits only members")]
    NotMember(Problem),
    #[response(status = 422, description = "Unknown key of the issuer")]
    UnknownKey(Problem),
    #[response(status = 503, description = "Overloaded, behind, stopping, or short of disk space")]
    Busy(Problem),
    #[response(status = 504, description = "Not attached before the timeout; it may still be")]
    Timeout(Problem),
}

pub(super) fn routes() -> Routes {
    let mut all = routes! {
        tag "submit";

        /// Submits a complete transaction, attached by the client. Responds once it is on disk.
        post "/v1/transactions" => post_transaction, Rule::public(&POSTING), (
            params(WaitParams),
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                SubmitResponses,
                (status = 201, description = "Attached and on disk", body = Submitted),
                (status = 409, body = Problem,
                    description = "Unknown parent, too many attachments, or a pruned outcome"),
                (status = 413, description = "Transaction too long", body = Problem),
                (status = 429, body = Problem,
                    description = "The account exceeds its share of the queue"),
            ),
        );

        /// Submits a signed body. The node chooses the parents and does the proof of work, within
        /// the quota of the client.
        post "/v1/bodies" => post_body, Rule::public(&POSTING), (
            params(WaitParams),
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                SubmitResponses,
                (status = 201, description = "Attached and on disk", body = Submitted),
                (status = 409, description = "The body cannot be attached now", body = Problem),
                (status = 413, description = "Body too long", body = Problem),
                (
                    status = 429,
                    body = Problem,
                    description = "Proof-of-work quota exhausted, or the account exceeds its \
                        share of the queue",
                ),
            ),
        );
    };
    all.extend(batch::routes());
    all
}

async fn post_transaction(
    State(api): State<SharedApi>,
    visitor: Option<Extension<Visitor>>,
    Params(WaitParams { wait }): Params<WaitParams>,
    Octets(bytes): Octets,
) -> Acknowledged {
    let finality = FinalityWait::begin(&api, wait);
    let candidate = api
        .checks
        .parse(bytes)
        .inspect_err(|refusal| api.metrics.refusal("local", refusal.code()))?;
    let id = candidate.id();
    let body = candidate.body_id();
    api.require_one_history()?;
    api.submitter.joined().await?;
    if let Some(Extension(visitor)) = &visitor {
        let tx = Transaction::from_bytes(candidate.bytes()).map_err(Refusal::from)?;
        api.check_visitor(visitor, &SealedBody { body: tx.body, seal: tx.seal }).await?;
    }
    let kept = api.read(move |store| store.entry(&id).filter(|entry| is_kept(store, entry)));
    if let Some(entry) = kept.await?
        && api.activity.is_synced(entry.position)
    {
        let known = Ok((StatusCode::OK, Json(Submitted::new(id, body, entry.position))));
        return api.settled(known, body, finality).await;
    }
    api.fetch_key(candidate.signing_key()).await?;
    let slot = api.post_slot()?;
    let charged = api.check_transaction(&candidate).await?;
    let acknowledged = api.refund_refused(charged, api.acknowledged(candidate, false).await);
    drop(slot);
    api.settled(acknowledged, body, finality).await
}

async fn post_body(
    State(api): State<SharedApi>,
    Extension(client): Extension<Client>,
    visitor: Option<Extension<Visitor>>,
    Params(WaitParams { wait }): Params<WaitParams>,
    Octets(bytes): Octets,
) -> Acknowledged {
    let finality = FinalityWait::begin(&api, wait);
    let sealed = SealedBody::from_bytes(&bytes).map_err(Refusal::from)?;
    if let Some(Extension(visitor)) = &visitor {
        api.check_visitor(visitor, &sealed).await?;
    }
    let slot = api.post_slot()?;
    let acknowledged = api.post_body(client, &sealed).await;
    drop(slot);
    api.settled(acknowledged, sealed.body.id(), finality).await
}

/// State of a checked body on this node.
enum Attachable {
    /// Attached and on disk.
    OnDisk(TxId, Box<Submitted>),
    /// Attached by a peer. The machine reports when it keeps the body on disk.
    Attached(Box<Candidate>),
    /// Not attached. The proof of work needs this many zero bits.
    Due(u8),
}

/// Whether the body has a settled outcome, or the machine already works towards one.
fn is_kept(store: &dyn Store, entry: &LogEntry) -> bool {
    let is_settled =
        |id: &_| Archive::new(store).verdict(id).is_some_and(|it| !it.outcome.is_void());
    entry.is_own || store.attachments(&entry.body).iter().any(is_settled)
}

/// Returns `id` and one of the two others.
fn below(id: TxId, [first, second]: [TxId; 2]) -> [TxId; 2] {
    [id, if first == id { second } else { first }]
}

fn over_quota(pause: Duration) -> Problem {
    let detail = "proof-of-work quota exhausted; wait, or do the proof of work yourself and POST \
                  /v1/transactions";
    Problem::new(StatusCode::TOO_MANY_REQUESTS, "quota", detail).retry_after(pause)
}

/// Posts that may wait for admission. The other connections serve health checks and readers.
pub(crate) fn posts_max(connections_max: usize) -> usize {
    (connections_max - connections_max / 4).min(Semaphore::MAX_PERMITS)
}

impl Api {
    fn post_slot(&self) -> ApiResult<SemaphorePermit<'_>> {
        self.posts.try_acquire().map_err(|_| Problem::busy("too many posts wait for admission"))
    }

    /// Adds the outcome of the body to the response, if the client waits for it.
    async fn settled(
        &self,
        acknowledged: Acknowledged,
        body: BodyId,
        finals: Option<FinalityWait>,
    ) -> Acknowledged {
        let (status, Json(submitted)) = acknowledged?;
        let Some(mut finals) = finals else { return Ok((status, Json(submitted))) };
        self.refuse_pruned_body(body).await?;
        let tx_status = self.await_outcome(body, &mut finals).await?;
        let status = if tx_status.is_settled() { status } else { StatusCode::ACCEPTED };
        Ok((status, Json(Submitted { tx_status: Some(tx_status), ..submitted })))
    }

    async fn post_body(&self, client: Client, sealed: &SealedBody) -> Acknowledged {
        // A second request with the same body finds the attachment of the first.
        let _lock = self.body_locks.lock(sealed.body.id()).await;
        match self.known_or_due(sealed).await? {
            Attachable::OnDisk(_, submitted) => Ok((StatusCode::OK, Json(*submitted))),
            Attachable::Attached(candidate) => self.acknowledged(*candidate, true).await,
            Attachable::Due(bits) => {
                let charged = self.check_issuer(sealed).await?;
                self.refund_refused(charged, self.charge(client, bits))?;
                self.refund_refused(charged, self.attach_here(sealed).await)
            }
        }
    }

    /// Checks a body and determines whether this node has to attach it.
    async fn known_or_due(&self, sealed: &SealedBody) -> ApiResult<Attachable> {
        self.require_one_history()?;
        self.submitter.joined().await?;
        match &sealed.seal.key {
            // A registration supplies its key, even if it is refused as a repetition.
            Some(key) if self.missing_keys() > 0 => {
                self.accept_key(sealed.body.issuer, key.clone()).await?;
            }
            _ => self.fetch_key(sealed.body.signing_key()).await?,
        }
        let bits = self.check_body(sealed).await.inspect_err(|problem| {
            self.metrics.refusal("local", problem.code());
        })?;
        let body = sealed.body.id();
        if let Some((entry, bytes)) = self.live_attachment(body).await? {
            self.refuse_pruned_body(body).await?;
            if self.read(move |store| is_kept(store, &entry)).await?
                && self.activity.is_synced(entry.position)
            {
                let submitted = Submitted::new(entry.id, body, entry.position);
                return Ok(Attachable::OnDisk(entry.id, Box::new(submitted)));
            }
            let candidate = self.checks.parse(bytes)?;
            return Ok(Attachable::Attached(candidate.into()));
        }
        self.refuse_pruned_sequence(sealed).await?;
        self.check_space(&sealed.body)?;
        Ok(Attachable::Due(bits))
    }

    /// Charges the quota of a client for a proof of work with `bits` zero bits.
    fn charge(&self, client: Client, bits: u8) -> ApiResult<()> {
        let tries = 1_u64.checked_shl(bits.into()).unwrap_or(u64::MAX);
        self.quota.take(client, tries, Instant::now()).map_err(over_quota)
    }

    /// Attaches a body on behalf of a client.
    async fn attach_here(&self, sealed: &SealedBody) -> Acknowledged {
        let attached = self.acknowledged(self.attach(sealed, None).await?, false).await;
        // The parents may leave the live DAG during the proof of work; then it is repeated with
        // others.
        match attached {
            Err(problem) if problem.code() == codes::UNKNOWN_PARENT => {
                self.acknowledged(self.attach(sealed, None).await?, false).await
            }
            other => other,
        }
    }

    /// Submits a transaction and waits until it is on disk. `known`: the body was stored before.
    pub(crate) async fn acknowledged(&self, candidate: Candidate, known: bool) -> Acknowledged {
        let id = candidate.id();
        let body = candidate.body_id();
        let placed = self.queue(candidate)?.placed().await;
        let placed = placed.map_err(|error| Problem::of_submission(error, &id))?;
        let status = if placed.again || known { StatusCode::OK } else { StatusCode::CREATED };
        Ok((status, Json(Submitted::new(id, body, placed.position))))
    }

    /// Submits a transaction if the queue has room.
    fn queue(&self, candidate: Candidate) -> ApiResult<Pending> {
        let id = candidate.id();
        // Only a registration contains a key, which belongs to the account of the issuer.
        let registers = candidate.own_key().map(|key| Address::of(key.id()));
        let pending = self.submitter.submit(candidate);
        let pending = pending.map_err(|error| Problem::of_submission(error, &id))?;
        if let Some(issuer) = registers {
            self.registrations.insert(issuer, id);
        }
        Ok(pending)
    }

    /// Checks a body including its signature, so that invalid bodies cost no proof of work. Returns
    /// the required zero bits.
    async fn check_body(&self, sealed: &SealedBody) -> ApiResult<u8> {
        let checks = self.checks.clone();
        let unattached = Attachment::new([TxId::ZERO; 2], self.status.borrow().anchor);
        let tx = sealed.clone().attach(unattached);
        self.read(move |store| {
            // The proof of work is checked last, so "no work" means that all other checks passed.
            match checks.parse(tx.to_bytes().into()) {
                Ok(_) | Err(Refusal::Work { .. }) => {}
                Err(refusal) => return Err(refusal.into()),
            }
            let id = tx.body.signing_key();
            let own = tx.seal.key.clone().map(Arc::new);
            let key = own.or_else(|| checks.keys.find(&id, store));
            let key = key.ok_or(SubmitRefusal::UnknownKey { key: id })?;
            check_signatures(&tx, &tx.body_id(), &key, &*checks.verifier)?;
            Ok(checks.work_bits(&tx))
        })
        .await?
    }

    /// Returns the first attachment of a body, unless the body needs another one. Stale bodies that
    /// are posted again are therefore attached again.
    async fn live_attachment(&self, body: BodyId) -> ApiResult<Option<(LogEntry, Bytes)>> {
        let as_of = self.as_of();
        self.read(move |store| {
            let attachments = store.attachments(&body);
            let first = *attachments.first()?;
            if as_of.body_status(store, &attachments).needs_attachment() {
                return None;
            }
            Some((store.entry(&first)?, store.transaction(&first)?))
        })
        .await
    }

    /// Returns the unordered transaction that registers the account of the body, if it came through
    /// this node. Later bodies become its descendants, so that none is ordered before it. Waiting
    /// for its commit instead would block clients while the committee has no quorum.
    async fn unordered_registration(&self, sealed: &SealedBody) -> ApiResult<Option<TxId>> {
        let Some(id) = self.registrations.find(&sealed.body.issuer) else { return Ok(None) };
        if sealed.body.sequence.registers() {
            return Ok(None);
        }
        let as_of = self.as_of();
        self.read(move |store| {
            let archive = Archive::new(store);
            let is_open = archive.place(&id).is_none() && store.entry(&id).is_some();
            (is_open && !as_of.tx_status(store, &id).stale).then_some(id)
        })
        .await
    }

    /// Attaches a body to two tips and does the proof of work. `before` replaces one of the tips.
    pub(crate) async fn attach(
        &self,
        sealed: &SealedBody,
        before: Option<TxId>,
    ) -> ApiResult<Candidate> {
        let body = sealed.body.id();
        let above = match before {
            Some(before) => Some(before),
            None => self.unordered_registration(sealed).await?,
        };
        let place = || {
            let status = self.status.borrow().clone();
            let parents = choose_parents(&status.tips, [random(), random()]);
            let parents = above.map_or(parents, |id| below(id, parents));
            let tx = sealed.clone().attach(Attachment::new(parents, status.anchor));
            let bits = self.checks.work_bits(&tx);
            let prefix = tx.attachment.work_prefix(&body);
            (tx, bits, prefix)
        };
        let found = self.work_pool.find(place).await;
        let (mut tx, nonce) =
            found.map_err(|PoolFull| Problem::busy("proof-of-work queue full"))?;
        tx.attachment.nonce = nonce;
        Ok(self.checks.parse(tx.to_bytes().into())?)
    }

    /// Rejects a body whose sequence was consumed by a pruned commit. It may be the very body that
    /// consumed the sequence; attached again, it would seem to have lost to another one.
    async fn refuse_pruned_sequence(&self, sealed: &SealedBody) -> ApiResult<()> {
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
    async fn refuse_pruned_body(&self, body: BodyId) -> ApiResult<()> {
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
