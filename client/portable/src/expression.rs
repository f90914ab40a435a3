//! Expressions: the C for each instruction that computes a value or accesses memory.
//!
//! All values are unsigned, so arithmetic wraps as in WebAssembly. `prelude.c` has the helpers.

use std::fmt;

use wasmparser::{MemArg, Operator, ValType};

use crate::Result;

#[derive(Clone, Copy)]
pub(crate) enum Type {
    U32,
    U64,
}

impl Type {
    pub(crate) fn of(declared: ValType) -> Result<Self> {
        match declared {
            ValType::I32 => Ok(Self::U32),
            ValType::I64 => Ok(Self::U64),
            other => Err(format!("unknown type {other}").into()),
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::U32 => "u32",
            Self::U64 => "u64",
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

/// Returns the type and the pattern of a computation. Each `@` stands for the next operand.
pub(crate) fn computation(operator: &Operator<'_>) -> Option<(Type, &'static str)> {
    use Operator::*;
    use Type::{U32, U64};
    Some(match operator {
        I32Eqz | I64Eqz => (U32, "(u32)(@ == 0)"),
        I32Eq | I64Eq => (U32, "(u32)(@ == @)"),
        I32Ne | I64Ne => (U32, "(u32)(@ != @)"),
        I32LtU | I64LtU => (U32, "(u32)(@ < @)"),
        I32LeU | I64LeU => (U32, "(u32)(@ <= @)"),
        I32GtU | I64GtU => (U32, "(u32)(@ > @)"),
        I32GeU | I64GeU => (U32, "(u32)(@ >= @)"),
        I32LtS => (U32, "(u32)((int32_t)@ < (int32_t)@)"),
        I32LeS => (U32, "(u32)((int32_t)@ <= (int32_t)@)"),
        I32GtS => (U32, "(u32)((int32_t)@ > (int32_t)@)"),
        I32GeS => (U32, "(u32)((int32_t)@ >= (int32_t)@)"),
        I64LtS => (U32, "(u32)((int64_t)@ < (int64_t)@)"),
        I64LeS => (U32, "(u32)((int64_t)@ <= (int64_t)@)"),
        I64GtS => (U32, "(u32)((int64_t)@ > (int64_t)@)"),
        I64GeS => (U32, "(u32)((int64_t)@ >= (int64_t)@)"),

        I32Add => (U32, "(@ + @)"),
        I32Sub => (U32, "(@ - @)"),
        I32Mul => (U32, "(@ * @)"),
        I32DivU => (U32, "(@ / @)"),
        I32RemU => (U32, "(@ % @)"),
        I32DivS => (U32, "(u32)((int32_t)@ / (int32_t)@)"),
        I32RemS => (U32, "(u32)((int32_t)@ % (int32_t)@)"),
        I32And => (U32, "(@ & @)"),
        I32Or => (U32, "(@ | @)"),
        I32Xor => (U32, "(@ ^ @)"),
        I32Shl => (U32, "(@ << (@ & 31))"),
        I32ShrU => (U32, "(@ >> (@ & 31))"),
        I32ShrS => (U32, "shift_signed(@, @)"),
        I32Rotl => (U32, "rotate32(@, @)"),
        I32Rotr => (U32, "rotate32(@, 32 - @)"),
        I32Clz => (U32, "leading_zeros(@, 32)"),
        I32Ctz => (U32, "trailing_zeros(@, 32)"),
        I32Popcnt => (U32, "count_ones(@)"),
        I32Extend8S => (U32, "(u32)(int8_t)@"),
        I32Extend16S => (U32, "(u32)(int16_t)@"),
        I32WrapI64 => (U32, "(u32)@"),

        I64Add => (U64, "(@ + @)"),
        I64Sub => (U64, "(@ - @)"),
        I64Mul => (U64, "(@ * @)"),
        I64DivU => (U64, "(@ / @)"),
        I64RemU => (U64, "(@ % @)"),
        I64DivS => (U64, "(u64)((int64_t)@ / (int64_t)@)"),
        I64RemS => (U64, "(u64)((int64_t)@ % (int64_t)@)"),
        I64And => (U64, "(@ & @)"),
        I64Or => (U64, "(@ | @)"),
        I64Xor => (U64, "(@ ^ @)"),
        I64Shl => (U64, "(@ << (@ & 63))"),
        I64ShrU => (U64, "(@ >> (@ & 63))"),
        I64ShrS => (U64, "(u64)((int64_t)@ >> (@ & 63))"),
        I64Rotl => (U64, "rotate64(@, @)"),
        I64Rotr => (U64, "rotate64(@, 64 - @)"),
        I64Clz => (U64, "(u64)leading_zeros(@, 64)"),
        I64Ctz => (U64, "(u64)trailing_zeros(@, 64)"),
        I64Popcnt => (U64, "(u64)count_ones(@)"),
        I64Extend8S => (U64, "(u64)(int8_t)@"),
        I64Extend16S => (U64, "(u64)(int16_t)@"),
        I64Extend32S | I64ExtendI32S => (U64, "(u64)(int32_t)@"),
        I64ExtendI32U => (U64, "(u64)@"),
        _ => return None,
    })
}

/// An access to memory.
pub(crate) enum Access {
    /// A load, with the type of its result, and the cast that extends its sign.
    Load(Type, &'static str),
    Store,
}

pub(crate) fn access(operator: &Operator<'_>) -> Option<(Access, MemArg)> {
    use Access::{Load, Store};
    use Operator::*;
    use Type::{U32, U64};
    Some(match *operator {
        I32Load { memarg } | I32Load8U { memarg } | I32Load16U { memarg } => {
            (Load(U32, ""), memarg)
        }
        I32Load8S { memarg } => (Load(U32, "(int8_t)"), memarg),
        I32Load16S { memarg } => (Load(U32, "(int16_t)"), memarg),
        I64Load { memarg }
        | I64Load8U { memarg }
        | I64Load16U { memarg }
        | I64Load32U { memarg } => (Load(U64, ""), memarg),
        I64Load8S { memarg } => (Load(U64, "(int8_t)"), memarg),
        I64Load16S { memarg } => (Load(U64, "(int16_t)"), memarg),
        I64Load32S { memarg } => (Load(U64, "(int32_t)"), memarg),
        I32Store { memarg }
        | I32Store8 { memarg }
        | I32Store16 { memarg }
        | I64Store { memarg }
        | I64Store8 { memarg }
        | I64Store16 { memarg }
        | I64Store32 { memarg } => (Store, memarg),
        _ => return None,
    })
}

/// Returns the end of the helper's name for an access, as in `load32_unaligned`.
///
/// The alignment is only a hint in WebAssembly, but LLVM states the one that Rust guarantees. The
/// prelude accesses at most 4 bytes at a time.
pub(crate) fn width(memarg: MemArg) -> String {
    let bits = 8 << memarg.max_align;
    let is_aligned = memarg.align >= memarg.max_align.min(2);
    if is_aligned { format!("{bits}") } else { format!("{bits}_unaligned") }
}
