//! Constants: each data segment becomes a structure of bytes and pointers, which stays in flash.

use crate::Result;
use crate::object::{Address, Object, Segment};

const POINTER_BYTES: usize = 4;
const BYTES_PER_LINE: usize = 20;

/// Source of a constant. Constants refer to each other, so all declarations come first.
pub(crate) struct Constant {
    pub(crate) declaration: String,
    pub(crate) definition: String,
}

pub(crate) fn translate(
    object: &Object<'_>,
    index: usize,
    segment: &Segment<'_>,
) -> Result<Constant> {
    let mut members = Members::default();
    let mut done = 0;
    for (position, address) in object.addresses(segment.start..segment.start + segment.bytes.len())
    {
        let offset = position - segment.start;
        if !offset.is_multiple_of(POINTER_BYTES) {
            return Err(format!("constant {index} has an unaligned pointer").into());
        }
        members.add_bytes(segment.bytes.get(done..offset).ok_or("pointers overlap")?);
        members.add_pointer(address);
        done = offset + POINTER_BYTES;
    }
    members.add_bytes(segment.bytes.get(done..).ok_or("a pointer exceeds its constant")?);
    if segment.bytes.is_empty() {
        // C has no empty structures.
        members.add_bytes(&[0]);
    }
    let alignment = match segment.alignment_bytes {
        bytes @ (1 | 2 | 4 | 8) => format!("uint{}_t alignment;", 8 * bytes),
        bytes => return Err(format!("constant {index} is aligned to {bytes} bytes").into()),
    };
    let union = format!("static const union constant{index}");
    let content = format!("struct {{ {} }} content;", members.declarations.join(" "));
    Ok(Constant {
        declaration: format!("{union} {{ {content} {alignment} }} constant{index};\n"),
        definition: format!("{union} constant{index} = {{{{{}}}}};\n", members.values.join(", ")),
    })
}

#[derive(Default)]
struct Members {
    declarations: Vec<String>,
    values: Vec<String>,
}

impl Members {
    fn add_bytes(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let numbers = Vec::from_iter(bytes.iter().map(u8::to_string));
        let lines = Vec::from_iter(numbers.chunks(BYTES_PER_LINE).map(|line| line.join(",")));
        self.declarations.push(format!("uint8_t m{}[{}];", self.values.len(), bytes.len()));
        self.values.push(format!("{{\n    {}}}", lines.join(",\n    ")));
    }

    fn add_pointer(&mut self, address: &Address) {
        let index = self.values.len();
        match address {
            Address::Function(name) => {
                self.declarations.push(format!("void (*m{index})(void);"));
                self.values.push(format!("(void (*)(void)){name}"));
            }
            Address::Constant { segment, offset } => {
                self.declarations.push(format!("const char *m{index};"));
                self.values.push(format!("(const char *)&constant{segment} + {offset}"));
            }
        }
    }
}
