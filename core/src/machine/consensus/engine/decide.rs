//! Commit rule: decides which leaders are committed.
//!
//! The rule is that of Mysticeti (arXiv 2310.14821, section 3.2) with waves of three rounds and one
//! leader per round.
//!
//! ```text
//! round r: proposal of the leader    r+1: votes    r+2: certificates    r+3..: anchors
//! ```
//!
//! A slot is decided directly by a quorum of certificates or of missing votes. Otherwise the first
//! slot from r+3 on that is not skipped decides it. An anchor in r+2 would cause forks: the anchor
//! itself may be a certificate that other nodes do not know (docs/spec/consensus.md).
//!
//! Invariant: with at most f faults all nodes decide every slot alike, independent of the
//! checkpoints they have. A decision is final unless the schedule changes below it.
//!
//! Left out on purpose: the order of committed checkpoints (`order`).

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};

use super::{
    dag::{Dag, Node},
    schedule::Schedule,
};
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    committee::Author,
    digest::CheckpointId,
    units::Round,
};

/// Limit of undecided slots that one call examines, the highest first. A later slot often decides
/// those below it. The next call examines the rest.
const BACKLOG: usize = 512;

/// Minimum distance in rounds between a slot and its anchor.
const ANCHOR_DISTANCE: u64 = 3;

/// Decision on a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Commit(Arc<VerifiedCheckpoint>),
    Skip,
}

/// Violation of consensus safety: two proposals of one slot have certificates, which takes more
/// than f faults. Nothing is decided or signed after it, and all data is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "consensus safety violation: two proposals of validator {} in round {round} are certified, so \
     more than a third of the validators are faulty",
    .leader.0
)]
pub(crate) struct Alarm {
    /// The round of the slot.
    pub(crate) round: Round,
    /// The leader of the slot.
    pub(crate) leader: Author,
    /// The two certified proposals.
    pub(crate) certified: [CheckpointId; 2],
}

/// Returns decisions in the order of rounds, one at a time.
#[derive(Debug)]
pub(super) struct Decider {
    decided: Round,
    /// Decisions above `decided`, final until the schedule changes.
    known: BTreeMap<Round, Decision>,
    has_news: bool,
    alarm: Option<Alarm>,
    anchor: u64,
}

impl Decider {
    pub(super) const fn new(decided: Round) -> Self {
        let known = BTreeMap::new();
        Self { decided, known, has_news: true, alarm: None, anchor: ANCHOR_DISTANCE }
    }

    #[cfg(test)]
    pub(super) const fn set_anchor(&mut self, anchor: u64) {
        self.anchor = anchor;
    }

    /// Highest round whose decision was taken.
    pub(super) const fn decided(&self) -> Round {
        self.decided
    }

    pub(super) const fn alarm(&self) -> Option<Alarm> {
        self.alarm
    }

    /// Notes that a checkpoint was accepted.
    pub(super) const fn touch(&mut self) {
        self.has_news = true;
    }

    /// Drops the decisions above [`Self::decided`]: the schedule changed, and other leaders count
    /// now.
    pub(super) fn restart(&mut self) {
        self.known.clear();
        self.has_news = true;
    }

    /// The decision on the slot above [`Self::decided`], the same until [`Self::take`] is called.
    pub(super) fn next(
        &mut self,
        dag: &Dag,
        schedule: &Schedule,
    ) -> Result<Option<(Round, Decision)>, Alarm> {
        if let Some(alarm) = self.alarm {
            return Err(alarm);
        }
        let next = Round(self.decided.0 + 1);
        if !self.known.contains_key(&next) && self.has_news {
            self.has_news = false;
            self.try_decide(dag, schedule).inspect_err(|alarm| self.alarm = Some(*alarm))?;
        }
        Ok(self.known.get(&next).map(|decision| (next, decision.clone())))
    }

    /// Advances to the next slot.
    pub(super) fn take(&mut self) {
        self.decided = Round(self.decided.0 + 1);
        self.known.remove(&self.decided);
    }

    fn try_decide(&mut self, dag: &Dag, schedule: &Schedule) -> Result<(), Alarm> {
        let rounds = (self.decided.0 + 1..dag.highest().0).rev().map(Round);
        let open = |round: &Round| !self.known.contains_key(round);
        let open: Vec<Round> = rounds.filter(open).take(BACKLOG).collect();
        for round in open {
            let Some(leader) = schedule.leader(round) else { continue };
            let decision = match direct(dag, round, leader)? {
                Some(decision) => Some(decision),
                None => self.indirect(dag, round, leader),
            };
            if let Some(decision) = decision {
                self.known.insert(round, decision);
            }
        }
        Ok(())
    }

    fn indirect(&self, dag: &Dag, round: Round, leader: Author) -> Option<Decision> {
        let mut above = self.known.range(Round(round.0 + self.anchor)..);
        let mut expected = round.0 + self.anchor;
        let anchor = loop {
            let (found, decision) = above.next()?;
            if found.0 != expected {
                // This slot is undecided, so no slot above it can be the anchor.
                return None;
            }
            match decision {
                Decision::Skip => expected += 1,
                Decision::Commit(anchor) => break anchor,
            }
        };
        let certified = certified_ancestor(dag, anchor.reference(), Round(round.0 + 2));
        Some(certified.map_or(Decision::Skip, |id| commit(dag, round, leader, id)))
    }
}

fn direct(dag: &Dag, round: Round, leader: Author) -> Result<Option<Decision>, Alarm> {
    let above = Round(round.0 + 2);
    let certified: BTreeSet<CheckpointId> = dag.round(above).filter_map(|node| node.cert).collect();
    let mut certified = certified.into_iter();
    let first = certified.next();
    let second = certified.next();
    if let (Some(first), Some(second)) = (first, second) {
        return Err(Alarm { round, leader, certified: [first, second] });
    }
    if is_skippable(dag, round, leader, |_| true) {
        return Ok(Some(Decision::Skip));
    }
    let quorum = dag.committee().quorum();
    let has_quorum =
        |id: &CheckpointId| dag.weight_where(above, |node| node.cert == Some(*id)) >= quorum;
    Ok(first.filter(has_quorum).map(|id| commit(dag, round, leader, id)))
}

fn commit(dag: &Dag, round: Round, author: Author, id: CheckpointId) -> Decision {
    let proposal = dag.present(&CheckpointRef { round, author, id });
    Decision::Commit(proposal.checkpoint.clone())
}

/// Whether no proposal of the slot can ever get a quorum of votes: for each proposal, a quorum of
/// the counted checkpoints did not vote for it. If no proposal is here, a quorum without a vote is
/// enough: a vote arrives after the proposal that it names.
pub(super) fn is_skippable(
    dag: &Dag,
    round: Round,
    leader: Author,
    counts: impl Fn(&Node) -> bool,
) -> bool {
    let above = Round(round.0 + 1);
    let quorum = dag.committee().quorum();
    let against = |id: CheckpointId| {
        dag.weight_where(above, |node| counts(node) && node.vote != Some(id)) >= quorum
    };
    dag.weight_where(above, &counts) >= quorum
        && dag.slot(round, leader).all(|proposal| against(proposal.checkpoint.id()))
}

/// Certificate of a checkpoint of `round` among the ancestors of `from`.
fn certified_ancestor(dag: &Dag, from: CheckpointRef, round: Round) -> Option<CheckpointId> {
    let mut seen = BTreeSet::from([from]);
    // The highest reference first, so that all its descendants are visited before it.
    while let Some(reference) = seen.pop_last() {
        let node = dag.present(&reference);
        if reference.round > round {
            let refs = node.checkpoint.checkpoint().refs.iter();
            seen.extend(refs.filter(|to| to.round >= round));
        } else if node.cert.is_some() {
            return node.cert;
        }
    }
    None
}
