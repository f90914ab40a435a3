//! Instrumentation: validates function bodies, and writes counters for fuel and stack into them.
//!
//! A call pays in advance for the operators of its function, and an iteration for those of its
//! loop, both without inner loops. In between, code only jumps forward, so no operator runs unpaid.
//!
//! A function that calls others also takes its frame from the stack counter until it returns. Other
//! functions do not count: an engine needs room for one more frame.
//!
//! Invariant: a module cannot reach the counters. They are globals with indices that were invalid
//! during validation.

use alloc::vec::Vec;
use core::ops::Range;

use wasm_encoder::{
    BlockType, CodeSection, ConstExpr, Encode as _, ExportKind, GlobalType, InstructionSink,
    ValType,
};
use wasmparser::{
    FrameKind, FuncValidator, FuncValidatorAllocations, FunctionBody, Operator, ValidPayload,
    Validator, ValidatorResources,
};

use crate::{
    CODE_BYTES_MAX, LONG_CODE_BYTES_MAX, LONG_STORED_BYTES_MAX, STORED_BYTES_MAX,
    invalid::{InvalidModule, check_limit},
    sections::{FEATURES, Sections, parser},
};

/// Export with the remaining fuel, an `i64`. A negative value means that the fuel is used up.
pub(crate) const FUEL: &str = "fuel";
/// Export with the remaining stack in values, an `i64`. A negative value means an overflow.
pub(crate) const STACK: &str = "stack";

/// Values in the frames of all functions that call others. One more is a stack overflow.
pub(crate) const STACK_VALUES_MAX: u32 = 8192;
/// Values that a frame uses in addition to locals and operands.
pub(crate) const FRAME_VALUES: u32 = 32;
/// Parameters, locals and operands of one function. A module with more is invalid.
pub(crate) const FUNCTION_VALUES_MAX: u32 = 992;
/// A module with more globals is invalid, because each call initializes all of them.
const GLOBALS_MAX: u32 = 64;

// Prices in addition to 1 fuel per operator.
const CALL_FUEL: u32 = 8;
const STACK_COUNTER_FUEL: u32 = 8;
const ITERATION_FUEL: u32 = 4;
const GROW_FUEL: u32 = 4;
const LOCALS_PER_FUEL: u32 = 8;

/// Checks published code, and returns the code with counters that the ledger stores.
///
/// # Errors
/// If the code is not WebAssembly 1.0 without floats, has imports or a start function, lacks one of
/// the exports `memory`, `room`, `step` and `describe`, or exceeds a limit.
pub fn instrument(code: &[u8]) -> Result<Vec<u8>, InvalidModule> {
    check_limit("bytes of code", code.len(), CODE_BYTES_MAX)?;
    let mut sections = Sections::read(code, FEATURES)?;
    sections.halts = None;
    add_counters(code, sections, STORED_BYTES_MAX)
}

/// [`instrument`] for protocol 8 and later: the limits are higher, and the export `halts` stays.
///
/// # Errors
/// If [`instrument`] would fail for another reason than its lower limits.
pub fn instrument_long(code: &[u8]) -> Result<Vec<u8>, InvalidModule> {
    check_limit("bytes of code", code.len(), LONG_CODE_BYTES_MAX)?;
    add_counters(code, Sections::read(code, FEATURES)?, LONG_STORED_BYTES_MAX)
}

fn add_counters(
    code: &[u8],
    mut sections: Sections<'_>,
    stored_max: usize,
) -> Result<Vec<u8>, InvalidModule> {
    check_limit("globals", sections.globals.count, GLOBALS_MAX)?;
    let plans = validate(code)?;
    let counters = Counters {
        fuel: add_counter(&mut sections, FUEL, 0),
        stack: add_counter(&mut sections, STACK, STACK_VALUES_MAX),
        pages: sections.pages,
    };
    let mut bodies = CodeSection::new();
    for (plan, body) in plans.iter().zip(&sections.bodies) {
        bodies.raw(&counters.rewrite(body, plan));
    }
    let stored = sections.write(&bodies);
    check_limit("bytes of code with counters", stored.len(), stored_max)?;
    Ok(stored)
}

/// Changes to one function body.
pub(crate) struct Plan {
    /// Position of the first operator in the code.
    start: usize,
    fuel: u32,
    /// Size of the frame in values, if the function calls others.
    frame: Option<u32>,
    result: BlockType,
    /// Ranges of the code with their replacements, in ascending order.
    edits: Vec<(Range<usize>, Edit)>,
}

enum Edit {
    /// Start of a loop, with the fuel of one iteration.
    Iteration(u32),
    /// `return`, with the label of the function body.
    Return(u32),
    /// `memory.grow`.
    Grow,
}

/// Validates a module, and returns the plan of each function.
pub(crate) fn validate(code: &[u8]) -> Result<Vec<Plan>, InvalidModule> {
    let mut validator = Validator::new_with_features(FEATURES);
    let mut allocations = FuncValidatorAllocations::default();
    let mut plans = Vec::new();
    for payload in parser(FEATURES).parse_all(code) {
        if let ValidPayload::Func(function, body) = validator.payload(&payload?)? {
            let mut function = function.into_validator(allocations);
            plans.push(plan_function(code, &body, &mut function)?);
            allocations = function.into_allocations();
        }
    }
    Ok(plans)
}

fn plan_function(
    code: &[u8],
    body: &FunctionBody<'_>,
    validator: &mut FuncValidator<ValidatorResources>,
) -> Result<Plan, InvalidModule> {
    let mut reader = body.get_binary_reader();
    validator.read_locals(&mut reader)?;
    let start = reader.original_position();
    let locals = validator.len_locals();
    let mut fuel = CALL_FUEL + locals / LOCALS_PER_FUEL;
    let mut operands = 0;
    let mut has_calls = false;
    // For each open loop: the position of its first operator, and the fuel of the code around it.
    let mut loops = Vec::new();
    let mut edits = Vec::new();
    while !reader.eof() {
        let offset = reader.original_position();
        let operator = reader.read_operator()?;
        let next = reader.original_position();
        if !code.get(offset).copied().is_some_and(is_allowed) {
            return Err(InvalidModule::instruction(&operator, offset));
        }
        let block = validator.get_control_frame(0).map(|frame| frame.kind);
        validator.op(offset, &operator)?;
        operands = operands.max(validator.operand_stack_height());
        fuel += 1;
        match operator {
            Operator::Loop { .. } => {
                loops.push((next, fuel));
                fuel = ITERATION_FUEL;
            }
            Operator::End if block == Some(FrameKind::Loop) => {
                let (first, outer_fuel) = loops.pop().expect("the validator saw the loop begin");
                edits.push((first..first, Edit::Iteration(fuel)));
                fuel = outer_fuel;
            }
            Operator::Return => {
                let label = validator.control_stack_height().saturating_sub(1);
                edits.push((offset..next, Edit::Return(label)));
            }
            Operator::MemoryGrow { .. } => {
                edits.push((offset..next, Edit::Grow));
                fuel += GROW_FUEL;
            }
            Operator::Call { .. } | Operator::CallIndirect { .. } => has_calls = true,
            _ => {}
        }
    }
    // After the last `end`, the operand stack holds exactly the result.
    let result = match validator.get_operand_type(0).flatten() {
        None => BlockType::Empty,
        Some(wasmparser::ValType::I32) => BlockType::Result(ValType::I32),
        Some(_) => BlockType::Result(ValType::I64),
    };
    validator.finish(reader.original_position())?;
    check_limit("locals and operands in one function", locals + operands, FUNCTION_VALUES_MAX)?;
    edits.sort_unstable_by_key(|(range, _)| (range.start, range.end));
    let fuel = if has_calls { fuel + STACK_COUNTER_FUEL } else { fuel };
    let frame = has_calls.then_some(FRAME_VALUES + locals + operands);
    Ok(Plan { start, fuel, frame, result, edits })
}

/// Whether an opcode belongs to WebAssembly 1.0 and uses no floats.
///
/// The validator alone accepts conversions from floats in unreachable code.
fn is_allowed(opcode: u8) -> bool {
    let is_control = matches!(opcode, 0x00..=0x05 | 0x0b..=0x11 | 0x1a | 0x1b);
    let is_access = matches!(opcode, 0x20..=0x24 | 0x28 | 0x29 | 0x2c..=0x37 | 0x3a..=0x40);
    let is_numeric = matches!(opcode, 0x41 | 0x42 | 0x45..=0x5a | 0x67..=0x8a | 0xa7 | 0xac | 0xad);
    is_control || is_access || is_numeric
}

/// Adds an exported global, and returns its index.
fn add_counter(sections: &mut Sections<'_>, name: &str, initial: u32) -> u32 {
    let index = sections.globals.push(|bytes| {
        GlobalType { val_type: ValType::I64, mutable: true, shared: false }.encode(bytes);
        ConstExpr::i64_const(initial.into()).encode(bytes);
    });
    sections.exports.export(name, ExportKind::Global, index);
    index
}

/// Indices of the two globals, and the fixed size of the memory.
struct Counters {
    fuel: u32,
    stack: u32,
    pages: u64,
}

impl Counters {
    fn rewrite(&self, body: &FunctionBody<'_>, plan: &Plan) -> Vec<u8> {
        let Range { start: base, end } = body.range();
        let original = |from: usize, to: usize| {
            body.as_bytes().get(from - base..to - base).expect("edits are ordered and in the body")
        };
        let mut bytes = original(base, plan.start).to_vec();
        subtract(&mut bytes, self.fuel, plan.fuel);
        if let Some(frame) = plan.frame {
            subtract(&mut bytes, self.stack, frame);
            // This block takes the label of the body, so each exit passes the code after the block.
            InstructionSink::new(&mut bytes).block(plan.result);
        }
        let mut position = plan.start;
        for (range, edit) in &plan.edits {
            bytes.extend(original(position, range.start));
            self.replace(&mut bytes, edit);
            position = range.end;
        }
        bytes.extend(original(position, end));
        if let Some(frame) = plan.frame {
            let mut sink = InstructionSink::new(&mut bytes);
            sink.global_get(self.stack).i64_const(frame.into()).i64_add().global_set(self.stack);
            sink.end();
        }
        bytes
    }

    fn replace(&self, bytes: &mut Vec<u8>, edit: &Edit) {
        match *edit {
            Edit::Iteration(fuel) => subtract(bytes, self.fuel, fuel),
            Edit::Return(label) => {
                InstructionSink::new(bytes).br(label);
            }
            // The result for a memory at its maximum, without the slow path of an engine.
            Edit::Grow => {
                let pages = i32::try_from(self.pages).expect("at most 4 pages");
                let mut sink = InstructionSink::new(bytes);
                sink.if_(BlockType::Result(ValType::I32)).i32_const(-1);
                sink.else_().i32_const(pages).end();
            }
        }
    }
}

/// Writes code that reduces a counter, and traps if the counter becomes negative.
fn subtract(bytes: &mut Vec<u8>, counter: u32, amount: u32) {
    let mut sink = InstructionSink::new(bytes);
    sink.global_get(counter).i64_const(amount.into()).i64_sub().global_set(counter);
    sink.global_get(counter).i64_const(0).i64_lt_s().if_(BlockType::Empty).unreachable().end();
}
