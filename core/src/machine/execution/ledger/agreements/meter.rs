//! Metered execution: runs modules, and charges their cost to the compute budget.
//!
//! Invariant: the cache of compiled modules never changes an outcome. The budget on the ledger
//! decides whether a load is charged, and the cache holds only modules of the ledger.

use alloc::collections::BTreeMap;

use weft_vm::{Entry, Fault, Module};

use super::{
    super::{market::ObjectChange, object},
    module,
};
use crate::{
    agreement::{self, Answer, ComputeBudget},
    codec::Decode as _,
    digest::ModuleId,
    machine::interface::Tables,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::Payload,
};

const _: () = assert!(agreement::CODE_BYTES_MAX == weft_vm::CODE_BYTES_MAX);
const _: () = assert!(agreement::STORED_CODE_BYTES_MAX == weft_vm::STORED_BYTES_MAX);
const _: () = assert!(agreement::LONG_CODE_BYTES_MAX == weft_vm::LONG_CODE_BYTES_MAX);
const _: () = assert!(agreement::LONG_STORED_CODE_BYTES_MAX == weft_vm::LONG_STORED_BYTES_MAX);

/// Cache of compiled modules.
#[derive(Debug, Default)]
pub(in super::super) struct Modules(BTreeMap<ModuleId, Module>);

impl Modules {
    /// Drops a module that left the ledger. A later publication may store other counters.
    pub(in super::super) fn forget(&mut self, id: &ModuleId) {
        self.0.remove(id);
    }
}

/// The compute budget during one payload or timer.
pub(super) struct Meter<'a> {
    modules: &'a mut Modules,
    tables: &'a Tables<'a>,
    /// The object before the payload.
    before: Option<Object>,
    budget: ComputeBudget,
    is_timer: bool,
    has_run_out: bool,
}

impl<'a> Meter<'a> {
    pub(super) fn new(modules: &'a mut Modules, now: Time, tables: &'a Tables<'a>) -> Self {
        let before = object(&ObjectKey::compute_budget(), tables);
        let budget = match &before {
            Some(Object::ComputeBudget(budget)) => budget.clone(),
            _ => ComputeBudget::default(),
        };
        Self {
            modules,
            tables,
            before,
            budget: budget.at(now),
            is_timer: false,
            has_run_out: false,
        }
    }

    /// Admits a payload that may run `module` with all declared fuel. Charges the fixed cost.
    pub(super) fn admit(
        &mut self,
        payload: &Payload,
        module: Option<&ModuleId>,
    ) -> Result<(), Outcome> {
        let fixed = payload.fixed_cost();
        let load = module.map_or(0, |id| self.load_cost(id));
        if !self.budget.admits(fixed + u64::from(payload.fuel()) + load) {
            return Err(Outcome::ComputeLimit);
        }
        self.charge(fixed);
        Ok(())
    }

    /// Admits a timer. Charges the fixed cost.
    pub(super) fn admit_timer(&mut self) -> Option<()> {
        self.is_timer = true;
        self.budget.admits_timer().then(|| self.charge(ComputeBudget::call_cost(0, 0)))
    }

    /// Runs a module of the ledger. Returns the answer and the used fuel.
    pub(super) fn run(
        &mut self,
        id: &ModuleId,
        input: &[u8],
        fuel: u32,
    ) -> Result<(Answer, u32), Outcome> {
        self.charge(self.load_cost(id));
        self.budget.note_use(*id);
        if !self.modules.0.contains_key(id) {
            // Only a timer that is 30 days late finds no module.
            let stored = module(id, self.tables).ok_or(Outcome::ModuleFailed)?;
            // An engine that fails here must stop its node: another outcome would fork the chain.
            let compiled = Module::load(&stored.code).expect("the engine loads checked code");
            self.modules.0.retain(|other, _| self.budget.is_loaded(other));
            self.modules.0.insert(*id, compiled);
        }
        let compiled = self.modules.0.get(id).expect("the module was inserted");
        let run = compiled.call(Entry::Step, input, fuel);
        self.charge(run.fuel_used.into());
        self.has_run_out = run.output == Err(Fault::Fuel);
        let bytes = run.output.or(Err(Outcome::ModuleFailed))?;
        let answer = Answer::from_bytes(&bytes).or(Err(Outcome::ModuleFailed))?;
        self.charge(ComputeBudget::answer_cost(bytes.len(), answer.effects().len()));
        Ok((answer, run.fuel_used))
    }

    /// Whether the module has used all declared fuel.
    pub(super) const fn has_run_out(&self) -> bool {
        self.has_run_out
    }

    /// The change of the budget.
    pub(super) fn finish(self) -> ObjectChange {
        let before = self.before;
        let after = Some(Object::ComputeBudget(self.budget));
        ObjectChange { key: ObjectKey::compute_budget(), before, after }
    }

    fn load_cost(&self, id: &ModuleId) -> u64 {
        if self.budget.is_loaded(id) {
            return 0;
        }
        module(id, self.tables).map_or(0, |module| ComputeBudget::load_cost(module.code.len()))
    }

    const fn charge(&mut self, cost: u64) {
        if self.is_timer { self.budget.charge_timer(cost) } else { self.budget.charge(cost) }
    }
}
