//! Sections of a module: reads them, checks the rules outside of function bodies, and writes them.
//!
//! The limits bound the time to create an instance, which no fuel counter sees. All segments fit
//! into memory and table, so creating an instance cannot trap.
//!
//! Written code has no custom sections and no further exports. Memory and table have a fixed size.

use alloc::vec::Vec;

use wasm_encoder::{
    CodeSection, Encode as _, ExportKind, ExportSection, MemorySection, MemoryType, RawSection,
    RefType, SectionId, TableSection, TableType,
};
use wasmparser::{
    CompositeInnerType, ConstExpr, Data, DataKind, Element, ElementItems, ElementKind, Encoding,
    Export, ExternalKind, FromReader, FuncType, FunctionBody, Operator, Parser, Payload, RecGroup,
    SectionLimited,
    ValType::{self, I32, I64},
    WasmFeatures,
};

use crate::invalid::{InvalidModule, check_limit};

/// WebAssembly 1.0 without floats.
pub(crate) const FEATURES: WasmFeatures = WasmFeatures::WASM1.difference(WasmFeatures::FLOATS);

/// Size of a page of memory, as a power of 2.
pub(crate) const PAGE_BITS: u8 = 16;

// A module that exceeds a limit is invalid. Stored code is checked too, so no limit may shrink.
const PAGES_MAX: u64 = 4;
const TABLE_ENTRIES_MAX: u64 = 1024;
const TYPES_MAX: u32 = 256;
const FUNCTIONS_MAX: u32 = 256;
const SEGMENTS_MAX: u32 = 64;
/// A call has 2 bytes, but an engine checks each of its arguments.
const PARAMETERS_MAX: usize = 32;

// First bytes of entries in WebAssembly 1.0. `wasmparser` accepts newer forms, unlike some engines.
const FUNCTION_TYPE: u8 = 0x60;
const FUNCTION_TABLE: u8 = 0x70;
const ACTIVE_SEGMENT: u8 = 0x00;

/// Required functions: name, parameters, result, and the declaration for an error.
const INTERFACE: [(&str, &[ValType], ValType, &str); 3] = [
    ("room", &[I32], I32, "room(i32) -> i32"),
    ("step", &[], I64, "step() -> i64"),
    ("describe", &[], I64, "describe() -> i64"),
];

/// Name of the function by which a module states that it reads halts. The ledger never calls it.
const HALTS: &str = "halts";

/// Whether valid `code`, with or without counters, states that it reads halts in its input.
pub fn reads_halts(code: &[u8]) -> bool {
    Sections::read(code, FEATURES).is_ok_and(|sections| sections.halts.is_some())
}

/// Parts of a module. Indices and function bodies are not validated.
#[derive(Default)]
pub(crate) struct Sections<'a> {
    pub(crate) types: Entries,
    pub(crate) functions: Entries,
    table_entries: Option<u64>,
    pub(crate) pages: u64,
    pub(crate) globals: Entries,
    pub(crate) exports: ExportSection,
    /// The function that is exported as [`HALTS`].
    pub(crate) halts: Option<u32>,
    elements: Entries,
    pub(crate) bodies: Vec<FunctionBody<'a>>,
    data: Entries,
}

/// Encoded entries of one section.
#[derive(Default)]
pub(crate) struct Entries {
    pub(crate) count: u32,
    bytes: Vec<u8>,
}

/// A parser that reads immediates as `features` define them.
pub(crate) fn parser(features: WasmFeatures) -> Parser {
    let mut parser = Parser::new(0);
    parser.set_features(features);
    parser
}

impl<'a> Sections<'a> {
    /// Reads all entries. So a later validator never reserves memory for a false count.
    pub(crate) fn read(code: &'a [u8], features: WasmFeatures) -> Result<Self, InvalidModule> {
        let mut this = Self::default();
        let mut types = Vec::new();
        let mut functions = Vec::new();
        let mut exports = Vec::new();
        for payload in parser(features).parse_all(code) {
            match payload? {
                Payload::TypeSection(section) => {
                    check_limit("types", section.count(), TYPES_MAX)?;
                    types = signatures(&this.types.read(code, section, Some(FUNCTION_TYPE))?)?;
                }
                Payload::FunctionSection(section) => {
                    check_limit("functions", section.count(), FUNCTIONS_MAX)?;
                    functions = this.functions.read(code, section, None)?;
                }
                Payload::TableSection(section) => {
                    let tables = Entries::default().read(code, section, Some(FUNCTION_TABLE))?;
                    check_limit("tables", tables.len(), 1)?;
                    this.table_entries = tables.first().map(|table| table.ty.initial);
                    let entries = this.table_entries.unwrap_or(0);
                    check_limit("table entries", entries, TABLE_ENTRIES_MAX)?;
                }
                Payload::MemorySection(section) => {
                    let memories = Entries::default().read(code, section, None)?;
                    check_limit("memories", memories.len(), 1)?;
                    this.pages = memories.first().map_or(0, |memory| memory.initial);
                    check_limit("pages of memory (64 KiB each)", this.pages, PAGES_MAX)?;
                }
                Payload::GlobalSection(section) => drop(this.globals.read(code, section, None)?),
                Payload::ExportSection(section) => {
                    exports = Entries::default().read(code, section, None)?;
                }
                Payload::ElementSection(section) => {
                    check_limit("element segments", section.count(), SEGMENTS_MAX)?;
                    let segments = this.elements.read(code, section, Some(ACTIVE_SEGMENT))?;
                    check_elements(&segments, this.table_entries.unwrap_or(0))?;
                }
                Payload::DataSection(section) => {
                    check_limit("data segments", section.count(), SEGMENTS_MAX)?;
                    let segments = this.data.read(code, section, Some(ACTIVE_SEGMENT))?;
                    check_data(&segments, this.pages << PAGE_BITS)?;
                }
                Payload::CodeSectionEntry(body) => this.bodies.push(body),
                Payload::ImportSection(section) if section.count() > 0 => {
                    return Err(InvalidModule::Section("imports"));
                }
                Payload::StartSection { .. } => {
                    return Err(InvalidModule::Section("a start function"));
                }
                Payload::DataCountSection { .. } if features.bulk_memory() => {}
                Payload::Version { encoding: Encoding::Module, .. }
                | Payload::ImportSection(_)
                | Payload::CodeSectionStart { .. }
                | Payload::CustomSection(_)
                | Payload::End(_) => {}
                other => {
                    let offset = other.as_section().map_or(0, |(_, range)| range.start);
                    return Err(InvalidModule::format("section of a newer version", offset));
                }
            }
        }
        this.exports = required_exports(&exports, &functions, &types)?;
        let is_halts = |one: &&Export<'_>| one.name == HALTS && one.kind == ExternalKind::Func;
        this.halts = exports.iter().find(is_halts).map(|export| export.index);
        Ok(this)
    }

    /// Encodes the module with new function bodies.
    pub(crate) fn write(&self, bodies: &CodeSection) -> Vec<u8> {
        let mut module = wasm_encoder::Module::new();
        self.types.write(SectionId::Type, &mut module);
        self.functions.write(SectionId::Function, &mut module);
        if let Some(entries) = self.table_entries {
            module.section(TableSection::new().table(TableType {
                element_type: RefType::FUNCREF,
                minimum: entries,
                maximum: Some(entries),
                table64: false,
                shared: false,
            }));
        }
        module.section(MemorySection::new().memory(MemoryType {
            minimum: self.pages,
            maximum: Some(self.pages),
            memory64: false,
            shared: false,
            page_size_log2: None,
        }));
        self.globals.write(SectionId::Global, &mut module);
        let mut exports = self.exports.clone();
        if let Some(function) = self.halts {
            exports.export(HALTS, ExportKind::Func, function);
        }
        module.section(&exports);
        self.elements.write(SectionId::Element, &mut module);
        module.section(bodies);
        self.data.write(SectionId::Data, &mut module);
        module.finish()
    }
}

impl Entries {
    /// Appends the entry that `encode` writes, and returns its index.
    pub(crate) fn push(&mut self, encode: impl FnOnce(&mut Vec<u8>)) -> u32 {
        encode(&mut self.bytes);
        self.count += 1;
        self.count - 1
    }

    /// Keeps the bytes of a section, and returns its entries. Each must begin with `first_byte`.
    fn read<'a, T: FromReader<'a>>(
        &mut self,
        code: &[u8],
        section: SectionLimited<'a, T>,
        first_byte: Option<u8>,
    ) -> Result<Vec<T>, InvalidModule> {
        let bytes = code.get(section.original_position()..section.range().end);
        *self = Self { count: section.count(), bytes: bytes.unwrap_or_default().into() };
        let mut entries = Vec::new();
        for entry in section.into_iter_with_offsets() {
            let (offset, entry) = entry?;
            if first_byte.is_some_and(|byte| code.get(offset) != Some(&byte)) {
                return Err(InvalidModule::format("entry of a newer version", offset));
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn write(&self, id: SectionId, module: &mut wasm_encoder::Module) {
        if self.count > 0 {
            let mut data = Vec::new();
            self.count.encode(&mut data);
            data.extend(&self.bytes);
            module.section(&RawSection { id: id.into(), data: &data });
        }
    }
}

fn signatures(groups: &[RecGroup]) -> Result<Vec<FuncType>, InvalidModule> {
    let mut signatures = Vec::new();
    for entry in groups.iter().flat_map(RecGroup::types) {
        if let CompositeInnerType::Func(signature) = &entry.composite_type.inner {
            check_limit("parameters in one function", signature.params().len(), PARAMETERS_MAX)?;
            signatures.push(signature.clone());
        }
    }
    Ok(signatures)
}

fn required_exports(
    exports: &[Export<'_>],
    functions: &[u32],
    types: &[FuncType],
) -> Result<ExportSection, InvalidModule> {
    let find = |name: &str, kind| {
        let export = exports.iter().find(|export| export.name == name && export.kind == kind)?;
        Some(export.index)
    };
    let mut required = ExportSection::new();
    let memory = find("memory", ExternalKind::Memory).ok_or(InvalidModule::Export("memory"))?;
    required.export("memory", ExportKind::Memory, memory);
    for (name, parameters, result, declaration) in INTERFACE {
        let has_type = |index: &u32| {
            let signature = functions.get(*index as usize).and_then(|at| types.get(*at as usize));
            signature.is_some_and(|it| it.params() == parameters && it.results() == [result])
        };
        let index = find(name, ExternalKind::Func).filter(has_type);
        required.export(name, ExportKind::Func, index.ok_or(InvalidModule::Export(declaration))?);
    }
    Ok(required)
}

fn check_elements(segments: &[Element<'_>], table_entries: u64) -> Result<(), InvalidModule> {
    let mut total = 0;
    for segment in segments {
        if let (ElementKind::Active { offset_expr, .. }, ElementItems::Functions(functions)) =
            (&segment.kind, &segment.items)
        {
            total += u64::from(functions.count());
            check_segment(offset_expr, functions.count().into(), table_entries)?;
        }
    }
    check_limit("entries in element segments", total, TABLE_ENTRIES_MAX)
}

fn check_data(segments: &[Data<'_>], memory_bytes: u64) -> Result<(), InvalidModule> {
    for segment in segments {
        if let DataKind::Active { offset_expr, .. } = &segment.kind {
            check_segment(offset_expr, segment.data.len() as u64, memory_bytes)?;
        }
    }
    Ok(())
}

fn check_segment(start: &ConstExpr<'_>, length: u64, size: u64) -> Result<(), InvalidModule> {
    match start.get_operators_reader().read_with_offset()? {
        (Operator::I32Const { value }, _) if u64::from(value.cast_unsigned()) + length <= size => {
            Ok(())
        }
        (_, offset) => Err(InvalidModule::format("segment outside of memory or table", offset)),
    }
}
