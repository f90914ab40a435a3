//! Lowering: rewrites the output of a compiler as WebAssembly 1.0.
//!
//! The precompiled `core` of `wasm32-unknown-unknown` has newer instructions even with
//! `-C target-cpu=mvp`. The linker also pads each address and index to 5 bytes.
//!
//! Lowering is not a rule of the protocol: it runs before a module is published.
//!
//! Functions replace `memory.copy` and `memory.fill`. Like the instructions, they trap before the
//! first write if a range is outside of the memory.

use alloc::vec::Vec;

use wasm_encoder::{
    BlockType, CodeSection, Encode as _, Function, InstructionSink, MemArg, ValType,
};
use wasmparser::{BinaryReader, FunctionBody, Operator, Validator, WasmFeatures};

use crate::counters::validate;
use crate::invalid::InvalidModule;
use crate::sections::{PAGE_BITS, Sections};

/// Features of the input. The check of the output names each instruction that has no replacement.
const INPUT_FEATURES: WasmFeatures = WasmFeatures::WASM2;

/// The type `(i32, i32, i32) -> ()`.
const SIGNATURE: [u8; 6] = [0x60, 3, 0x7f, 0x7f, 0x7f, 0];

// Parameters. The second is an address for a copy, and a byte for a fill.
const TARGET: u32 = 0;
const SOURCE: u32 = 1;
const LENGTH: u32 = 2;
/// Local of a fill with its byte 8 times.
const PATTERN: u32 = 3;

/// Bytes per iteration of the loops that run one after another. The first saves most fuel.
const STRIDES: [u8; 3] = [32, 8, 1];

/// Rewrites sign extension, `memory.copy`, `memory.fill` and padded immediates as WebAssembly 1.0.
/// Removes custom sections and the exports that the ledger does not use.
///
/// # Errors
/// If the code has floats or another newer instruction, or breaks a rule for the sections of a
/// module. [`instrument`](crate::instrument) checks the size of the result.
pub fn lower(code: &[u8]) -> Result<Vec<u8>, InvalidModule> {
    let mut sections = Sections::read(code, INPUT_FEATURES)?;
    Validator::new_with_features(INPUT_FEATURES).validate_all(code)?;
    let mut bulk = BulkFunctions::new(sections.functions.count);
    let mut bodies = CodeSection::new();
    for body in &sections.bodies {
        bodies.raw(&lower_body(code, body, &mut bulk)?);
    }
    bulk.append(&mut sections, &mut bodies);
    let lowered = sections.write(&bodies);
    validate(&lowered)?;
    Ok(lowered)
}

/// An instruction that becomes a call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BulkOperation {
    Copy,
    Fill,
}

/// The functions that a module needs, in the order of their first use.
struct BulkFunctions {
    first_index: u32,
    used: Vec<BulkOperation>,
}

impl BulkFunctions {
    fn new(first_index: u32) -> Self {
        Self { first_index, used: Vec::new() }
    }

    /// Index of the function for `operation`.
    fn index(&mut self, operation: BulkOperation) -> u32 {
        if !self.used.contains(&operation) {
            self.used.push(operation);
        }
        self.first_index + u32::from(self.used.first() != Some(&operation))
    }

    /// Adds the used functions after those of the module.
    fn append(self, sections: &mut Sections<'_>, bodies: &mut CodeSection) {
        if self.used.is_empty() {
            return;
        }
        let signature = sections.types.push(|bytes| bytes.extend(SIGNATURE));
        let memory_bytes = (sections.pages << PAGE_BITS).cast_signed();
        for operation in self.used {
            sections.functions.push(|bytes| signature.encode(bytes));
            bodies.function(&match operation {
                BulkOperation::Copy => copy(memory_bytes),
                BulkOperation::Fill => fill(memory_bytes),
            });
        }
    }
}

fn lower_body(
    code: &[u8],
    body: &FunctionBody<'_>,
    bulk: &mut BulkFunctions,
) -> Result<Vec<u8>, InvalidModule> {
    let original = |from, to| code.get(from..to).expect("the parser read these bytes");
    let mut reader = body.get_operators_reader()?;
    let mut bytes = original(body.range().start, reader.original_position()).to_vec();
    while !reader.eof() {
        let (operator, offset) = reader.read_with_offset()?;
        let mut sink = InstructionSink::new(&mut bytes);
        match operator {
            Operator::I32Extend8S => sink.i32_const(24).i32_shl().i32_const(24).i32_shr_s(),
            Operator::I32Extend16S => sink.i32_const(16).i32_shl().i32_const(16).i32_shr_s(),
            Operator::I64Extend8S => sink.i64_const(56).i64_shl().i64_const(56).i64_shr_s(),
            Operator::I64Extend16S => sink.i64_const(48).i64_shl().i64_const(48).i64_shr_s(),
            Operator::I64Extend32S => sink.i32_wrap_i64().i64_extend_i32_s(),
            Operator::MemoryCopy { .. } => sink.call(bulk.index(BulkOperation::Copy)),
            Operator::MemoryFill { .. } => sink.call(bulk.index(BulkOperation::Fill)),
            Operator::Call { function_index } => sink.call(function_index),
            Operator::CallIndirect { type_index, .. } => sink.call_indirect(0, type_index),
            Operator::GlobalGet { global_index } => sink.global_get(global_index),
            Operator::GlobalSet { global_index } => sink.global_set(global_index),
            Operator::I32Const { value } => sink.i32_const(value),
            _ => {
                copy_operator(original(offset, reader.original_position()), &mut bytes)?;
                continue;
            }
        };
    }
    Ok(bytes)
}

/// Copies an operator; a load or a store loses the padding of its alignment and offset.
fn copy_operator(operator: &[u8], bytes: &mut Vec<u8>) -> Result<(), InvalidModule> {
    if let [opcode @ 0x28..=0x3e, immediates @ ..] = operator {
        bytes.push(*opcode);
        let mut reader = BinaryReader::new(immediates, 0);
        while !reader.eof() {
            reader.read_var_u32()?.encode(bytes);
        }
    } else {
        bytes.extend(operator);
    }
    Ok(())
}

fn copy(memory_bytes: i64) -> Function {
    let mut function = Function::new([]);
    let sink = &mut function.instructions();
    check_range(sink, TARGET, memory_bytes);
    check_range(sink, SOURCE, memory_bytes);
    // If the ranges overlap, each byte must be read before it is overwritten.
    sink.local_get(TARGET).local_get(SOURCE).i32_le_u().if_(BlockType::Empty);
    for stride in STRIDES {
        repeat(sink, stride, |sink| {
            (0..stride).step_by(8).for_each(|offset| copy_unit(sink, stride, offset));
            advance(sink, TARGET, stride.into());
            advance(sink, SOURCE, stride.into());
        });
    }
    sink.else_();
    for address in [TARGET, SOURCE] {
        sink.local_get(address).local_get(LENGTH).i32_add().local_set(address);
    }
    for stride in STRIDES {
        repeat(sink, stride, |sink| {
            advance(sink, TARGET, -i32::from(stride));
            advance(sink, SOURCE, -i32::from(stride));
            (0..stride).step_by(8).rev().for_each(|offset| copy_unit(sink, stride, offset));
        });
    }
    sink.end().end();
    function
}

fn fill(memory_bytes: i64) -> Function {
    let mut function = Function::new([(1, ValType::I64)]);
    let sink = &mut function.instructions();
    check_range(sink, TARGET, memory_bytes);
    sink.local_get(SOURCE).i64_extend_i32_u().i64_const(0xff).i64_and();
    sink.i64_const(0x0101_0101_0101_0101).i64_mul().local_set(PATTERN);
    for stride in STRIDES {
        repeat(sink, stride, |sink| {
            for offset in (0..stride).step_by(8) {
                sink.local_get(TARGET).local_get(PATTERN);
                store_unit(sink, stride, offset);
            }
            advance(sink, TARGET, stride.into());
        });
    }
    sink.end();
    function
}

fn check_range(sink: &mut InstructionSink<'_>, address: u32, memory_bytes: i64) {
    sink.local_get(address).i64_extend_i32_u().local_get(LENGTH).i64_extend_i32_u().i64_add();
    sink.i64_const(memory_bytes).i64_gt_u().if_(BlockType::Empty).unreachable().end();
}

/// Writes a loop that runs `body` while at least `stride` bytes remain.
fn repeat(sink: &mut InstructionSink<'_>, stride: u8, body: impl Fn(&mut InstructionSink<'_>)) {
    let stride = i32::from(stride);
    sink.local_get(LENGTH).i32_const(stride).i32_ge_u().if_(BlockType::Empty);
    sink.loop_(BlockType::Empty);
    body(sink);
    sink.local_get(LENGTH).i32_const(stride).i32_sub().local_tee(LENGTH);
    sink.i32_const(stride).i32_ge_u().br_if(0).end().end();
}

fn advance(sink: &mut InstructionSink<'_>, address: u32, bytes: i32) {
    sink.local_get(address).i32_const(bytes).i32_add().local_set(address);
}

/// Copies one byte for a stride of 1, else 8 bytes.
fn copy_unit(sink: &mut InstructionSink<'_>, stride: u8, offset: u8) {
    sink.local_get(TARGET).local_get(SOURCE);
    match stride {
        1 => sink.i64_load8_u(unaligned(offset)),
        _ => sink.i64_load(unaligned(offset)),
    };
    store_unit(sink, stride, offset);
}

fn store_unit(sink: &mut InstructionSink<'_>, stride: u8, offset: u8) {
    match stride {
        1 => sink.i64_store8(unaligned(offset)),
        _ => sink.i64_store(unaligned(offset)),
    };
}

fn unaligned(offset: u8) -> MemArg {
    MemArg { offset: offset.into(), align: 0, memory_index: 0 }
}
