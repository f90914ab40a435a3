//! Reference model of deposits, for C3 and A2: computes payments and owners from the stored steps.
//!
//! The model has its own rules for deposits and votes; it does not use `Agreement::apply`.
//!
//! Left out on purpose: bonds of modules and agreements. They count as a part of the balance.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use weft_core::{
    address::Address,
    agreement::{Action, Answer, Effect, Event, Member, Spec, Step},
    digest::{BodyId, ModuleId},
    machine::Archive,
    outcome::Outcome,
    time::Time,
    tx::{Body, CallInput, Payload},
    units::CommitIndex,
};

use super::ordered_effects;
use crate::checkers::{Rule, Violation, devices::Devices, expect};

/// Changes of balances, in order.
type Moves = Vec<(Address, i64)>;

/// The agreements that have not ended.
#[derive(Default)]
pub(in crate::checkers) struct Deposits {
    open: BTreeMap<BodyId, OpenAgreement>,
    modules: BTreeSet<ModuleId>,
    /// Applied bodies of the current commit that can cause steps, with true if they must.
    causes: BTreeMap<BodyId, bool>,
}

struct OpenAgreement {
    spec: Spec,
    /// Remaining deposit of each party that accepted.
    remaining: BTreeMap<u8, i64>,
    votes: BTreeMap<Member, Vote>,
    start: Option<Time>,
    /// The party that holds each transferred device.
    holders: BTreeMap<u8, u8>,
}

struct Vote {
    effects: Vec<Effect>,
    cast: Time,
    /// `None` under protocol 6.
    expiry: Option<Time>,
}

impl Deposits {
    /// Notes a body of the current commit.
    pub(in crate::checkers) fn note_body(&mut self, body: &Body, outcome: Outcome) {
        if outcome != Outcome::Applied || !body.payload.is_agreement_operation() {
            return;
        }
        match &body.payload {
            Payload::ModulePublication(one) => drop(self.modules.insert(ModuleId::of(&one.code))),
            other => drop(self.causes.insert(body.id(), other.reading().is_none())),
        }
    }

    /// The steps of a commit, each with its agreement.
    pub(in crate::checkers) fn steps_in(
        commit: CommitIndex,
        archive: Archive<'_>,
    ) -> Vec<(BodyId, Step)> {
        let step = |(id, number)| Some((id, archive.steps(&id, number, 1).pop()?.1));
        archive.steps_in(commit).into_iter().filter_map(step).collect()
    }

    /// Whether a body is for an active agreement in which its issuer has a role.
    pub(in crate::checkers) fn has_role(&self, body: &Body, time: Time) -> bool {
        let open = match &body.payload {
            Payload::AgreementCall(call) if call.input != CallInput::Acceptance => {
                self.open.get(&call.agreement)
            }
            Payload::AgreementTopUp(more) => self.open.get(&more.agreement),
            _ => None,
        };
        open.is_some_and(|OpenAgreement { spec, start, .. }| {
            start.is_some() && time <= spec.end && spec.accounts().contains(&body.issuer)
        })
    }

    /// Checks that the noted bodies of a commit caused its steps.
    pub(in crate::checkers) fn check_causes(
        &mut self,
        commit: CommitIndex,
        steps: &[(BodyId, Step)],
    ) -> Result<(), Violation> {
        let causes = mem::take(&mut self.causes);
        let named: BTreeSet<BodyId> = steps.iter().filter_map(|(_, step)| step.body).collect();
        let holds = named.iter().all(|body| causes.contains_key(body))
            && causes.iter().all(|(body, must)| !must || named.contains(body));
        expect(Rule::C3Conservation, holds, || {
            format!("commit {commit} has steps of {named:?}, but applied {causes:?}")
        })
    }

    /// Executes a step of agreement `id`.
    pub(in crate::checkers) fn execute(
        &mut self,
        id: BodyId,
        step: &Step,
        devices: &mut Devices,
    ) -> Result<Moves, Violation> {
        let mut moves = Moves::new();
        let taken = self.take(id, step, devices, &mut moves);
        expect(Rule::C3Conservation, taken.is_some(), || format!("{id} cannot have {step:?}"))?;
        Ok(moves)
    }

    /// The bonds that `account` has paid for modules and agreements.
    pub(in crate::checkers) fn bonds_of(&self, account: &Address, archive: Archive<'_>) -> u64 {
        let modules = self.modules.iter().filter_map(|id| archive.module(id));
        let modules = modules.filter(|one| one.holder == *account).map(|one| one.bond.0);
        let ids = archive.agreements_of(account, None, usize::MAX);
        let agreements = ids.iter().filter_map(|id| archive.agreement(id));
        let own = agreements.filter(|one| one.spec.party(0) == Some(*account));
        modules.chain(own.map(|one| one.bond.0)).sum()
    }

    /// `None` if the step is impossible.
    fn take(
        &mut self,
        id: BodyId,
        step: &Step,
        devices: &mut Devices,
        moves: &mut Moves,
    ) -> Option<()> {
        let action = &step.action;
        if let Action::Propose { spec, .. } = action {
            let (spec, remaining, votes) = (Spec::clone(spec), BTreeMap::new(), BTreeMap::new());
            return self
                .open
                .insert(
                    id,
                    OpenAgreement { spec, remaining, votes, start: None, holders: BTreeMap::new() },
                )
                .is_none()
                .then_some(());
        }
        let open = self.open.get_mut(&id)?;
        if devices.is_corrected && open.is_by_buyer(step, devices) {
            return None;
        }
        if let Action::Run { event: Event::Statement { by, .. }, .. } = action
            && devices.is_corrected
        {
            open.votes.remove(by);
        }
        let ends = match action {
            Action::TopUp { party, amount } => {
                let amount = i64::try_from(amount.0).ok()?;
                *open.remaining.get_mut(party)? += amount;
                moves.push((open.spec.party(*party)?, -amount));
                false
            }
            Action::Accept(index) => return open.accept(*index, moves),
            Action::Vote { member, .. } | Action::ExpiringVote { member, .. }
                if !open.vote(*member, step, devices) =>
            {
                return Some(());
            }
            Action::Run { answer: Answer::End { .. }, .. }
            | Action::Vote { .. }
            | Action::ExpiringVote { .. }
            | Action::Expire => true,
            _ => false,
        };
        if matches!(action, Action::Run { event: Event::Start, .. }) {
            open.votes.clear();
            open.start = Some(step.time);
        }
        let before = (open.remaining.clone(), open.holders.clone());
        for effect in ordered_effects(action) {
            open.book(effect, devices, moves)?;
        }
        if devices.is_corrected && (&before.0, &before.1) != (&open.remaining, &open.holders) {
            open.votes.clear();
        }
        if ends {
            let OpenAgreement { spec, remaining, .. } = self.open.remove(&id)?;
            for (party, amount) in remaining {
                moves.push((spec.party(party)?, amount));
            }
        }
        Some(())
    }
}

impl OpenAgreement {
    fn accept(&mut self, index: u8, moves: &mut Moves) -> Option<()> {
        let party = self.spec.parties.get(usize::from(index))?;
        let deposit = i64::try_from(party.deposit.0).ok()?;
        moves.push((party.address, -deposit));
        self.remaining.insert(index, deposit).is_none().then_some(())
    }

    /// Whether a step comes from a source or an arbiter that was sold during the agreement.
    fn is_by_buyer(&self, step: &Step, devices: &Devices) -> bool {
        let (account, until) = match &step.action {
            Action::Run { event: Event::Readings { source, posted, .. }, .. } => {
                (self.spec.sources.get(usize::from(*source)).map(|one| one.account), *posted)
            }
            Action::Run { event: Event::Statement { by: by @ Member::Arbiter(_), .. }, .. }
            | Action::ExpiringVote { member: by @ Member::Arbiter(_), .. } => {
                (self.spec.account(*by), step.time)
            }
            _ => return false,
        };
        account.zip(self.start).is_some_and(|(account, start)| {
            devices.sales(account).any(|time| (start..=until).contains(&time))
        })
    }

    /// Counts a vote. Returns whether the vote completes a settlement.
    fn vote(&mut self, member: Member, step: &Step, devices: &Devices) -> bool {
        let (effects, expiry) = (ordered_effects(&step.action), step.action.vote_expiry());
        self.votes.retain(|voter, vote| {
            let mut sales =
                self.spec.account(*voter).into_iter().flat_map(|one| devices.sales(one));
            !devices.is_corrected || sales.all(|time| time < vote.cast)
        });
        self.votes.insert(member, Vote { effects: effects.to_vec(), cast: step.time, expiry });
        self.votes.retain(|_, vote| !devices.is_corrected || vote.expiry >= Some(step.time));
        let agrees = |member| self.votes.get(&member).is_some_and(|vote| vote.effects == effects);
        let arbiters =
            (0..).zip(&self.spec.arbiters).filter(|(at, _)| agrees(Member::Arbiter(*at)));
        match member {
            Member::Arbiter(_) => arbiters.count() >= self.spec.arbiters_required.into(),
            _ if self.start.is_some() => {
                (0..).zip(&self.spec.parties).all(|(party, _)| agrees(Member::Party(party)))
            }
            _ => self.remaining.keys().all(|party| agrees(Member::Party(*party))),
        }
    }

    fn book(&mut self, effect: &Effect, devices: &mut Devices, moves: &mut Moves) -> Option<()> {
        match *effect {
            Effect::Pay { from, to, amount } if amount.0 > 0 => {
                let amount = i64::try_from(amount.0).ok()?;
                *self.remaining.get_mut(&from).filter(|left| **left >= amount)? -= amount;
                moves.push((self.spec.party(to)?, amount));
            }
            Effect::Transfer { device, to } => {
                let pledge = self.spec.devices.get(usize::from(device))?;
                self.remaining.get(&pledge.party)?;
                if to == pledge.party {
                    self.holders.remove(&device);
                } else {
                    self.holders.insert(device, to);
                }
                devices.transfer(pledge.device, self.spec.party(to)?);
            }
            _ => {}
        }
        Some(())
    }
}
