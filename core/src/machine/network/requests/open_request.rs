//! Open request: its peer, its items, and the progress of its answers.
//!
//! A rewind moves a request for ancestors back in the peer's log, if its answers began too late.
//!
//! A peer that answers in log order can only guess where the requester's gaps begin. After an
//! overload, they lie far below the newest transaction that both have. Then each transaction of the
//! answer waits for a parent, and a repeated request would get the same answer.

use alloc::vec::Vec;

use super::Item;
use crate::digest::{NodeId, TxId};
use crate::time::Time;
use crate::units::Position;

/// Consecutive answers that may bring nothing new. Answers in log order start a little too early.
pub(super) const USELESS_ANSWERS_MAX: u32 = 64;

/// Number of new transactions beyond which a history counts as long.
const BULK: u64 = 64;

/// Rewinds of one request. Together they go back by about 400 answers.
const REWINDS_MAX: u32 = 16;

/// Longest rewind, in answers. As many answers may bring nothing new, and so may one per rewind.
const ANSWERS_MAX: u32 = USELESS_ANSWERS_MAX / 2;

/// An answer began too late if more than one in this many transactions waits. The requester has
/// some of the others, and answers to other requests add a few.
const BLOCKED_PART: u64 = 4;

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

/// The transactions of the current answer, and the rewinds before it.
#[derive(Debug)]
pub(super) struct Rewind {
    blocked: u64,
    has_ready: bool,
    count: u32,
}

impl Rewind {
    const NONE: Self = Self { blocked: 0, has_ready: false, count: 0 };

    /// Records a transaction of the answer that was not attached.
    pub(super) fn record(&mut self, lacks_parent: bool) {
        self.blocked += u64::from(lacks_parent);
        self.has_ready |= !lacks_parent;
    }

    /// Ends the answer that reached from `from` to `next`. Returns an earlier position to continue
    /// at, if one is needed.
    fn end_answer(&mut self, from: Position, next: Position) -> Option<Position> {
        let length = next.0.saturating_sub(from.0);
        let is_late = !self.has_ready && self.blocked > length / BLOCKED_PART;
        *self = Self { count: self.count, ..Self::NONE };
        // Position 0 leaves the choice to the peer.
        if !is_late || from.0 <= 1 || self.count == REWINDS_MAX {
            return None;
        }
        self.count += 1;
        let answers = ANSWERS_MAX.min(1 << self.count);
        Some(Position(from.0.saturating_sub(length * u64::from(answers)).max(1)))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::{super::OpenRequest, *};
    use crate::{digest::NodeId, time::Time};

    const END: u64 = 10_000;
    const LENGTH: u64 = 20;

    /// Fetches a chain of which the node has `attached` transactions, from a peer that guesses
    /// 9,000. Returns the attached transactions and the number of answers.
    fn fetch(mut attached: u64) -> (u64, u64) {
        let mut request = OpenRequest::new(NodeId::ZERO, Vec::new(), false, Time::ZERO);
        let mut answers = 0;
        loop {
            answers += 1;
            let from = if request.from == Position::ZERO { 9_000 } else { request.from.0 };
            let next = END.min(from + LENGTH);
            for position in from.max(attached)..next {
                request.rewind.record(position > attached);
                request.new_count += u64::from(position == attached);
                attached += u64::from(position == attached);
            }
            if next == END || request.useless_answers() > USELESS_ANSWERS_MAX {
                return (attached, answers);
            }
            request = request.after(Position(next), Vec::new(), Time::ZERO);
        }
    }

    #[test]
    fn one_request_closes_a_gap_far_below_the_guess_of_the_peer() {
        for attached in (1_000..9_000).step_by(37) {
            let (reached, answers) = fetch(attached);
            assert_eq!(reached, END, "from {attached}");
            assert!(answers <= (END - attached) / LENGTH + 50, "{answers} from {attached}");
        }
    }

    #[test]
    fn a_right_guess_costs_nothing_and_a_hopeless_request_ends() {
        assert_eq!(fetch(9_100), (END, 50));
        let (reached, answers) = fetch(0);
        assert!(reached == 0 && answers < 100, "{reached} after {answers} answers");
    }
}
