//! WebAssembly object file: functions, data segments, and the addresses that its relocations name.

use std::collections::BTreeMap;
use std::ops::Range;

use wasmparser::{
    FunctionBody, KnownCustom, Linking, LinkingSectionReader, Parser, Payload, RelocSectionReader,
    RelocationType, SymbolFlags, SymbolInfo, TypeRef,
};

use crate::Result;
use crate::expression::Type;

/// Types of the parameters and the result of a function.
#[derive(Clone)]
pub(crate) struct Signature {
    pub(crate) parameters: Vec<Type>,
    pub(crate) result: Option<Type>,
}

impl Signature {
    pub(crate) fn result_name(&self) -> &'static str {
        self.result.map_or("void", Type::name)
    }
}

pub(crate) struct Function<'a> {
    /// Identifier in C.
    pub(crate) name: String,
    /// Names in the headers. The compiler merges functions with equal code.
    pub(crate) exports: Vec<&'a str>,
    pub(crate) signature: Signature,
    /// `None` for a function of the prelude.
    pub(crate) body: Option<FunctionBody<'a>>,
}

/// Bytes of one constant.
pub(crate) struct Segment<'a> {
    pub(crate) bytes: &'a [u8],
    /// Position of the bytes in the file.
    pub(crate) start: usize,
    pub(crate) alignment_bytes: u32,
}

/// Target of a relocation.
pub(crate) enum Address {
    Function(String),
    Constant { segment: u32, offset: i64 },
}

#[derive(Default)]
pub(crate) struct Object<'a> {
    pub(crate) signatures: Vec<Signature>,
    pub(crate) functions: Vec<Function<'a>>,
    pub(crate) segments: Vec<Segment<'a>>,
    symbols: Vec<SymbolInfo<'a>>,
    /// Addresses by their position in the file.
    addresses: BTreeMap<usize, Address>,
}

impl<'a> Object<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self> {
        let mut object = Self::default();
        let mut section_starts = Vec::new();
        let mut next_body = 0;
        for payload in Parser::new(0).parse_all(bytes) {
            let payload = payload?;
            section_starts.extend(payload.as_section().map(|(_, range)| range.start));
            match payload {
                Payload::TypeSection(types) => {
                    for declared in types.into_iter_err_on_gc_types() {
                        object.add_signature(&declared?)?;
                    }
                }
                Payload::ImportSection(imports) => {
                    for import in imports {
                        object.add_import(&import?)?;
                    }
                    next_body = object.functions.len();
                }
                Payload::FunctionSection(signatures) => {
                    for signature in signatures {
                        object.add_function("", signature?)?;
                    }
                }
                Payload::CodeSectionEntry(body) => {
                    object.functions.get_mut(next_body).ok_or(BAD_INDEX)?.body = Some(body);
                    next_body += 1;
                }
                Payload::DataSection(segments) => {
                    for segment in segments {
                        let wasmparser::Data { data: bytes, range, .. } = segment?;
                        let start = range.end - bytes.len();
                        object.segments.push(Segment { bytes, start, alignment_bytes: 1 });
                    }
                }
                Payload::CustomSection(section) => match (section.name(), section.as_known()) {
                    (_, KnownCustom::Linking(linking)) => object.read_linking(&linking)?,
                    ("reloc.CODE" | "reloc.DATA", KnownCustom::Reloc(relocations)) => {
                        let start = *at(&section_starts, relocations.section_index())?;
                        object.read_relocations(&relocations, start)?;
                    }
                    _ => {}
                },
                Payload::GlobalSection(_) | Payload::MemorySection(_) => {
                    return Err("the input is a linked module, expected an object".into());
                }
                _ => {}
            }
        }
        Ok(object)
    }

    /// Lists the addresses in a part of the file, with their positions.
    pub(crate) fn addresses(&self, part: Range<usize>) -> impl Iterator<Item = (&usize, &Address)> {
        self.addresses.range(part)
    }

    fn add_signature(&mut self, declared: &wasmparser::FuncType) -> Result<()> {
        let parameters = declared.params().iter().copied().map(Type::of).collect::<Result<_>>()?;
        let result = match declared.results() {
            [] => None,
            [result] => Some(Type::of(*result)?),
            _ => return Err("a function has several results".into()),
        };
        self.signatures.push(Signature { parameters, result });
        Ok(())
    }

    fn add_import(&mut self, import: &wasmparser::Import<'_>) -> Result<()> {
        match (import.name, import.ty) {
            ("memcmp", TypeRef::Func(signature)) => self.add_function("compare", signature),
            ("__multi3", TypeRef::Func(signature)) => self.add_function("multiply128", signature),
            ("__linear_memory" | "__stack_pointer" | "__indirect_function_table", _) => Ok(()),
            (name, _) => Err(format!("the prelude lacks the import {name}").into()),
        }
    }

    fn add_function(&mut self, name: &str, signature: u32) -> Result<()> {
        let signature = at(&self.signatures, signature)?.clone();
        let name = name.to_owned();
        self.functions.push(Function { name, exports: Vec::new(), signature, body: None });
        Ok(())
    }

    fn read_linking(&mut self, linking: &LinkingSectionReader<'a>) -> Result<()> {
        for subsection in linking.subsections() {
            match subsection? {
                Linking::SymbolTable(symbols) => {
                    for symbol in symbols {
                        self.add_symbol(symbol?)?;
                    }
                }
                Linking::SegmentInfo(descriptions) => {
                    for (segment, description) in self.segments.iter_mut().zip(descriptions) {
                        let wasmparser::Segment { name, alignment, .. } = description?;
                        if !name.starts_with(".rodata") {
                            return Err(format!("{name} is a mutable static").into());
                        }
                        segment.alignment_bytes = 2_u32.saturating_pow(alignment);
                    }
                }
                _ => return Err("the object has constructors or section groups".into()),
            }
        }
        Ok(())
    }

    fn add_symbol(&mut self, symbol: SymbolInfo<'a>) -> Result<()> {
        self.symbols.push(symbol);
        if let SymbolInfo::Func { flags, index, name: Some(name) } = symbol
            && !flags.contains(SymbolFlags::UNDEFINED)
        {
            let function = self.functions.get_mut(index as usize).ok_or(BAD_INDEX)?;
            if name.starts_with("weft_") {
                function.exports.push(name);
                function.name = format!("inner_{name}");
            } else {
                // The length stays, so that debuggers can still demangle the name.
                function.name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
            }
        }
        Ok(())
    }

    fn read_relocations(&mut self, section: &RelocSectionReader<'_>, start: usize) -> Result<()> {
        use RelocationType::*;
        for entry in section.entries() {
            let entry = entry?;
            let address = match (entry.ty, self.symbols.get(entry.index as usize)) {
                // The instruction already has the index that is valid in this file.
                (FunctionIndexLeb | GlobalIndexLeb | TableNumberLeb | TypeIndexLeb, _) => continue,
                (TableIndexSleb | TableIndexI32, Some(SymbolInfo::Func { index, .. })) => {
                    Address::Function(at(&self.functions, *index)?.name.clone())
                }
                (
                    MemoryAddrLeb | MemoryAddrSleb | MemoryAddrI32,
                    Some(SymbolInfo::Data { symbol: Some(data), .. }),
                ) => {
                    let offset = i64::from(data.offset) + entry.addend;
                    Address::Constant { segment: data.index, offset }
                }
                other => return Err(format!("unknown relocation {other:?}").into()),
            };
            self.addresses.insert(start + entry.offset as usize, address);
        }
        Ok(())
    }
}

/// Returns the item that an index of the file names.
pub(crate) fn at<T>(items: &[T], index: u32) -> Result<&T> {
    Ok(items.get(index as usize).ok_or(BAD_INDEX)?)
}

const BAD_INDEX: &str = "the object has an index without an item";
