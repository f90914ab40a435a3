//! Tips: the transactions that a new one may approve as parents.
//!
//! A transaction is a tip from its attachment until a short time after its first child, so that the
//! Tangle keeps its width. A tip without a child expires by age, except for the two newest. Only
//! the first known attachment of a body becomes a tip (docs/spec/transactions.md, "Tips").
//!
//! Invariant: a sampled tip has all its ancestors attached. Its anchor is neither above the own
//! round nor so far below it that no child can be attached, so the sample is empty after a long
//! pause.

use alloc::{collections::VecDeque, vec::Vec};

use rand_chacha::{ChaCha8Rng, rand_core::Rng as _};

use crate::{
    digest::TxId,
    machine::interface::{Limits, LogEntry},
    time::{Span, Time},
    units::{Position, Round},
};

/// Interval at which tips expire: each time, all tips are visited.
const EXPIRE_INTERVAL: Span = Span::from_millis(10);

#[derive(Debug)]
struct Tip {
    position: Position,
    id: TxId,
    /// Round of its anchor. The tip is not sampled while this is above the own round.
    round: Round,
    expires: Time,
    approved: bool,
}

/// The tip set.
#[derive(Debug)]
pub(crate) struct Tips {
    /// Ascending by position.
    tips: VecDeque<Tip>,
    linger: Span,
    age_max: Span,
    count_max: usize,
    sample_max: usize,
    /// All indexes into `tips`, in the order of the last sample. Hundreds of samples are drawn per
    /// second, and a sample may start from any order.
    permutation: Vec<usize>,
}

impl Tips {
    pub(crate) const fn new(limits: &Limits) -> Self {
        Self {
            tips: VecDeque::new(),
            linger: limits.tip_linger,
            age_max: limits.tip_age_max,
            count_max: limits.tips_max,
            sample_max: limits.tips_shown,
            permutation: Vec::new(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.tips.len()
    }

    /// Adds an attached transaction. `parents` are the positions of its live parents. Returns the
    /// time at which the next tip may expire.
    pub(crate) fn add(&mut self, now: Time, entry: &LogEntry, parents: &[Position]) -> Time {
        let expires = now + self.linger;
        for parent in parents {
            let at = self.tips.binary_search_by_key(parent, |tip| tip.position).ok();
            let tip = at.and_then(|at| self.tips.get_mut(at));
            if let Some(tip) = tip.filter(|tip| !tip.approved) {
                tip.approved = true;
                tip.expires = expires;
            }
        }
        self.tips.push_back(Tip {
            position: entry.position,
            id: entry.id,
            round: entry.attachment.anchor.round,
            expires: now + self.age_max,
            approved: false,
        });
        if self.tips.len() > self.count_max {
            self.tips.pop_front();
        }
        expires
    }

    /// Removes the tips below `position`, which are deleted from the store.
    pub(crate) fn drop_below(&mut self, position: Position) {
        self.tips.drain(..self.tips.partition_point(|tip| tip.position < position));
    }

    /// Removes expired tips. Returns the time at which the next one may expire.
    pub(crate) fn expire(&mut self, now: Time) -> Option<Time> {
        let newest_two = self.tips.iter().rev().nth(1).map_or(Position::ZERO, |tip| tip.position);
        let expires_by_age_only = |tip: &Tip| !tip.approved && tip.position >= newest_two;
        self.tips.retain(|tip| tip.expires > now || expires_by_age_only(tip));
        let by_time = self.tips.iter().filter(|tip| !expires_by_age_only(tip));
        by_time.map(|tip| tip.expires.max(now + EXPIRE_INTERVAL)).min()
    }

    /// A uniform sample, in random order, of the tips that may be approved with an anchor in
    /// `round`: those with an anchor at most `lag` rounds older.
    pub(crate) fn sample(&mut self, round: Round, lag: u64, random: &mut ChaCha8Rng) -> Vec<TxId> {
        let fits = |tip: &Tip| tip.round.is_within(lag, round);
        let Self { tips, permutation, sample_max, .. } = self;
        if permutation.len() > tips.len() {
            permutation.clear();
        }
        permutation.extend(permutation.len()..tips.len());
        let mut sample = Vec::with_capacity(permutation.len().min(*sample_max));
        for index in 0..permutation.len() {
            if sample.len() == *sample_max {
                break;
            }
            let rest = (permutation.len() - index) as u64;
            // The bias of a 64-bit draw over a few thousand tips is below 2^-50.
            let pick = usize::try_from(random.next_u64() % rest).unwrap_or(0);
            permutation.swap(index, index + pick);
            let tip = permutation.get(index).and_then(|at| tips.get(*at));
            sample.extend(tip.filter(|tip| fits(tip)).map(|tip| tip.id));
        }
        sample
    }
}
