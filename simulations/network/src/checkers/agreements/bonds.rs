//! Reference model of the bonds of modules and agreements, for C3.
//!
//! Left out on purpose: the 30 days after the end of an agreement, which no run reaches.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    agreement::{RESULT_LIFETIME, Spec},
    digest::{BodyId, ModuleId},
    epoch::{NetworkConfig, PROTOCOL_BUNDLES},
    halt::Halt,
    time::Time,
    tx::ModulePublication,
    units::Amount,
};

use super::deposits::Moves;

const DAY_MS: u64 = 24 * 3_600_000;

/// The locked bonds.
#[derive(Default)]
pub(super) struct Bonds {
    /// Each stored module with the length of its stored code.
    modules: BTreeMap<ModuleId, (usize, Bond)>,
    agreements: BTreeMap<BodyId, Bond>,
}

#[derive(Clone, Copy)]
struct Bond {
    holder: Address,
    amount: i64,
    /// The bond returns in the first commit after this time.
    until: Time,
}

impl Bonds {
    /// Executes an applied publication. `None` if the code is no module.
    pub(super) fn publish(
        &mut self,
        by: Address,
        ModulePublication { expiry, code }: &ModulePublication,
        config: &NetworkConfig,
    ) -> Option<Moves> {
        let is_long = config.protocol >= PROTOCOL_BUNDLES;
        let stored =
            if is_long { weft_vm::instrument_long(code) } else { weft_vm::instrument(code) };
        let unpaid = Bond { holder: by, amount: 0, until: Time::ZERO };
        self.modules.entry(ModuleId::of(code)).or_insert((stored.ok()?.len(), unpaid));
        self.keep_module(&ModuleId::of(code), by, *expiry, config.params.dust)
    }

    /// Executes a proposal. `None` if its module is missing.
    pub(super) fn propose(&mut self, id: BodyId, spec: &Spec, dust: Amount) -> Option<Moves> {
        let holder = spec.party(0)?;
        let days = (spec.end + RESULT_LIFETIME).as_millis().div_ceil(DAY_MS) + 1;
        let mut moves =
            self.keep_module(&spec.module, holder, Time::from_millis(days * DAY_MS), dust)?;
        let amount = amount(dust, spec.terms.len() + usize::from(spec.state_limit))?;
        self.agreements.insert(id, Bond { holder, amount, until: Time::from_millis(u64::MAX) });
        moves.push((holder, -amount));
        Some(moves)
    }

    /// Lets the bond of a proposal that ended at `time` return in the next commit.
    pub(super) fn release(&mut self, id: BodyId, time: Time) {
        self.agreements.entry(id).and_modify(|bond| bond.until = time);
    }

    pub(super) fn extend(&mut self, halt: Halt) {
        self.modules.values_mut().for_each(|(_, bond)| bond.until = bond.until + halt.span());
    }

    /// Returns the bonds that are due in a record with this time.
    pub(super) fn execute_due(&mut self, time: Time) -> Moves {
        let modules = self.modules.extract_if(.., |_, (_, bond)| bond.until < time);
        let agreements = self.agreements.extract_if(.., |_, bond| bond.until < time);
        let due = modules.map(|(_, (_, bond))| bond).chain(agreements.map(|(_, bond)| bond));
        due.map(|bond| (bond.holder, bond.amount)).collect()
    }

    /// The account that needs a module longest holds its bond.
    fn keep_module(
        &mut self,
        id: &ModuleId,
        holder: Address,
        until: Time,
        dust: Amount,
    ) -> Option<Moves> {
        let (bytes, bond) = self.modules.get_mut(id)?;
        if until <= bond.until {
            return Some(Moves::new());
        }
        let before = std::mem::replace(bond, Bond { holder, amount: amount(dust, *bytes)?, until });
        Some(vec![(before.holder, before.amount), (holder, -bond.amount)])
    }
}

/// 10 dust, and 1 dust for each 256 bytes.
fn amount(dust: Amount, bytes: usize) -> Option<i64> {
    i64::try_from(dust.0 * (10 + bytes.div_ceil(256) as u64)).ok()
}
