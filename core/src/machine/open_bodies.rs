//! Open bodies: acknowledged bodies without a settled outcome, which this node attaches again.
//!
//! ```text
//! acknowledged -> Attached -- settled outcome --> removed
//!                  ^   | void outcome, or stale anchor
//!                  |   v
//!                 Waiting    the host does the proof of work, and submits the body again
//! ```
//!
//! Invariant: each open body is on disk from its acknowledgement on. The bodies of one
//! issuer are attached again in the order of their sequences.
//!
//! Anybody can send bodies for an account that nobody registers. Those bodies have their own limit,
//! take no room from others, and end after an hour.
//!
//! A review selects the bodies that need another attachment, and commits drive the review. Without
//! a new commit, a new attachment would get no better anchor.
//!
//! Invariant: a review reads the store for a limited number of issuers, and once for each.
//!
//! The log marks own attachments, so a body that settles in time costs no further write. A body
//! that stays open gets a copy, which lets pruning pass.
//!
//! Invariant: each open body has a copy, or an own attachment at or above [`StateKey::OpenFrom`].
//! Pruning stops at that position.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::execution::{OrderedTx, Verdict, account};
use super::interface::{Context, StateKey, SubmitRefusal, Table, Tables};
use crate::account::Account;
use crate::address::Address;
use crate::admit::Verified;
use crate::codec::Decode as _;
use crate::commit::Leaf;
use crate::digest::{BodyId, KeyId, TxId};
use crate::machine::execution::{Archive, consumed_key};
use crate::machine::interface::{LogEntry, Reads, scan};
use crate::time::{Span, Time};
use crate::tx::{Body, SealedBody};
use crate::units::{Position, Round, Sequence};

/// Limit of open bodies besides the unregistered ones. Each takes about 300 bytes of memory.
const OPEN_MAX: usize = 1 << 18;
/// Limit of open bodies that wait for a registration at another node. At twice that number, bodies
/// behind an open registration are refused too, because a registration can fail on purpose.
const UNREGISTERED_MAX: usize = 4_096;

/// Shortest time between two reviews.
const REVIEW_EVERY: Span = Span::from_millis(100);
/// Limit of bodies that one review finds due, of those that it removes, and of issuers.
const BODIES_AT_ONCE: usize = 256;
/// Shortest time that the host has for a submission, and between two looks for an account.
const RECHECK: Span = Span::from_secs(1);
/// Time between two looks for an account, per unregistered body: at most 100 looks per second.
const RECHECK_PER_BODY_MS: u64 = 10;
/// Ledger time for which a body waits for its account. A node that replays commits has the ledger
/// time of those commits, so an outage of the node ends no body.
const ACCOUNT_PATIENCE: Span = Span::from_secs(3_600);

/// Time after which an open body gets a copy.
const COPY_AFTER: Span = Span::from_secs(10);
/// Limit of copies per review: 8 MiB at most.
const COPIES_AT_ONCE: usize = 256;
/// Log entries that are searched in a store without [`StateKey::OpenFrom`]. Its program gave older
/// bodies up, so their issuers may have repeated them with other sequences.
const LOOK_BACK: u64 = 1 << 15;
/// Log entries per read.
const PAGE: usize = 1_024;

/// The open bodies of one node.
#[derive(Debug, Default)]
pub(crate) struct OpenBodies {
    bodies: BTreeMap<BodyKey, OpenBody>,
    /// The value of [`StateKey::OpenFrom`].
    open_from: Position,
    /// Bodies that the last review found due.
    due: Vec<BodyKey>,
    /// Number of bodies with [`OpenBody::is_unregistered`].
    unregistered: usize,
    next_review: Time,
}

/// Sorts the bodies of an issuer by sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BodyKey {
    issuer: Address,
    sequence: Sequence,
    id: BodyId,
    signer: KeyId,
}

#[derive(Clone, Copy, Debug)]
struct OpenBody {
    /// Position and time of the first own attachment. `None` once the body has a copy.
    logged: Option<(Position, Time)>,
    progress: Progress,
    /// Number of times that the host got the body.
    attempts: u32,
    /// Whether the issuer had no account at the last review. Before the first one: whether it had
    /// neither an account nor an open registration.
    is_unregistered: bool,
    /// The value of [`StateKey::OpenUntil`].
    until: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
enum Progress {
    /// A leader can order this attachment until the round is stale.
    Attached(TxId, Round),
    /// The body needs another attachment, from this time on.
    Waiting(Time),
    /// As `Waiting`, and the issuer had no account at the last review.
    NoAccount(Time),
}

impl BodyKey {
    fn new(body: &Body, id: BodyId) -> Self {
        Self { issuer: body.issuer, sequence: body.sequence, id, signer: body.signing_key() }
    }

    const fn first_of(issuer: Address) -> Self {
        Self { issuer, sequence: Sequence::ZERO, id: BodyId::ZERO, signer: KeyId::ZERO }
    }
}

impl OpenBody {
    const fn new(logged: Option<(Position, Time)>, progress: Progress) -> Self {
        Self { logged, progress, attempts: 0, is_unregistered: false, until: None }
    }
}

impl OpenBodies {
    pub(crate) fn len(&self) -> usize {
        self.bodies.len()
    }

    /// The keys that further attachments need.
    pub(crate) fn signers(&self) -> impl Iterator<Item = KeyId> {
        self.bodies.keys().map(|key| key.signer)
    }

    /// Refuses a further body at a limit. No limit removes an acknowledged body.
    pub(crate) fn check_room(
        &self,
        tx: &Verified,
        tables: &Tables<'_>,
    ) -> Result<(), SubmitRefusal> {
        let key = BodyKey::new(&tx.transaction().body, tx.body_id());
        let limit = || UNREGISTERED_MAX << u8::from(self.has_registration(key.issuer));
        let is_full = self.len() - self.unregistered >= OPEN_MAX
            || (self.unregistered >= UNREGISTERED_MAX
                && self.unregistered >= limit()
                && lacks_account(&key, tables));
        if is_full && !self.bodies.contains_key(&key) {
            return Err(SubmitRefusal::Crowded { retry_after: Span::from_secs(1) });
        }
        Ok(())
    }

    /// Adds an acknowledged attachment. `own` is its position, if the log marks it as submitted
    /// here. `round` is that of the last commit.
    pub(crate) fn add(
        &mut self,
        tx: &Verified,
        own: Option<Position>,
        round: Round,
        cx: &mut Context<'_>,
    ) {
        // An anchor in the far future would be neither ordered nor stale.
        let anchor = tx.transaction().attachment.anchor.round.min(round);
        let progress = Progress::Attached(tx.id(), anchor);
        let key = BodyKey::new(&tx.transaction().body, tx.body_id());
        if let Some(open) = self.bodies.get_mut(&key) {
            open.progress = progress;
            return;
        }
        if own.is_none() {
            cx.out.writes.records.set_state(StateKey::OpenBody(key.id), Some(tx.sealed_body()));
        }
        let open = OpenBody::new(own.map(|position| (position, cx.now)), progress);
        self.insert(key, open, &cx.tables());
    }

    fn insert(&mut self, key: BodyKey, open: OpenBody, tables: &Tables<'_>) {
        let is_unregistered = (open.until.is_some() || !self.has_registration(key.issuer))
            && lacks_account(&key, tables);
        self.unregistered += usize::from(is_unregistered);
        self.bodies.insert(key, OpenBody { is_unregistered, ..open });
    }

    /// Adds an acknowledged attachment that the log had before.
    pub(crate) fn add_again(&mut self, tx: &Verified, round: Round, cx: &mut Context<'_>) {
        let key = BodyKey::new(&tx.transaction().body, tx.body_id());
        let verdict: Option<Verdict> = cx.tables().read(Table::Ordered, tx.id().as_bytes());
        if self.bodies.contains_key(&key) || verdict.is_some_and(|it| !it.outcome.is_void()) {
            return;
        }
        self.add(tx, None, round, cx);
        if verdict.is_some() {
            self.handle_void(&key, tx.id(), cx.now);
        }
    }

    /// Applies the outcomes of a commit.
    pub(crate) fn handle_commit(
        &mut self,
        transactions: &[OrderedTx],
        leaves: &[Leaf],
        cx: &mut Context<'_>,
    ) {
        let mut registering = BTreeSet::new();
        for (tx, leaf) in transactions.iter().zip(leaves) {
            let key = BodyKey::new(tx.body(), leaf.body);
            registering.extend(key.sequence.registers().then_some(key.issuer));
            if leaf.outcome.is_void() {
                self.handle_void(&key, leaf.tx, cx.now);
            } else {
                self.remove(&key, cx);
            }
        }
        registering.into_iter().for_each(|issuer| self.handle_registration(issuer, cx.now));
    }

    /// Reviews the bodies after the commit with this round and ledger time. `next` is the next
    /// position of the log.
    pub(crate) fn review(
        &mut self,
        round: Round,
        time: Time,
        next: Position,
        cx: &mut Context<'_>,
    ) {
        if cx.now < self.next_review {
            return;
        }
        self.next_review = cx.now + REVIEW_EVERY;
        self.select_due(round, time, cx);
        self.copy_old(next, cx);
    }

    /// Returns the due bodies. Each is due again after a pause, unless the host submits it.
    pub(crate) fn take_due(&mut self, now: Time, reads: &dyn Reads) -> Vec<SealedBody> {
        let take = |key: BodyKey| {
            let open = self.bodies.get_mut(&key)?;
            let Progress::Waiting(_) = open.progress else { return None };
            open.attempts = open.attempts.saturating_add(1);
            open.progress = Progress::Waiting(now + pause(open.attempts).max(RECHECK));
            Archive::new(reads).kept_body(&key.id)
        };
        self.due.drain(..).filter_map(take).collect()
    }

    /// Reads the open bodies of a store. `round` is that of its last commit.
    pub(crate) fn restore(now: Time, round: Round, tables: &mut Tables<'_>) -> Self {
        let reads = tables.store;
        let archive = Archive::new(tables.store);
        let open_from = tables.read_state(StateKey::OpenFrom).unwrap_or_else(|| {
            let last = reads.newest(1).pop().map_or(0, |entry| entry.position.0);
            let from = Position(last.saturating_sub(LOOK_BACK));
            tables.write_state(StateKey::OpenFrom, &from);
            from
        });
        let waiting = OpenBody::new(None, Progress::Waiting(now));
        let mut found: BTreeMap<_, _> = copies(reads).map(|id| (id, waiting)).collect();
        for LogEntry { position, id, attachment, body, is_own, .. } in log(open_from, reads) {
            if is_own {
                found.entry(body).or_insert(OpenBody { logged: Some((position, now)), ..waiting });
            }
            let Some(open) = found.get_mut(&body) else { continue };
            match archive.verdict(&id) {
                None => open.progress = Progress::Attached(id, attachment.anchor.round.min(round)),
                // A copy leaves with the outcome, so this one is of a later acknowledgement.
                Some(verdict) if verdict.outcome.is_void() || open.logged.is_none() => {}
                Some(_) => drop(found.remove(&body)),
            }
        }
        let keyed = |(id, open)| Some((BodyKey::new(&archive.kept_body(&id)?.body, id), open));
        let mut restored = Self { open_from, ..Self::default() };
        // Sorted, so that a registration precedes the bodies behind it.
        for (key, open) in BTreeMap::from_iter(found.into_iter().filter_map(keyed)) {
            let until = tables.read_state(StateKey::OpenUntil(key.id));
            restored.insert(key, OpenBody { until, ..open }, tables);
        }
        restored
    }

    /// The position from which the log must stay.
    pub(crate) const fn keep_from(&self) -> Position {
        self.open_from
    }

    /// Lets the next review look for the account of `issuer`.
    fn handle_registration(&mut self, issuer: Address, now: Time) {
        let from = self.bodies.range_mut(BodyKey::first_of(issuer)..);
        for (_, open) in from.take_while(|(key, _)| key.issuer == issuer) {
            if let Progress::NoAccount(_) = open.progress {
                open.progress = Progress::NoAccount(now);
            }
        }
    }

    fn handle_void(&mut self, key: &BodyKey, void: TxId, now: Time) {
        if let Some(open) = self.bodies.get_mut(key)
            && matches!(open.progress, Progress::Attached(id, _) if id == void)
        {
            open.progress = Progress::Waiting(now + pause(open.attempts));
        }
    }

    fn remove(&mut self, key: &BodyKey, cx: &mut Context<'_>) {
        let Some(open) = self.bodies.remove(key) else { return };
        self.unregistered -= usize::from(open.is_unregistered);
        if open.logged.is_none() {
            cx.tables().remove_state(StateKey::OpenBody(key.id));
        }
        if open.until.is_some() {
            cx.tables().remove_state(StateKey::OpenUntil(key.id));
        }
    }

    fn has_registration(&self, issuer: Address) -> bool {
        let mut from = self.bodies.range(BodyKey::first_of(issuer)..);
        from.next().is_some_and(|(key, _)| key.issuer == issuer && key.sequence.registers())
    }

    fn select_due(&mut self, round: Round, time: Time, cx: &mut Context<'_>) {
        let now = cx.now;
        let horizon = cx.shared.horizon();
        let recheck = Span::from_millis(self.unregistered as u64 * RECHECK_PER_BODY_MS);
        let mut settled = Vec::new();
        let mut paused = None;
        let mut last = None::<(Address, Issuer)>;
        let mut issuers = 0;
        self.due.clear();
        for (key, open) in &mut self.bodies {
            let from = match open.progress {
                Progress::Attached(_, anchor) if horizon.is_stale(anchor, round) => now,
                Progress::Attached(..) => continue,
                Progress::Waiting(from) | Progress::NoAccount(from) => from,
            };
            if now < from || paused == Some(key.issuer) {
                paused = Some(key.issuer);
                continue;
            }
            last.take_if(|(address, _)| *address != key.issuer);
            issuers += usize::from(last.is_none());
            if issuers > BODIES_AT_ONCE {
                break;
            }
            let read = || (key.issuer, Issuer::read(&key.issuer, &cx.tables()));
            let (_, issuer) = last.get_or_insert_with(read);
            let action = decide(key, issuer, &cx.tables());
            self.unregistered -= usize::from(open.is_unregistered);
            open.is_unregistered = matches!(action, Action::AwaitAccount);
            self.unregistered += usize::from(open.is_unregistered);
            match action {
                Action::Attach => {
                    open.progress = Progress::Waiting(now);
                    self.due.push(*key);
                }
                Action::AwaitAccount if open.until.is_none_or(|until| time < until) => {
                    open.progress = Progress::NoAccount(now + recheck.max(RECHECK));
                    open.until.get_or_insert_with(|| {
                        let until = time + ACCOUNT_PATIENCE;
                        cx.tables().write_state(StateKey::OpenUntil(key.id), &until);
                        until
                    });
                }
                Action::AwaitAccount | Action::Remove => settled.push(*key),
            }
            if self.due.len().max(settled.len()) == BODIES_AT_ONCE {
                break;
            }
        }
        settled.iter().for_each(|key| self.remove(key, cx));
    }

    /// Copies old bodies, and raises [`StateKey::OpenFrom`] at most to `next`.
    fn copy_old(&mut self, next: Position, cx: &mut Context<'_>) {
        let mut open_from = next;
        let mut room = COPIES_AT_ONCE;
        for (key, open) in &mut self.bodies {
            let Some((position, since)) = open.logged else { continue };
            if room > 0
                && since + COPY_AFTER <= cx.now
                && let Some(sealed) = cx.reads.sealed_body(&key.id)
            {
                cx.out.writes.records.set_state(StateKey::OpenBody(key.id), Some(sealed));
                open.logged = None;
                room -= 1;
            } else {
                open_from = open_from.min(position);
            }
        }
        if open_from != self.open_from {
            self.open_from = open_from;
            cx.tables().write_state(StateKey::OpenFrom, &open_from);
        }
    }
}

/// The pause before the next attachment. It doubles from 100 ms, after which an empty compute
/// budget admits most bodies, to 6.4 s.
fn pause(attempts: u32) -> Span {
    Span::from_millis(100 << attempts.min(6))
}

/// The next step for a body without a live attachment.
enum Action {
    Attach,
    AwaitAccount,
    Remove,
}

/// The state of an issuer on the ledger.
enum Issuer {
    Registered(Account),
    /// The issuer will use its sequences again, so `no_account` is the last outcome of its bodies.
    Refused,
    Unknown,
}

impl Issuer {
    fn read(address: &Address, tables: &Tables<'_>) -> Self {
        match account(address, tables) {
            Some(account) => Self::Registered(account),
            None if Archive::new(tables.store).is_registration_refused(address) => Self::Refused,
            None => Self::Unknown,
        }
    }
}

impl Archive<'_> {
    /// A body of the log, or an acknowledged body that is kept until it has a settled outcome.
    pub fn kept_body(&self, id: &BodyId) -> Option<SealedBody> {
        let copy = || self.reads().record(Table::State, &StateKey::OpenBody(*id).to_bytes());
        SealedBody::from_bytes(&self.reads().sealed_body(id).or_else(copy)?).ok()
    }
}

/// Whether a body needs an account that does not exist.
fn lacks_account(key: &BodyKey, tables: &Tables<'_>) -> bool {
    !key.sequence.registers() && account(&key.issuer, tables).is_none()
}

fn decide(key: &BodyKey, state: &Issuer, tables: &Tables<'_>) -> Action {
    let BodyKey { issuer, sequence, id, .. } = key;
    match state {
        Issuer::Refused | Issuer::Unknown if sequence.registers() => Action::Attach,
        Issuer::Refused => Action::Remove,
        Issuer::Unknown => Action::AwaitAccount,
        Issuer::Registered(account) if account.is_fresh(*sequence) => Action::Attach,
        // The commit that used the sequence can be pruned, or skipped by a snapshot. Only a body
        // that is known to have lost is attached again, for the outcome `seq_used`.
        Issuer::Registered(_) => {
            let winner: Option<TxId> =
                tables.read(Table::Consumed, &consumed_key(issuer, *sequence));
            let has_lost = match winner {
                Some(tx) => tables.store.entry(&tx).is_none_or(|entry| entry.body != *id),
                None => Archive::new(tables.store).lowest().0 == 1,
            };
            if has_lost { Action::Attach } else { Action::Remove }
        }
    }
}

/// Ids of the bodies with a copy.
fn copies(reads: &dyn Reads) -> impl Iterator<Item = BodyId> {
    scan(Table::State, StateKey::OpenBody(BodyId::ZERO).to_bytes(), reads).map_while(|(key, _)| {
        let id = BodyId(*key.last_chunk()?);
        (StateKey::OpenBody(id).to_bytes() == key).then_some(id)
    })
}

fn log(from: Position, reads: &dyn Reads) -> impl Iterator<Item = LogEntry> {
    let first = Some(reads.log(from, PAGE));
    core::iter::successors(first, |page| {
        Some(reads.log(page.last()?.position.checked_add(1)?, PAGE))
    })
    .flatten()
}
