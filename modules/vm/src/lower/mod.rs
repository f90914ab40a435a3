//! Lowering: rewrites the output of a compiler as WebAssembly 1.0.
//!
//! The precompiled `core` of `wasm32-unknown-unknown` has newer instructions even with
//! `-C target-cpu=mvp`. The linker also pads each address and index to 5 bytes.
//!
//! Lowering is not a rule of the protocol: it runs before a module is published.

mod bulk;

use alloc::vec::Vec;

use wasm_encoder::{CodeSection, Encode as _, InstructionSink};
use wasmparser::{BinaryReader, FunctionBody, Operator, Validator, WasmFeatures};

use self::bulk::{BulkFunctions, BulkOperation};
use crate::{counters::validate, invalid::InvalidModule, sections::Sections};

/// Features of the input. The check of the output names each instruction that has no replacement.
const INPUT_FEATURES: WasmFeatures = WasmFeatures::WASM2;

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
