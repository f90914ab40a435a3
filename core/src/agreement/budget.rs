//! Compute budget: token buckets on the ledger that limit the fuel of all agreements.
//!
//! Invariants: a body runs only if its bucket holds [`RESERVE`] times its cost, so expensive bodies
//! are refused first. Timers have a bucket of their own, so neither kind of work stops the other.

use alloc::vec::Vec;

use super::{FUEL_MAX, LONG_STORED_CODE_BYTES_MAX};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::ModuleId,
    params::PAYLOAD_BYTES_MAX,
    time::Time,
};

/// Fuel for bodies per ms of ledger time. With that of timers, the slowest operators need less than
/// one core (benches/README.md).
const BODY_FUEL_PER_MS: u64 = 80_000;
/// Fuel for timers per ms of ledger time.
const TIMER_FUEL_PER_MS: u64 = 20_000;
/// Maximum fuel that is saved for bodies.
const BODY_BURST: u64 = 16_000_000;
/// Debt of timers from which further timers wait.
const TIMER_DEBT_MAX: u64 = 4_000_000;
/// Multiple of its cost that a body needs in the budget.
const RESERVE: u64 = 8;
/// Cost of a body or timer besides its fuel: new memory, and the writes of a step.
const CALL_FUEL: u64 = 20_000;
/// Cost of decoding, hashing and storing one byte of a payload or an answer.
const BYTE_FUEL: u64 = 16;
/// Cost of the writes of one effect.
const EFFECT_FUEL: u64 = 4_000;
/// Cost of checking or compiling a module, besides [`BYTE_FUEL`] for each of its bytes.
const LOAD_FUEL: u64 = 100_000;
/// Number of modules whose use costs no load. Nodes keep these compiled.
const LOADED_MAX: usize = 32;

const _: () = {
    let call = ComputeBudget::call_cost(FUEL_MAX, PAYLOAD_BYTES_MAX);
    let cost = call + ComputeBudget::load_cost(LONG_STORED_CODE_BYTES_MAX);
    assert!(cost * RESERVE <= BODY_BURST, "a full budget admits every body");
};

/// The fuel that agreements have used recently. The ledger has at most one such object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComputeBudget {
    /// Fuel of bodies that the time until `time` has not paid for.
    body_debt: u64,
    /// The same for timers.
    timer_debt: u64,
    time: Time,
    /// The modules that were used last, the newest first.
    loaded: Vec<ModuleId>,
}

impl ComputeBudget {
    /// The cost of a body with `fuel` and a payload of `bytes`, without the load of its module.
    pub const fn call_cost(fuel: u32, bytes: usize) -> u64 {
        CALL_FUEL + fuel as u64 + BYTE_FUEL * bytes as u64
    }

    /// The cost of publishing a module of `bytes`, or of using one that is not loaded.
    pub const fn load_cost(bytes: usize) -> u64 {
        LOAD_FUEL + BYTE_FUEL * bytes as u64
    }

    /// The cost of an answer of `bytes` with this number of `effects`.
    pub const fn answer_cost(bytes: usize, effects: usize) -> u64 {
        BYTE_FUEL * bytes as u64 + EFFECT_FUEL * effects as u64
    }

    /// The budget at the ledger time `now`.
    #[must_use]
    pub fn at(self, now: Time) -> Self {
        let ms = now.since(self.time).as_millis();
        let body_debt = self.body_debt.saturating_sub(ms.saturating_mul(BODY_FUEL_PER_MS));
        let timer_debt = self.timer_debt.saturating_sub(ms.saturating_mul(TIMER_FUEL_PER_MS));
        Self { body_debt, timer_debt, time: now, ..self }
    }

    /// Whether a body with this `cost` may run.
    pub const fn admits(&self, cost: u64) -> bool {
        self.body_debt.saturating_add(cost.saturating_mul(RESERVE)) <= BODY_BURST
    }

    /// Whether a timer may run.
    pub const fn admits_timer(&self) -> bool {
        self.timer_debt < TIMER_DEBT_MAX
    }

    /// Charges the `cost` of a body.
    pub const fn charge(&mut self, cost: u64) {
        self.body_debt = self.body_debt.saturating_add(cost);
    }

    /// Charges the `cost` of a timer.
    pub const fn charge_timer(&mut self, cost: u64) {
        self.timer_debt = self.timer_debt.saturating_add(cost);
    }

    /// Whether the use of `module` costs no load.
    pub fn is_loaded(&self, module: &ModuleId) -> bool {
        self.loaded.contains(module)
    }

    /// Notes a use of `module`.
    pub fn note_use(&mut self, module: ModuleId) {
        self.loaded.retain(|other| *other != module);
        self.loaded.insert(0, module);
        self.loaded.truncate(LOADED_MAX);
    }
}

impl Encode for ComputeBudget {
    fn encode(&self, out: &mut Vec<u8>) {
        self.body_debt.to_le_bytes().encode(out);
        self.timer_debt.to_le_bytes().encode(out);
        self.time.encode(out);
        encode_list(&self.loaded, out);
    }
}

impl Decode for ComputeBudget {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let body_debt = reader.u64()?;
        let timer_debt = reader.u64()?;
        let time = Time::decode(reader)?;
        Ok(Self { body_debt, timer_debt, time, loaded: reader.list("modules", LOADED_MAX)? })
    }
}
