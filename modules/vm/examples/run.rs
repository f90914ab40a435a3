//! Runs a module on one input, and prints the answer in hexadecimal digits and the used fuel.
//!
//! `cargo run -p weft-vm --example run -- MODULE step|describe INPUT`

use std::{env, fs};

use anyhow::{Context as _, Result, bail};
use weft_vm::{Entry, Module, instrument};

/// Fuel limit of one body.
const FUEL: u32 = 1_000_000;
const USAGE: &str = "usage: run MODULE step|describe INPUT";

fn main() -> Result<()> {
    let arguments: Vec<_> = env::args_os().skip(1).collect();
    let [module, entry, input] = arguments.as_slice() else { bail!(USAGE) };
    let entry = match entry.to_str() {
        Some("step") => Entry::Step,
        Some("describe") => Entry::Describe,
        _ => bail!(USAGE),
    };
    let read = |path| fs::read(path).with_context(|| format!("cannot read {path:?}"));
    let run = Module::load(&instrument(&read(module)?)?)?.call(entry, &read(input)?, FUEL);
    println!("fuel    {}", run.fuel_used);
    let answer = run.output?;
    println!("answer  {}", answer.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    if entry == Entry::Describe {
        println!("{}", String::from_utf8_lossy(&answer));
    }
    Ok(())
}
