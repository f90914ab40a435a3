//! Fetch: progress of state sync from an offer to its snapshot, and the next requests.
//!
//! Invariant: each ledger part, range of commits and body is in exactly one state: to be requested,
//! in flight, or received.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    vec,
    vec::Vec,
};

use super::{
    CommitProof, PartRequest, SyncServer, Target,
    page::{COMMITS_MAX, Commit, Page},
};
use crate::{
    admit::Verified,
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    digest::TxId,
    epoch::Horizon,
    machine::{
        execution::{KeyRange, Offer},
        interface::{By, Source},
    },
    message::{GetCheckpoints, GetCommits},
    time::Time,
    units::{CommitIndex, Round},
};

/// Limit of leaves in pending commits. Above it, no further commits are requested.
const LEAVES_AHEAD: usize = 4_096;

/// Limit of pages in flight. Their leaves count when they arrive.
const PAGES_OPEN: usize = 2;

/// Limit of bodies per request.
const BODIES_AT_ONCE: usize = 256;

/// A request of state sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SyncRequest {
    Offer,
    /// The commit after the last own one, under an offer whose snapshot this node needs.
    Link(GetCommits, Box<Offer>),
    Part(PartRequest),
    Commits(GetCommits),
    Bodies(Vec<TxId>),
    /// Checkpoints below the offer, with the number of those received before the request.
    Checkpoints {
        had: usize,
    },
}

/// Progress of one state sync.
#[derive(Debug)]
pub(crate) struct Fetch {
    pub(crate) by: By,
    pub(crate) target: Target,
    /// The horizon of the target's epoch.
    horizon: Horizon,
    /// Parts of the ledger that are neither received nor in flight.
    pub(crate) parts: Vec<PartRequest>,
    pub(crate) parts_open: usize,
    /// Ranges of commits that are neither received nor in flight: first and last commit.
    pub(crate) ranges: BTreeMap<CommitIndex, CommitIndex>,
    pub(crate) pages_open: usize,
    /// Commits that wait for bodies, or for earlier commits.
    pub(crate) commits: BTreeMap<CommitIndex, PendingCommit>,
    pub(crate) leaves: usize,
    /// Missing bodies, with the commit that needs each.
    pub(crate) missing_bodies: BTreeMap<TxId, CommitIndex>,
    /// Missing bodies that are not in flight.
    pub(crate) unrequested: VecDeque<TxId>,
    /// Whether the chain continues at the begin of the window.
    pub(crate) has_jumped: bool,
    /// Whether data of the snapshot has been written.
    pub(crate) has_replaced: bool,
    /// Ranges that are empty in the snapshot. They are cleared when its first data is written.
    pub(crate) emptied: Vec<KeyRange>,
    /// Whether the offer is known to continue the own chain.
    pub(crate) is_compared: bool,
    /// Received checkpoints in the causal history of the offer's leaders.
    pub(crate) checkpoints: BTreeMap<CheckpointRef, Arc<VerifiedCheckpoint>>,
    pub(crate) checkpoints_open: bool,
    /// First commit to fetch.
    pub(crate) from: CommitIndex,
    pub(crate) since: Time,
}

/// A commit that waits for bodies, or for earlier commits.
#[derive(Debug)]
pub(crate) struct PendingCommit {
    pub(crate) commit: Commit,
    /// Received bodies with their sources.
    pub(crate) bodies: BTreeMap<TxId, (Arc<Verified>, Source)>,
    pub(crate) missing: usize,
    /// The proof of the page that begins with this commit, if one is kept.
    pub(crate) proof: Option<CommitProof>,
}

impl Fetch {
    pub(crate) fn new(
        by: By,
        target: Target,
        horizon: Horizon,
        at: CommitIndex,
        since: Time,
    ) -> Self {
        let to = target.record.index;
        let snapshot = target.offer.as_ref().filter(|_| by == By::Snapshot);
        let first = snapshot.map_or(CommitIndex(at.0 + 1), |offer| offer.state.window);
        let subtrees = snapshot.into_iter().flat_map(|offer| offer.state.subtrees());
        let parts = subtrees.rev().map(PartRequest::new).collect();
        let starts = (first.0..=to.0).step_by(COMMITS_MAX);
        let ranges = starts
            .map(|from| (CommitIndex(from), CommitIndex(to.0.min(from + COMMITS_MAX as u64 - 1))))
            .collect();
        Self {
            by,
            target,
            horizon,
            parts,
            parts_open: 0,
            ranges,
            pages_open: 0,
            commits: BTreeMap::new(),
            leaves: 0,
            missing_bodies: BTreeMap::new(),
            unrequested: VecDeque::new(),
            has_jumped: by == By::Commits,
            has_replaced: false,
            emptied: Vec::new(),
            is_compared: false,
            checkpoints: BTreeMap::new(),
            checkpoints_open: false,
            from: first,
            since,
        }
    }

    /// The gc round of the target.
    pub(crate) fn gc_round(&self) -> Round {
        self.target.consensus.gc_round(self.horizon)
    }

    /// Keeps checkpoints that were received for an earlier offer. Fetching them may take longer
    /// than the time between two snapshots.
    pub(crate) fn inherit(
        &mut self,
        checkpoints: BTreeMap<CheckpointRef, Arc<VerifiedCheckpoint>>,
    ) {
        let above = self.gc_round();
        self.checkpoints
            .extend(checkpoints.into_iter().filter(|(reference, _)| reference.round > above));
    }

    /// The next request to `server`. Checkpoints are requested last, when everything else is here.
    pub(crate) fn next(&mut self, server: &SyncServer, at: CommitIndex) -> Option<SyncRequest> {
        let target = self.target.record.index;
        if server.snapshot == target
            && let Some(part) = self.parts.pop()
        {
            self.parts_open += 1;
            return Some(SyncRequest::Part(part));
        }
        if self.first_unrequested().is_some_and(|index| index >= server.lowest) {
            let count = self.unrequested.len().min(BODIES_AT_ONCE);
            return Some(SyncRequest::Bodies(self.unrequested.drain(..count).collect()));
        }
        // The lowest range comes first. The next commit to apply is requested even if there is no
        // room, because all others wait for it.
        let lowest = self.ranges.first_key_value().map(|(from, to)| (*from, *to));
        let is_next = |from: CommitIndex| !self.has_jumped || from.0 == at.0 + 1;
        let has_room = self.leaves < LEAVES_AHEAD && self.pages_open < PAGES_OPEN;
        if let Some((from, to)) = lowest.filter(|(from, _)| *from >= server.lowest)
            && (has_room || is_next(from))
        {
            self.ranges.remove(&from);
            self.pages_open += 1;
            return Some(SyncRequest::Commits(GetCommits { from, to, under: target }));
        }
        if self.is_ledger_here(at) && !self.checkpoints_open {
            self.checkpoints_open = true;
            return Some(SyncRequest::Checkpoints { had: self.checkpoints.len() });
        }
        None
    }

    /// The commit of the first body to request. Bodies that arrived without a request are skipped.
    fn first_unrequested(&mut self) -> Option<CommitIndex> {
        while let Some(id) = self.unrequested.front() {
            if let Some(index) = self.missing_bodies.get(id) {
                return Some(*index);
            }
            self.unrequested.pop_front();
        }
        None
    }

    /// Notes that a request is no longer open.
    pub(crate) const fn handle_closed(&mut self, ask: &SyncRequest) {
        match ask {
            SyncRequest::Part(_) => self.parts_open -= 1,
            SyncRequest::Commits(_) => self.pages_open -= 1,
            SyncRequest::Checkpoints { .. } => self.checkpoints_open = false,
            SyncRequest::Offer | SyncRequest::Link(..) | SyncRequest::Bodies(_) => {}
        }
    }

    /// Marks the missing data of a request as to be requested again.
    pub(crate) fn retry(&mut self, ask: SyncRequest) {
        match ask {
            SyncRequest::Offer | SyncRequest::Link(..) | SyncRequest::Checkpoints { .. } => {}
            SyncRequest::Part(part) => self.parts.push(part),
            SyncRequest::Commits(GetCommits { from, to, .. }) => {
                self.ranges.insert(from, to);
            }
            SyncRequest::Bodies(ids) => {
                let missing =
                    ids.into_iter().rev().filter(|id| self.missing_bodies.contains_key(id));
                missing.for_each(|id| self.unrequested.push_front(id));
            }
        }
    }

    /// Whether the page respects the begin of the window: its first commit must fit the offer.
    pub(crate) fn may_begin_with(&self, page: &Page) -> bool {
        let Some(offer) = &self.target.offer else { return true };
        let first = page.commits.first().map(|commit| &commit.record);
        let window = first.filter(|first| first.index == offer.state.window);
        self.by == By::Commits || window.is_none_or(|first| offer.begins_at(first, self.horizon))
    }

    /// Adds a page of commits. `is_here` tells whether a transaction is attached.
    pub(crate) fn add_page(
        &mut self,
        page: Page,
        mut proof: Option<CommitProof>,
        is_here: impl Fn(&TxId) -> bool,
    ) {
        for commit in page.commits {
            let index = commit.record.index;
            let missing = commit.leaves.iter().map(|leaf| leaf.tx).filter(|id| !is_here(id));
            let missing: Vec<TxId> = missing.collect();
            self.leaves += commit.leaves.len();
            self.missing_bodies.extend(missing.iter().map(|id| (*id, index)));
            let waiting = PendingCommit {
                commit,
                bodies: BTreeMap::new(),
                missing: missing.len(),
                proof: proof.take(),
            };
            self.unrequested.extend(missing);
            self.commits.insert(index, waiting);
        }
    }

    /// Removes and returns the commit at `index` if it is the next one and has all bodies.
    pub(crate) fn ready(&mut self, index: CommitIndex) -> Option<PendingCommit> {
        let first = self.commits.first_entry()?;
        if *first.key() != index || first.get().missing > 0 {
            return None;
        }
        let waiting = first.remove();
        self.leaves -= waiting.commit.leaves.len();
        Some(waiting)
    }

    /// Whether all commits up to the offer are applied and all parts of the ledger are here. `at`
    /// is the last applied commit.
    pub(crate) fn is_ledger_here(&self, at: CommitIndex) -> bool {
        self.has_jumped
            && at == self.target.record.index
            && self.parts.is_empty()
            && self.parts_open == 0
    }

    /// Missing checkpoints in the causal history of the offer's leaders.
    pub(crate) fn missing_checkpoints(&self) -> Vec<CheckpointRef> {
        let history = self.walk_history().into_iter();
        history.filter(|reference| !self.checkpoints.contains_key(reference)).collect()
    }

    /// Received checkpoints in the causal history of the offer's leaders.
    pub(crate) fn causal_history(&self) -> Vec<Arc<VerifiedCheckpoint>> {
        self.walk_history()
            .iter()
            .filter_map(|reference| self.checkpoints.get(reference))
            .cloned()
            .collect()
    }

    /// Causal history of the offer's leaders above the gc round, down to missing checkpoints. All
    /// leaders are included, because a leader need not be an ancestor of the next one.
    pub(crate) fn walk_history(&self) -> BTreeSet<CheckpointRef> {
        let consensus = &self.target.consensus;
        let gc_round = self.gc_round();
        let mut open = consensus.leaders.to_vec();
        open.push(self.target.record.leader);
        let mut seen = BTreeSet::new();
        while let Some(reference) = open.pop() {
            if reference.round > gc_round && seen.insert(reference) {
                let found = self.checkpoints.get(&reference);
                open.extend(found.iter().flat_map(|found| &found.checkpoint().refs));
            }
        }
        seen
    }

    /// Requests, per author, the rounds above the highest received one, and all missing ones below.
    pub(crate) fn checkpoints_request(&self, validators: usize) -> GetCheckpoints {
        let gc_round = self.gc_round();
        let mut above = vec![gc_round; validators];
        for reference in self.checkpoints.keys() {
            if let Some(round) = above.get_mut(reference.author.index()) {
                *round = reference.round.max(*round);
            }
        }
        for reference in self.missing_checkpoints() {
            if let Some(round) = above.get_mut(reference.author.index()) {
                *round = (*round).min(Round(reference.round.0 - 1));
            }
        }
        GetCheckpoints { above, to: self.target.record.leader.round }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::execution::snapshot_tests::offer;

    const SERVER: SyncServer =
        SyncServer { snapshot: CommitIndex(4), lowest: CommitIndex(1), paused_until: Time::ZERO };

    /// Pages arrive in parts, and the remaining ranges in any order, while later commits fill all
    /// room. The range that all others wait for is requested first.
    #[test]
    fn next_commit_is_requested_without_room() {
        let (_, offer, _) = offer();
        let mut fetch =
            Fetch::new(By::Commits, offer.into(), Horizon::default(), CommitIndex(0), Time::ZERO);
        let asked = fetch.next(&SERVER, CommitIndex(0));
        let Some(SyncRequest::Commits(request)) = asked else { panic!("{asked:?}") };
        assert_eq!((request.from, request.to), (CommitIndex(1), CommitIndex(4)));
        let rest = |from, to| {
            SyncRequest::Commits(GetCommits {
                from: CommitIndex(from),
                to: CommitIndex(to),
                ..request
            })
        };
        fetch.leaves = LEAVES_AHEAD;
        fetch.retry(rest(2, 2));
        fetch.retry(rest(4, 4));
        assert_eq!(fetch.next(&SERVER, CommitIndex(0)), None, "there is no room");
        assert_eq!(fetch.next(&SERVER, CommitIndex(1)), Some(rest(2, 2)), "the next commit");
        assert_eq!(fetch.next(&SERVER, CommitIndex(1)), None, "the next commit is in flight");
        assert_eq!(fetch.next(&SERVER, CommitIndex(3)), Some(rest(4, 4)));
    }

    #[test]
    fn unanswered_requests_are_repeated() {
        let (_, offer, _) = offer();
        let mut fetch =
            Fetch::new(By::Snapshot, offer.into(), Horizon::default(), CommitIndex(0), Time::ZERO);
        let mut asked = Vec::new();
        while let Some(ask) = fetch.next(&SERVER, CommitIndex(0)) {
            asked.push(ask);
        }
        assert_eq!(asked.len(), 257, "256 parts and one range");
        for ask in asked {
            fetch.handle_closed(&ask);
            fetch.retry(ask.clone());
            assert_eq!(fetch.next(&SERVER, CommitIndex(0)).as_ref(), Some(&ask));
        }
    }
}
