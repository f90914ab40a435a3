//! Agreement rules of the ledger: modules, proposals, events, settlements and timers.
//!
//! ```text
//! payload -> compute budget -> rules, first failure ends it -> module -> Step -> Changeset
//! time    -> compute budget -> timer                        -> module -> Step -> Changeset
//! ```
//!
//! Invariants: a failed rule or module changes nothing but the compute budget. After its end, an
//! agreement holds no deposit and locks no device, whatever its module does.
//!
//! docs/spec/agreements.md has the reasons for these rules.

mod course;
mod meter;
pub(super) mod publication;
mod rules;
mod sales;
pub(crate) mod steps;

use alloc::vec::Vec;

pub(super) use self::meter::Modules;

use self::{course::Course, meter::Meter};
use super::{
    Moment,
    changeset::Changeset,
    market::MarketContext,
    object,
    object_index::IdList,
    plan::{Effect, Plan},
};
use crate::{
    account::Account,
    address::Address,
    agreement::{
        Action, Agreement, Event, REACTION_PERIOD, Status, StoredModule, TIMER_FUEL, VOTE_LIFETIME,
    },
    digest::{BodyId, ModuleId},
    epoch::NetworkConfig,
    halt::Halt,
    machine::interface::{Table, Tables},
    object::{Object, ObjectKey},
    outcome::Outcome,
    tx::{AgreementVote, Body, Payload},
};

impl Modules {
    /// Plans an agreement payload. `Err` uses no sequence. A refused payload leaves `issuer` alone.
    pub(super) fn plan(
        &mut self,
        context: MarketContext<'_>,
        body: &Body,
        config: &NetworkConfig,
        issuer: &mut Account,
        tables: &Tables<'_>,
    ) -> Result<Plan, Outcome> {
        let at = context.at;
        let mut set = Changeset::new(context, issuer, tables);
        let mut meter = Meter::new(self, at.time, tables);
        let result = match &body.payload {
            Payload::ModulePublication(module) => {
                meter.admit(&body.payload, None)?;
                publication::publish(module, context.dust, &mut set)
            }
            Payload::AgreementProposal(proposal) => {
                meter.admit(&body.payload, Some(&proposal.spec.module))?;
                rules::propose(proposal, at, context.dust, &mut meter, &mut set)
            }
            Payload::AgreementCall(call) => {
                let open = agreement(&call.agreement, tables).filter(|one| one.is_open(at.time));
                meter.admit(&body.payload, open.as_ref().map(|one| &one.spec.module))?;
                let course = open.map(|open| Course::new(open, at, Some(context.id)));
                rules::call(course, call, body.time, config, &mut meter, &mut set)
            }
            Payload::AgreementSettlement(settlement) => {
                meter.admit(&body.payload, None)?;
                let settlement = (**settlement).clone();
                let expiry = at.time + VOTE_LIFETIME;
                rules::settle(
                    &AgreementVote { settlement, expiry, deposits: Vec::new() },
                    at,
                    &mut set,
                )
            }
            Payload::AgreementTopUp(more) => {
                meter.admit(&body.payload, None)?;
                rules::top_up(more, at, &mut set)
            }
            Payload::AgreementVote(vote) => {
                meter.admit(&body.payload, None)?;
                rules::settle(vote, at, &mut set)
            }
            _ => Ok(()),
        };
        // Otherwise an issuer could hide a report from the module by giving it too little fuel.
        let lacks_fuel = meter.has_run_out() && config.rules().readings_need_fuel;
        let is_applied_anyway = body.payload.reading().is_some() && !lacks_fuel;
        let mut plan = Plan::from(match result {
            Ok(()) => Ok(set.finish(issuer)),
            // The log of a sensor loses no reading.
            Err(_) if is_applied_anyway => Ok(Effect::default()),
            Err(outcome) => Err(outcome),
        });
        plan.effect.objects.push(meter.finish());
        Ok(plan)
    }

    /// Runs the due timer of an agreement, and then ends the agreement if its time is over. `None`
    /// if the compute budget has no fuel for timers.
    pub(super) fn run_timer(
        &mut self,
        due: Agreement,
        at: Moment,
        config: &NetworkConfig,
        tables: &Tables<'_>,
    ) -> Option<Effect> {
        let mut meter = Meter::new(self, at.time, tables);
        meter.admit_timer()?;
        let (mut course, mut set) = without_body(due.clone(), at, config, tables);
        if course.run(Event::Timer, TIMER_FUEL, &mut meter, &mut set).is_err() {
            (course, set) = without_body(due, at, config, tables);
            course.take(Action::TimerFailed, &mut set).expect("the agreement has a timer");
        }
        if !course.agreement().has_ended() && !course.agreement().is_open(at.time) {
            course.take(Action::Expire, &mut set).expect("the expiry has no condition");
        }
        let mut effect = set.into_effect();
        effect.objects.push(meter.finish());
        Some(effect)
    }
}

/// Ends an agreement whose deadline or end has passed.
pub(super) fn expire(
    over: Agreement,
    at: Moment,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Effect {
    let (mut course, mut set) = without_body(over, at, config, tables);
    course.take(Action::Expire, &mut set).expect("the expiry has no condition");
    set.into_effect()
}

/// Extends an agreement by a halt. `None` if the halt is of no concern to the agreement.
pub(super) fn extend(
    agreement: Agreement,
    halt: Halt,
    at: Moment,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Option<Effect> {
    if agreement.status != Status::Active || !agreement.is_open(halt.from) {
        return None;
    }
    let stored = module(&agreement.spec.module, tables);
    let is_read = stored.is_some_and(|module| weft_vm::reads_halts(&module.code));
    if !is_read && agreement.due().before(REACTION_PERIOD) >= halt.to {
        return None;
    }
    let (mut course, mut set) = without_body(agreement, at, config, tables);
    course.take(Action::Halt { halt, is_read }, &mut set).expect("the agreement is active");
    Some(set.into_effect())
}

/// Keeps an ended agreement, and so its bond, until its last Grant expires. `None` without Grants.
pub(super) fn keep_for_grants(
    ended: &Agreement,
    at: Moment,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Option<Effect> {
    let (course, mut set) = without_body(ended.clone(), at, config, tables);
    let expiries =
        course.possible_grants().filter_map(|(device, to)| device.unpaid_until(&to, &set));
    let last = expiries.max().filter(|_| set.rules.agreements_outlast_grants)?;
    let kept = Agreement { kept_until: Some(last), ..ended.clone() };
    set.set(ObjectKey::agreement(&ended.id), Some(Object::Agreement(kept.into())));
    Some(set.into_effect())
}

/// Begins the steps that no body causes. Party 0 takes the place of the issuer.
fn without_body<'a>(
    agreement: Agreement,
    at: Moment,
    config: &NetworkConfig,
    tables: &'a Tables<'a>,
) -> (Course, Changeset<'a>) {
    let set = Changeset::without_body(&proposer(&agreement), at, config, tables);
    (Course::new(agreement, at, None), set)
}

/// An agreement, also if its time is over.
pub(crate) fn agreement(id: &BodyId, tables: &Tables<'_>) -> Option<Agreement> {
    match object(&ObjectKey::agreement(id), tables)? {
        Object::Agreement(agreement) => Some(*agreement),
        _ => None,
    }
}

/// A module, also if it has expired.
pub(crate) fn module(id: &ModuleId, tables: &Tables<'_>) -> Option<StoredModule> {
    match object(&ObjectKey::module(id), tables)? {
        Object::Module(module) => Some(*module),
        _ => None,
    }
}

/// The account that paid the bond of an agreement.
pub(super) fn proposer(agreement: &Agreement) -> Address {
    agreement.spec.party(0).expect("an agreement has a party")
}

/// The agreements that name `account`.
pub(crate) fn index_of(account: &Address) -> IdList {
    IdList::new(Table::Agreements, account)
}

pub(super) fn agreement_keys(agreement: &Agreement) -> Vec<(Table, Vec<u8>)> {
    let accounts = agreement.spec.accounts();
    accounts.iter().map(|account| index_of(account).key(&agreement.id.0)).collect()
}
