//! Fuel, stack, memory and faults of hand-written modules.

use std::thread;

use weft_vm::{Entry, Fault, Module, Run};

use crate::fixture::{DESCRIBE, FUEL, MEMORY, STEP, assemble, load, program, recursion, step};

/// Fuel of `room` in the fixture: a call, a constant and `end`.
const ROOM_FUEL: u32 = 8 + 2;

/// Repeats as often as the input says; an iteration has 6 operators.
const COUNTDOWN: &str = "(local i32) (local.set 0 (i32.load (i32.const 0)))
    (loop (br_if 0 (local.tee 0 (i32.sub (local.get 0) (i32.const 1))))) i64.const 0";

#[test]
fn fuel_follows_the_price_list() {
    let locals = format!("(local {}) i64.const 0", "i32 ".repeat(23));
    for (body, fields, fuel) in [
        ("i64.const 0", "", 8 + 2),
        (&locals, "", 8 + 2 + 2),
        // Operators that are skipped cost the same.
        ("(if (i32.const 0) (then nop nop)) i64.const 0", "", 8 + 7),
        // A loop that is skipped costs only its `loop`.
        ("(if (i32.const 0) (then (loop nop nop))) i64.const 0", "", 8 + 6),
        ("call $f call $f i64.const 0", "(func $f nop)", 16 + 4 + 2 * (8 + 2)),
        ("(loop nop (loop nop nop) nop) i64.const 0", "", 8 + 3 + (4 + 4) + (4 + 3)),
        ("(drop (memory.grow (i32.const 1))) i64.const 0", "", 8 + 5 + 4),
        (COUNTDOWN, "", 8 + 6 + 100 * (4 + 6)),
    ] {
        let run = step(&program(body, fields), &[100]);
        assert_eq!(run, Run { output: Ok(vec![]), fuel_used: ROOM_FUEL + fuel }, "{body}");
    }
}

#[test]
fn exact_fuel_suffices_and_one_less_does_not() {
    let module = load(&program(COUNTDOWN, ""));
    let needed = module.call(Entry::Step, &[5], u32::MAX).fuel_used;
    assert_eq!(module.call(Entry::Step, &[5], needed).output, Ok(vec![]));
    for fuel in 0..needed {
        let run = module.call(Entry::Step, &[5], fuel);
        assert_eq!(run, Run { output: Err(Fault::Fuel), fuel_used: fuel });
    }
}

#[test]
fn endless_loops_use_all_fuel() {
    let room = r#"(func (export "room") (param i32) (result i32) (loop br 0) i32.const 0)"#;
    for code in [
        program("(loop br 0) i64.const 0", ""),
        program("(loop (loop (br_table 0 1 (memory.size)))) i64.const 0", ""),
        assemble(&[MEMORY, room, STEP, DESCRIBE]),
    ] {
        assert_eq!(step(&code, &[]), Run { output: Err(Fault::Fuel), fuel_used: FUEL });
    }
}

#[test]
fn stack_counter_stops_recursion_before_the_engine() {
    for locals in [0, 100, 989] {
        // `step` has 2 operands. Each nested call has a parameter, its locals and 2 operands.
        let depth = u32::try_from((8192 - (32 + 2)) / (32 + 1 + locals + 2)).unwrap();
        let code = recursion(locals);
        assert_eq!(step(&code, &depth.to_le_bytes()).output, Ok(vec![]));
        assert_eq!(step(&code, &(depth + 1).to_le_bytes()).output, Err(Fault::Stack));
    }
    let table = "(table 1 funcref) (elem (i32.const 0) $f) (func $f (call_indirect (i32.const 0)))";
    for fields in ["(func $f call $f)", table] {
        assert_eq!(step(&program("call $f i64.const 0", fields), &[]).output, Err(Fault::Stack));
    }
}

#[test]
fn each_exit_of_a_function_returns_its_result_and_its_frame() {
    for exit in [
        "i32.const 7",
        "(block (loop (return (i32.const 7)))) i32.const 0",
        "(block (br 1 (i32.const 7))) i32.const 0",
        "(br_if 0 (i32.const 7) (memory.size)) drop i32.const 0",
        "(block (result i32) (br_table 0 1 (i32.const 7) (memory.size))) drop i32.const 0",
    ] {
        let body = "(loop (i32.store (i32.const 0) (i32.add (call $f) (i32.load (i32.const 0))))
            (br_if 0 (i32.lt_u (i32.load (i32.const 0)) (i32.const 6999)))) i64.const 4";
        let fields = format!("(func $leaf) (func $f (result i32) call $leaf {exit})");
        let output = step(&program(body, &fields), &[]).output;
        assert_eq!(output, Ok(7000_u32.to_le_bytes().to_vec()), "{exit}");
    }
}

#[test]
fn traps_report_the_fuel_that_was_paid_in_advance() {
    let table = "(table 2 funcref) (elem (i32.const 0) $step)";
    for (body, fuel) in [
        ("unreachable", 8 + 2),
        ("(i64.div_u (i64.const 1) (i64.const 0))", 8 + 4),
        ("(i64.div_s (i64.const 0x8000000000000000) (i64.const -1))", 8 + 4),
        ("(i64.load (i32.const 65529))", 8 + 3),
        ("(i64.load offset=0xffffffff (i32.const 1))", 8 + 3),
        ("(call_indirect (i32.const 0)) i64.const 0", 16 + 4),
        ("(call_indirect (result i64) (i32.const 1))", 16 + 3),
        ("(call_indirect (result i64) (i32.const 2))", 16 + 3),
    ] {
        let run = step(&program(body, table), &[]);
        assert_eq!(run, Run { output: Err(Fault::Trap), fuel_used: ROOM_FUEL + fuel }, "{body}");
    }
}

#[test]
fn memory_does_not_grow() {
    let body = "(i32.store8 (i32.const 0) (memory.grow (i32.const 1)))
        (i32.store8 (i32.const 1) (memory.grow (i32.const 0)))
        (i32.store8 (i32.const 2) (memory.size)) i64.const 3";
    assert_eq!(step(&program(body, ""), &[]).output, Ok(vec![0xff, 1, 1]));
}

#[test]
fn input_and_answer_must_lie_in_the_memory() {
    let answer = |address: u32, length: u32| {
        let place = (u64::from(address) << 32) | u64::from(length);
        let output = step(&program("(i64.load (i32.const 0))", ""), &place.to_le_bytes()).output;
        output.map(|answer| answer.len())
    };
    assert_eq!(answer(65536 - 8192, 8192), Ok(8192));
    assert_eq!(answer(65536, 0), Ok(0));
    assert_eq!(answer(0, 8193), Err(Fault::Length(8193)));
    assert_eq!(answer(0, u32::MAX), Err(Fault::Length(u32::MAX)));
    for (address, length) in [(65535, 2), (65537, 0), (u32::MAX, 2)] {
        assert_eq!(answer(address, length), Err(Fault::Address { address, length }));
    }

    // This `room` returns the length as the address.
    let room = r#"(func (export "room") (param i32) (result i32) local.get 0)"#;
    let code = assemble(&[MEMORY, room, STEP, DESCRIBE]);
    assert_eq!(step(&code, &[1; 32768]).output, Ok(vec![]));
    let output = Err(Fault::Address { address: 32769, length: 32769 });
    assert_eq!(step(&code, &[1; 32769]), Run { output, fuel_used: ROOM_FUEL });
}

#[test]
fn calls_share_no_state_even_between_threads() {
    let fields = r#"(global $g (export "fuel") (mut i32) (i32.const 1)) (data (i32.const 1) "a")"#;
    let body = "(global.set $g (i32.add (global.get $g) (i32.const 1)))
        (i32.store8 (i32.const 1) (i32.add (i32.load8_u (i32.const 1)) (global.get $g)))
        i64.const 2";
    let module: Module = load(&program(body, fields));
    let calls = |input: u8| {
        for _ in 0..100 {
            assert_eq!(module.call(Entry::Step, &[input], FUEL).output, Ok(vec![input, b'c']));
            assert_eq!(module.call(Entry::Describe, &[input], FUEL).output, Ok(vec![]));
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| calls(1));
        calls(2);
    });
}

/// Without `portable-dispatch`, `wasmi` relies on tail calls, which Rust does not guarantee.
#[test]
fn no_operator_uses_up_the_stack_of_the_host() {
    let mut body = "(call $f) (call_indirect (local.get $zero)) (drop (memory.grow (memory.size)))
        (block (block (br_table 0 1 (local.get $i32))))
        (local.set $i64 (i64.extend_i32_s (i32.wrap_i64 (i64.extend_i32_u (local.get $i32)))))"
        .to_owned();
    let binary = "add sub mul div_s div_u rem_s rem_u and or xor shl shr_s shr_u rotl rotr \
        eq ne lt_s lt_u gt_s gt_u le_s le_u ge_s ge_u";
    for ty in ["i32", "i64"] {
        let odd = format!("({ty}.or (local.get ${ty}) ({ty}.const 1))");
        let operands = [odd.clone(), format!("(local.get $one_{ty})"), format!("({ty}.const 3)")];
        for (left, right) in operands.iter().flat_map(|a| operands.iter().map(move |b| (a, b))) {
            body.extend(binary.split(' ').map(|op| format!("(drop ({ty}.{op} {left} {right}))")));
            body += &format!("(global.set ${ty} (select {left} {right} (local.get $i32)))");
        }
        body.extend(["clz", "ctz", "popcnt", "eqz"].map(|op| format!("(drop ({ty}.{op} {odd}))")));
        for (load, store) in [("", ""), ("8_s", "8"), ("8_u", "8"), ("16_s", "16"), ("16_u", "16")]
        {
            body +=
                &format!("({ty}.store{store} (memory.size) ({ty}.load{load} (local.get $i32)))");
        }
    }
    let body = format!(
        "(local $zero i32) (local $i32 i32) (local $i64 i64) (local $one_i32 i32)
        (local $one_i64 i64) (local.set $one_i32 (i32.const 1)) (local.set $one_i64 (i64.const 1))
        (loop {body} br 0) i64.const 0"
    );
    let fields = "(func $f) (table 1 funcref) (elem (i32.const 0) $f)
        (global $i32 (mut i32) (i32.const 0)) (global $i64 (mut i64) (i64.const 0))";
    let module = load(&program(&body, fields));
    // Thousands of iterations: one frame that remains in each overflows this stack.
    let run = move || module.call(Entry::Step, &[], 10 * FUEL).output;
    let output = thread::Builder::new().stack_size(64 * 1024).spawn(run).unwrap().join().unwrap();
    assert_eq!(output, Err(Fault::Fuel));
}
