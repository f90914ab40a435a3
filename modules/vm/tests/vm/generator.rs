//! Random modules from `wasm-smith`, with the exports that the ledger needs.
//!
//! The first byte of the input selects a function, and the next bytes are its arguments. The answer
//! is a checksum of the result, all globals and the whole memory.

use std::{env, ops::Range};

use arbitrary::Unstructured;
use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use wasm_encoder::{
    BlockType, Encode, ExportKind, ExportSection, Function, InstructionSink, MemArg, RawSection,
};
use wasmparser::{BinaryReader, Parser, ValType, Validator, types::TypesRef};

const WORD: MemArg = MemArg { offset: 0, align: 0, memory_index: 0 };
const CHECKSUM: u32 = 0;
const INDEX: u32 = 1;

/// A module with one input for each of its random functions.
pub(crate) struct Sample {
    pub(crate) code: Vec<u8>,
    pub(crate) inputs: Vec<Vec<u8>>,
}

/// Seeds from `WEFT_SEED`; `WEFT_MODULES` sets their number.
pub(crate) fn seeds() -> Range<u64> {
    let read = |name, default| env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = read("WEFT_SEED", 0);
    first..first + read("WEFT_MODULES", 60)
}

pub(crate) fn sample(seed: u64, has_sign_extension: bool) -> Sample {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut bytes = |length| {
        let mut bytes = vec![0; length];
        random.fill_bytes(&mut bytes);
        bytes
    };
    let config = wasm_smith::Config {
        // Most random functions would trap after a few operators.
        disallow_traps: !seed.is_multiple_of(4),
        sign_extension_ops_enabled: has_sign_extension,
        ..config()
    };
    let module = wasm_smith::Module::new(config, &mut Unstructured::new(&bytes(4096)));
    let code = module.unwrap().to_bytes();
    let types = Validator::new().validate_all(&code).unwrap();
    let functions = u8::try_from(types.as_ref().function_count()).unwrap();
    let inputs = (0..functions).map(|function| [vec![function], bytes(32)].concat()).collect();
    Sample { code: add_interface(&code, types.as_ref()), inputs }
}

fn config() -> wasm_smith::Config {
    wasm_smith::Config {
        allow_floats: false,
        allow_start_export: false,
        bulk_memory_enabled: false,
        exceptions_enabled: false,
        extended_const_enabled: false,
        gc_enabled: false,
        memory64_enabled: false,
        multi_value_enabled: false,
        reference_types_enabled: false,
        relaxed_simd_enabled: false,
        saturating_float_to_int_enabled: false,
        simd_enabled: false,
        tail_call_enabled: false,
        threads_enabled: false,
        export_everything: true,
        max_data_segments: 4,
        max_element_segments: 4,
        max_funcs: 8,
        max_globals: 8,
        max_imports: 0,
        max_instructions: 200,
        max_memory32_bytes: 65536,
        max_table_elements: 16,
        max_types: 6,
        min_funcs: 4,
        min_memories: 1,
        min_types: 3,
        ..wasm_smith::Config::default()
    }
}

/// Adds `room` and `step`, replaces the exports, and fixes the memory at one page.
fn add_interface(code: &[u8], types: TypesRef<'_>) -> Vec<u8> {
    let (first_type, room) = (types.core_type_count_in_module(), types.function_count());
    let mut module = wasm_encoder::Module::new();
    for (id, range) in Parser::new(0).parse_all(code).filter_map(|it| it.unwrap().as_section()) {
        let original = &code[range];
        let data = match id {
            1 => append_two(original, &[0x60, 1, 0x7f, 1, 0x7f, 0x60, 0, 1, 0x7e]),
            3 => append_two(original, &[encode(&first_type), encode(&(first_type + 1))].concat()),
            5 => vec![1, 1, 1, 1],
            7 => {
                let mut exports = ExportSection::new();
                exports.export("memory", ExportKind::Memory, 0);
                for (name, index) in [("room", room), ("step", room + 1), ("describe", room + 1)] {
                    exports.export(name, ExportKind::Func, index);
                }
                module.section(&exports);
                continue;
            }
            10 => append_two(original, &[vec![4, 0, 0x41, 0, 0x0b], encode(&step(types))].concat()),
            _ => original.to_vec(),
        };
        module.section(&RawSection { id, data: &data });
    }
    module.finish()
}

fn append_two(section: &[u8], entries: &[u8]) -> Vec<u8> {
    let mut reader = BinaryReader::new(section, 0);
    let count = reader.read_var_u32().unwrap() + 2;
    [&encode(&count), &section[reader.current_position()..], entries].concat()
}

fn encode(value: &impl Encode) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes);
    bytes
}

fn step(types: TypesRef<'_>) -> Function {
    let locals = [(1, wasm_encoder::ValType::I64), (1, wasm_encoder::ValType::I32)];
    let mut function = Function::new(locals);
    let sink = &mut function.instructions();
    sink.i32_const(0).i32_load8_u(WORD).local_set(INDEX);
    for index in 0..types.function_count() {
        let signature = types[types.core_function_at(index)].unwrap_func();
        sink.local_get(INDEX).i32_const(index.cast_signed()).i32_eq().if_(BlockType::Empty);
        for (address, parameter) in (1..).zip(signature.params()) {
            match parameter {
                ValType::I32 => sink.i32_const(address).i32_load8_s(WORD),
                _ => sink.i32_const(address).i64_load(WORD),
            };
        }
        sink.call(index);
        signature.results().iter().for_each(|result| add_to_checksum(sink, *result));
        sink.end();
    }
    for index in 0..types.global_count() {
        add_to_checksum(sink.global_get(index), types.global_at(index).content_type);
    }
    sink.i32_const(65536).local_set(INDEX).loop_(BlockType::Empty);
    sink.local_get(INDEX).i32_const(8).i32_sub().local_tee(INDEX).i64_load(WORD);
    add_to_checksum(sink, ValType::I64);
    sink.local_get(INDEX).br_if(0).end();
    sink.i32_const(0).local_get(CHECKSUM).i64_store(WORD).i64_const(8).end();
    function
}

fn add_to_checksum(sink: &mut InstructionSink<'_>, value: ValType) {
    if value == ValType::I32 {
        sink.i64_extend_i32_u();
    }
    sink.local_get(CHECKSUM).i64_const(31).i64_mul().i64_add().local_set(CHECKSUM);
}
