//! Gaps: finds the times and the likely cause of chunks that a purchase has not delivered.
//!
//! The answers of the seller are its claims. They only word a report, and decide no payment.

use core::ops::Range;

use weft_core::time::Time;

use super::{
    End,
    facts::{ALL_TIMES, Decision, Facts},
};

/// Missing chunks, in the terms of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub chunks: Range<u64>,
    /// Time of their first reading, or of the last reading before them.
    pub since: Option<Time>,
    /// Time of their last reading, or of the first reading after them.
    pub until: Option<Time>,
    /// `None` for chunks that are for sale. Only the purchase knows why it has passed them.
    pub cause: Option<GapCause>,
}

/// The likely reason for a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GapCause {
    #[error("their owner has erased them")]
    Erased,
    #[error("the seller no longer keeps them")]
    Deleted,
    #[error("the seller has probably lost them in a restore, unless there were none")]
    Lost,
    /// Not a loss: the subscription does not want them.
    #[error("they were measured before the start of the subscription")]
    BeforeStart,
}

impl Gap {
    /// The cause for chunks that the seller has, and that a session has passed.
    pub const UNDELIVERED: &str = "no key, proof or valid signature arrived, or another copy of \
                                   this directory has bought them";

    /// A gap about which the seller has said nothing.
    pub const fn unplaced(chunks: Range<u64>) -> Self {
        Self { chunks, since: None, until: None, cause: None }
    }
}

/// Divides `chunks` into those that the seller has, and those that it lacks before and after them.
/// `since` is the start of a subscription.
pub(super) fn locate(facts: &Facts, chunks: &Range<u64>, since: Option<Time>) -> Decision<End> {
    let stocked = facts.run(ALL_TIMES, chunks.clone())?;
    if stocked.chunks.is_empty() {
        return Ok(End::Located(vec![locate_absent(facts, chunks.clone())?]));
    }
    let is_early = since.is_some_and(|since| stocked.last < since);
    let mut gaps = vec![Gap {
        chunks: stocked.chunks.clone(),
        since: Some(stocked.first),
        until: Some(stocked.last),
        cause: is_early.then_some(GapCause::BeforeStart),
    }];
    for absent in [chunks.start..stocked.chunks.start, stocked.chunks.end..chunks.end] {
        if !absent.is_empty() {
            gaps.push(locate_absent(facts, absent)?);
        }
    }
    gaps.sort_by_key(|gap| gap.chunks.start);
    Ok(End::Located(gaps))
}

/// A seller quotes no times of chunks that it lacks, so their neighbours place them.
fn locate_absent(facts: &Facts, chunks: Range<u64>) -> Decision<Gap> {
    let quote = |chunk: u64| facts.run(ALL_TIMES, chunk..chunk.saturating_add(1));
    let before = facts.run(ALL_TIMES, 0..chunks.start)?.chunks.clone().next_back();
    let after = facts.run(ALL_TIMES, chunks.end..u64::MAX)?.chunks.clone().next();
    let mut since = before.map(quote).transpose()?.map(|quote| quote.last);
    let mut until = after.map(quote).transpose()?.map(|quote| quote.first);
    // A backlog can come newest first.
    if until.is_some() && until < since {
        core::mem::swap(&mut since, &mut until);
    }
    // An erasure leaves the record of a chunk, whereas the retention deletes it.
    let cause = if facts.is_recorded(chunks.start)? {
        GapCause::Erased
    } else if before.is_none() {
        GapCause::Deleted
    } else {
        GapCause::Lost
    };
    Ok(Gap { chunks, since, until, cause: Some(cause) })
}
