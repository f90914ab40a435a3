//! Owner: the one signer of the owner's account, for commands, libraries, console and the site.
//!
//! ```text
//! change   a change of the site itself, such as the Grant of a share
//! claims   the claims and names of many devices, which wait for the ledger together
//! credit   a top-up of a customer, under the id of its payment provider
//! id_tag   the trace of a call id in its body, for a site that has lost the id
//! ids      the rule that decides what a call with an id does
//! later    the payments that the ledger has and this folder lacks
//! sweep    records the results for which no caller has waited
//!
//! owner.key.next      the next sequence, and the lock of the key
//! owner.key.changes   the signed bodies, and the call ids
//! ```
//!
//! Programs with the key file keep the same two files, so they share sequences and ids.
//!
//! Invariants: a body is on disk before its caller learns it. An id gets a second body only if the
//! ledger can never apply the first one. The signing lock covers one signature and no delivery, so
//! a payment waits for no backlog.

mod change;
pub(crate) mod claims;
pub(crate) mod credit;
mod id_tag;
mod ids;
mod later;
mod sweep;

use std::{ops::Range, sync::Arc, time::Duration};

use tokio::{
    sync::{Mutex, MutexGuard, Notify, OnceCell, watch},
    time::{Instant, sleep, timeout},
};
use weft_api::{self as host, Attach, Finding, Poster, codes, machine_time};
use weft_core::{
    digest::BodyId,
    keys::Sign as _,
    time::{Span, Time},
    tx::{Body, Payload, SealedBody},
    units::Sequence,
};
use weft_device::Builder;
use weft_gateway::hosted::Rewind;
use weft_registry::parse_address;
use weft_sdk::{
    Error, ErrorKind, Notes,
    account::Account,
    session::{
        LIFETIME,
        change::Change,
        funds::Funds,
        journal::Journal,
        once,
        owner::{OwnerSigner, Reply, Verdict, next_sequence},
        refill::filler,
    },
};
use weft_site_api::changes::{Delivered, Delivery, Order, Record, Reserved, Settled, Signed};

pub(crate) use self::{change::change, later::UsedSequences, sweep::run};
use self::{
    claims::OpenClaims,
    id_tag::IdTag,
    ids::{Attempt, Claim, Decision},
    later::{LaterPayments, moves_money},
};
use crate::{folder::Folder, members::former, site::Site};

/// Wait for a program that has locked the key file: longer than one of its changes takes.
const LOCK_TIME: Duration = Duration::from_secs(100);

/// Wait of a payment for a ledger that must catch up, or order the bodies of other signers.
const LEDGER_TIME: Duration = Duration::from_secs(20);
const LEDGER_POLL: Duration = Duration::from_millis(50);

/// Ledger time after which an unordered body of another signer delays no payment any more.
const FOREIGN_PATIENCE: Span = Span::from_secs(10);

/// Sequences of one reservation. A larger request gets so many.
const RESERVED_MAX: u32 = 1 << 20;

pub(crate) struct Signer {
    /// Held for each signature and each write of the journal. Has the sequences that other signers
    /// have taken, until the ledger has ordered their bodies.
    signing: Mutex<Option<Range<u64>>>,
    poster: OnceCell<Poster>,
    later: LaterPayments,
    claims: OpenClaims,
    /// Whether the ledger has caught up since the start. A rolled-back disk looks like a restart.
    is_current: watch::Sender<bool>,
    /// Wakes [`run`] after a signature that can move money.
    has_signed: Notify,
}

/// The right to sign, with the state of the account at its start.
struct SigningLock<'a> {
    site: &'a Site,
    poster: &'a Poster,
    account: Account,
    journal: Journal,
    state: host::Account,
    /// The stored next sequence.
    counter: u64,
    foreign: MutexGuard<'a, Option<Range<u64>>>,
}

impl Signer {
    /// `is_behind`: the store of the node is a copy, or was replaced.
    pub(crate) fn open(folder: &Folder, is_behind: bool) -> Result<Self, Error> {
        Ok(Self {
            signing: Mutex::default(),
            poster: OnceCell::new(),
            later: LaterPayments::open(folder, is_behind)?,
            claims: OpenClaims::open(folder)?,
            is_current: watch::Sender::new(false),
            has_signed: Notify::new(),
        })
    }

    /// Notes a message that the site has signed for a command of 0.3.0. It can be a body id.
    pub(crate) fn note_message(&self, message: &[u8]) {
        if let Ok(id) = message.try_into() {
            self.later.note_signed(BodyId(id));
            self.has_signed.notify_one();
        }
    }
}

impl OwnerSigner for Site {
    fn sign(&self, order: Order) -> Reply<'_, Signed> {
        Box::pin(async move {
            // A caller could otherwise take the id of a customer's top-up before that top-up
            // arrives.
            order.once.as_deref().into_iter().try_for_each(credit::refuse_id)?;
            sign(self, order).await
        })
    }

    fn deliver(&self, delivery: Delivery) -> Reply<'_, Delivered> {
        Box::pin(deliver(self, delivery))
    }

    fn reserve(&self, count: u32) -> Reply<'_, Reserved> {
        Box::pin(async move {
            self.history.require_one()?;
            SigningLock::acquire(self).await?.reserve(count.clamp(1, RESERVED_MAX))
        })
    }

    fn find<'a>(&'a self, id: &'a str) -> Reply<'a, Option<Record>> {
        Box::pin(async move {
            once::check_id(id)?;
            journal(self).await?.find_id(id)
        })
    }

    fn adopt(&self, record: Record) -> Reply<'_, ()> {
        Box::pin(async move {
            let id = record.once.as_deref().unwrap_or_default();
            once::check_id(id)?;
            credit::refuse_id(id)?;
            let lock = SigningLock::acquire(self).await?;
            if let Some(record) = lock.check(&record, id)
                && lock.journal.find_id(id)?.is_none()
                // The id of a claim lasts only until that login has published the name.
                && !matches!(record.sealed.body.payload, Payload::DeviceClaim(_))
            {
                lock.journal.replace(&record)?;
                self.signer.later.explain(record.sealed.body.id())?;
            }
            Ok(())
        })
    }

    fn forget<'a>(&'a self, id: &'a str) -> Reply<'a, ()> {
        Box::pin(async move {
            let _lock = self.signer.signing.lock().await;
            match self.find(id).await?.map(|record| record.sealed.body.payload) {
                None => Ok(()),
                Some(Payload::DeviceClaim(_)) => journal(self).await?.forget(id),
                // A freed id of a payment would pay again.
                Some(_) => Err(Error::usage(format!("the id {id:?} is not that of a claim"))),
            }
        })
    }
}

async fn poster(site: &Site) -> Result<&Poster, Error> {
    let open = async || {
        let key = Arc::new(weft_keys::open(&site.plan.owner_key)?);
        let owner = parse_address(&site.owner).map_err(Error::failed)?;
        Ok(Poster::open_for(owner, site.node_client().clone(), key, Attach::Here).await?)
    };
    site.signer.poster.get_or_try_init(open).await
}

/// Posts `payload` under the sequence of `original`, and waits until it took effect. Without a
/// payload, a payment to the account itself uses the sequence up. Only for a rejoin.
pub(crate) async fn replace(
    site: &Site,
    original: &SealedBody,
    payload: Option<Payload>,
) -> Result<(), Error> {
    let owner = original.body.issuer;
    let payload = payload.unwrap_or_else(|| filler(owner));
    // A refusal for lack of money could use the sequence up.
    match Funds::new(site.node_client(), owner, Notes::NONE).check(&payload).await {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let Body { sequence, expires, .. } = original.body;
    // The id of an offer is that of its body, and the seller knows it.
    if expires == Time::ZERO && payload == original.body.payload {
        return apply(site, original.clone()).await;
    }
    let order = Order { sequence: Some(sequence.0), ..Order::new(payload) };
    let sealed = SigningLock::acquire(site).await?.seal(&order).await?;
    apply(site, sealed).await
}

async fn journal(site: &Site) -> Result<Journal, Error> {
    Ok(Journal::of(&site.plan.owner_key, poster(site).await?))
}

async fn sign(site: &Site, mut order: Order) -> Result<Signed, Error> {
    site.history.require_one()?;
    let summary = once::summary(&order.payload, site.plan.kind);
    order.once = order.once.filter(|_| summary.is_some());
    order.once.as_deref().into_iter().try_for_each(once::check_id)?;
    let is_guarded = order.once.is_some() && moves_money(&order.payload);
    let mut lock = SigningLock::acquire(site).await?;
    loop {
        // A known id is answered also while the ledger catches up. Only a new body has to wait.
        if let Some(signed) = lock.recall(&order).await? {
            // A restore can undo the registration, without which no later body takes effect.
            let is_orphan = signed.settled.is_none() && !signed.sealed.body.sequence.registers();
            if is_orphan && lock.state.ledger.exists && lock.next().registers() {
                let registration = lock.seal(&Order::new(filler(lock.poster.issuer()))).await?;
                drop(lock);
                let open = |error: Error| Error::open(signed.sealed.body.id(), error.cause());
                apply(site, registration).await.map_err(open)?;
            }
            return Ok(signed);
        }
        if !is_guarded || *site.signer.is_current.borrow() {
            break;
        }
        // The ledger of a site that has left never catches up.
        former::check_payment(site, &order.payload)?;
        // Other changes can sign during the wait, so the loop then looks the id up again.
        drop(lock);
        await_current(site).await?;
        lock = SigningLock::acquire(site).await?;
    }
    if is_guarded {
        lock.await_foreign().await?;
        // The sequence follows from the same state, so a later body of a lost site collides.
        site.signer.later.scan(site, &lock.state.ledger).await?;
        if !order.confirm_unpaid
            && let (Some(id), Some(summary)) = (&order.once, &summary)
        {
            let key = lock.account.key().public_key().id();
            site.signer.later.require_none(site, key, id, summary)?;
        }
    }
    lock.sign_new(&order).await
}

async fn await_current(site: &Site) -> Result<(), Error> {
    let mut is_current = site.signer.is_current.subscribe();
    timeout(LEDGER_TIME, is_current.wait_for(|it| *it)).await.map(drop).map_err(|_| stalled())
}

async fn deliver(site: &Site, delivery: Delivery) -> Result<Delivered, Error> {
    let poster = poster(site).await?;
    if delivery.sealed.body.issuer != poster.issuer() {
        return Err(Error::usage("the body is not of the owner's account"));
    }
    delivery.once.as_deref().into_iter().try_for_each(once::check_id)?;
    let record = Record::new(delivery.sealed.clone(), None, delivery.once.clone());
    let waits = delivery.id.is_some();
    let mut change = Change::of_delivery(delivery)?;
    let result = match waits {
        true => change.settle(poster).await.map(drop),
        false => change.send(poster).await,
    };
    let Delivered { id, settled } = change.delivered();
    let Some(settled) = settled.map(Settled::at_site) else {
        return result.map(|()| Delivered { id, settled: None });
    };
    // Until a scan has passed a payment without an id, its record shows that it is no later one.
    if record.once.is_some() || !moves_money(&record.sealed.body.payload) {
        close(site, &record, Some(settled.clone())).await?;
    }
    Ok(Delivered { id, settled: Some(settled) })
}

/// Ends the open state of `record`, unless its id has a newer body.
async fn close(site: &Site, record: &Record, settled: Option<Settled>) -> Result<(), Error> {
    let journal = journal(site).await?;
    let _lock = site.signer.signing.lock().await;
    if let Some(mut stored) = journal.find_same(record)?.filter(|it| it.settled.is_none()) {
        stored.settled = settled;
        journal.close(&stored);
    }
    Ok(())
}

/// Delivers a body that has no record, because a repeat of its caller finds the sequence used.
async fn apply(site: &Site, sealed: SealedBody) -> Result<(), Error> {
    let poster = poster(site).await?;
    let mut change = Change::of_delivery(Delivery { sealed, once: None, repeat: false, id: None })?;
    change.send(poster).await?;
    change.settle(poster).await.map(drop)
}

/// The journal that the commands of the user who runs the site have kept, if there is one.
pub(crate) async fn local_journal(site: &Site) -> Result<Option<Journal>, Error> {
    let lock = SigningLock::acquire(site).await?;
    Ok(Journal::of_login(lock.account.key().public_key().id(), lock.poster))
}

impl<'a> SigningLock<'a> {
    async fn acquire(site: &'a Site) -> Result<Self, Error> {
        let poster = poster(site).await?;
        let foreign = site.signer.signing.lock().await;
        let key = &site.plan.owner_key;
        let mut account =
            timeout(LOCK_TIME, Account::lock_for_signer(key)).await.map_err(|_| {
                Error::new(
                    ErrorKind::Unreachable,
                    format!("a program has locked {}", key.display()),
                )
                .next("stop that program, or run it with a login in place of the key file")
            })??;
        let counter = account.stored_next(poster.genesis()).unwrap_or(0);
        let state = poster.node().account(&site.owner).await?;
        site.signer.later.begin(counter, &state.ledger)?;
        crate::journal::begin(site, &state.ledger)?;
        let journal = Journal::of(key, poster);
        let mut lock = Self { site, poster, account, journal, state, counter, foreign };
        lock.note_foreign();
        Ok(lock)
    }

    fn next(&self) -> Sequence {
        let account = &self.state;
        // A node that has the key and expects sequence 0 has seen the refusal of the registration.
        if account.next == 0 && account.registered {
            return Sequence::ZERO;
        }
        next_sequence(Sequence(account.next), Sequence(self.counter), account.restart.is_some())
    }

    /// A registration keeps its sequence free until a node accepts it.
    fn reserve(&mut self, count: u32) -> Result<Reserved, Error> {
        let first = self.next();
        if first.registers() {
            return Ok(Reserved { first: first.0, count: 1 });
        }
        self.counter = first.0.saturating_add(count.into());
        // Stored before the caller gets the sequences, so that a restart gives none of them twice.
        self.account.store_next(self.poster.genesis(), self.counter)?;
        Ok(Reserved { first: first.0, count })
    }

    /// Signs and stores a new body.
    async fn sign_new(&mut self, order: &Order) -> Result<Signed, Error> {
        let site = self.site;
        former::check_payment(site, &order.payload)?;
        let sealed = self.seal(order).await?;
        crate::journal::note_signature(site, sealed.body.id(), Some(&order.payload))?;
        // The store of the seller keeps its batches.
        if sealed.body.readings().next().is_none() {
            let summary = once::summary(&order.payload, site.plan.kind);
            self.journal.replace(&Record::new(sealed.clone(), summary, order.once.clone()))?;
        }
        if moves_money(&order.payload) {
            site.signer.has_signed.notify_one();
        }
        Ok(sealed.into())
    }

    async fn seal(&mut self, order: &Order) -> Result<SealedBody, Error> {
        let Order { payload, sequence, lasting, .. } = order;
        let key = self.account.signer();
        let key_id = key.public_key().id();
        let ledger = &self.state.ledger;
        // A seller signs its waiting batches again under the next key.
        let is_batch = payload.reading().is_some() || payload.bundle().is_some();
        if ledger.exists && ledger.key != key_id.to_string() && !is_batch {
            return Err(Error::new(ErrorKind::Refused, "the site's owner.key is not in force")
                .with_code(codes::BAD_KEY)
                .next("nothing was signed; install the key in force as `weft doctor` says"));
        }
        let sequence = match sequence {
            Some(reserved) => *reserved,
            None => self.reserve(1)?.first,
        };
        let builder = Builder::new(self.poster.network(), self.poster.issuer()).signed_by(key_id);
        let draft = builder.payload(Sequence(sequence), payload.clone()).map_err(Error::usage)?;
        let mut draft = draft.time(machine_time());
        let restart = self.state.sequence_restart();
        // The proof of a transfer gets a lower bound for its time from the beacon.
        let needs_beacon = matches!(payload, Payload::Transfer(_))
            || restart.is_some_and(|restart| !restart.admits(draft.body(), |_| false));
        if needs_beacon || !lasting {
            let commit = self.poster.node().commit(None).await.ok();
            if !lasting {
                let ledger_time = Time::from_millis(commit.as_ref().map_or(0, |it| it.time));
                // The ledger judges the expiry, so a clock that is behind must not shorten the
                // lifetime.
                draft = draft.expires(expiry(self.site, order, machine_time().max(ledger_time)));
            }
            if needs_beacon && let Some(beacon) = commit.and_then(|commit| commit.beacon()) {
                draft = draft.beacon(beacon);
            }
        }
        let sealed = draft.seal(&*key).map_err(Error::failed)?;
        self.site.signer.later.note_signed(sealed.body.id());
        Ok(sealed)
    }

    /// A record for `id` from one of a caller. `None` if its body is of another account or network.
    fn check(&self, Record { sealed, settled, .. }: &Record, id: &str) -> Option<Record> {
        let body = &sealed.body;
        if body.issuer != self.poster.issuer() || body.network != self.poster.network() {
            return None;
        }
        // The summary follows from the signed body, because the caller's text could name another
        // payment.
        let summary = once::summary(&body.payload, self.site.plan.kind);
        let mut record = Record::new(sealed.clone(), summary, Some(id.to_owned()));
        record.settled.clone_from(settled);
        Some(record)
    }

    /// The body that stands for the id of `order`. `None` if the id needs a new one.
    async fn recall(&self, order: &Order) -> Result<Option<Signed>, Error> {
        let Some(id) = &order.once else { return Ok(None) };
        let stored = self.journal.find_id(id)?;
        let mut records = Vec::from_iter(stored.clone());
        if let Some(earlier) = order.earlier.as_ref().and_then(|earlier| self.check(earlier, id))
            && records.iter().all(|known| known.sealed.body != earlier.sealed.body)
        {
            records.push(earlier);
        }
        let summary = once::summary(&order.payload, self.site.plan.kind);
        let mut attempts = Vec::new();
        let mut findings = Vec::new();
        for record in &records {
            // Also for a stored result, which a restore or a rejoin can have undone.
            let found = record.examine(self.poster.node(), &self.site.owner).await?;
            attempts.push(Attempt {
                is_same_call: record.summary == summary,
                claim: Claim::of(record.settled.as_ref()),
                is_doubtful: is_doubtful(self.site, record),
                verdict: found.verdict,
            });
            findings.push(found);
        }
        let Some((index, decision)) = ids::decide(&attempts) else { return Ok(None) };
        let mut record = records.swap_remove(index);
        let Finding { verdict, id: tx, status, .. } = findings.swap_remove(index);
        match decision {
            Decision::OtherCall => {
                let first = record.summary.unwrap_or_default();
                return Err(once::id_used(id, &first, &summary.unwrap_or_default()));
            }
            Decision::Report if verdict == Verdict::Pruned => {}
            Decision::Report => record.settled = Some(Settled::of(tx, status)),
            Decision::Continue => record.settled = None,
            Decision::Unknown => {
                // Each later call with this id must get the same answer.
                if stored.is_none() {
                    self.journal.close(&record);
                }
                return Err(pruned(record.sealed.body.id()));
            }
        }
        if stored.is_none_or(|it| it.sealed != record.sealed || it.settled != record.settled) {
            self.journal.replace(&record)?;
        }
        self.site.signer.later.explain(record.sealed.body.id())?;
        Ok(Some(Signed { sealed: record.sealed, repeat: true, settled: record.settled }))
    }

    /// Notes the sequences that the node has from another signer, such as a lost copy of the site.
    fn note_foreign(&mut self) {
        let end = self.state.next;
        if end > self.counter {
            let start = self.foreign.as_ref().map_or(self.counter, |it| it.start.min(self.counter));
            *self.foreign = Some(start..end);
        }
    }

    /// Waits until the ledger has ordered the bodies of other signers, one of which can be the
    /// payment that is to be signed.
    async fn await_foreign(&mut self) -> Result<(), Error> {
        let node = self.poster.node();
        let deadline = Instant::now() + LEDGER_TIME;
        let mut since = None;
        while let Some(Range { start, end }) = *self.foreign {
            let ledger = &self.state.ledger;
            let has_gap = ledger.gaps.iter().any(|gap| gap.first < end && start < gap.end);
            if ledger.consumed >= end && !has_gap {
                break;
            }
            // The step of the ledger time at the end of a rest must not use up the patience.
            self.site.node.await_current_time().await;
            let now = Time::from_millis(node.status().await?.finality.time);
            if now.since(*since.get_or_insert(now)) > FOREIGN_PATIENCE {
                break;
            }
            if Instant::now() > deadline {
                return Err(stalled());
            }
            sleep(LEDGER_POLL).await;
            self.state = node.account(&self.site.owner).await?;
            self.note_foreign();
        }
        *self.foreign = None;
        Ok(())
    }
}

/// The expiry of the body for `order`, which carries the tag of its id.
fn expiry(site: &Site, order: &Order, now: Time) -> Time {
    let usual = now + LIFETIME;
    match order.once.as_deref() {
        Some(id) if credit::is_id(id) => now + credit::LIFETIME,
        // No id is empty, so a payment without an id causes no question after a restore.
        id if moves_money(&order.payload) => {
            let tag = IdTag::of(&site.plan.owner_key, id.unwrap_or_default());
            tag.map_or(usual, |tag| tag.expiry(usual))
        }
        _ => usual,
    }
}

/// Whether the result in `record` can be of commits that a restore or a rejoin has replaced.
fn is_doubtful(site: &Site, record: &Record) -> bool {
    let signed = record.sealed.body.time;
    let rejoined = match site.history.rewind_since(signed) {
        Rewind::None => None,
        Rewind::Unknown => Some(0),
        Rewind::To(commit) => Some(commit),
    };
    let commit = record.settled.as_ref().and_then(|settled| settled.status.commit);
    let mut replaced = rejoined.into_iter().chain(site.signer.later.restored_since(signed));
    replaced.any(|first| commit.is_none_or(|commit| commit >= first))
}

fn stalled() -> Error {
    let cause = "the ledger stands still or catches up, so the site cannot tell if the id is paid";
    Error::new(ErrorKind::Refused, cause)
        .with_code("stalled")
        .next("nothing was signed; repeat with the same id later, and see `weft doctor`")
}

fn pruned(body: BodyId) -> Error {
    Error::open(body, "the node has deleted its outcome, and it may have taken effect")
        .with_code(codes::PRUNED)
        .next(format!("ask its receiver, or an archive node with `weft get {body}`"))
}
