//! Modules from text, and a run of code without counters for comparison.

use wasmi::{Engine, Instance, Store};
use wast::{
    Wat,
    parser::{ParseBuffer, parse},
};
use weft_vm::{Entry, Fault, Module, Run, instrument};

/// Fuel limit of one body.
pub(crate) const FUEL: u32 = 1_000_000;

pub(crate) const MEMORY: &str = r#"(memory (export "memory") 1)"#;
pub(crate) const ROOM: &str = r#"(func (export "room") (param i32) (result i32) i32.const 0)"#;
pub(crate) const STEP: &str = r#"(func (export "step") (result i64) i64.const 0)"#;
pub(crate) const DESCRIBE: &str = r#"(func (export "describe") (result i64) i64.const 0)"#;

/// Encodes the fields of a module.
pub(crate) fn assemble(fields: &[&str]) -> Vec<u8> {
    let text = format!("(module {})", fields.join("\n"));
    parse::<Wat<'_>>(&ParseBuffer::new(&text).unwrap()).unwrap().encode().unwrap()
}

/// A module with one page, its input at address 0, this body of `step`, and further fields.
pub(crate) fn program(step: &str, fields: &str) -> Vec<u8> {
    let step = format!(r#"(func $step (export "step") (result i64) {step})"#);
    assemble(&[fields, MEMORY, ROOM, &step, DESCRIBE])
}

/// A module that nests as many calls as its input says, each with `locals` more locals.
pub(crate) fn recursion(locals: usize) -> Vec<u8> {
    let function = format!(
        "(func $down (param i32) (local {})
            (if (local.get 0) (then (call $down (i32.sub (local.get 0) (i32.const 1))))
                (else (call $leaf))))
        (func $leaf (local {}))",
        "i64 ".repeat(locals),
        "i64 ".repeat(992),
    );
    program("(call $down (i32.sub (i32.load (i32.const 0)) (i32.const 1))) i64.const 0", &function)
}

pub(crate) fn load(code: &[u8]) -> Module {
    Module::load(&instrument(code).unwrap()).unwrap()
}

pub(crate) fn step(code: &[u8], input: &[u8]) -> Run {
    load(code).call(Entry::Step, input, FUEL)
}

/// Runs `step` of code without counters, with the input at address 0.
pub(crate) fn step_plain(code: &[u8], input: &[u8]) -> Result<Vec<u8>, Fault> {
    let engine = Engine::default();
    let mut store = Store::new(&engine, ());
    let module = wasmi::Module::new(&engine, code).unwrap();
    let instance = Instance::new(&mut store, &module, &[]).unwrap();
    let memory = instance.get_memory(&store, "memory").unwrap();
    memory.write(&mut store, 0, input).unwrap();
    let step = instance.get_typed_func::<(), u64>(&store, "step").unwrap();
    let place = step.call(&mut store, ()).map_err(|_| Fault::Trap)?;
    let [address, length] = [place >> 32, place & 0xffff_ffff].map(|n| usize::try_from(n).unwrap());
    Ok(memory.data(&store)[address..][..length].to_vec())
}
