//! C3: replays the final order on a reference ledger and compares outcomes and balances.

mod chain;
mod objects;

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    address::Address,
    digest::{BodyId, KeyId},
    epoch::PROTOCOL_BUNDLES,
    genesis::Genesis,
    halt::Halt,
    machine::{Archive, recount},
    outcome::Outcome,
    time::Time,
    tx::{Body, CountStart, DeviceClaim, Payload},
    units::{Amount, Sequence},
};

use super::{
    Rule, Violation, agreements::Deposits, counts::Counts, devices::Devices, durability::is_whole,
    expect, governance::Governance, market::Market, sequences::Sequences,
};
use crate::world::{Node, events::Commit};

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
