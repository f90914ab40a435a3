//! Lowered code against the original instructions.

use std::assert_matches;

use wasmparser::{Parser, Payload};
use weft_vm::{Entry, Fault, InvalidModule, instrument, lower};

use crate::{
    fixture::{DESCRIBE, FUEL, MEMORY, ROOM, STEP, assemble, load, program, step, step_plain},
    generator::{Sample, sample, seeds},
};

/// Compares answers and traps of the original and the lowered code.
fn assert_equivalent(code: &[u8], inputs: impl IntoIterator<Item = Vec<u8>>) {
    assert!(instrument(code).is_err(), "the code needs no lowering");
    let lowered = load(&lower(code).unwrap());
    for input in inputs {
        let expected = step_plain(code, &input);
        assert_eq!(lowered.call(Entry::Step, &input, FUEL).output, expected, "{input:?}");
    }
}

#[test]
fn sign_extension_gives_the_same_values() {
    let edges = [0, 7, 8, 15, 16, 31, 32, 63].map(|bit| 1_u64 << bit);
    let values = edges.into_iter().flat_map(|edge| [edge - 1, edge, !edge, edge.wrapping_neg()]);
    for (ty, bits) in [("i32", 8), ("i32", 16), ("i64", 8), ("i64", 16), ("i64", 32)] {
        let value = format!("({ty}.extend{bits}_s ({ty}.load (i32.const 0)))");
        let code = program(&format!("({ty}.store (i32.const 0) {value}) i64.const 8"), "");
        assert_equivalent(&code, values.clone().map(|value| value.to_le_bytes().to_vec()));
    }
}

#[test]
fn copy_and_fill_give_the_same_memory_and_traps() {
    let mut cases = Vec::new();
    for length in [0, 1, 7, 8, 9, 31, 32, 33, 41, 64, 107] {
        cases.extend([20, 45, 52, 59, 60, 61, 68, 75, 100].map(|target| [target, 60, length]));
        for edge in [65536 - length, 65537 - length, u32::MAX] {
            cases.extend([[edge, 0x1a5, length], [20, edge, length]]);
        }
    }
    cases.extend([[0, 0, 65536], [1, 0, 65535], [0, 0, 65537], [20, 20, u32::MAX]]);
    let input = |case: &[u32; 3]| case.iter().flat_map(|n| n.to_le_bytes()).chain(0..244).collect();
    let arguments = "(i32.load (i32.const 0)) (i32.load (i32.const 4)) (i32.load (i32.const 8))";
    for (used, other) in [("memory.copy", "memory.fill"), ("memory.fill", "memory.copy")] {
        let body = format!("({used} {arguments}) i64.const 256");
        for fields in [String::new(), format!("(func ({other} {arguments}))")] {
            assert_equivalent(&program(&body, &fields), cases.iter().map(input));
        }
    }
}

#[test]
fn padded_immediates_become_short() {
    let table = "(table 1 funcref) (elem (i32.const 0) 0) (func (result i64) i64.const 1)";
    let step_with =
        |body: &str| assemble(&[table, MEMORY, ROOM, DESCRIBE, &STEP.replace("i64.const 0", body)]);
    let operators = "(call_indirect (type 0) (i32.load offset=4 (i32.const 0)))";
    // The text format has no padding, so padded operators replace as many `nop`s.
    let zero = [0x80, 0x80, 0x80, 0x80, 0];
    let padded = [&[0x41][..], &zero, &[0x28, 2, 0x84], &zero[1..], &[0x11], &zero, &zero].concat();
    let mut code = step_with(&"nop ".repeat(padded.len()));
    let end = code.len() - 1;
    code.splice(end - padded.len()..end, padded);
    assert_equivalent(&code, [vec![9], vec![9, 0, 0, 0, 1]]);
    assert_eq!(lower(&code), lower(&step_with(operators)));
}

#[test]
fn custom_sections_and_other_exports_are_removed() {
    let fields =
        r#"(@custom "producers" "rustc") (global (export "__heap_base") i32 (i32.const 8))"#;
    let lowered = lower(&program("i64.const 0", fields)).unwrap();
    for payload in Parser::new(0).parse_all(&lowered) {
        match payload.unwrap() {
            Payload::CustomSection(section) => panic!("{} remains", section.name()),
            Payload::ExportSection(exports) => assert_eq!(exports.count(), 4),
            _ => {}
        }
    }
    assert_eq!(lower(&lowered), Ok(lowered));
}

#[test]
fn instructions_without_a_replacement_are_named() {
    for (body, expected) in [
        ("(i64.trunc_f64_u (f64.const 1))", "f64.const"),
        ("(i64.extend_i32_u (table.size 0))", "table.size"),
    ] {
        let error = lower(&program(body, "(table 1 funcref)")).unwrap_err();
        assert_matches!(&error, InvalidModule::Instruction { name, .. } if name == expected);
    }
}

#[test]
fn generated_modules_keep_their_results() {
    let mut answers = 0;
    for seed in seeds() {
        let Sample { code, inputs } = sample(seed, true);
        let Some(lowered) = lower(&code).ok().filter(|it| instrument(it).is_ok()) else { continue };
        let output = step(&lowered, &inputs[0]).output;
        if !matches!(output, Err(Fault::Fuel | Fault::Stack)) {
            let expected = step_plain(&code, &inputs[0]);
            assert_eq!(output, expected, "seed {seed}");
            answers += usize::from(output.is_ok());
        }
    }
    assert!(answers * 10 > seeds().count(), "only {answers} calls had an answer");
}
