//! Open request: its peer, its items, and the progress of its answers.

use alloc::vec::Vec;

use super::{Item, rewind::Rewind};
use crate::{
    digest::{NodeId, TxId},
    time::Time,
    units::Position,
};

/// Consecutive answers that may bring nothing new. Answers in log order start a little too early.
pub(super) const USELESS_ANSWERS_MAX: u32 = 64;

/// Number of new transactions beyond which a history counts as long.
const BULK: u64 = 64;

/// A request without a complete answer.
#[derive(Debug)]
pub(super) struct OpenRequest {
    pub(super) to: NodeId,
    pub(super) items: Vec<Item>,
    /// The ids that this node had at the first request for ancestors. They stay the same for all
    /// continuations. Otherwise an answer in log order to a new node would become one with the
    /// ancestors of a few transactions, and omit the rest.
    pub(super) have: Vec<TxId>,
    /// The position at which an answer with ancestors continues.
    pub(super) from: Position,
    /// Whether the peer had claimed to have one of the items.
    pub(super) claimed: bool,
    /// Whether an answer contained a transaction that is not attached, since the first request.
    pub(super) is_useful: bool,
    /// New transactions in this answer, and in the answers before it.
    pub(super) new_count: u64,
    new_count_before: u64,
    /// Consecutive answers without a new transaction, before this one.
    useless_answers: u32,
    /// The time of the request, or of the last new transaction.
    pub(super) last_progress: Time,
    pub(super) rewind: Rewind,
}

impl OpenRequest {
    pub(super) const fn new(to: NodeId, items: Vec<Item>, claimed: bool, now: Time) -> Self {
        Self {
            to,
            items,
            have: Vec::new(),
            from: Position::ZERO,
            claimed,
            is_useful: false,
            new_count: 0,
            new_count_before: 0,
            useless_answers: 0,
            last_progress: now,
            rewind: Rewind::NONE,
        }
    }

    pub(super) fn is_for_ancestors(&self) -> bool {
        self.items.first().is_some_and(Item::is_ancestors)
    }

    pub(super) fn is_key(&self) -> bool {
        matches!(self.items.first(), Some(Item::Key(_)))
    }

    /// Whether the answers bring a long history to a node that was far behind.
    pub(super) const fn is_bulk(&self) -> bool {
        self.new_count_before + self.new_count > BULK
    }

    /// Consecutive answers without a new transaction, including this one.
    pub(super) const fn useless_answers(&self) -> u32 {
        if self.new_count > 0 { 0 } else { self.useless_answers + 1 }
    }

    /// The request that continues with the remaining items: at `next`, or earlier.
    pub(super) fn after(mut self, next: Position, items: Vec<Item>, now: Time) -> Self {
        let new_count_before = self.new_count_before + self.new_count;
        let earlier = self.rewind.end_answer(self.from, next);
        let useless_answers = self.useless_answers();
        Self {
            items,
            from: earlier.unwrap_or(next),
            new_count: 0,
            new_count_before,
            useless_answers,
            last_progress: now,
            ..self
        }
    }
}

/// The outcome of a request, by which the peer is judged.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RequestOutcome {
    /// Whether the answer contained nothing of use although the peer had claimed to have an item.
    pub(crate) is_empty: bool,
    /// Whether a long history ended, and not just a few transactions.
    pub(crate) is_bulk: bool,
}
