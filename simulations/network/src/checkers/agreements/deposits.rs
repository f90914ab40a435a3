//! Reference model of deposits, for C3 and A2: computes payments and owners from the stored steps.
//!
//! The model has its own rules for deposits and votes; it does not use `Agreement::apply`.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use weft_core::{
    address::Address,
    agreement::{Action, Answer, Effect, Event, Member, Spec, Step},
    digest::BodyId,
    epoch::{NetworkConfig, PROTOCOL_BUNDLES},
    halt::Halt,
    machine::Archive,
    time::Time,
    tx::{Body, CallInput, Payload},
    units::CommitIndex,
};

use super::{bonds::Bonds, ordered_effects};
use crate::checkers::{Rule, Violation, devices::Devices, expect};

/// Changes of balances, in order.
pub(in crate::checkers) type Moves = Vec<(Address, i64)>;

/// The agreements that have not ended.
#[derive(Default)]
pub(in crate::checkers) struct Deposits {
    open: BTreeMap<BodyId, OpenAgreement>,
    bonds: Bonds,
    /// Applied bodies of this commit that can cause steps: the issuer, and true if they must.
    causes: BTreeMap<BodyId, (Address, bool)>,
    /// The halt before the current commit, and the agreements that it must still extend.
    halt: Option<(Halt, BTreeSet<BodyId>)>,
}

struct OpenAgreement {
    /// The specification, with the end that halts have extended.
    spec: Spec,
    /// The timer of the last answer.
    timer: Option<Time>,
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
    /// Notes an applied body of the current commit. Returns the moves of the bond of a module.
    pub(in crate::checkers) fn note_applied(
        &mut self,
        body: &Body,
        config: &NetworkConfig,
    ) -> Result<Moves, Violation> {
        match &body.payload {
            Payload::ModulePublication(module) => {
                let invalid = || Violation::new(Rule::C3Conservation, "invalid code is published");
                return self.bonds.publish(body.issuer, module, config).ok_or_else(invalid);
            }
            other if other.is_agreement_operation() => {
                self.causes.insert(body.id(), (body.issuer, other.reading().is_none()));
            }
            _ => {}
        }
        Ok(Moves::new())
    }

    /// Notes a halt. All agreements of a run end within a day, so the halt extends each active one,
    /// unless the compute budget has delayed its timer.
    pub(in crate::checkers) fn note_halt(&mut self, halt: Halt) {
        let extended = self.open.iter().filter(|(_, OpenAgreement { start, timer, spec, .. })| {
            start.is_some() && timer.map_or(spec.end, |timer| timer.min(spec.end)) >= halt.from
        });
        self.halt = Some((halt, extended.map(|(id, _)| *id).collect()));
        self.bonds.extend(halt);
    }

    /// Returns the bonds that are due in a record with this time.
    pub(in crate::checkers) fn execute_due(&mut self, time: Time) -> Moves {
        self.bonds.execute_due(time)
    }

    /// Whether a body is a report that must reach its module, with less fuel than any run needs.
    pub(in crate::checkers) fn is_report_without_fuel(
        &self,
        body: &Body,
        time: Time,
        devices: &Devices,
    ) -> bool {
        let Payload::AgreementCall(call) = &body.payload else { return false };
        let CallInput::Reading(data) = &call.input else { return false };
        let is_source =
            |open: &OpenAgreement| open.spec.source(&body.issuer, &data.stream).is_some();
        call.fuel <= 1
            && self.has_role(body, time)
            && self.open.get(&call.agreement).is_some_and(is_source)
            && devices.sales(body.issuer).next().is_none()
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

    /// Checks that the noted bodies of a commit caused its steps, and that a halt has its steps.
    pub(in crate::checkers) fn check_causes(
        &mut self,
        commit: CommitIndex,
        steps: &[(BodyId, Step)],
    ) -> Result<(), Violation> {
        let missed = self.halt.take().map(|(_, missed)| missed).unwrap_or_default();
        expect(Rule::C3Conservation, missed.is_empty(), || {
            format!("the halt before commit {commit} does not extend {missed:?}")
        })?;
        let causes = mem::take(&mut self.causes);
        let named: BTreeSet<BodyId> = steps.iter().filter_map(|(_, step)| step.body).collect();
        let holds = named.iter().all(|body| causes.contains_key(body))
            && causes.iter().all(|(body, (_, must))| !must || named.contains(body));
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
        config: &NetworkConfig,
    ) -> Result<Moves, Violation> {
        let impossible =
            || Violation::new(Rule::C3Conservation, format!("{id} cannot have {step:?}"));
        let has_protocol_8 = config.protocol >= PROTOCOL_BUNDLES;
        let mut moves = match &step.action {
            Action::Propose { spec, .. } => self.bonds.propose(id, spec, config.params.dust),
            Action::Halt { halt, .. } => self.extend(id, *halt).map(|()| Moves::new()),
            _ => self.allows(id, step, has_protocol_8).then(Moves::new),
        }
        .ok_or_else(impossible)?;
        let never_started = self.open.get(&id).is_some_and(|open| open.start.is_none())
            && !matches!(step.action, Action::Run { .. });
        self.take(id, step, devices, &mut moves).ok_or_else(impossible)?;
        if has_protocol_8 && never_started && !self.open.contains_key(&id) {
            self.bonds.release(id, step.time);
        }
        Ok(moves)
    }

    /// `None` if this commit follows no such halt, or if the agreement is not active.
    fn extend(&mut self, id: BodyId, halt: Halt) -> Option<()> {
        let (_, missed) = self.halt.as_mut().filter(|(noted, _)| *noted == halt)?;
        missed.remove(&id);
        let open = self.open.get_mut(&id).filter(|open| open.start.is_some())?;
        open.spec.end = open.spec.end + halt.span();
        Some(())
    }

    /// Under protocol 8, the vote of an invited party for a refund declines a proposal, and nobody
    /// settles an active agreement with one party.
    fn allows(&self, id: BodyId, step: &Step, has_protocol_8: bool) -> bool {
        let Some(open) = self.open.get(&id) else { return false };
        match &step.action {
            Action::Expire if let Some(body) = step.body => {
                let by = self.causes.get(&body).map(|(issuer, _)| open.spec.member(issuer));
                has_protocol_8 && by.is_some_and(|member| open.awaits(member))
            }
            Action::Expire if open.start.is_some() => step.time > open.spec.end,
            Action::ExpiringVote { member, effects, expiry, .. } if has_protocol_8 => {
                let declines = effects.is_empty() && *expiry >= step.time && open.awaits(*member);
                !declines && (open.start.is_none() || open.spec.parties.len() > 1)
            }
            _ => true,
        }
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
            return self.open.insert(id, OpenAgreement::new(spec)).is_none().then_some(());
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
        if let Action::Run { answer: Answer::Proceed { timer, .. }, .. } = action {
            open.timer = *timer;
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
    fn new(spec: &Spec) -> Self {
        Self {
            spec: spec.clone(),
            timer: None,
            remaining: BTreeMap::new(),
            votes: BTreeMap::new(),
            start: None,
            holders: BTreeMap::new(),
        }
    }

    /// Whether the start waits for the acceptance by `member`.
    fn awaits(&self, member: Member) -> bool {
        let Member::Party(index) = member else { return false };
        let party = self.spec.parties.get(usize::from(index));
        party.is_some_and(|party| party.must_accept) && !self.remaining.contains_key(&index)
    }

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
        let effects = ordered_effects(&step.action);
        let expiry = step.action.vote_expiry();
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
