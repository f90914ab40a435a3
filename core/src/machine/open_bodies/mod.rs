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

mod retry;
mod stored;

use alloc::{collections::BTreeMap, vec::Vec};

use super::{
    execution::{OrderedTx, Verdict, account},
    interface::{Context, StateKey, SubmitRefusal, Table, Tables},
};
use crate::{
    address::Address,
    admit::Verified,
    commit::Leaf,
    digest::{BodyId, TxId},
    time::{Span, Time},
    tx::Body,
    units::{Position, Round, Sequence},
};

/// Limit of open bodies, which take about 300 bytes of memory each.
const OPEN_MAX: usize = 1 << 18;
/// Limit of open bodies that wait for a registration at another node.
const UNREGISTERED_MAX: usize = 4_096;

/// The open bodies of one node.
#[derive(Debug, Default)]
pub(crate) struct OpenBodies {
    bodies: BTreeMap<BodyKey, OpenBody>,
    /// The value of [`StateKey::OpenFrom`].
    open_from: Position,
    /// Bodies that the last review found due.
    due: Vec<BodyKey>,
    /// Bodies that the last review found without an account and without an open registration.
    unregistered: usize,
    next_review: Time,
}

/// Sorts the bodies of an issuer by sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BodyKey {
    issuer: Address,
    sequence: Sequence,
    id: BodyId,
}

#[derive(Clone, Copy, Debug)]
struct OpenBody {
    /// Position and time of the first own attachment. `None` once the body has a copy.
    logged: Option<(Position, Time)>,
    progress: Progress,
    /// Number of times that the host got the body.
    attempts: u32,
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
    const fn new(body: &Body, id: BodyId) -> Self {
        Self { issuer: body.issuer, sequence: body.sequence, id }
    }
}

impl OpenBodies {
    pub(crate) fn len(&self) -> usize {
        self.bodies.len()
    }

    /// Refuses a further body at a limit. No limit removes an acknowledged body.
    pub(crate) fn check_room(
        &self,
        tx: &Verified,
        tables: &Tables<'_>,
    ) -> Result<(), SubmitRefusal> {
        let key = BodyKey::new(&tx.transaction().body, tx.body_id());
        let is_unregistered = || {
            !key.sequence.registers()
                && !self.has_registration(key.issuer)
                && account(&key.issuer, tables).is_none()
        };
        let is_full =
            self.len() >= OPEN_MAX || (self.unregistered >= UNREGISTERED_MAX && is_unregistered());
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
        self.bodies.entry(key).and_modify(|open| open.progress = progress).or_insert_with(|| {
            if own.is_none() {
                cx.out.writes.records.set_state(StateKey::OpenBody(key.id), Some(tx.sealed_body()));
            }
            OpenBody { logged: own.map(|position| (position, cx.now)), progress, attempts: 0 }
        });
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
        for (tx, leaf) in transactions.iter().zip(leaves) {
            let key = BodyKey::new(tx.body(), leaf.body);
            if leaf.outcome.is_void() {
                self.handle_void(&key, leaf.tx, cx.now);
            } else {
                self.remove(&key, cx);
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
        if self.bodies.remove(key).is_some_and(|open| open.logged.is_none()) {
            cx.tables().remove_state(StateKey::OpenBody(key.id));
        }
    }

    fn has_registration(&self, issuer: Address) -> bool {
        let mut from =
            self.bodies.range(BodyKey { issuer, sequence: Sequence::ZERO, id: BodyId::ZERO }..);
        from.next().is_some_and(|(key, _)| key.issuer == issuer && key.sequence.registers())
    }
}
