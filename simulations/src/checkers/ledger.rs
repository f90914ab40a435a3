//! C3: replays the final order on a reference ledger and compares outcomes and balances.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    address::Address,
    agreement::Step,
    codec::Decode as _,
    digest::{BodyId, KeyId},
    epoch::PROTOCOL_CORRECTIONS,
    genesis::Genesis,
    machine::{Archive, Reads as _, recount},
    outcome::Outcome,
    time::Time,
    tx::{Body, CommitRef, DeviceClaim, Payload, SealedBody},
    units::{Amount, Sequence},
};

use super::{
    Rule, Violation, agreements::Deposits, devices::Devices, durability::is_whole, expect,
    governance::Governance, market::Market, rights::Refusals,
};
use crate::world::{Node, events::Commit};

#[derive(Debug, Default)]
struct Account {
    balance: u64,
    used: BTreeSet<Sequence>,
    key: Option<KeyId>,
}

/// Reference ledger: no gaps, no plans, no tables.
struct ReferenceLedger {
    governance: Governance,
    accounts: BTreeMap<Address, Account>,
    market: Market,
    devices: Devices,
    deposits: Deposits,
}

impl ReferenceLedger {
    /// Executes a body. Modules decide the `reported` outcome of an agreement payload, so only the
    /// checks before its sequence are repeated here.
    fn execute(&mut self, body: &Body, anchor_ok: bool, time: Time, reported: Outcome) -> Outcome {
        let known = self.accounts.contains_key(&body.issuer);
        let account = self.accounts.get(&body.issuer);
        let key = account.and_then(|account| account.key).unwrap_or(body.issuer.first_key());
        let used = account.is_some_and(|account| account.used.contains(&body.sequence));
        let is_outsider = !self.admits(body, time);
        let is_final =
            self.devices.is_corrected && (known || !matches!(body.payload, Payload::Data(_)));
        if !anchor_ok {
            Outcome::BadAnchor
        } else if !known && body.sequence != Sequence::ZERO {
            Outcome::NoAccount
        } else if body.signing_key() != key || self.devices.is_disabled(&body.issuer) {
            Outcome::BadKey
        } else if is_outsider && !is_final {
            Outcome::NotMember
        } else if body.expires != Time::ZERO && body.expires <= time {
            Outcome::Expired
        } else if used {
            Outcome::SeqUsed
        } else if is_outsider {
            self.of(body.issuer).used.insert(body.sequence);
            Outcome::NotMemberFinal
        } else if body.payload.is_agreement_operation() {
            if reported.consumes_sequence() && reported != Outcome::NotMemberFinal {
                self.of(body.issuer).used.insert(body.sequence);
                return reported;
            }
            Outcome::ComputeLimit
        } else {
            self.of(body.issuer).used.insert(body.sequence);
            self.apply(body, time)
        }
    }

    /// Whether a network for members admits a body. No run has a Grant `member`.
    fn admits(&self, body: &Body, time: Time) -> bool {
        let config = &self.governance.config;
        let is_member = |one| {
            config.members.is_none_or(|only| only == one) || config.approval_weight(&[one]) > 0
        };
        is_member(body.issuer)
            || self.devices.owner(&body.issuer).is_some_and(is_member)
            || matches!(body.payload, Payload::AgreementSettlement(_) | Payload::AgreementVote(_))
            || (self.devices.is_corrected && self.deposits.has_role(body, time))
    }

    /// Executes those of `steps` that `cause` caused.
    fn take_steps(
        &mut self,
        steps: &[(BodyId, Step)],
        cause: Option<BodyId>,
    ) -> Result<(), Violation> {
        for (id, step) in steps.iter().filter(|(_, step)| step.body == cause) {
            for (address, change) in self.deposits.execute(*id, step, &mut self.devices)? {
                let balance = &mut self.of(self.devices.payee(address)).balance;
                *balance = balance.checked_add_signed(change).ok_or_else(|| {
                    Violation::new(
                        Rule::C3Conservation,
                        format!("{address:?} overdraws by a deposit"),
                    )
                })?;
            }
        }
        Ok(())
    }

    /// Executes automatic payments that are due before the bodies of a record with this time.
    fn execute_due(&mut self, time: Time) {
        for (to, amount) in self.market.execute_due(time) {
            self.of(to).balance += amount;
        }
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
            payload if payload.is_governance() => return self.governance.execute(body),
            _ => {
                let balance = self.of(body.issuer).balance;
                match self.market.trade(body, time, self.dust(), balance) {
                    Err(outcome) => return outcome,
                    Ok(moves) => {
                        self.of(body.issuer).balance -= moves.take;
                        for (to, amount) in moves.give {
                            self.of(to).balance += amount;
                        }
                    }
                }
            }
        }
        Outcome::Applied
    }

    /// Executes the claim of an existing account, without a manufacturer batch.
    fn claim(&mut self, owner: Address, claim: &DeviceClaim) -> Outcome {
        let (device, bond) = (claim.device, 10 * self.dust().0);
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

    const fn dust(&self) -> Amount {
        self.governance.config.params.dust
    }

    fn of(&mut self, address: Address) -> &mut Account {
        self.accounts.entry(address).or_default()
    }
}

/// C3: the sum of balances, bonds and deposits is constant; outcomes, balances and channels equal
/// those of the reference ledger.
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
    let (archive, governance) = (Archive::new(node.store()), Governance::new(genesis));
    let mut handovers = archive.handovers_after(0).peekable();
    let (accounts, market, devices, deposits) = Default::default();
    let mut reference = ReferenceLedger { governance, accounts, market, devices, deposits };
    for (address, balance) in &genesis.accounts {
        reference.of(*address).balance = balance.0;
    }
    let mut anchors: BTreeSet<CommitRef> = [genesis.commit()].into();
    let mut refusals = Refusals::default();
    for Commit { record, leaves, .. } in chain {
        while let Some(handover) = handovers.next_if(|next| next.last.index < record.index) {
            reference.governance.enter(handover)?;
        }
        reference.devices.is_corrected =
            reference.governance.config.protocol >= PROTOCOL_CORRECTIONS;
        reference.execute_due(record.time);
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
            reference.deposits.note_body(&body, leaf.outcome);
            if leaf.outcome == Outcome::Applied {
                reference.take_steps(&steps, Some(leaf.body))?;
            }
        }
        reference.deposits.check_causes(record.index, &steps)?;
        anchors.insert(record.reference());
    }
    same_objects(&reference, archive)
}

/// Compares balances, owners of devices and channels.
fn same_objects(reference: &ReferenceLedger, archive: Archive<'_>) -> Result<(), Violation> {
    for (address, owner) in reference.devices.owners() {
        let kept = archive.device(address).map(|kept| kept.owner);
        expect(Rule::C3Conservation, kept == Some(owner), || {
            format!("{address:?} belongs to {kept:?} instead of {owner:?}")
        })?;
    }
    // The last owner has all value of a retired device, and will get its bonds.
    let mut bonds = BTreeMap::<Address, u64>::new();
    for address in reference.accounts.keys() {
        *bonds.entry(reference.devices.payee(*address)).or_default() +=
            reference.deposits.bonds_of(address, archive);
    }
    for (address, account) in &reference.accounts {
        let bonds = bonds.get(address).unwrap_or(&0);
        let kept = archive.account(address).map(|kept| kept.balance.0 + bonds);
        let expected = Some(account.balance);
        expect(Rule::C3Conservation, kept == expected, || {
            format!("{address:?} has {kept:?} instead of {expected:?}")
        })?;
    }
    for (id, expected) in reference.market.rests() {
        let kept = archive.channel(&id).map(|kept| kept.rest().0);
        expect(Rule::C3Conservation, kept == Some(expected), || {
            format!("channel {id} has {kept:?} left instead of {expected}")
        })?;
    }
    Ok(())
}
