//! C3: replays the final order on a reference ledger and compares outcomes, balances and objects.
//!
//! The replay covers epochs, halts, due payments and the steps of agreements.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::address::Address;
use weft_core::agreement::Step;
use weft_core::codec::Decode as _;
use weft_core::digest::{BodyId, KeyId};
use weft_core::epoch::{PROTOCOL_BUNDLES, PROTOCOL_CORRECTIONS};
use weft_core::genesis::Genesis;
use weft_core::halt::Halt;
use weft_core::machine::{Archive, Reads as _, recount};
use weft_core::outcome::Outcome;
use weft_core::time::{Span, Time};
use weft_core::tx::{Body, CommitRef, CountStart, DeviceClaim, Payload, SealedBody};
use weft_core::units::{Amount, Sequence};

use super::agreements::Deposits;
use super::counts::Counts;
use super::devices::Devices;
use super::durability::is_whole;
use super::governance::Governance;
use super::market::Market;
use super::sequences::Sequences;
use super::{Rule, Violation, expect};
use crate::checkers::agreements::Moves;
use crate::checkers::rights::Refusals;
use crate::world::Node;
use crate::world::events::Commit;

/// Longest time between two commits that is no halt. No run uses up the allowance for halts.
const GAP_MAX: Span = Span::from_secs(600);

#[derive(Debug, Default)]
struct Account {
    balance: u64,
    sequences: Sequences,
    key: Option<KeyId>,
}

/// Reference ledger: no gaps, no plans, no tables.
pub(super) struct ReferenceLedger {
    governance: Governance,
    accounts: BTreeMap<Address, Account>,
    market: Market,
    devices: Devices,
    deposits: Deposits,
    /// Refused registrations of outsiders, with their issuers. No run outlasts this memory.
    refused: BTreeMap<BodyId, Address>,
    pub(super) counts: Counts,
    pub(super) halts: Vec<Halt>,
    /// One name for each use of a rule of protocol 8.
    pub(super) events: Vec<&'static str>,
}

impl ReferenceLedger {
    /// Replays `chain`, the complete history of `node`, and compares each outcome.
    pub(super) fn replay(
        node: &Node,
        genesis: &Genesis,
        chain: &[Commit],
    ) -> Result<Self, Violation> {
        let archive = Archive::new(node.store());
        let mut handovers = archive.handovers_after(0).peekable();
        let mut reference = Self::new(genesis);
        let mut anchors: BTreeSet<CommitRef> = [genesis.commit()].into();
        let mut refusals = Refusals::default();
        let mut last = genesis.created;
        for Commit { record, leaves, .. } in chain {
            while let Some(handover) = handovers.next_if(|next| next.last.index < record.index) {
                reference.governance.enter(handover)?;
            }
            reference.devices.is_corrected = reference.has_protocol(PROTOCOL_CORRECTIONS);
            reference.advance(last, record.time)?;
            last = record.time;
            let steps = Deposits::steps_in(record.index, archive);
            reference.take_steps(&steps, None)?;
            for leaf in &**leaves {
                let missing =
                    || Violation::new(Rule::C3Conservation, format!("{} has no body", leaf.tx));
                let entry = node.store().entry(&leaf.tx).ok_or_else(missing)?;
                let bytes = node.store().sealed_body(&entry.body).ok_or_else(missing)?;
                let body = SealedBody::from_bytes(&bytes)
                    .map_err(|e| Violation::new(Rule::C3Conservation, e.to_string()))?
                    .body;
                if reference.devices.is_corrected {
                    refusals.note(&body, leaf.outcome)?;
                }
                let anchor_ok = anchors.contains(&entry.attachment.anchor);
                let expected = reference.execute(&body, anchor_ok, record.time, leaf.outcome);
                let same = leaf.outcome == expected && leaf.body == body.id();
                expect(Rule::C3Conservation, same, || format!("{leaf:?} should be {expected:?}"))?;
                if leaf.outcome == Outcome::Applied {
                    reference.counts.append(&body, record.time);
                    reference.events.extend(event_name(&body.payload));
                    let bonds =
                        reference.deposits.note_applied(&body, &reference.governance.config)?;
                    reference.book(bonds)?;
                    reference.take_steps(&steps, Some(leaf.body))?;
                }
            }
            reference.deposits.check_causes(record.index, &steps)?;
            anchors.insert(record.reference());
        }
        Ok(reference)
    }

    /// Executes a body. Modules decide the `reported` outcome of most agreement payloads, so only
    /// the checks before their sequence are repeated here.
    fn execute(&mut self, body: &Body, anchor_ok: bool, time: Time, reported: Outcome) -> Outcome {
        let account = self.accounts.get(&body.issuer);
        let is_outsider = !self.admits(body, time);
        let is_harmless = matches!(body.payload, Payload::Data(_) | Payload::Bundle(_));
        let opens_account = !is_harmless && !self.has_protocol(PROTOCOL_BUNDLES);
        let is_final = self.devices.is_corrected && (account.is_some() || opens_account);
        if !anchor_ok {
            Outcome::BadAnchor
        } else if account.is_none() && body.sequence != Sequence::ZERO {
            Outcome::NoAccount
        } else if Some(body.signing_key()) != self.key_in_force(body.issuer) {
            Outcome::BadKey
        } else if is_outsider && !is_final {
            if !is_harmless && self.has_protocol(PROTOCOL_BUNDLES) {
                self.refused.insert(body.id(), body.issuer);
                self.events.push("refused registrations");
            }
            Outcome::NotMember
        } else if body.expires != Time::ZERO && body.expires <= time {
            Outcome::Expired
        } else if account.is_some_and(|account| account.sequences.refuses(body)) {
            Outcome::SeqUsed
        } else if body.sequence == Sequence::ZERO && self.refused.contains_key(&body.id()) {
            self.events.push("replayed registrations");
            Outcome::Expired
        } else if is_outsider {
            self.of(body.issuer).sequences.consume(body.sequence);
            Outcome::NotMemberFinal
        } else if body.payload.is_agreement_operation() {
            if !reported.consumes_sequence() || reported == Outcome::NotMemberFinal {
                return Outcome::ComputeLimit;
            }
            self.of(body.issuer).sequences.consume(body.sequence);
            if !self.deposits.is_report_without_fuel(body, time, &self.devices) {
                reported
            } else if self.has_protocol(PROTOCOL_BUNDLES) {
                self.events.push("reports without fuel");
                Outcome::ModuleFailed
            } else {
                Outcome::Applied
            }
        } else {
            self.of(body.issuer).sequences.consume(body.sequence);
            self.apply_and_restart(body, time)
        }
    }

    /// Whether a network for members admits a body. No run has a Grant `member`, or disables a
    /// device on such a network.
    fn admits(&self, body: &Body, time: Time) -> bool {
        let config = &self.governance.config;
        let is_member = |one| {
            config.members.is_none_or(|only| only == one) || config.approval_weight(&[one]) > 0
        };
        let is_exit = matches!(
            body.payload,
            Payload::AgreementSettlement(_)
                | Payload::AgreementVote(_)
                | Payload::CountEnd(_)
                | Payload::OfferEnd(_)
                | Payload::ChannelClaim(_)
                | Payload::ChannelClose(_)
                | Payload::ChannelWithdraw(_)
        );
        is_member(body.issuer)
            || self.devices.owner(&body.issuer).is_some_and(is_member)
            || is_exit
            || (self.devices.is_corrected && self.deposits.has_role(body, time))
    }

    /// Applies a body, and restarts the sequences of an account whose key the body changes.
    fn apply_and_restart(&mut self, body: &Body, time: Time) -> Outcome {
        let subject = match &body.payload {
            Payload::DeviceUpdate(update) => update.device,
            _ => body.issuer,
        };
        let before = self.key_in_force(subject).filter(|_| self.has_protocol(PROTOCOL_BUNDLES));
        let outcome = self.apply(body, time);
        if let Some(key) = before.filter(|key| Some(*key) != self.key_in_force(subject))
            && self.of(subject).sequences.replace_key(key, time)
        {
            self.events.push("restarts of sequences");
        }
        outcome
    }

    fn apply(&mut self, body: &Body, time: Time) -> Outcome {
        match &body.payload {
            Payload::KeyRotate(rotation) => {
                self.of(body.issuer).key = Some(rotation.key.id());
            }
            Payload::Transfer(transfer) => {
                if self.of(body.issuer).balance < transfer.total().0 {
                    return Outcome::Insufficient;
                }
                let mut opened = BTreeSet::new();
                for output in transfer.outputs() {
                    let is_new = !self.accounts.contains_key(&output.to);
                    if is_new && opened.insert(output.to) && output.amount < self.dust() {
                        return Outcome::Dust;
                    }
                }
                if transfer.outputs().iter().any(|output| self.devices.is_retired(&output.to)) {
                    return Outcome::NoDevice;
                }
                self.of(body.issuer).balance -= transfer.total().0;
                for output in transfer.outputs() {
                    self.of(output.to).balance += output.amount.0;
                }
            }
            Payload::DeviceClaim(claim) => return self.claim(body.issuer, claim),
            Payload::DeviceUpdate(update) => match self.devices.update(body.issuer, update) {
                Err(outcome) => return outcome,
                Ok(bond) => {
                    let balance = std::mem::take(&mut self.of(update.device).balance);
                    self.of(self.devices.payee(update.device)).balance += balance + bond;
                }
            },
            Payload::DevicePurchase(purchase) => {
                return self.devices.purchase(purchase.device, body.issuer, time);
            }
            Payload::CountStart(start) => return self.start_count(body, start, time),
            Payload::CountEnd(end) => {
                return self.counts.end(body.issuer, end, time, &self.devices);
            }
            payload if payload.is_governance() => return self.governance.execute(body),
            _ => {
                let balance = self.of(body.issuer).balance;
                match self.market.trade(body, time, self.dust(), balance) {
                    Err(outcome) => return outcome,
                    Ok(moves) => {
                        self.of(body.issuer).balance -= moves.take;
                        for (to, amount) in moves.give {
                            self.of(self.devices.payee(to)).balance += amount;
                        }
                    }
                }
            }
        }
        Outcome::Applied
    }

    /// Executes the claim of an existing account, without a manufacturer batch.
    fn claim(&mut self, owner: Address, claim: &DeviceClaim) -> Outcome {
        let device = claim.device;
        let bond = 10 * self.dust().0;
        let key = self.of(device).key.unwrap_or(device.first_key());
        if self.devices.refuses_owner(&owner) {
            return Outcome::NotAllowed;
        }
        if device == owner || self.devices.is_device(&device) || claim.key.id() != key {
            return Outcome::DeviceTaken;
        }
        if self.devices.refuses_device(&device) {
            return Outcome::NotAllowed;
        }
        let payer = if self.of(device).balance >= bond { device } else { owner };
        let Some(rest) = self.of(payer).balance.checked_sub(bond) else {
            return Outcome::Insufficient;
        };
        self.of(payer).balance = rest;
        self.devices.claim(device, owner, bond);
        Outcome::Applied
    }

    fn start_count(&mut self, body: &Body, start: &CountStart, time: Time) -> Outcome {
        let is_allowed = match &start.consent {
            Some(consent) => Some(consent.key.id()) == self.key_in_force(start.issuer),
            None => {
                [Some(start.issuer), self.devices.owner(&start.issuer)].contains(&Some(body.issuer))
            }
        };
        if !is_allowed {
            return Outcome::NotYours;
        }
        let balance = self.of(body.issuer).balance;
        match self.counts.start(body, start, time, 10 * self.dust().0, balance) {
            Ok(bonds) => self.of(body.issuer).balance -= bonds,
            Err(outcome) => return outcome,
        }
        Outcome::Applied
    }

    /// The key that signs for an account. A disabled device has none.
    fn key_in_force(&self, address: Address) -> Option<KeyId> {
        let rotated = self.accounts.get(&address).and_then(|account| account.key);
        (!self.devices.is_disabled(&address)).then(|| rotated.unwrap_or(address.first_key()))
    }

    const fn has_protocol(&self, protocol: u16) -> bool {
        self.governance.config.protocol >= protocol
    }

    const fn dust(&self) -> Amount {
        self.governance.config.params.dust
    }

    fn of(&mut self, address: Address) -> &mut Account {
        self.accounts.entry(address).or_default()
    }

    fn new(genesis: &Genesis) -> Self {
        let account = |balance: &Amount| Account { balance: balance.0, ..Account::default() };
        Self {
            governance: Governance::new(genesis),
            accounts: genesis.accounts.iter().map(|(at, funds)| (*at, account(funds))).collect(),
            market: Market::default(),
            devices: Devices::default(),
            deposits: Deposits::default(),
            refused: BTreeMap::new(),
            counts: Counts::default(),
            halts: Vec::new(),
            events: Vec::new(),
        }
    }

    /// Executes those of `steps` that `cause` caused.
    fn take_steps(
        &mut self,
        steps: &[(BodyId, Step)],
        cause: Option<BodyId>,
    ) -> Result<(), Violation> {
        for (id, step) in steps.iter().filter(|(_, step)| step.body == cause) {
            let moves =
                self.deposits.execute(*id, step, &mut self.devices, &self.governance.config)?;
            self.book(moves)?;
        }
        Ok(())
    }

    fn book(&mut self, moves: Moves) -> Result<(), Violation> {
        for (address, change) in moves {
            let balance = &mut self.of(self.devices.payee(address)).balance;
            *balance = balance.checked_add_signed(change).ok_or_else(|| {
                Violation::new(Rule::C3Conservation, format!("{address:?} overdraws by a deposit"))
            })?;
        }
        Ok(())
    }

    /// Handles the time from the record before: a halt, and then the payments that are due.
    fn advance(&mut self, from: Time, to: Time) -> Result<(), Violation> {
        if self.has_protocol(PROTOCOL_BUNDLES) && to.since(from) > GAP_MAX {
            let halt = Halt { from, to };
            self.market.extend(halt);
            self.deposits.note_halt(halt);
            self.halts.push(halt);
            self.events.push("halts");
        }
        for (payee, amount) in self.market.execute_due(to) {
            self.of(self.devices.payee(payee)).balance += amount;
        }
        let bonds = self.deposits.execute_due(to);
        self.book(bonds)
    }

    /// Compares owners of devices, accounts, offers, channels and counts.
    fn compare(&self, archive: Archive<'_>) -> Result<(), Violation> {
        for (address, owner) in self.devices.owners() {
            let kept = archive.device(address).map(|kept| kept.owner);
            expect(Rule::C3Conservation, kept == Some(owner), || {
                format!("{address:?} belongs to {kept:?} instead of {owner:?}")
            })?;
        }
        for (address, Account { balance, sequences, .. }) in &self.accounts {
            let next = sequences.high_next();
            let kept = archive.account(address).map(|it| (it.balance.0, next.map(|_| it.next())));
            expect(Rule::C3Conservation, kept == Some((*balance, next)), || {
                format!("{address:?} has {kept:?} instead of {balance} and the sequence {next:?}")
            })?;
        }
        for outsider in self.refused.values().filter(|one| !self.accounts.contains_key(one)) {
            expect(Rule::C3Conservation, archive.account(outsider).is_none(), || {
                format!("the refused outsider {outsider:?} has an account")
            })?;
        }
        self.market.compare(archive)?;
        self.counts.compare(archive)
    }
}

/// C3: the sum of balances, bonds and deposits is constant; outcomes and objects equal those
/// of the reference ledger.
pub fn ledger_matches(node: &Node, genesis: &Genesis) -> Result<(), Violation> {
    replay(node, genesis, &node.events().commits)
}

pub(super) fn replay(node: &Node, genesis: &Genesis, chain: &[Commit]) -> Result<(), Violation> {
    let supply = genesis.supply().unwrap_or(Amount::ZERO);
    let counted = recount(node.store());
    expect(Rule::C3Conservation, counted == supply, || {
        format!("the supply is {counted:?} instead of {supply:?}")
    })?;
    if !is_whole(node) {
        // Part of the executed history is gone; certificates compare the state roots.
        return Ok(());
    }
    ReferenceLedger::replay(node, genesis, chain)?.compare(Archive::new(node.store()))
}

const fn event_name(applied: &Payload) -> Option<&'static str> {
    match applied {
        Payload::Bundle(_) => Some("bundles"),
        Payload::CountStart(start) if start.consent.is_some() => Some("counts with a consent"),
        Payload::CountStart(_) => Some("counts"),
        Payload::CountEnd(_) => Some("ends of counts"),
        Payload::OfferUpdate(_) => Some("offer updates"),
        _ => None,
    }
}
