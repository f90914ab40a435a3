//! Log pruner: selects the oldest transactions that may leave the store.
//!
//! A transaction leaves once its anchor is stale at the floor. A far anchor would stop the log
//! there. No node attaches such a transaction now, but earlier programs have stored some.
//!
//! Invariant: a transaction with a far anchor leaves only if all its descendants can follow at
//! once. Otherwise a leader could later order a descendant, and nodes with and without the ancestor
//! would disagree.

use alloc::vec::Vec;

use crate::{
    digest::TxId,
    machine::interface::{LogEntry, Reads},
    units::{Position, Round},
};

/// Limit of log entries that one step deletes or searches.
const PAGE: usize = 1_024;

/// Rounds that are reserved per page of the log: one step searches the page, and one deletes it.
const ROUNDS_PER_PAGE: u64 = 8;

/// State of the log and of consensus at one commit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogBounds {
    /// The log stays from this position on.
    pub(crate) keep_from: Position,
    /// Position of the next transaction.
    pub(crate) next: Position,
    /// Count of the highest anchor that this node attaches, or that a known checkpoint can cite.
    pub(crate) reach: u64,
    /// Maximum age of an anchor, in rounds.
    pub(crate) anchor_lag: u64,
}

/// Transactions that leave the store.
#[derive(Debug)]
pub(crate) struct PrunedLog {
    /// The new floor of the log.
    pub(crate) below: Position,
    /// The transactions with a far anchor, which are neither ordered nor stale.
    pub(crate) far: Vec<TxId>,
}

/// Progress of the removal of far anchors. A restart repeats the search.
#[derive(Debug, Default)]
pub(super) struct LogPruner {
    search: Option<Search>,
    /// Result of the last search: anchors with a higher count may leave.
    far_above: Option<u64>,
}

/// One pass through the log, which finds the last far transaction with a parent.
#[derive(Debug)]
struct Search {
    far_above: u64,
    from: Position,
    /// Upper bound of the other anchors so far.
    newest: Round,
    /// The value of `newest` at the last far transaction with a parent.
    must_be_stale: Option<Round>,
}

impl LogPruner {
    /// Raises the `floor` of the log by at most one page. `is_old` tests whether an anchor is stale
    /// for all stored commits.
    pub(super) fn advance(
        &mut self,
        floor: Position,
        bounds: LogBounds,
        is_old: impl Fn(Round) -> bool,
        reads: &dyn Reads,
    ) -> Option<PrunedLog> {
        self.far_above.take_if(|count| *count <= bounds.reach);
        let far_above = self.far_above.unwrap_or(u64::MAX);
        let is_far = |entry: &LogEntry| anchor(entry).count() > far_above;
        let may_leave = |entry: &LogEntry| is_old(anchor(entry)) || is_far(entry);
        let first = reads.log(floor, 1).pop()?;
        let search = self.search.take();
        if !may_leave(&first) {
            let search = search.or_else(|| Search::begin(&first, bounds))?;
            self.continue_search(search, &is_old, reads);
            return None;
        }
        let mut page = reads.log(floor, PAGE);
        let stays = |entry: &LogEntry| entry.position >= bounds.keep_from || !may_leave(entry);
        page.truncate(page.iter().position(stays).unwrap_or(PAGE));
        let below = page.last()?.position.checked_add(1)?;
        let far = page.iter().filter(|entry| is_far(entry)).map(|entry| entry.id).collect();
        Some(PrunedLog { below, far })
    }

    fn continue_search(
        &mut self,
        mut search: Search,
        is_old: &dyn Fn(Round) -> bool,
        reads: &dyn Reads,
    ) {
        let page = reads.log(search.from, PAGE);
        page.iter().for_each(|entry| search.add(entry));
        if !search.must_be_stale.is_none_or(is_old) {
            return;
        }
        if page.len() == PAGE {
            self.search = Some(search);
        } else {
            self.far_above = Some(search.far_above);
        }
    }
}

impl Search {
    /// `None` if the rounds could reach the anchor of `first` before its descendants have left.
    fn begin(first: &LogEntry, bounds: LogBounds) -> Option<Self> {
        let pages = bounds.next.0.saturating_sub(first.position.0) / PAGE as u64;
        let far_above = bounds.reach + bounds.anchor_lag + pages * ROUNDS_PER_PAGE;
        let from = first.position;
        let newest = Round::ZERO;
        let search = Self { far_above, from, newest, must_be_stale: None };
        (anchor(first).count() > far_above).then_some(search)
    }

    /// Anchors never fall from parent to child, so each descendant of a far transaction is far.
    fn add(&mut self, entry: &LogEntry) {
        let anchor = anchor(entry);
        let newest = self.newest;
        if anchor.count() <= self.far_above {
            let count = anchor.count().max(newest.count());
            self.newest = Round::new(anchor.epoch().max(newest.epoch()), count);
        } else if entry.attachment.transactions().next().is_some() {
            self.must_be_stale = Some(newest);
        }
        self.from = Position(entry.position.0 + 1);
    }
}

const fn anchor(entry: &LogEntry) -> Round {
    entry.attachment.anchor.round
}
