//! C18 to C20: one chain of handovers, progress in the newest epoch, and proofs across epochs.
//!
//! Other rules cover the rest of an epoch change: one checkpoint per round (C11), no ban of a node
//! in another epoch (C12), acknowledged transactions (C2, C7, C9), and one ledger state (C1, C3).

use weft_core::{
    codec::{Decode as _, Encode as _},
    committee::Committee,
    epoch::{EpochProof, Handover, NetworkConfig},
    machine::{Archive, Epoch, Phase, Signing, Status},
    time::Span,
};

use super::{Rule, Violation, agreement, expect, suite::state};
use crate::world::{Node, World};

/// Time without faults within which every node enters an epoch that one node knows.
const SWITCH_MAX: Span = Span::from_secs(10);

/// Number of transactions whose proofs are checked on a node.
const PROOFS: usize = 3;

impl World {
    /// The longest chain of handovers on an honest node.
    pub fn handovers(&self) -> Vec<Handover> {
        self.nodes().map(stored_handovers).max_by_key(Vec::len).unwrap_or_default()
    }

    /// C19: runs until all running nodes have entered the newest epoch that one of them knows now.
    pub fn run_until_switched(&mut self) -> Result<(), Violation> {
        let newest = self.live().flat_map(stored_handovers).map(|one| one.config.number).max();
        let has_switched = |status: &Status| Some(status.epoch.current.number()) >= newest;
        self.reach("the newest epoch", SWITCH_MAX, |world| {
            world.live().filter_map(Node::status).all(has_switched)
        })
    }

    /// C19: runs until all proposals are decided, and all running nodes work under the last config
    /// whose validators exist.
    pub fn run_until_changed(&mut self, patience: Span) -> Result<(), Violation> {
        self.reach("the last config", patience, |world| {
            let states = || world.live().filter_map(Node::status);
            let newest = states().map(|status| status.epoch.current.number()).max();
            let is_done = |Status { epoch, signing, certified, .. }: &Status| {
                Some(epoch.current.number()) == newest
                    && epoch.phase == Phase::Open
                    && epoch
                        .pending
                        .as_ref()
                        .is_none_or(|one| !world.has_quorum(&one.config.committee))
                    && matches!(signing, Signing::Active | Signing::Follower)
                    && *certified >= epoch.current.first_commit
            };
            world.operators.is_idle() && states().all(is_done)
        })
    }

    /// C19: runs until `is_reached`, and fails if `patience` ends before.
    pub fn reach(
        &mut self,
        goal: &str,
        patience: Span,
        is_reached: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        self.run_until(self.now + patience, &is_reached)?;
        let reached = expect(Rule::C19Switch, is_reached(self), || {
            let states: Vec<String> = self.nodes().map(state).collect();
            format!("{goal} was not reached: {}", states.join("; "))
        });
        reached.map_err(|broken| self.located(&broken))
    }

    /// Whether a quorum of `committee` exists in this world.
    fn has_quorum(&self, committee: &Committee) -> bool {
        let present = self.by_id.keys().filter_map(|node| committee.author_of(node));
        committee.weigh(present) >= committee.quorum()
    }

    /// C18, at any time.
    pub(super) fn check_handovers(&self) -> Result<(), Violation> {
        let chain = self.handovers();
        let commits = agreement::longest(self.nodes());
        for Handover { config, last, .. } in &chain {
            let executed = commits.iter().find(|commit| commit.record.index == last.index);
            expect(Rule::C18Handover, executed.is_none_or(|one| *one.record == *last), || {
                format!("epoch {} follows another commit {}", config.number, last.index)
            })?;
            expect(Rule::C18Handover, self.has_quorum(&config.committee), || {
                format!("epoch {} started without a quorum of its validators", config.number)
            })?;
        }
        for node in self.nodes() {
            same_handovers(node, &chain)?;
            commits_within_epochs(node, &chain)?;
        }
        Ok(())
    }
}

fn stored_handovers(node: &Node) -> Vec<Handover> {
    Archive::new(node.store()).handovers_after(0).collect()
}

/// C18: the handovers of a node are a prefix of `chain`, and their signatures cover the last
/// commit.
fn same_handovers(node: &Node, chain: &[Handover]) -> Result<(), Violation> {
    let mut before = &NetworkConfig::genesis(&node.genesis);
    let network = node.genesis.network();
    for (own, other) in stored_handovers(node).iter().zip(chain) {
        let check = |holds: bool, fault: &str| {
            expect(Rule::C18Handover, holds, || {
                format!("the handover to epoch {} on {} {fault}", own.config.number, node.address())
            })
        };
        let is_signed =
            |one: &Handover| one.verify(&before.committee, network, &node.verifier()).is_ok();
        let mut moved = own.clone();
        moved.last.index.0 += 1;
        check(own.config == other.config && own.last == other.last, "differs from another")?;
        check(own.signers.is_empty() || is_signed(own), "has no valid certificate")?;
        check(!is_signed(&moved), "is valid for another commit")?;
        check(own.config.protocol >= before.protocol, "lowers the protocol version")?;
        check(keeps_places(&before.committee, &own.config.committee), "moves a validator")?;
        before = &other.config;
    }
    Ok(())
}

fn keeps_places(before: &Committee, after: &Committee) -> bool {
    let mut places = before.nodes().iter().zip(after.nodes());
    places.all(|(old, new)| old == new || after.author_of(old).is_none())
}

/// C18: no committee commits or certifies beyond its handover. Certificates survive lost disks
/// here.
fn commits_within_epochs(node: &Node, chain: &[Handover]) -> Result<(), Violation> {
    let records = node.events().commits.iter().map(|commit| &commit.record);
    let committed = records.map(|record| (record.leader.round.epoch(), record.index));
    let certified = node.events().certificates.iter().map(|(epoch, one)| (*epoch, one.vote.index));
    for (epoch, index) in committed.chain(certified) {
        let end = chain.iter().find(|next| next.config.number > epoch);
        expect(Rule::C18Handover, end.is_none_or(|end| index <= end.last.index), || {
            format!("{} has commit {index} after the end of epoch {epoch}", node.address())
        })?;
    }
    Ok(())
}

/// C20: a node proves certified transactions to a verifier with the committee of any epoch since
/// the last recovery file.
pub(super) fn proofs_are_valid(node: &Node) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    let events = node.events();
    let mut certificates = events.certificates.values().rev();
    let Some(newest) = certificates.find(|one| archive.record(one.vote.index).is_some()) else {
        return Ok(());
    };
    let provable = archive.lowest()..=newest.vote.index;
    let commits = events.commits.iter().filter(|commit| provable.contains(&commit.record.index));
    let leaves: Vec<_> = commits.filter_map(|commit| commit.leaves.first()).collect();
    let unsigned = archive.handovers_after(0).filter(|one| one.signers.is_empty()).last();
    let oldest = unsigned.map_or(0, |one| one.config.number);
    let is_linked = |one: &&Epoch| one.number() >= oldest && one.first_commit <= newest.vote.index;
    for trusted in node.epochs.all().filter(is_linked) {
        for leaf in leaves.iter().rev().step_by(leaves.len() / PROOFS + 1) {
            let prove = || -> Result<_, Box<dyn std::error::Error>> {
                let bytes = archive.epoch_proof(&leaf.tx, trusted, &[newest])?.to_bytes();
                let proof = EpochProof::from_bytes(&bytes)?;
                let network = node.genesis.network();
                let (proven, _) = proof.verify(&trusted.config, network, &node.verifier(), None)?;
                Ok((proven.tx, proven.outcome))
            };
            let proven = prove().map_err(|error| error.to_string());
            expect(Rule::C20Proofs, proven == Ok((leaf.tx, leaf.outcome)), || {
                format!(
                    "{} proves {leaf:?} for epoch {}: {proven:?}",
                    node.address(),
                    trusted.number()
                )
            })?;
        }
    }
    Ok(())
}
