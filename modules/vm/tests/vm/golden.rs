//! Stored code, answers and fuel that no release may change; records for other engines.
//!
//! A record is a line `code HEX`, a line `stored HEX`, and a line
//! `call ENTRY FUEL INPUT FUEL_USED OUTPUT` for each call. Records are added, never changed.

use std::{env, fs};

use data_encoding::HEXLOWER;
use weft_vm::{Entry, Fault, Module, instrument};

use crate::{
    fixture::FUEL,
    generator::{Sample, sample, seeds},
};

const RECORDS: &str = include_str!("data/steps.txt");

#[test]
fn old_code_gives_the_same_bytes_answers_and_fuel() {
    let decode = |text: &str| HEXLOWER.decode(text.as_bytes()).unwrap();
    let (mut code, mut module, mut calls) = (Vec::new(), None, 0);
    for line in RECORDS.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["#", ..] => {}
            ["code", hex] => code = decode(hex),
            ["stored", hex] => {
                assert_eq!(HEXLOWER.encode(&instrument(&code).unwrap()), hex);
                module = Some(Module::load(&decode(hex)).unwrap());
            }
            ["call", entry, fuel, input, _, _] => {
                let module = module.as_ref().unwrap();
                assert_eq!(call(module, entry, fuel.parse().unwrap(), &decode(input)), line);
                calls += 1;
            }
            _ => panic!("unknown line: {line}"),
        }
    }
    assert_eq!(calls, 38, "calls in the records");
}

#[test]
#[ignore = "writes the input of testing/engines/run.sh"]
fn write_records_of_generated_modules() {
    let mut lines = Vec::new();
    for seed in seeds() {
        let Sample { code, inputs } = sample(seed, false);
        let Ok(stored) = instrument(&code) else { continue };
        let module = Module::load(&stored).unwrap();
        lines.push(format!("# seed {seed}"));
        lines.push(format!("code {}", HEXLOWER.encode(&code)));
        lines.push(format!("stored {}", HEXLOWER.encode(&stored)));
        lines.extend(inputs.iter().map(|input| call(&module, "step", FUEL, input)));
    }
    fs::write(env::var("WEFT_RECORDS").unwrap(), lines.join("\n") + "\n").unwrap();
}

/// Runs a call, and returns its line.
fn call(module: &Module, entry: &str, fuel: u32, input: &[u8]) -> String {
    let run = module.call(if entry == "step" { Entry::Step } else { Entry::Describe }, input, fuel);
    let output = match run.output {
        Ok(answer) => HEXLOWER.encode(&answer),
        Err(Fault::Trap) => "trap".into(),
        Err(Fault::Fuel) => "fuel".into(),
        Err(Fault::Stack) => "stack".into(),
        Err(Fault::Address { .. }) => "address".into(),
        Err(Fault::Length(_)) => "length".into(),
        Err(other) => panic!("{other:?} has no name"),
    };
    format!("call {entry} {fuel} {} {} {output}", HEXLOWER.encode(input), run.fuel_used)
}
