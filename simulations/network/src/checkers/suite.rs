//! Checker suite: runs a world until it is idle or final, and applies the checkers of that state.

use std::collections::BTreeSet;

use weft_core::{
    digest::NodeId,
    machine::{Archive, Signing, Status},
    params::{ANCHOR_LAG, RoundTime},
    time::Span,
};
use weft_storage::Store as _;

use super::{
    Rule, Violation, agreement, bounds, causality, convergence, durability, epochs, floor,
    integrity, ledger, liveness, outcomes, recovery, signing,
};
use crate::world::{Node, Party, Poster, World, byzantine_validator::Behaviour, clients::Client};

/// Time for a commit that is final at one node to be reported by all.
const REPORT_DELAY: Span = Span::from_secs(3);

impl World {
    /// Runs until all live nodes hold the same transactions and no submission is pending.
    ///
    /// # Errors
    /// The state is not reached within `patience`.
    pub fn run_until_settled(&mut self, patience: Span) -> Result<(), Violation> {
        self.run_until(self.now + patience, Self::is_settled)?;
        if self.is_settled() {
            return Ok(());
        }
        let same = convergence::same_transactions(self.live());
        let broken = same
            .err()
            .unwrap_or_else(|| Violation::new(Rule::C7Liveness, "a submission is still pending"));
        Err(self.located(&broken))
    }

    fn is_settled(&self) -> bool {
        let whole = self.live().filter(|node| node.events().is_whole());
        let mut totals = whole.map(|node| node.store().totals());
        let first = totals.next();
        totals.all(|totals| Some(totals) == first) && !self.posters.iter().any(Poster::is_waiting)
    }

    /// Runs until every submitted body is final on all nodes.
    ///
    /// # Errors
    /// The state is not reached within `patience`. Only a redundant attachment gets the further
    /// time in which it becomes stale.
    pub fn run_until_final(&mut self, patience: Span) -> Result<(), Violation> {
        self.run_until(self.now + patience, Self::is_final)?;
        if !self.is_final() && self.awaits_only_redundant_attachments() {
            let rounds = RoundTime::MIN.scale(2 * ANCHOR_LAG);
            let until_stale =
                Span::from_millis(rounds * self.settings.limits.rounds.idle.as_millis());
            self.run_until(self.now + until_stale, Self::is_final)?;
        }
        if self.is_final() {
            return Ok(());
        }
        // A far anchor is never ordered, and names the cause better.
        self.live().try_for_each(floor::has_no_far_anchor).map_err(|it| self.located(&it))?;
        let waiting = self.clients.iter().flat_map(Client::waiting).count();
        let commits = || self.live().map(|node| node.events().commits.len());
        let fewest = commits().min().unwrap_or(0);
        let most = commits().max().unwrap_or(0);
        let states: Vec<String> = self.live().map(state).collect();
        let what = format!(
            "{waiting} bodies have no outcome, and the nodes have {fewest} to {most} commits; \
             the running nodes in order: {}",
            states.join("; ")
        );
        Err(self.located(&Violation::new(Rule::C7Liveness, what)))
    }

    /// Runs until everything is final, waits for the last reports, and applies all checkers.
    pub fn finish_and_check(&mut self, patience: Span) -> Result<(), Violation> {
        self.run_until_final(patience)?;
        self.run(REPORT_DELAY)?;
        self.check_safety()?;
        self.check_final_state()
    }

    fn is_final(&self) -> bool {
        self.live().filter_map(Node::status).all(|status| status.unordered == 0)
            && self.has_all_outcomes()
            && (self.is_settled() || self.differ_by_stale_attachments())
    }

    /// Whether some attachments are unordered, and the body of each has enough ordered ones. A
    /// follower can have such an attachment first. Validators reject it, so it must become stale
    /// (docs/spec/transactions.md, "Further attachments").
    fn awaits_only_redundant_attachments(&self) -> bool {
        let unordered = |node: &Node| node.status().map_or(0, |status| status.unordered);
        let is_follower =
            |node: &Node| node.status().is_some_and(|it| it.signing == Signing::Follower);
        let has_only_redundant = |node: &Node| {
            is_follower(node)
                && unordered(node) == liveness::redundant_attachments(node, self.finals())
        };
        self.has_all_outcomes()
            && self.live().any(|node| unordered(node) > 0)
            && self.live().all(|node| unordered(node) == 0 || has_only_redundant(node))
    }

    fn has_all_outcomes(&self) -> bool {
        // A node that is syncing admits no transactions yet.
        let is_open = |status: &Status| {
            status.waiting_count > 0 || status.queued_count > 0 || status.sync.is_some()
        };
        let last = |node: &Node| node.events().commits.last().map_or(0, |last| last.record.index.0);
        let mut chains = self.live().map(last);
        let longest = chains.clone().max().unwrap_or_default();
        !self.clients.iter().any(Client::is_waiting)
            && !self.posters.iter().any(Poster::is_waiting)
            && chains.all(|length| length + 20 > longest)
            && !self.live().filter_map(Node::status).any(is_open)
            && self.live().all(|node| node.open_bodies() == 0)
    }

    /// Whether nodes without unordered transactions have ordered the same ones, and an attachment
    /// is stale. Peers do not fetch stale attachments (docs/spec/network.md, "State sync").
    fn differ_by_stale_attachments(&self) -> bool {
        let has_stale = |node: &Node| {
            let events = node.events();
            let archive = Archive::new(node.store());
            !events.stale.is_empty()
                || events.acknowledged.iter().any(|id| archive.place(id).is_none())
        };
        let last_filled = |node: &Node| {
            node.events()
                .commits
                .iter()
                .rfind(|one| !one.leaves.is_empty())
                .map(|one| one.record.index)
        };
        self.live().map(last_filled).collect::<BTreeSet<_>>().len() == 1
            && self.live().any(has_stale)
    }

    /// Checks invariants that hold at any time, on all honest nodes.
    pub fn check_safety(&self) -> Result<(), Violation> {
        for node in self.nodes() {
            integrity::store_in_order(node)
                .and_then(|()| durability::acknowledged_kept(node))
                .and_then(|()| bounds::bounds(node))
                .and_then(|()| signing::no_honest_peer_dropped(node, &|id| self.is_honest(id)))
                .map_err(|broken| self.located(&broken))?;
        }
        Ok(())
    }

    /// Checks finality invariants, which hold at any time on all honest nodes if at most f
    /// validators are faulty.
    pub fn check_finality(&self) -> Result<(), Violation> {
        let equivocators = self.equivocators();
        agreement::agreement(self.nodes()).map_err(|broken| self.located(&broken))?;
        for node in self.nodes() {
            agreement::commits_in_order(node)
                .and_then(|()| durability::commits_are_stored(node))
                .and_then(|()| causality::parents_first(node))
                .and_then(|()| outcomes::one_outcome(node))
                .and_then(|()| {
                    outcomes::foreign_bodies_count_for_nobody(node, &self.finals.foreign)
                })
                .and_then(|()| bounds::unordered_is_bounded(node))
                .and_then(|()| signing::signed_once(node))
                .and_then(|()| signing::remembers_signatures(node))
                .and_then(|()| signing::only_equivocators_convicted(node, &equivocators))
                .and_then(|()| ledger::ledger_matches(node, &self.genesis))
                .map_err(|broken| self.located(&broken))?;
        }
        self.check_handovers().map_err(|broken| self.located(&broken))
    }

    /// Checks the invariants of a world in which everything is final.
    pub fn check_final_state(&self) -> Result<(), Violation> {
        self.check_finality()?;
        for node in self.live() {
            liveness::acknowledged_are_ordered(node, self.nodes())
                .and_then(|()| recovery::restart_keeps_the_state(node, self.now))
                .and_then(|()| epochs::proofs_are_valid(node))
                .and_then(|()| floor::floor_advances(node))
                .map_err(|broken| self.located(&broken))?;
        }
        Ok(())
    }

    /// Validators that may sign two checkpoints of a round.
    fn equivocators(&self) -> BTreeSet<NodeId> {
        let equivocators = self.parties.iter().filter_map(|party| match party {
            Party::Node(node)
                if node.forgot || node.behaviour().is_some_and(Behaviour::equivocates) =>
            {
                Some(node.id())
            }
            _ => None,
        });
        equivocators.collect()
    }

    /// Checks the invariants of an idle world.
    pub fn check_convergence(&self) -> Result<(), Violation> {
        self.check_safety()?;
        convergence::same_transactions(self.live()).map_err(|broken| self.located(&broken))
    }

    fn is_honest(&self, id: &NodeId) -> bool {
        let honest = |number: &usize| match self.party(*number) {
            Party::Node(node) => node.behaviour().is_none(),
            Party::Byzantine(_) => false,
        };
        self.numbers_of(id).iter().all(honest)
    }
}

/// Describes why a node is not done.
pub(super) fn state(node: &Node) -> String {
    let commits = node.events().commits.len();
    let Some(status) = node.status() else { return format!("{commits} commits, down") };
    format!(
        "{commits} commits, {} of {} open, {} waiting, {} wanted, round {} of epoch {}, \
         {:?}, {:?}, sync {:?}, {} peers, {} open bodies",
        status.unordered,
        status.next,
        status.waiting_count,
        status.wanted,
        status.round.count(),
        status.round.epoch(),
        status.epoch.phase,
        status.signing,
        status.sync.map(|sync| (sync.to, sync.waits_for)),
        status.peers.len(),
        node.open_bodies(),
    )
}
