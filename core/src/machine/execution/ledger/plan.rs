//! Planning: checks a body, then describes its effect on the ledger as a value.
//!
//! Checks before the sequence use no sequence, and a failure gives no plan. Later failures use the
//! sequence: then the plan has the outcome and no other effect. This module writes nothing.

use alloc::{
    collections::{BTreeMap, btree_map::Entry},
    vec::Vec,
};

use super::{
    Executed, Moment, account,
    agreements::{Modules, publication, steps::NumberedStep},
    changeset::Changeset,
    counts,
    devices::{self, MemberCache, retirement},
    governance,
    market::{self, MarketContext, MarketEffect, ObjectChange, revisions},
    replay,
};
use crate::{
    account::Account,
    address::Address,
    authenticity::Authentic,
    digest::KeyId,
    epoch::NetworkConfig,
    machine::interface::Tables,
    market::objects::Settlement,
    outcome::Outcome,
    time::Time,
    tx::{Body, Output, Payload, Transfer},
    units::Amount,
};

/// Effect of a body that uses its sequence.
#[derive(Debug)]
pub(super) struct Plan {
    /// Outcome of the body.
    pub(super) outcome: Outcome,
    /// Changes of the ledger. The issuer is always among the accounts.
    pub(super) effect: Effect,
}

impl From<Result<Effect, Outcome>> for Plan {
    fn from(result: Result<Effect, Outcome>) -> Self {
        match result {
            Ok(effect) => Self { outcome: Outcome::Applied, effect },
            Err(outcome) => Self { outcome, effect: Effect::default() },
        }
    }
}

/// Changes of the ledger that neither create nor destroy value.
#[derive(Debug, Default)]
pub(super) struct Effect {
    pub(super) accounts: Changes,
    /// Changed objects other than accounts.
    pub(super) objects: Vec<ObjectChange>,
    /// Settlement of a channel that ends.
    pub(super) settled: Option<Settlement>,
    /// New steps of an agreement.
    pub(super) steps: Vec<NumberedStep>,
}

/// Changed accounts, by address.
pub(super) type Changes = BTreeMap<Address, Change>;

/// Change of one account.
#[derive(Debug)]
pub(super) struct Change {
    /// Balance before the change.
    pub(super) before: Amount,
    /// The key before the change, unless that is the first key.
    pub(super) key: Option<KeyId>,
    /// The account after the change.
    pub(super) after: Account,
}

impl Change {
    pub(super) fn to(account: Account) -> Self {
        Self { before: account.balance, key: account.rotated_key(), after: account }
    }
}

/// Plans the effect of a body. `Err` uses no sequence.
pub(super) fn plan(
    at: Moment,
    config: &NetworkConfig,
    members: &mut MemberCache,
    modules: &mut Modules,
    tx: Executed<'_>,
    tables: &Tables<'_>,
) -> Result<Plan, Outcome> {
    let body = tx.body;
    anchor_exists(tx)?;
    let mut issuer = issuer(body, tables)?;
    key_in_force(body, &issuer.after)?;
    let context = MarketContext::new(at, tx.body_id, &body.issuer, config);
    let is_admitted =
        config.members.is_none() || members.admits_body(body, config, at.time, tables);
    if !is_admitted && !replay::is_refusal_final(body, config, tables) {
        return Err(Outcome::NotMember);
    }
    not_expired(body, at.time)?;
    fresh(body, &issuer.after)?;
    replay::check(tx, at, config, tables)?;
    issuer.after.consume(body.sequence);
    let mut plan = if !is_admitted {
        Plan::from(Err(Outcome::NotMemberFinal))
    } else if body.payload.is_agreement_operation() {
        modules.plan(context, body, config, &mut issuer.after, tables)?
    } else {
        Plan::from(effect(context, body, config, &mut issuer.after, tables))
    };
    plan.effect.accounts.insert(body.issuer, issuer);
    Ok(plan)
}

/// The attachment is not signed by the issuer, so a wrong anchor does not use the sequence.
const fn anchor_exists(tx: Executed<'_>) -> Result<(), Outcome> {
    if tx.anchor_ok { Ok(()) } else { Err(Outcome::BadAnchor) }
}

/// The account of the issuer, or a new one if the body registers it.
fn issuer(body: &Body, tables: &Tables<'_>) -> Result<Change, Outcome> {
    let registered = || body.sequence.registers().then(Account::default);
    let account = account(&body.issuer, tables).or_else(registered);
    account.map(Change::to).ok_or(Outcome::NoAccount)
}

fn key_in_force(body: &Body, issuer: &Account) -> Result<(), Outcome> {
    Authentic::under(body, Some(issuer)).map(drop).ok_or(Outcome::BadKey)
}

fn not_expired(body: &Body, time: Time) -> Result<(), Outcome> {
    let expires = body.expires != Time::ZERO && body.expires <= time;
    if expires { Err(Outcome::Expired) } else { Ok(()) }
}

fn fresh(body: &Body, issuer: &Account) -> Result<(), Outcome> {
    if issuer.is_fresh(body.sequence) { Ok(()) } else { Err(Outcome::SeqUsed) }
}

/// Effect of a payload. `Err` changes neither the issuer nor others.
fn effect(
    context: MarketContext<'_>,
    body: &Body,
    config: &NetworkConfig,
    issuer: &mut Account,
    tables: &Tables<'_>,
) -> Result<Effect, Outcome> {
    let mut change = |rule: &dyn Fn(&mut Changeset<'_>) -> Result<(), Outcome>| {
        let mut set = Changeset::new(context, issuer, tables);
        rule(&mut set).map(|()| set.finish(issuer))
    };
    match &body.payload {
        Payload::CountStart(start) => change(&|set| counts::start(start, set)),
        Payload::CountEnd(end) => change(&|set| counts::end(end, set)),
        Payload::DescribedOffer(offer) => change(&|set| revisions::list(offer, set)),
        Payload::OfferUpdate(update) => change(&|set| revisions::update(update, set)),
        Payload::SelectorPublication(text) => {
            change(&|set| publication::publish_selector(text, set))
        }
        Payload::GrantConfirmation(grants) => change(&|set| devices::confirm(grants, set)),
        Payload::Transfer(transfer) => {
            let mut payer = issuer.clone();
            let accounts = pay(transfer, context.by, &mut payer, context.dust, tables)?;
            let is_retired =
                |(to, change): (_, &Change)| retirement::is_retired(to, &change.after, tables);
            if context.rules.retired_devices && accounts.iter().any(is_retired) {
                return Err(Outcome::NoDevice);
            }
            *issuer = payer;
            Ok(Effect { accounts, ..Effect::default() })
        }
        Payload::KeyRotate(rotation) => {
            issuer.rotate(context.by, rotation.key.id());
            let device = devices::follow_rotation(context.by, rotation.key.id(), config, tables);
            Ok(Effect { objects: device.into_iter().collect(), ..Effect::default() })
        }
        Payload::GovernanceProposal(proposal) => {
            let objects = governance::propose(context, proposal, config, tables)?;
            Ok(Effect { objects, ..Effect::default() })
        }
        Payload::GovernanceApproval(approval) => {
            let objects = governance::approve(context, approval, config, tables)?;
            Ok(Effect { objects, ..Effect::default() })
        }
        other if other.is_device_operation() || other.is_recovery() => {
            devices::effect(context, body, issuer, tables)
        }
        other => trade(market::effect(context, other, tables)?, context.by, issuer, tables),
    }
}

/// Applies a market payload: the issuer pays what it locks, and released value goes to its owners.
fn trade(
    effect: MarketEffect,
    from: &Address,
    issuer: &mut Account,
    tables: &Tables<'_>,
) -> Result<Effect, Outcome> {
    let MarketEffect { locks, pays, object, settled } = effect;
    let left = issuer.balance.0.checked_sub(locks.0);
    issuer.balance = Amount(left.ok_or(Outcome::Insufficient)?);
    let (own, others): (Vec<_>, Vec<_>) = pays.into_iter().partition(|(to, _)| to == from);
    for (_, amount) in own {
        issuer.balance = credited(issuer.balance, amount);
    }
    let accounts = paid(others, tables);
    let objects = Vec::from_iter(object);
    Ok(Effect { accounts, objects, settled, steps: Vec::new() })
}

/// Accounts that the market pays, with their new balances.
///
/// # Panics
/// If an account is missing: payers and sellers had accounts, and accounts are never deleted.
pub(super) fn paid(pays: Vec<(Address, Amount)>, tables: &Tables<'_>) -> Changes {
    let mut accounts = Changes::new();
    for (to, amount) in pays.into_iter().filter(|(_, amount)| *amount > Amount::ZERO) {
        let known = accounts.entry(to).or_insert_with(|| {
            Change::to(account(&to, tables).expect("payers and sellers have accounts"))
        });
        known.after.balance = credited(known.after.balance, amount);
    }
    accounts
}

/// Pays the outputs in order, so a later output can use an account that an earlier one opened.
fn pay(
    transfer: &Transfer,
    from: &Address,
    issuer: &mut Account,
    dust: Amount,
    tables: &Tables<'_>,
) -> Result<Changes, Outcome> {
    let left = issuer.balance.0.checked_sub(transfer.total().0);
    let mut kept = Amount(left.ok_or(Outcome::Insufficient)?);
    let mut others = Changes::new();
    for output in transfer.outputs() {
        if output.to == *from {
            kept = credited(kept, output.amount);
            continue;
        }
        let other = match others.entry(output.to) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(receiver(output, dust, tables)?),
        };
        other.after.balance = credited(other.after.balance, output.amount);
    }
    issuer.balance = kept;
    Ok(others)
}

pub(super) fn credited(balance: Amount, amount: Amount) -> Amount {
    balance.checked_add(amount.0).expect("a balance is at most the supply")
}

/// The account of an output, or a new one if the amount is at least `dust`.
fn receiver(output: &Output, dust: Amount, tables: &Tables<'_>) -> Result<Change, Outcome> {
    match account(&output.to, tables) {
        Some(account) => Ok(Change::to(account)),
        None if output.amount < dust => Err(Outcome::Dust),
        None => Ok(Change::to(Account::default())),
    }
}
