//! Rules of agreements: proposal, acceptance, events and settlement.

use super::{
    super::{
        Moment, account,
        changeset::Changeset,
        devices::{generation, pledges::Pledged},
        recent_record,
    },
    agreement,
    course::Course,
    meter::Meter,
    module,
    publication::keep_until,
    sales,
};
use crate::{
    address::Address,
    agreement::{Action, Agreement, Event, Member, RESULT_LIFETIME, ReadingEvidence, Status},
    digest::BodyId,
    epoch::NetworkConfig,
    market::terms::may_expire,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::{Span, Time},
    tx::{AgreementCall, AgreementProposal, AgreementTopUp, AgreementVote, CallInput},
    units::Amount,
};

/// Time by which a reading must be ahead of its commit to show that it was made during a halt. The
/// released modules ignore readings that are further ahead.
const CLOCK_AHEAD_MAX: Span = Span::from_secs(120);

pub(super) fn propose(
    proposal: &AgreementProposal,
    at: Moment,
    dust: Amount,
    meter: &mut Meter<'_>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let spec = &proposal.spec;
    let module = module(&spec.module, set.tables).filter(|module| at.time <= module.expiry);
    let module = module.ok_or(Outcome::NoModule)?;
    let mut others = spec.parties.iter().filter(|party| party.address != set.issuer);
    let can_spend = |party: &Address| {
        account(party, set.tables).is_some() && generation(party, set.tables).is_some()
    };
    if !others.all(|party| can_spend(&party.address)) {
        return Err(Outcome::NoParty);
    }
    if !may_expire(spec.end, at.time) || spec.deadline < at.time {
        return Err(Outcome::BadExpiry);
    }
    if spec.member(&set.issuer) != Member::Party(0) {
        return Err(Outcome::NotYours);
    }
    let mut course = Course::propose(spec, spec.bond(dust), at, set);
    accept(&mut course, set)?;
    keep_until(module, module_expiry(spec.end), dust, set)?;
    set.debit(set.issuer, spec.bond(dust))?;
    start_if_ready(&mut course, proposal.fuel, meter, set)
}

/// The expiry that a module needs for an agreement with this `end`. Whole days keep the writes of a
/// popular module rare, and one more day covers an expiry that runs late.
fn module_expiry(end: Time) -> Time {
    const DAY_MS: u64 = 24 * 3_600_000;
    Time::from_millis(((end + RESULT_LIFETIME).as_millis().div_ceil(DAY_MS) + 1) * DAY_MS)
}

/// Executes a call in a body with the device time `time`. `course` is that of an open agreement.
pub(super) fn call(
    course: Option<Course>,
    call: &AgreementCall,
    time: Time,
    config: &NetworkConfig,
    meter: &mut Meter<'_>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let mut course = course.ok_or(Outcome::NoAgreement)?;
    let agreement = course.agreement();
    let issuer = &set.issuer;
    let event = match &call.input {
        CallInput::Acceptance => {
            accept(&mut course, set)?;
            return start_if_ready(&mut course, call.fuel, meter, set);
        }
        _ if agreement.status != Status::Active => return Err(Outcome::NoAgreement),
        CallInput::Statement(text) => Some(agreement.statement(issuer, text.clone())),
        CallInput::Reading(data) => agreement.live_reading(issuer, data, time, set.now),
        CallInput::Evidence(evidence) => {
            recent_record(evidence.recent, course.commit(), config, set.tables)
                .filter(|recent| evidence.leads_to(recent))
                .and_then(|_| evidence_event(evidence, agreement, set))
        }
        CallInput::MemberEvidence(member) => {
            recent_record(member.evidence.recent, course.commit(), config, set.tables)
                .filter(|recent| member.leads_to(recent))
                .and_then(|_| evidence_event(&member.evidence, agreement, set))
        }
    };
    sales::check_arbiter(agreement, set)?;
    let event = event.filter(|event| !sales::is_by_later_owner(event, agreement, set));
    course.run(event.ok_or(Outcome::BadEvidence)?, call.fuel, meter, set)
}

pub(super) fn settle(
    vote: &AgreementVote,
    at: Moment,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let open = open(&vote.settlement.agreement, set)?;
    sales::check_arbiter(&open, set)?;
    let mut deposits = open.deposits.iter().zip(&vote.deposits);
    if deposits.any(|(left, seen)| left.unwrap_or_default() < *seen) {
        return Err(Outcome::OutdatedVote);
    }
    let member = open.spec.member(&set.issuer);
    let effects = vote.settlement.effects.clone();
    let is_sole = open.status == Status::Active && open.spec.parties.len() == 1;
    if set.rules.sole_party_cannot_settle && is_sole {
        // Others rely on such an agreement, and its only party has chosen the arbiters.
        return Err(Outcome::NotAllowed);
    }
    if set.rules.declines
        && effects.is_empty()
        && vote.expiry >= set.now
        && is_invited(member, &open)
    {
        return Course::new(open, at, Some(set.id)).take(Action::Expire, set);
    }
    let action = if set.rules.expiring_votes {
        let sold = sales::sold_voters(&open, set);
        Action::ExpiringVote { member, effects, expiry: vote.expiry, sold }
    } else {
        Action::Vote { member, effects }
    };
    Course::new(open, at, Some(set.id)).take(action, set)
}

/// Whether the start of an agreement waits for the acceptance by `member`.
fn is_invited(member: Member, agreement: &Agreement) -> bool {
    let Member::Party(index) = member else { return false };
    let party = agreement.spec.parties.get(usize::from(index));
    party.is_some_and(|party| party.must_accept) && !agreement.has_accepted(index)
}

pub(super) fn top_up(
    more: &AgreementTopUp,
    at: Moment,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let open = open(&more.agreement, set)?;
    let amount = more.amount;
    let Member::Party(party) = open.spec.member(&set.issuer) else { return Err(Outcome::NotYours) };
    Course::new(open, at, Some(set.id)).take(Action::TopUp { party, amount }, set)?;
    set.debit(set.issuer, amount)
}

fn open(id: &BodyId, set: &Changeset<'_>) -> Result<Agreement, Outcome> {
    agreement(id, set.tables).filter(|one| one.is_open(set.now)).ok_or(Outcome::NoAgreement)
}

/// Locks the devices and the deposit of the issuer.
fn accept(course: &mut Course, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let Member::Party(index) = course.agreement().spec.member(&set.issuer) else {
        return Err(Outcome::NotYours);
    };
    course.take(Action::Accept(index), set)?;
    let agreement = course.agreement();
    for pledge in agreement.spec.devices.iter().filter(|pledge| pledge.party == index) {
        Pledged { agreement: agreement.id, device: pledge.device }.lock(set)?;
    }
    let party = agreement.spec.parties.get(usize::from(index)).expect("the issuer is a party");
    set.debit(set.issuer, party.deposit)
}

fn start_if_ready(
    course: &mut Course,
    fuel: u32,
    meter: &mut Meter<'_>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    if course.agreement().is_ready_to_start() {
        sales::check_start(course.agreement(), set)?;
        course.run(Event::Start, fuel, meter, set)?;
    }
    Ok(())
}

/// The event of proven evidence. The first commits after a halt have the time before the halt, so
/// readings that are ahead of such a commit count as posted at the restart.
fn evidence_event(
    evidence: &ReadingEvidence,
    agreement: &Agreement,
    set: &Changeset<'_>,
) -> Option<Event> {
    let mut event = evidence.event(agreement, &set.issuer)?;
    if let Event::Readings { posted, chunk, .. } = &mut event
        && chunk.readings().iter().any(|reading| reading.time > *posted + CLOCK_AHEAD_MAX)
        && let Some(Object::Halts(halts)) = set.get(&ObjectKey::halts())
    {
        *posted = halts.restart_after(*posted).unwrap_or(*posted);
    }
    Some(event)
}
