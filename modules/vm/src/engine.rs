//! Execution of stored code with the interpreter `wasmi`.
//!
//! Each module has its own engine, because an engine never frees compiled code. The engine counts
//! no fuel, and its limits lie above those of the counters.
//!
//! Invariant: a failure of the host never becomes a [`Fault`], because other nodes would compute
//! another result. A host without memory panics.

use alloc::{string::ToString as _, vec::Vec};
use core::fmt;

use wasmi::{
    CompilationMode, Config, Engine, ExternType, Global, GlobalType, Instance, Mutability, Store,
    TrapCode, Val, ValType,
};

use crate::{
    LONG_STORED_BYTES_MAX, OUTPUT_BYTES_MAX,
    counters::{FRAME_VALUES, FUEL, FUNCTION_VALUES_MAX, STACK, STACK_VALUES_MAX},
    invalid::{InvalidModule, check_limit},
    sections::{FEATURES, Sections},
};

/// Twice the nested calls that the stack counter allows.
const ENGINE_FRAMES_MAX: usize = 2 * (STACK_VALUES_MAX / FRAME_VALUES + 1) as usize;
/// Four times the stack that the counter allows, at 8 bytes per value.
const ENGINE_STACK_BYTES_MAX: usize =
    4 * 8 * (STACK_VALUES_MAX + FRAME_VALUES + FUNCTION_VALUES_MAX) as usize;

/// A compiled module. Dropping the module frees its code.
pub struct Module(wasmi::Module);

/// Exported function that a call runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// `step`: answers an event.
    Step,
    /// `describe`: returns text.
    Describe,
}

/// Result of a call. Both fields are equal in every engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// Answer of at most [`OUTPUT_BYTES_MAX`] bytes.
    pub output: Result<Vec<u8>, Fault>,
    /// Fuel of `room` and the entry together; all given fuel after [`Fault::Fuel`].
    pub fuel_used: u32,
}

/// Reason why a call has no answer. The module is responsible for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// An instruction trapped. Engines name the causes differently, so the cause is left out.
    #[error(
        "the module trapped (panic, division by zero or invalid access); \
         run its tests with the same event"
    )]
    Trap,
    /// The fuel counter stopped the module.
    #[error("the module used all fuel; give it more fuel or a smaller event")]
    Fuel,
    /// The stack counter stopped the module.
    #[error("the module used more than {STACK_VALUES_MAX} values of stack; nest fewer calls")]
    Stack,
    /// The input or the answer does not lie in the memory.
    #[error(
        "the module returned address {address} for {length} bytes, outside of its memory; \
         correct the results of `room`, `step` and `describe`"
    )]
    Address {
        /// Address that the module returned.
        address: u32,
        /// Length of the input or answer in bytes.
        length: u32,
    },
    /// The answer is too long.
    #[error("the module returned {0} bytes, the limit is {OUTPUT_BYTES_MAX}; shorten its answer")]
    Length(u32),
}

impl Module {
    /// Compiles code that [`instrument`](crate::instrument) returned, in this or an older release.
    ///
    /// The counters are not verified, and forged code can run forever. Take `stored` only from
    /// `instrument`, from the own ledger, or from a verified state proof.
    ///
    /// # Errors
    /// If the code is damaged, or has no counters.
    pub fn load(stored: &[u8]) -> Result<Self, InvalidModule> {
        check_limit("bytes of code with counters", stored.len(), LONG_STORED_BYTES_MAX)?;
        Sections::read(stored, FEATURES)?;
        let module = wasmi::Module::new(&Engine::new(&config()), stored)
            .map_err(|error| InvalidModule::Stored(error.to_string()))?;
        let counter = GlobalType::new(ValType::I64, Mutability::Var);
        for name in [FUEL, STACK] {
            if !matches!(module.get_export(name), Some(ExternType::Global(it)) if it == counter) {
                return Err(InvalidModule::Stored("the code has no counters".into()));
            }
        }
        Ok(Self(module))
    }

    /// Runs `room` and then `entry` on new memory. Both share the fuel.
    ///
    /// # Panics
    /// If the host cannot allocate memory.
    pub fn call(&self, entry: Entry, input: &[u8], fuel: u32) -> Run {
        let mut store = Store::new(self.0.engine(), ());
        let instance = Instance::new(&mut store, &self.0, &[]).expect("memory for an instance");
        let mut call = Call { store, instance };
        call.counter(FUEL).set(&mut call.store, Val::I64(fuel.into())).expect(CHECKED);
        let output = call.run(entry, input);
        let remaining = u32::try_from(call.remaining(FUEL)).unwrap_or(0);
        Run { output, fuel_used: fuel.saturating_sub(remaining) }
    }
}

impl fmt::Debug for Module {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Module").finish_non_exhaustive()
    }
}

fn config() -> Config {
    let mut config = Config::default();
    config
        .compilation_mode(CompilationMode::Eager)
        .set_max_recursion_depth(ENGINE_FRAMES_MAX)
        .set_max_stack_height(ENGINE_STACK_BYTES_MAX)
        .floats(false)
        .wasm_bulk_memory(false)
        .wasm_extended_const(false)
        .wasm_multi_memory(false)
        .wasm_multi_value(false)
        .wasm_reference_types(false)
        .wasm_saturating_float_to_int(false)
        .wasm_sign_extension(false)
        .wasm_tail_call(false);
    config
}

const CHECKED: &str = "`load` checked the exports";

/// Instance of a module for one call.
struct Call {
    store: Store<()>,
    instance: Instance,
}

impl Call {
    fn run(&mut self, entry: Entry, input: &[u8]) -> Result<Vec<u8>, Fault> {
        let name = match entry {
            Entry::Step => "step",
            Entry::Describe => "describe",
        };
        let memory = self.instance.get_memory(&self.store, "memory").expect(CHECKED);
        let room = self.instance.get_typed_func::<u32, u32>(&self.store, "room").expect(CHECKED);
        let entry = self.instance.get_typed_func::<(), u64>(&self.store, name).expect(CHECKED);

        let length = u32::try_from(input.len()).unwrap_or(u32::MAX);
        let address = room.call(&mut self.store, length).map_err(|error| self.fault(&error))?;
        let free = memory.data_mut(&mut self.store).get_mut(address as usize..);
        let target = free.and_then(|free| free.get_mut(..input.len()));
        target.ok_or(Fault::Address { address, length })?.copy_from_slice(input);

        let place = entry.call(&mut self.store, ()).map_err(|error| self.fault(&error))?;
        #[expect(clippy::cast_possible_truncation, reason = "the two halves of the result")]
        let (address, length) = ((place >> 32) as u32, place as u32);
        if length as usize > OUTPUT_BYTES_MAX {
            return Err(Fault::Length(length));
        }
        let rest = memory.data(&self.store).get(address as usize..);
        let answer = rest.and_then(|rest| rest.get(..length as usize));
        answer.map(<[u8]>::to_vec).ok_or(Fault::Address { address, length })
    }

    fn fault(&self, error: &wasmi::Error) -> Fault {
        assert!(error.as_trap_code() != Some(TrapCode::OutOfSystemMemory), "memory for a stack");
        if self.remaining(FUEL) < 0 {
            Fault::Fuel
        } else if self.remaining(STACK) < 0 {
            Fault::Stack
        } else {
            Fault::Trap
        }
    }

    fn remaining(&self, name: &str) -> i64 {
        self.counter(name).get(&self.store).i64().expect(CHECKED)
    }

    fn counter(&self, name: &str) -> Global {
        self.instance.get_global(&self.store, name).expect(CHECKED)
    }
}
