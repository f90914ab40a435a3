//! Rules for published and stored code.

use weft_vm::{CODE_BYTES_MAX, Entry, InvalidModule, Module, STORED_BYTES_MAX, instrument};

use crate::fixture::{DESCRIBE, FUEL, MEMORY, ROOM, STEP, assemble, load, program};

fn with(fields: &str) -> Vec<u8> {
    program("i64.const 0", fields)
}

#[track_caller]
fn assert_refused(code: &[u8], cause: &str) {
    let message = instrument(code).expect_err(cause).to_string();
    assert!(message.contains(cause) && !message.contains('\n'), "{message}");
}

/// Checks that `code(limit)` runs, and that `code(limit + 1)` is refused.
#[track_caller]
fn assert_limit(unit: &str, limit: usize, code: impl Fn(usize) -> Vec<u8>) {
    assert_eq!(load(&code(limit)).call(Entry::Step, &[], FUEL).output, Ok(vec![]), "{unit}");
    assert_refused(&code(limit + 1), &format!("{} {unit}, the limit is {limit};", limit + 1));
}

#[test]
fn counts_are_valid_up_to_their_limits() {
    assert_limit("pages of memory (64 KiB each)", 4, |pages| {
        assemble(&[&format!(r#"(memory (export "memory") {pages})"#), ROOM, STEP, DESCRIBE])
    });
    assert_limit("table entries", 1024, |count| with(&format!("(table {count} funcref)")));
    assert_limit("tables", 1, |count| with(&"(table 1 funcref)".repeat(count)));
    assert_limit("memories", 1, |count| with(&"(memory 1)".repeat(count - 1)));
    assert_limit("types", 256, |count| with(&"(type (func))".repeat(count - 2)));
    assert_limit("functions", 256, |count| with(&"(func)".repeat(count - 3)));
    assert_limit("globals", 64, |count| with(&"(global i32 (i32.const 0))".repeat(count)));
    assert_limit("data segments", 64, |count| with(&r#"(data (i32.const 0) "x")"#.repeat(count)));
    assert_limit("element segments", 64, |count| {
        with(&format!("(table 1 funcref) {}", "(elem (i32.const 0) 0)".repeat(count)))
    });
    assert_limit("entries in element segments", 1024, |count| {
        let rest = "0 ".repeat(count - 1);
        with(&format!("(table 1024 funcref) (elem (i32.const 0) 0) (elem (i32.const 0) {rest})"))
    });
    assert_limit("parameters in one function", 32, |count| {
        with(&format!("(func (param {}))", "i32 ".repeat(count)))
    });
    assert_limit("locals and operands in one function", 992, |count| {
        let (locals, operands) = ("i64 ".repeat(500), "local.get 0 ".repeat(count - 501));
        with(&format!("(func (param i32) (local {locals}) {operands} return)"))
    });
}

#[test]
fn sizes_are_valid_up_to_their_limits() {
    let padded = |fields: &str, bytes: usize| {
        with(&format!(r#"{fields} (data (i32.const 0) "{}")"#, "x".repeat(bytes)))
    };
    let other_bytes = padded("", 1000).len() - 1000;
    assert_limit("bytes of code", CODE_BYTES_MAX, |bytes| padded("", bytes - other_bytes));

    let loops = format!("(func {})", "(loop)".repeat(500));
    let other_bytes = instrument(&padded(&loops, 1000)).unwrap().len() - 1000;
    assert_limit("bytes of code with counters", STORED_BYTES_MAX, |bytes| {
        padded(&loops, bytes - other_bytes)
    });
}

#[test]
fn deepest_nesting_and_longest_branch_table_load() {
    let blocks = "block ".repeat(5400) + &"end ".repeat(5400);
    let loops = "loop ".repeat(1000) + &"end ".repeat(1000);
    let table = format!("(block (block (br_table {} (memory.size))))", "0 1 ".repeat(8000));
    for body in [blocks, loops, table] {
        let module = load(&program(&format!("{body} i64.const 0"), ""));
        assert_eq!(module.call(Entry::Step, &[], FUEL).output, Ok(vec![]));
    }
}

#[test]
fn floats_and_newer_instructions_are_named_even_in_unreachable_code() {
    for instruction in [
        "f32.const 1",
        "f64.add",
        "f64.load",
        "i32.trunc_f32_s",
        "i64.reinterpret_f64",
        "i32.trunc_sat_f64_u",
        "i32.extend8_s",
        "i64.extend32_s",
        "memory.copy",
        "memory.fill",
        "table.size 0",
        "ref.null func",
        "return_call 0",
        "i32.atomic.load",
    ] {
        let name = instruction.split(' ').next().unwrap().replace("atomic.", "atomic_");
        let code = program(&format!("unreachable {instruction} unreachable"), "");
        assert_refused(&code, &format!("instruction `{name}`"));
    }
    assert_refused(&program("unreachable i32x4.add unreachable", ""), "SIMD");
}

#[test]
fn sections_and_types_outside_of_the_language_are_refused() {
    for (fields, cause) in [
        (r#"(import "host" "clock" (func))"#, "has imports"),
        ("(func $f) (start $f)", "has a start function"),
        ("(func (param f32))", "floating-point"),
        ("(func (local f64))", "floating-point"),
        ("(func (block (result f32) unreachable) drop)", "floating-point"),
        ("(global f64 (f64.const 0))", "floating-point"),
        ("(func (local funcref))", "reference types"),
        ("(func (result i32 i32) unreachable)", "multi-value"),
        ("(global i32 (i32.add (i32.const 1) (i32.const 1)))", "constant expression"),
        ("(rec (type (func)))", "entry of a newer version"),
        ("(table 1 externref)", "entry of a newer version"),
        (r#"(data "passive")"#, "entry of a newer version"),
        ("(table 1 funcref) (elem (i32.const 0) funcref (ref.func 0))", "entry of a newer version"),
        ("(func (data.drop 0))", "section of a newer version"),
        ("(tag)", "section of a newer version"),
        ("(func (result i32) i64.const 0)", "type mismatch"),
    ] {
        assert_refused(&with(fields), cause);
    }
    for memory in ["i64 1", "1 1 shared"] {
        let memory = format!(r#"(memory (export "memory") {memory})"#);
        assert_refused(&assemble(&[&memory, ROOM, STEP, DESCRIBE]), "must be enabled");
    }
}

#[test]
fn segments_must_fit() {
    load(&with(r#"(data (i32.const 65535) "x") (table 2 funcref) (elem (i32.const 1) 0)"#));
    for fields in [
        r#"(data (i32.const 65535) "xy")"#,
        r#"(data (i32.const 65537) "")"#,
        r#"(data (i32.const -1) "x")"#,
        "(table 2 funcref) (elem (i32.const 1) 0 0)",
        "(elem (i32.const 0) 0)",
    ] {
        assert_refused(&with(fields), "segment outside of memory or table");
    }
}

#[test]
fn each_export_is_required_with_its_type() {
    let wrong_step = r#"(func (export "step") (result i32) i32.const 0)"#;
    let global_room = r#"(global (export "room") i32 (i32.const 0))"#;
    for (fields, missing) in [
        (["(memory 1)", ROOM, STEP, DESCRIBE], "memory"),
        ([MEMORY, "", STEP, DESCRIBE], "room(i32) -> i32"),
        ([MEMORY, global_room, STEP, DESCRIBE], "room(i32) -> i32"),
        ([MEMORY, ROOM, wrong_step, DESCRIBE], "step() -> i64"),
        ([MEMORY, ROOM, STEP, ""], "describe() -> i64"),
    ] {
        assert_eq!(instrument(&assemble(&fields)), Err(InvalidModule::Export(missing)));
    }
}

#[test]
fn code_cannot_name_a_counter() {
    assert_refused(&program("(global.set 0 (i64.const 99)) i64.const 0", ""), "unknown global");
}

#[test]
fn other_files_and_truncated_code_are_refused() {
    assert_refused(b"", "unexpected end-of-file");
    assert_refused(b"(module (memory 1))", "magic header not detected");
    assert_refused(b"\0asm\x0d\0\x01\0", "newer version");
    // An export section that declares 1,000,000 entries.
    assert_refused(b"\0asm\x01\0\0\0\x07\x03\xc0\x84\x3d", "unexpected end-of-file");
    let code = assemble(&[MEMORY, ROOM, STEP, DESCRIBE]);
    let stored = instrument(&code).unwrap();
    assert!((0..code.len()).all(|length| instrument(&code[..length]).is_err()));
    assert!((0..stored.len()).all(|length| Module::load(&stored[..length]).is_err()));
}

#[test]
fn code_without_counters_does_not_load() {
    let error = Module::load(&program("(loop br 0) i64.const 0", "")).unwrap_err();
    assert!(error.to_string().contains("the code has no counters"), "{error}");
}
