//! Checkpoint DAG: accepted checkpoints above the gc round, with their votes and certificates.
//!
//! `vote` and `cert` (Mysticeti, arXiv 2310.14821, section 3; docs/spec/consensus.md) depend
//! on direct references alone, and a checkpoint has one reference per author. So both are unique,
//! and computed once, on acceptance.
//!
//! Invariant: every reference of a checkpoint in the DAG is also in the DAG, or at or below the gc
//! round. A slot (round, author) may hold several versions, and its author counts once.
//!
//! Left out on purpose: acceptance of further versions of a slot (`accept`), and checkpoints with
//! missing references (`pending`).

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

use super::schedule::Schedule;
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    committee::{Author, Committee},
    digest::CheckpointId,
    time::Time,
    units::Round,
};

/// An accepted checkpoint.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) checkpoint: Arc<VerifiedCheckpoint>,
    /// Vote: the reference to the slot of the leader in the round before.
    pub(super) vote: Option<CheckpointId>,
    /// Certificate: the proposal for which a quorum of the references votes, in the slot of the
    /// leader two rounds before.
    pub(super) cert: Option<CheckpointId>,
    /// Whether this version was the first of its slot. This node references only first versions.
    is_first: bool,
    /// Whether the last own checkpoint has this one in its causal history.
    is_own_ancestor: bool,
}

impl Node {
    pub(super) const fn is_first(&self) -> bool {
        self.is_first
    }
}

/// Accepted checkpoints, by round, author and id.
#[derive(Debug)]
pub(super) struct Dag {
    committee: Arc<Committee>,
    own: Option<Author>,
    nodes: BTreeMap<CheckpointRef, Node>,
    weights: BTreeMap<Round, u64>,
    /// The round before the first round of the epoch.
    start: Round,
    quorum_round: Round,
    gc_round: Round,
    own_last: Option<(CheckpointRef, Time)>,
    /// Newest round of each author in the causal history of the last own checkpoint.
    newest_ancestors: BTreeMap<Author, Round>,
}

impl Dag {
    pub(super) const fn new(
        committee: Arc<Committee>,
        own: Option<Author>,
        own_last: Option<(CheckpointRef, Time)>,
        start: Round,
        gc_round: Round,
    ) -> Self {
        Self {
            committee,
            own,
            nodes: BTreeMap::new(),
            weights: BTreeMap::new(),
            start,
            quorum_round: start,
            gc_round,
            own_last,
            newest_ancestors: BTreeMap::new(),
        }
    }

    pub(super) fn committee(&self) -> &Committee {
        &self.committee
    }

    pub(super) const fn start(&self) -> Round {
        self.start
    }

    /// The round of the last own checkpoint, or else the start of the epoch.
    pub(super) fn own_round(&self) -> Round {
        self.own_last.map_or(self.start, |(last, _)| last.round)
    }

    pub(super) const fn own(&self) -> Option<Author> {
        self.own
    }

    pub(super) fn node(&self, reference: &CheckpointRef) -> Option<&Node> {
        self.nodes.get(reference)
    }

    pub(super) fn contains(&self, reference: &CheckpointRef) -> bool {
        self.nodes.contains_key(reference)
    }

    /// An accepted checkpoint.
    ///
    /// # Panics
    /// If `reference` is not in the DAG: continuing would fork from other nodes.
    pub(super) fn present(&self, reference: &CheckpointRef) -> &Node {
        self.nodes.get(reference).expect("references of accepted checkpoints are accepted")
    }

    /// All checkpoints of a round.
    pub(super) fn round(&self, round: Round) -> impl Iterator<Item = &Node> {
        let from = slot_start(round, Author(0));
        let to = slot_end(round, Author(u16::MAX));
        self.nodes.range(from..=to).map(|(_, node)| node)
    }

    /// All versions of a slot.
    pub(super) fn slot(&self, round: Round, author: Author) -> impl Iterator<Item = &Node> {
        let slot = slot_start(round, author)..=slot_end(round, author);
        self.nodes.range(slot).map(|(_, node)| node)
    }

    /// The version of a slot that this node references.
    pub(super) fn first(&self, round: Round, author: Author) -> Option<CheckpointRef> {
        self.slot(round, author).find(|node| node.is_first).map(|node| node.checkpoint.reference())
    }

    /// The weight of the authors of a round.
    pub(super) fn weight(&self, round: Round) -> u64 {
        self.weights.get(&round).copied().unwrap_or(0)
    }

    /// The weight of the authors of a round with a version for which `passes` is true.
    pub(super) fn weight_where(&self, round: Round, passes: impl Fn(&Node) -> bool) -> u64 {
        let mut authors: Vec<Author> =
            self.round(round).filter(|node| passes(node)).map(|n| n.checkpoint.author()).collect();
        authors.dedup();
        self.committee.weigh(authors)
    }

    /// Whether the authors of a round weigh a quorum.
    pub(super) fn has_quorum(&self, round: Round) -> bool {
        self.weight(round) >= self.committee.quorum()
    }

    /// The highest round with a quorum of accepted checkpoints.
    pub(super) const fn quorum_round(&self) -> Round {
        self.quorum_round
    }

    /// The highest round with an accepted checkpoint.
    pub(super) fn highest(&self) -> Round {
        self.nodes.last_key_value().map_or(Round::ZERO, |(reference, _)| reference.round)
    }

    /// Highest round of garbage-collected checkpoints.
    pub(super) const fn gc_round(&self) -> Round {
        self.gc_round
    }

    /// The last own checkpoint and its time.
    pub(super) const fn own_last(&self) -> Option<(CheckpointRef, Time)> {
        self.own_last
    }

    /// Newest round of `author` in the causal history of the last own checkpoint.
    pub(super) fn newest_ancestor(&self, author: Author) -> Round {
        self.newest_ancestors.get(&author).copied().unwrap_or(Round::ZERO)
    }

    /// All checkpoints, lower rounds first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<VerifiedCheckpoint>> {
        self.nodes.values().map(|node| &node.checkpoint)
    }

    /// The checkpoints from `round` on, lower rounds first.
    pub(super) fn iter_from(
        &self,
        round: Round,
    ) -> impl DoubleEndedIterator<Item = &Arc<VerifiedCheckpoint>> {
        self.nodes.range(slot_start(round, Author(0))..).map(|(_, node)| &node.checkpoint)
    }

    /// Adds a checkpoint whose references are all accepted, or at or below the gc round.
    pub(super) fn accept(&mut self, checkpoint: Arc<VerifiedCheckpoint>, schedule: &Schedule) {
        let reference = checkpoint.reference();
        let complete = |to: &CheckpointRef| to.round <= self.gc_round || self.contains(to);
        assert!(checkpoint.checkpoint().refs.iter().all(complete), "references come first");
        let is_first = self.slot(reference.round, reference.author).next().is_none();
        if is_first {
            let weight = self.weights.entry(reference.round).or_default();
            *weight += self.committee.weight(reference.author);
            if *weight >= self.committee.quorum() {
                self.quorum_round = self.quorum_round.max(reference.round);
            }
        }
        let vote = self.vote(&checkpoint, schedule);
        let cert = self.cert(&checkpoint, schedule);
        let time = checkpoint.checkpoint().core.time;
        let node = Node { checkpoint, vote, cert, is_first, is_own_ancestor: false };
        let before = self.nodes.insert(reference, node);
        assert!(before.is_none(), "a checkpoint is accepted once");
        let last = self.own_last.map_or(Round::ZERO, |(last, _)| last.round);
        if self.own == Some(reference.author) && reference.round > last {
            self.own_last = Some((reference, time));
        }
        if self.own_last.is_some_and(|(last, _)| last == reference) {
            self.mark_ancestors(reference);
        }
    }

    fn vote(&self, of: &VerifiedCheckpoint, schedule: &Schedule) -> Option<CheckpointId> {
        let round = Round(of.round().0 - 1);
        let leader = schedule.leader(round)?;
        let mut refs = of.checkpoint().refs.iter();
        refs.find(|to| to.round == round && to.author == leader).map(|to| to.id)
    }

    /// At most one id has a quorum: two quorums share an author, and a checkpoint has one reference
    /// per author.
    fn cert(&self, of: &VerifiedCheckpoint, schedule: &Schedule) -> Option<CheckpointId> {
        let round = Round(of.round().0.checked_sub(2)?);
        schedule.leader(round)?;
        let mut votes: BTreeMap<CheckpointId, u64> = BTreeMap::new();
        for to in of.checkpoint().refs.iter().filter(|to| to.round.0 == round.0 + 1) {
            if let Some(vote) = self.nodes.get(to).and_then(|node| node.vote) {
                *votes.entry(vote).or_default() += self.committee.weight(to.author);
            }
        }
        votes.into_iter().find(|(_, weight)| *weight >= self.committee.quorum()).map(|(id, _)| id)
    }

    /// Marks the causal history of an own checkpoint, except for the part that is marked already.
    fn mark_ancestors(&mut self, own: CheckpointRef) {
        let mut open = Vec::from([own]);
        while let Some(reference) = open.pop() {
            let Some(node) = self.nodes.get_mut(&reference).filter(|node| !node.is_own_ancestor)
            else {
                continue;
            };
            node.is_own_ancestor = true;
            let newest = self.newest_ancestors.entry(reference.author).or_default();
            *newest = reference.round.max(*newest);
            open.extend(&node.checkpoint.checkpoint().refs);
        }
    }

    /// Computes votes and certificates above `boundary` again, after a change of the schedule.
    pub(super) fn recompute_votes(&mut self, boundary: Round, schedule: &Schedule) {
        let from = slot_start(Round(boundary.0 + 1), Author(0));
        let above: Vec<CheckpointRef> = self.nodes.range(from..).map(|(key, _)| *key).collect();
        // Lower rounds first: a certificate reads the votes of the round below.
        for reference in above {
            let checkpoint = self.present(&reference).checkpoint.clone();
            let vote = self.vote(&checkpoint, schedule);
            let cert = self.cert(&checkpoint, schedule);
            if let Some(node) = self.nodes.get_mut(&reference) {
                node.vote = vote;
                node.cert = cert;
            }
        }
    }

    /// Removes the checkpoints at or below `gc_round`.
    pub(super) fn forget(&mut self, gc_round: Round) {
        self.gc_round = gc_round;
        let kept = Round(gc_round.0 + 1);
        self.nodes = self.nodes.split_off(&slot_start(kept, Author(0)));
        self.weights = self.weights.split_off(&kept);
    }
}

/// Lower bound of the versions of a slot.
pub(super) const fn slot_start(round: Round, author: Author) -> CheckpointRef {
    CheckpointRef { round, author, id: CheckpointId::ZERO }
}

/// Upper bound of the versions of a slot.
pub(super) const fn slot_end(round: Round, author: Author) -> CheckpointRef {
    CheckpointRef { round, author, id: CheckpointId([u8::MAX; 32]) }
}
