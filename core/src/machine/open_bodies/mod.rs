//! Open bodies: acknowledged bodies without a settled outcome, which this node attaches again.
//!
//! ```text
//! acknowledged -> Attached -- settled outcome --> removed
//!                  ^   | void outcome, or stale anchor
//!                  |   v
//!                 Waiting    the host does the proof of work, and submits the body again
//! ```
//!
//! Invariant: each open body is on disk from its acknowledgement on (`stored`). The bodies of one
//! issuer are attached again in the order of their sequences.
//!
//! Anybody can send bodies for an account that nobody registers. Those bodies have their own limit,
//! take no room from others, and end after an hour.

mod retry;
mod stored;

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use super::{
    execution::{OrderedTx, Verdict, account},
    interface::{Context, StateKey, SubmitRefusal, Table, Tables},
};
use crate::{
    address::Address,
    admit::Verified,
    commit::Leaf,
    digest::{BodyId, KeyId, TxId},
    time::{Span, Time},
    tx::Body,
    units::{Position, Round, Sequence},
};

/// Limit of open bodies besides the unregistered ones. Each takes about 300 bytes of memory.
const OPEN_MAX: usize = 1 << 18;
/// Limit of open bodies that wait for a registration at another node. At twice that number, bodies
/// behind an open registration are refused too, because a registration can fail on purpose.
const UNREGISTERED_MAX: usize = 4_096;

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
            open.progress = Progress::Waiting(now + retry::pause(open.attempts));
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
}

/// Whether a body needs an account that does not exist.
fn lacks_account(key: &BodyKey, tables: &Tables<'_>) -> bool {
    !key.sequence.registers() && account(&key.issuer, tables).is_none()
}
