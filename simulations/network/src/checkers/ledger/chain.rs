//! Replay of a chain on the reference ledger: epochs, halts, due payments, steps and outcomes.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    agreement::Step,
    codec::Decode as _,
    digest::BodyId,
    epoch::{PROTOCOL_BUNDLES, PROTOCOL_CORRECTIONS},
    genesis::Genesis,
    halt::Halt,
    machine::{Archive, Reads as _},
    outcome::Outcome,
    time::{Span, Time},
    tx::{CommitRef, Payload, SealedBody},
    units::Amount,
};

use super::{
    Account, Counts, Deposits, Devices, Governance, Market, ReferenceLedger, Rule, Violation,
    expect,
};
use crate::{
    checkers::{agreements::Moves, rights::Refusals},
    world::{Node, events::Commit},
};

/// Longest time between two commits that is no halt. No run uses up the allowance for halts.
const GAP_MAX: Span = Span::from_secs(600);

impl ReferenceLedger {
    /// Replays `chain`, the complete history of `node`, and compares each outcome.
    pub(in crate::checkers) fn replay(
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
