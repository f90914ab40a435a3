//! A1 to A3 of docs/spec/agreements.md: equal steps on all nodes, a guaranteed end, and proofs.
//!
//! The reference ledger of C3 checks A2 with [`Deposits`].

mod bonds;
mod deposits;

use std::collections::BTreeSet;

use weft_core::{
    agreement::{Action, Agreement, AgreementProof, Answer, Effect, Status, Step},
    codec::{Decode as _, Encode as _},
    digest::BodyId,
    machine::Archive,
    object::ObjectKey,
    time::Span,
};
use weft_vm::{Entry, Module};

pub(super) use self::deposits::{Deposits, Moves};
use super::{Rule, Violation, durability::is_whole, expect};
use crate::world::{Node, World};

/// Time between two looks at the agreements of a node.
const POLL: Span = Span::from_millis(500);

/// Time within which an idle network certifies a state root.
const PROOF_DELAY_MAX: Span = Span::from_secs(20);

/// Number of single bytes that are altered in one proof.
const ALTERED: usize = 16;

impl World {
    /// A3: runs until each agreement on node `archive` has ended.
    pub(crate) fn run_until_agreements_end(
        &mut self,
        archive: usize,
        patience: Span,
    ) -> Result<(), Violation> {
        let until = self.now + patience;
        let mut open = proposed(self.node(archive));
        loop {
            let ledger = Archive::new(self.node(archive).store());
            open.retain(|id| ledger.agreement(id).is_some_and(|one| !one.has_ended()));
            let Some(id) = open.first() else { return Ok(()) };
            if self.now >= until {
                let what = format!("an agreement does not end: {:?}", ledger.agreement(id));
                return Err(self.located(&Violation::new(Rule::C7Liveness, what)));
            }
            self.run(POLL)?;
        }
    }

    /// Checks all agreements after their end. Node `archive` has the complete history.
    pub(crate) fn check_agreements(&mut self, archive: usize) -> Result<(), Violation> {
        let histories = histories(self.node(archive));
        for (agreement, steps) in &histories {
            steps_repeat(self.node(archive), agreement, steps)
                .and_then(|()| holds_nothing(self.node(archive), agreement, steps))
                .and_then(|()| self.live().try_for_each(|one| same_history(one, agreement, steps)))
                .map_err(|broken| self.located(&broken))?;
        }
        let Some((longest, steps)) = histories.iter().max_by_key(|(_, steps)| steps.len()) else {
            return Ok(());
        };
        let prove = |world: &Self| prove(world.node(archive), longest, steps);
        self.run_until(self.now + PROOF_DELAY_MAX, |world| prove(world).is_some())?;
        let missing = || Violation::new(Rule::C20Proofs, format!("{} has no proof", longest.id));
        let proof = prove(self).ok_or_else(missing);
        proof
            .and_then(|proof| proof_is_valid(self.node(archive), &proof, longest))
            .map_err(|broken| self.located(&broken))
    }
}

/// The stored agreements of a node with the complete history, each with its steps.
pub(crate) fn histories(node: &Node) -> Vec<(Agreement, Vec<Step>)> {
    let archive = Archive::new(node.store());
    let history = |id: BodyId| {
        let steps = archive.steps(&id, 0, usize::MAX).into_iter().map(|(_, step)| step);
        Some((archive.agreement(&id)?, steps.collect()))
    };
    proposed(node).into_iter().filter_map(history).collect()
}

/// The effects that a module or a voter ordered in a step.
pub(crate) fn ordered_effects(action: &Action) -> &[Effect] {
    match action {
        Action::Run {
            answer: Answer::Proceed { effects, .. } | Answer::End { effects, .. },
            ..
        }
        | Action::Vote { effects, .. }
        | Action::ExpiringVote { effects, .. } => effects,
        _ => &[],
    }
}

/// All agreements that were proposed, also those that have left the ledger.
pub(crate) fn proposed(node: &Node) -> BTreeSet<BodyId> {
    let archive = Archive::new(node.store());
    let commits = &node.events().commits;
    commits.iter().flat_map(|one| archive.steps_in(one.record.index)).map(|(id, _)| id).collect()
}

/// A1: a newly loaded module repeats each answer and its fuel, and the steps give the object.
fn steps_repeat(node: &Node, stored: &Agreement, steps: &[Step]) -> Result<(), Violation> {
    let broken = |what: &str| Violation::new(Rule::C1Agreement, format!("{} {what}", stored.id));
    let code = Archive::new(node.store()).module(&stored.spec.module).map(|module| module.code);
    let module = code.and_then(|code| Module::load(&code).ok());
    let module = module.ok_or_else(|| broken("has no module"))?;
    let replayed = steps.first().and_then(Agreement::proposed);
    let mut replayed = replayed.ok_or_else(|| broken("has no proposal"))?;
    for step in steps.iter().skip(1) {
        if let Action::Run { event, fuel, answer } = &step.action {
            let run = module.call(Entry::Step, &replayed.input(step.time, event), *fuel);
            if run.fuel_used != *fuel || run.output != Ok(answer.to_bytes()) {
                return Err(broken(&format!("has {step:?}, but its module gives {run:?}")));
            }
        }
        replayed.apply(step).map_err(|error| broken(&format!("has {step:?}: {error}")))?;
    }
    if replayed == *stored { Ok(()) } else { Err(broken("differs from the result of its steps")) }
}

/// A1: a node has the same object and steps. Only pruning and snapshots leave steps out.
fn same_history(node: &Node, agreement: &Agreement, steps: &[Step]) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    let id = agreement.id;
    let own = archive.steps(&id, 0, usize::MAX);
    let is_equal = |(number, step): &(u64, Step)| {
        usize::try_from(*number).is_ok_and(|number| steps.get(number) == Some(step))
    };
    let is_listed = |account| archive.agreements_of(account, None, usize::MAX).contains(&id);
    let holds = archive.agreement(&id).as_ref() == Some(agreement)
        && own.iter().all(is_equal)
        && (own.len() == steps.len() || !is_whole(node))
        && agreement.spec.accounts().iter().all(is_listed);
    expect(Rule::C1Agreement, holds, || {
        format!("{} has another object, other steps or no index entry of {id}", node.address())
    })
}

/// A3: the agreement ended in time, used no more than its timers, and holds no deposit or device.
fn holds_nothing(node: &Node, agreement: &Agreement, steps: &[Step]) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    let Agreement { id, spec, .. } = agreement;
    let check = |holds: bool, fault: &str| {
        expect(Rule::C3Conservation, holds, || format!("{id} {fault}: {agreement:?}"))
    };
    let mut times = node.events().commits.iter().map(|commit| commit.record.time);
    let end = steps.iter().fold(spec.end, |end, step| match step.action {
        Action::Halt { halt, .. } => end + halt.span(),
        _ => end,
    });
    // The compute budget can delay a timer, and with it the end.
    let latest = times.find(|time| *time > end).map(|first| first + Span::from_secs(5));
    let is_in_time = |at| latest.is_none_or(|latest| at <= latest);
    check(matches!(agreement.status, Status::Ended { at, .. } if is_in_time(at)), "ended late")?;
    let timers = steps.iter().filter(|step| {
        step.body.is_none() && !matches!(step.action, Action::Expire | Action::Halt { .. })
    });
    check(timers.count() <= spec.timers.into(), "had too many timers")?;
    check(agreement.value() == agreement.bond, "holds a deposit")?;
    let mut devices = spec.devices.iter().filter_map(|pledge| archive.device(&pledge.device));
    check(devices.all(|device| device.lock != Some(*id)), "locks a device")
}

/// The proof under the newest certificate, if that covers the newest state root.
fn prove(node: &Node, agreement: &Agreement, steps: &[Step]) -> Option<AgreementProof> {
    let keys = [ObjectKey::agreement(&agreement.id), ObjectKey::module(&agreement.spec.module)];
    let certificate = node.events().certificates.values().next_back()?;
    let state = Archive::new(node.store()).state_proof(&keys.into(), certificate)?;
    Some(AgreementProof { state, steps: steps.to_vec() })
}

/// C20: the proof shows the agreement, and is invalid with one altered byte or without a step.
fn proof_is_valid(node: &Node, proof: &AgreementProof, of: &Agreement) -> Result<(), Violation> {
    let epoch = node.events().certificates.keys().next_back();
    let committee = epoch.and_then(|epoch| node.epochs.committee(*epoch));
    let verify = |bytes: &[u8]| {
        let proof = AgreementProof::from_bytes(bytes).ok()?;
        let proven = proof.verify(committee?, node.genesis.network(), &node.verifier()).ok()?;
        Some(proven.agreement.clone())
    };
    let check = |holds: bool, fault: &str| {
        expect(Rule::C20Proofs, holds, || format!("the proof of {} {fault}", of.id))
    };
    let bytes = proof.to_bytes();
    check(verify(&bytes).as_ref() == Some(of), "is invalid")?;
    let last = proof.steps.last().map_or(0, |step| step.to_bytes().len());
    check(verify(bytes.split_at(bytes.len() - last).0).is_none(), "needs no last step")?;
    let steps_from = proof.state.to_bytes().len();
    for part in [0..steps_from, steps_from..bytes.len()] {
        for at in part.clone().rev().step_by(part.len() / ALTERED + 1) {
            let mut altered = bytes.clone();
            altered.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1);
            check(verify(&altered).is_none(), &format!("is valid with another byte {at}"))?;
        }
    }
    Ok(())
}
