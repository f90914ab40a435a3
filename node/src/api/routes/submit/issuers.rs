//! Checks of issuers: refuses new bodies that would take disk space from others.
//!
//! Invariant: only a node that has executed all commits up to the request refuses permanently. The
//! checks are local policy; the same bodies still arrive from peers. The disk share pays only
//! for bodies that the node stores.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use tokio::time::{Instant, timeout_at};
use weft_api::codes;
use weft_core::{
    admit::{Candidate, Refusal},
    authenticity::Authentic,
    codec::{Decode as _, Encode as _},
    digest::KeyId,
    machine::{Archive, Status, SubmitRefusal},
    time::Span,
    tx::{Body, SealedBody, Transaction},
};

use super::{Api, ApiResult, Problem};
use crate::{
    api::services::visitors::{Visitor, is_of_buyer},
    ops::retention::share::{EXEMPT_FILE, FUNDED_MIN, ShareCharge},
};

/// Largest content of an outsider that passes unless it is a reading, in bytes. The ledger refuses
/// such a payment or proposal finally, which a refusal of one node could not do.
const OUTSIDER_BYTES_MAX: usize = 4_096;

/// Ledger time after a request within which an acknowledged membership is ordered.
const ORDER_TIME: Span = Span::from_secs(1);

/// Longest wait for that ledger time. The ledger time of an idle network trails by up to 4 s.
const MEMBER_WAIT: Duration = Duration::from_secs(8);

/// The charge to the disk share for a body that passed the checks, if it needs one.
pub(super) type Charged = Option<ShareCharge>;

impl Api {
    /// Checks disk space and issuer for a transaction whose signature is not verified yet.
    pub(super) async fn check_transaction(&self, candidate: &Candidate) -> ApiResult<Charged> {
        if !self.refuses_readings() && !self.checks_issuers() {
            return Ok(None);
        }
        let tx = Transaction::from_bytes(candidate.bytes()).map_err(Refusal::from)?;
        let sealed = SealedBody { body: tx.body, seal: tx.seal };
        if self.is_stored(&sealed).await? {
            return Ok(None);
        }
        self.check_space(&sealed.body)?;
        self.check_member(&sealed.body).await?;
        let Some(payer) = self.payer(&sealed.body).await? else { return Ok(None) };
        // A forged body must not use up the share.
        self.check_body(&sealed).await?;
        self.charge_share(payer, &sealed).map(Some)
    }

    /// Checks the issuer of a body with a verified signature.
    pub(super) async fn check_issuer(&self, sealed: &SealedBody) -> ApiResult<Charged> {
        if !self.checks_issuers() || self.is_stored(sealed).await? {
            return Ok(None);
        }
        self.check_member(&sealed.body).await?;
        let payer = self.payer(&sealed.body).await?;
        payer.map(|payer| self.charge_share(payer, sealed)).transpose()
    }

    /// Admits the body of a site's visitor, if that visitor may post it and the budget has room.
    pub(super) async fn check_visitor(
        &self,
        visitor: &Visitor,
        sealed: &SealedBody,
    ) -> ApiResult<()> {
        let refuse = |detail: String| {
            self.count_refusal(Problem::new(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail))
        };
        self.whole_ledger()?;
        let issuer = sealed.body.issuer;
        if !visitor.may_post_any(&issuer) {
            if !visitor.is_buyer {
                let detail = "this site takes no posts of a removed or blocked member; ask its \
                              owner for a new ticket";
                return Err(refuse(detail.to_owned()));
            }
            let body = sealed.body.clone();
            if !self.read(move |store| is_of_buyer(Archive::new(store), &body)).await? {
                let detail = "this site takes only purchases from visitors, and payments to \
                              accounts that exist; post at your own site, or ask this one's owner \
                              for a login";
                return Err(refuse(detail.to_owned()));
            }
        }
        if self.is_stored(sealed).await? {
            return Ok(());
        }
        if !self.is_of_funded_account(sealed.body.clone()).await? {
            return Err(refuse(format!(
                "{} has no money, or the key is not its own; ask the site's owner to send it some \
                 units, or for a login",
                issuer.text(self.genesis.kind)
            )));
        }
        if sealed.seal.key.is_none() {
            self.fetch_key(sealed.body.signing_key()).await?;
        }
        // A forged body must not use up the budget of its issuer.
        self.check_body(sealed).await?;
        let bytes = sealed.to_bytes().len() as u64;
        self.visitor_budget.take(issuer, bytes, Instant::now().into_std()).map_err(|pause| {
            let seconds = pause.as_secs() + 1;
            let detail = format!("visitors have used up their budget; retry in {seconds} s");
            let problem = Problem::new(StatusCode::TOO_MANY_REQUESTS, "quota", detail);
            self.count_refusal(problem.retry_after(pause))
        })
    }

    /// Whether the issuer has a balance or a deposit, and the body names a key of that account.
    async fn is_of_funded_account(&self, body: Body) -> ApiResult<bool> {
        self.read(move |store| {
            let archive = Archive::new(store);
            let Some(account) = archive.account(&body.issuer) else { return false };
            let has_deposit = || !archive.channels(&body.issuer, None, 1).is_empty();
            Authentic::under(&body, Some(&account)).is_some()
                && (account.balance.0 > 0 || has_deposit())
        })
        .await
    }

    /// Passes on the result of a later step with a body, and refunds its charge after a refusal.
    /// A timeout is no refusal: the node can still store the body.
    pub(super) fn refund_refused<T>(&self, charged: Charged, step: ApiResult<T>) -> ApiResult<T> {
        if let (Some(charge), Err(problem)) = (charged, &step)
            && problem.code() != "timeout"
        {
            self.disk.share().refund(charge);
        }
        step
    }

    fn checks_issuers(&self) -> bool {
        self.is_for_members() || self.disk.usage().limits_unfunded
    }

    fn is_for_members(&self) -> bool {
        self.status.borrow().epoch.current.config.members.is_some()
    }

    /// A stored body takes no further space, and its issuer needs to learn the outcome.
    async fn is_stored(&self, sealed: &SealedBody) -> ApiResult<bool> {
        let id = sealed.body.id();
        self.read(move |store| store.has_body(&id)).await
    }

    /// Refuses a reading or a large payload that the network does not admit. Waits for the next
    /// commits first, which can admit the issuer or its new key.
    async fn check_member(&self, body: &Body) -> ApiResult<()> {
        let is_bulk =
            || body.payload.has_readings() || body.payload.content_bytes() > OUTSIDER_BYTES_MAX;
        if !self.is_for_members() || !is_bulk() {
            return Ok(());
        }
        // The ledger time can be ahead of a clock that was set back.
        let (_, ledger_time) = self.status.borrow().committed;
        let decided_at = self.wall.now().max(ledger_time) + ORDER_TIME;
        let first = self.committed();
        let mut updates = self.status.clone();
        let deadline = Instant::now() + MEMBER_WAIT;
        loop {
            let status = updates.borrow().clone();
            let commit = status.anchor.index;
            let (_, time) = status.committed;
            if self.is_admitted(body.clone(), status).await? {
                return Ok(());
            }
            if commit > first && time >= decided_at {
                return Err(self.count_refusal(self.not_member(body)));
            }
            self.wake();
            let next = updates.wait_for(|status| status.anchor.index > commit);
            if !timeout_at(deadline, next).await.is_ok_and(|next| next.is_ok()) {
                return Err(self.count_refusal(self.not_yet_member(body)));
            }
        }
    }

    /// Anybody can name a member as the issuer, so the key must be one of that account. A first key
    /// and that of a disabled device pass too: a gateway acts on their outcome `bad_key`.
    async fn is_admitted(&self, body: Body, status: Arc<Status>) -> ApiResult<bool> {
        self.read(move |store| {
            let archive = Archive::new(store);
            let key = body.signing_key();
            let is_own_key = key == body.issuer.first_key()
                || Authentic::under(&body, archive.account(&body.issuer).as_ref()).is_some()
                || archive.device(&body.issuer).is_some_and(|device| device.key == Some(key));
            let config = &status.epoch.current.config;
            let (_, time) = status.committed;
            is_own_key && archive.admits(&body, &[], config, time)
        })
        .await
    }

    fn not_member(&self, body: &Body) -> Problem {
        let issuer = body.issuer.text(self.genesis.kind);
        let detail = format!(
            "this network admits only members, and {issuer} is none, or the key is not its own; \
             ask the organisation to run `weft org add {issuer}`"
        );
        Problem::new(StatusCode::FORBIDDEN, codes::NOT_MEMBER, detail)
    }

    fn not_yet_member(&self, body: &Body) -> Problem {
        let detail = format!(
            "this network admits only members, and {} is none at this node, which may lack recent \
             commits; submit to another node or retry later",
            body.issuer.text(self.genesis.kind)
        );
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, SubmitRefusal::Behind.code(), detail)
            .retry_after(Duration::from_secs(1))
    }

    /// The key whose part of the share pays for a body. Only readings count: other payloads can
    /// have a deadline, such as the claim of a channel.
    async fn payer(&self, body: &Body) -> ApiResult<Option<KeyId>> {
        if !body.payload.has_readings() || !self.disk.usage().limits_unfunded {
            return Ok(None);
        }
        let disk = self.disk.clone();
        let body = body.clone();
        self.read(move |store| {
            let archive = Archive::new(store);
            // Anybody can repeat the pruned bodies of an account, so their signer does not pay.
            if archive.account(&body.issuer).is_some_and(|it| !it.is_fresh(body.sequence)) {
                return Some(KeyId::ZERO);
            }
            (!disk.share().is_funded(archive, &body, &[])).then(|| body.signing_key())
        })
        .await
    }

    fn charge_share(&self, key: KeyId, sealed: &SealedBody) -> ApiResult<ShareCharge> {
        let bytes = sealed.to_bytes().len();
        let limit_bytes = self.disk.usage().limit_bytes();
        let now = Instant::now().into_std();
        self.disk.share().take(key, bytes as u64, limit_bytes, now).map_err(|pause| {
            let detail = format!(
                "this node is near its disk limit, and accounts without funds have used their \
                 share; retry in {} s, give {} a balance of {FUNDED_MIN}, or ask the operator to \
                 add that address to the file {EXEMPT_FILE} in the node's data directory",
                pause.as_secs() + 1,
                sealed.body.issuer.text(self.genesis.kind),
            );
            let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, codes::DISK_SHARE, detail);
            self.count_refusal(problem.retry_after(pause))
        })
    }

    fn count_refusal(&self, problem: Problem) -> Problem {
        self.metrics.refusal("local", problem.code());
        problem
    }
}
