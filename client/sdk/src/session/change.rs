//! Changes: stores a signed body, sends it, and waits until it is applied, refused or open.
//!
//! Invariant: each try sends the same body, so a change takes effect at most once.

use std::{fmt::Display, mem, sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};
use weft_api::{ClientError, FinalOutcome, Finding, Poster, codes, machine_time};
use weft_core::{
    digest::{BodyId, TxId},
    outcome::Outcome,
    time::Time,
    tx::Payload,
    units::Sequence,
};
use weft_delivery::{Origin, Verdict};
use weft_site_api::changes::{Delivered, Delivery, Record, Settled, Signed};
use weft_text::argument::ONCE;

use super::{
    Applied, expiry,
    journal::{Journal, announce},
    once,
    owner::OwnerSigner,
    refill::filler,
    unanswered,
};
use crate::{ChangeResult, Error, ErrorKind, account::Account};

/// Default time to wait for an outcome, from the acknowledgement on.
pub const FINAL_TIME: Duration = Duration::from_secs(60);

/// Default time in which a site must acknowledge a body: a restart fits into it.
const SEND_TIME: Duration = Duration::from_secs(30);

/// Pause before a failed step is repeated.
const PAUSE: Duration = Duration::from_millis(250);

/// Equal answers after which a lagging node or a fault of a proxy is no explanation.
const TRIES: u32 = 3;

/// Collisions after which a change fails.
pub const COLLISIONS_MAX: u32 = 8;

/// A signed body that is in the journal of its key, or of its site.
pub struct Change {
    /// `None` inside of a site, whose signer writes the journal.
    journal: Option<Journal>,
    /// The site that has signed the body, and delivers it.
    site: Option<Arc<dyn OwnerSigner>>,
    record: Record,
    /// Whether an earlier call signed the body.
    is_repeat: bool,
    /// The time of this call on the wall clock, which also runs while the machine sleeps.
    begun: Time,
    /// The transaction that a node has acknowledged.
    id: Option<TxId>,
    /// End of all tries, if the caller has set a timeout.
    deadline: Option<Instant>,
}

/// The body that an earlier call has signed in the place of `payload`: an unanswered one, or one
/// with the same id. A site looks an id up by itself.
pub(crate) fn signed_before(
    account: &Account,
    poster: &Poster,
    payload: &Payload,
) -> Result<Option<Signed>, Error> {
    let Some(summary) = once::summary(payload, poster.kind()) else { return Ok(None) };
    let continued = unanswered::take_continued();
    if continued.is_some() || account.site().is_some() {
        return Ok(continued);
    }
    let Some(record) = Journal::of(account.stem(), poster).find()? else { return Ok(None) };
    if record.summary.as_ref() == Some(&summary) {
        return Ok(Some(record.sealed.into()));
    }
    // The recalled body is that of another call, so its result must not appear in this error.
    once::record(None);
    let id = record.once.unwrap_or_default();
    Err(once::id_used(&id, &record.summary.unwrap_or_default(), &summary))
}

/// Posts a body of `poster`, and waits until it took effect.
pub async fn apply(
    account: &mut Account,
    poster: &Poster,
    signed: Signed,
) -> Result<Applied, Error> {
    Change::post(account, poster, signed).await?.settle(poster).await
}

/// Decides whether a change gets a new sequence after another body has used its own.
///
/// Only the owner of a site expects that, from programs that sign beside the site. For another
/// account, it can show a stolen key. Only the site can give a call id a new body.
#[derive(Default)]
pub(crate) struct Collisions(u32);

impl Collisions {
    /// Returns `error`, unless the change is to be signed again with the next sequence of `poster`.
    pub(crate) async fn pass(
        &mut self,
        error: Error,
        account: &Account,
        poster: &Poster,
    ) -> Result<(), Error> {
        let is_collision = error.result() == Some(ChangeResult::Refused)
            && error.code() == Some(Outcome::SeqUsed.code());
        self.0 += 1;
        let may_sign = account.site().is_some() || (account.is_of_site() && once::id().is_none());
        if !is_collision || !may_sign || self.0 > COLLISIONS_MAX {
            return Err(error);
        }
        let Ok(known) = poster.node().account(&poster.address()).await else { return Err(error) };
        poster.count_from(Sequence(known.next)).await;
        Ok(())
    }
}

impl Change {
    /// Stores and sends a body. Returns once a node has the body on disk, or its result is known.
    pub async fn post(
        account: &mut Account,
        poster: &Poster,
        signed: Signed,
    ) -> Result<Self, Error> {
        let sequence = signed.sealed.body.sequence;
        let mut change = Self::store(account, poster, signed).await?;
        change.send(poster).await?;
        if sequence.registers() && change.record.settled.is_none() {
            poster.count_from(Sequence(1)).await;
            // The node knows this number too, and the failure is not one of the change.
            let _ = account.remember(poster).await;
        }
        Ok(change)
    }

    /// Writes the next sequence and the body to disk. Without a call id, a key in a read-only
    /// folder can still post, and keeps only its unanswered calls, in the folder of the user.
    pub(super) async fn store(
        account: &mut Account,
        poster: &Poster,
        signed: Signed,
    ) -> Result<Self, Error> {
        let Signed { sealed, repeat, settled } = signed;
        let journal = account.journal(poster);
        let site = account.site().cloned();
        let summary = once::summary(&sealed.body.payload, poster.kind());
        let id = once::id().filter(|_| summary.is_some());
        let mut record = Record::new(sealed, summary, id);
        let mut is_repeat = repeat;
        record.settled = settled;
        match &journal {
            // The copy of a login serves its reports, older programs, and a site that is restored.
            Some(journal) if site.is_some() => account.keep(false, || journal.replace(&record))?,
            Some(journal) => {
                // The sequence is stored before the body, so that no later call signs a second body
                // with it.
                account.remember(poster).await?;
                let earlier = record.once.as_deref().map_or(Ok(None), |id| journal.find_id(id))?;
                is_repeat |= earlier.is_some();
                record = earlier.unwrap_or(record);
                if !is_repeat {
                    journal.require_room()?;
                    account.keep(record.once.is_some(), || journal.store(&record))?;
                }
            }
            None => {}
        }
        // After the sequence is stored, because a repeat sends the body of this file.
        unanswered::keep(poster.node(), &record).await?;
        announce(&record);
        let deadline = poster.node().outcome_timeout().map(|time| Instant::now() + time);
        Ok(Self { journal, site, record, is_repeat, begun: machine_time(), id: None, deadline })
    }

    /// The change of an earlier call, which has stored `record`.
    pub(super) fn of_record(account: &Account, poster: &Poster, record: Record) -> Self {
        announce(&record);
        Self {
            journal: account.journal(poster),
            site: account.site().cloned(),
            record,
            is_repeat: true,
            begun: machine_time(),
            id: None,
            deadline: poster.node().outcome_timeout().map(|time| Instant::now() + time),
        }
    }

    /// The change of `delivery`, for the site that delivers it.
    pub fn of_delivery(delivery: Delivery) -> Result<Self, Error> {
        let Delivery { sealed, once, repeat, id } = delivery;
        Ok(Self {
            journal: None,
            site: None,
            is_repeat: repeat,
            // The site has signed the body, so that time is of this machine.
            begun: sealed.body.time,
            id: id.map(|id| id.parse()).transpose().map_err(Error::usage)?,
            deadline: None,
            record: Record::new(sealed, None, once),
        })
    }

    /// The transaction and the result, as far as they are known.
    pub fn delivered(&self) -> Delivered {
        Delivered { id: self.id.map(|id| id.to_string()), settled: self.record.settled.clone() }
    }

    /// Returns once a node has the body on disk, or its result is known.
    pub async fn send(&mut self, poster: &Poster) -> Result<(), Error> {
        if let Some(site) = self.site.clone() {
            let is_sent = self.id.is_some() || self.record.settled.is_some();
            return if is_sent { Ok(()) } else { self.ask(&*site, SEND_TIME).await };
        }
        let mut trouble = None;
        let deadline = self.deadline;
        let sent = self.submit(poster, &mut trouble);
        let sent = match deadline {
            Some(deadline) => timeout_at(deadline, sent).await.ok(),
            None => Some(sent.await),
        };
        sent.unwrap_or_else(|| Err(self.late(trouble)))
    }

    /// Waits until the body took effect.
    pub async fn settle(&mut self, poster: &Poster) -> Result<Applied, Error> {
        while self.record.settled.is_none()
            && let Some(site) = self.site.clone()
        {
            self.ask(&*site, FINAL_TIME).await?;
        }
        if self.record.settled.is_none() {
            let deadline = self.deadline.unwrap_or_else(|| Instant::now() + FINAL_TIME);
            let mut trouble = None;
            let followed = timeout_at(deadline, self.follow(poster, &mut trouble)).await;
            self.close(followed.map_err(|_| self.late(trouble))??);
        }
        match self.acknowledged() {
            Err(error) if error.code() == Some("insufficient") => {
                let currency = poster.node().currency().await;
                let mut next = currency.with_advice(error.next_step().unwrap_or_default());
                if let Some(advice) = currency.top_up_advice(&poster.address()) {
                    next = format!("{next}; {advice}");
                }
                Err(error.next(next))
            }
            result => result,
        }
    }

    /// The transaction as far as it is known. Without an outcome, the commit is 0.
    pub fn acknowledged(&self) -> Result<Applied, Error> {
        let settled = self.record.settled.as_ref();
        let id = settled.and_then(|settled| settled.id.as_ref()?.parse().ok()).or(self.id);
        let body = self.body();
        if let Some(refusal) = settled.and_then(Settled::refusal) {
            let cause = format!(
                "the ledger refused transaction {body}, so it had no effect: {}",
                refusal.detail
            );
            let id = if self.is_void() { "the same" } else { "a new" };
            let again = self.record.once.as_ref().map(|_| format!("; try again with {id} {ONCE}"));
            return Err(Error::new(ErrorKind::Refused, cause)
                .with_code(&refusal.code)
                .with_result(body, ChangeResult::Refused)
                .next(format!(
                    "check `weft balance` and `weft history`{}",
                    again.unwrap_or_default()
                )));
        }
        let id = id.ok_or_else(|| self.late(None))?;
        let sequence = self.record.sealed.body.sequence;
        let status = settled.map(|settled| settled.status.clone()).unwrap_or_default();
        let value =
            json!({ "id": id.to_string(), "body": body.to_string(), "sequence": sequence.0 });
        let commit = status.commit.unwrap_or_default();
        let mut applied = Applied { id, body, sequence, commit, is_repeat: self.is_repeat, value };
        applied.describe(json!(status));
        if self.is_repeat {
            applied.describe(json!({ "repeat": true }));
        }
        Ok(applied)
    }

    /// Whether an earlier call has signed the body, and its refusal has freed the id.
    pub(super) fn is_void_repeat(&self) -> bool {
        self.is_repeat && self.is_void()
    }

    /// Whether the body is refused, and its id gets another one. A key file reports a refusal
    /// again, unless a restore has caused it.
    fn is_void(&self) -> bool {
        let Some(settled) = &self.record.settled else { return false };
        let is_free = if self.site.is_some() { settled.void } else { self.record.undone };
        is_free && settled.refusal().is_some()
    }

    pub(super) fn body(&self) -> BodyId {
        self.record.sealed.body.id()
    }

    /// Asks the site for the next step of the delivery, also across a restart of that site.
    async fn ask(&mut self, site: &dyn OwnerSigner, patience: Duration) -> Result<(), Error> {
        let deadline = self.deadline.unwrap_or_else(|| Instant::now() + patience);
        let delivery = Delivery {
            sealed: self.record.sealed.clone(),
            once: self.record.once.clone(),
            repeat: self.is_repeat,
            id: self.id.map(|id| id.to_string()),
        };
        let mut failure = self.late(None);
        while Instant::now() < deadline
            && let Ok(answer) = timeout_at(deadline, site.deliver(delivery.clone())).await
        {
            match answer {
                Ok(Delivered { settled: Some(settled), .. }) => {
                    self.close(settled);
                    return Ok(());
                }
                Ok(Delivered { id: Some(id), .. }) if self.id.is_none() => {
                    self.id = Some(id.parse().map_err(|error| self.failed(&error))?);
                    return Ok(());
                }
                Ok(_) => {}
                Err(error) if error.code() == Some("late") => failure = error,
                Err(error) if error.result().is_some() => return Err(error),
                Err(error) if error.kind() == ErrorKind::Unreachable => {
                    failure = self.failed(&error.cause());
                }
                // An earlier request may have delivered the body, so this failure leaves the result
                // open.
                Err(error) => return Err(self.failed(&error.cause())),
            }
            sleep(PAUSE).await;
        }
        Err(failure)
    }

    async fn submit(
        &mut self,
        poster: &Poster,
        trouble: &mut Option<ClientError>,
    ) -> Result<(), Error> {
        if self.is_repeat
            && self.record.settled.is_none()
            && let Ok(Finding { verdict, id, status, .. }) = self.examine(poster).await
        {
            match verdict {
                Verdict::Applied | Verdict::Refused(_) => self.close(Settled::of(id, status)),
                // Another attachment would only get a misleading outcome.
                Verdict::Pruned => return Err(self.pruned()),
                _ => {}
            }
        }
        let mut tries = 0;
        // A site registers its owner by itself.
        let mut may_register = self.journal.is_some();
        while self.record.settled.is_none() && self.id.is_none() {
            let error = match poster.send(&self.record.sealed).await {
                Ok(posted) => {
                    self.id = Some(posted.id);
                    break;
                }
                Err(error) => error,
            };
            // An earlier try may have arrived, whatever the last answer is.
            if let Ok(known) = poster.node().body(self.body()).await {
                self.id = Some(known.id);
                break;
            }
            if error.has_code(codes::UNKNOWN_KEY)
                && mem::take(&mut may_register)
                && register_again(poster).await.unwrap_or(false)
            {
                continue;
            }
            // A declined body has not used its sequence, and can still apply after a change of the
            // key or of the members. So its result is open, and not refused.
            if let Some(problem) = error.declined() {
                let declined = self.revocable(&problem.code, &problem.to_string());
                return Err(match Error::from(error).next_step() {
                    Some(next) => declined.next(next),
                    None => declined,
                });
            }
            tries += 1;
            // The poster has retried a transient error already.
            if self.deadline.is_none() && (error.is_transient() || tries == TRIES) {
                return Err(self.late(Some(error)));
            }
            *trouble = Some(error);
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Repeats each failed request, so the caller must limit the time.
    async fn follow(
        &self,
        poster: &Poster,
        trouble: &mut Option<ClientError>,
    ) -> Result<Settled, Error> {
        let mut pruned = 0;
        loop {
            *trouble = match poster.finish(self.body(), FINAL_TIME).await {
                Ok(FinalOutcome::Outcome(status)) if status.typed().verdict().is_some() => {
                    return Ok(Settled::of(self.id, *status));
                }
                Ok(_) | Err(ClientError::Late { .. }) => None,
                Err(error) => Some(error),
            };
            match self.examine(poster).await {
                Ok(Finding { verdict, id, status, .. }) => match verdict {
                    Verdict::Applied | Verdict::Refused(_) => return Ok(Settled::of(id, status)),
                    Verdict::Obstructed if let Some(outcome) = &status.outcome => {
                        return Err(self.revocable(&outcome.code, &outcome.detail));
                    }
                    Verdict::Pruned if pruned == TRIES => return Err(self.pruned()),
                    Verdict::Pruned => pruned += 1,
                    _ if trouble.as_ref().is_some_and(ClientError::is_missing) => {
                        *trouble = poster.send(&self.record.sealed).await.err();
                    }
                    _ => {}
                },
                Err(error) => *trouble = Some(error),
            }
            sleep(PAUSE).await;
        }
    }

    async fn examine(&self, poster: &Poster) -> Result<Finding, ClientError> {
        let age = machine_time().since(self.begun);
        let origin = if self.is_repeat { Origin::Journal } else { Origin::Call { age } };
        poster.node().examine(&poster.address(), &self.record.sealed.body, origin).await
    }

    fn close(&mut self, settled: Settled) {
        self.record.settled = Some(settled);
        self.journal.iter().for_each(|journal| journal.close(&self.record));
        announce(&self.record);
    }

    fn late(&self, trouble: Option<ClientError>) -> Error {
        trouble.map_or_else(|| self.failed(&"it is not final in time"), |error| self.failed(&error))
    }

    /// Names no end: the expiry is a ledger time, which a halt stops.
    fn failed(&self, why: &dyn Display) -> Error {
        self.open("late", &format!("{why}; it can still take effect"))
    }

    fn pruned(&self) -> Error {
        self.open("pruned", "the node has deleted its outcome, and it may have taken effect")
            .next(format!("ask an archive node with `weft get {}`", self.body()))
    }

    fn revocable(&self, code: &str, detail: &str) -> Error {
        let why = format!("it had no effect so far, but can be submitted again: {detail}");
        self.open(code, &why)
    }

    fn open(&self, code: &str, why: &str) -> Error {
        let error = Error::open(self.body(), why).with_code(code);
        match self.record.once {
            Some(_) => error.next(format!("repeat with the same {ONCE}, which pays at most once")),
            None => error,
        }
    }
}

/// Registers the account if a restore has undone that, since no node takes a later body without it.
/// At a node that only lags, the first registration wins. Returns whether a body was sent.
async fn register_again(poster: &Poster) -> Result<bool, Error> {
    let known = poster.node().account(&poster.address()).await?;
    if known.next > 0 || !known.ledger.exists {
        return Ok(false);
    }
    let expires = expiry(poster.node()).await;
    let sealed = poster.seal_draft(|builder, _| {
        let draft = builder.payload(Sequence::ZERO, filler(poster.issuer()))?;
        Ok(draft.time(machine_time()).expires(expires))
    });
    poster.send(&sealed.await?).await?;
    Ok(true)
}
