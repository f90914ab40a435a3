//! Errors for code that is not a valid module. The author of the code is responsible for each.

use alloc::string::String;

use wasmparser::{BinaryReaderError, Operator};

/// Reason why code cannot be published or loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidModule {
    /// The code is malformed, is ill-typed, or has a type that modules cannot use.
    #[error(
        "the code is not WebAssembly 1.0 without floats: {reason} (at byte {offset}); \
         build it with `weft agree build`, and use integers only"
    )]
    Format {
        /// The violated rule.
        reason: String,
        /// Position in the code.
        offset: usize,
    },
    /// An instruction uses floats, or is newer than WebAssembly 1.0.
    #[error(
        "instruction `{name}` (at byte {offset}) is not WebAssembly 1.0 without floats; \
         build the code with `weft agree build`, and use integers only"
    )]
    Instruction {
        /// Name in the text format.
        name: String,
        /// Position in the code.
        offset: usize,
    },
    /// The code has a section that modules cannot have.
    #[error("the module has {0}; modules are pure functions, so remove this part")]
    Section(&'static str),
    /// A required export is missing, or has another type.
    #[error("the module does not export `{0}`; add this export, as `weft_module::module!` does")]
    Export(&'static str),
    /// A size or a count is too large.
    #[error("the module has {actual} {unit}, the limit is {limit}; reduce this number")]
    Limit {
        /// The counted things.
        unit: &'static str,
        /// Their number in the module.
        actual: u64,
        /// Their largest valid number.
        limit: u64,
    },
    /// The engine refused stored code.
    #[error("the stored code does not load: {0}; fetch the module from another node")]
    Stored(String),
}

impl InvalidModule {
    pub(crate) fn format(reason: &str, offset: usize) -> Self {
        Self::Format { reason: reason.into(), offset }
    }

    pub(crate) fn instruction(operator: &Operator<'_>, offset: usize) -> Self {
        let name = visitor_name(operator).trim_start_matches("visit_");
        let name = match name.split_once('_') {
            Some(("i32" | "i64" | "f32" | "f64" | "memory" | "table" | "data" | "ref", _)) => {
                name.replacen('_', ".", 1)
            }
            _ => name.into(),
        };
        Self::Instruction { name, offset }
    }
}

impl From<BinaryReaderError> for InvalidModule {
    fn from(error: BinaryReaderError) -> Self {
        // The message about a wrong header continues with a dump of many lines.
        let reason = error.message().split(" - expected").next().unwrap_or_default();
        Self::format(reason, error.offset())
    }
}

/// Refuses a number above its limit.
pub(crate) fn check_limit<T: TryInto<u64>>(
    unit: &'static str,
    actual: T,
    limit: T,
) -> Result<(), InvalidModule> {
    let [actual, limit] = [actual, limit].map(|number| number.try_into().unwrap_or(u64::MAX));
    if actual > limit { Err(InvalidModule::Limit { unit, actual, limit }) } else { Ok(()) }
}

/// Name of the method of `wasmparser` for an operator, such as `visit_i32_add`.
fn visitor_name(operator: &Operator<'_>) -> &'static str {
    macro_rules! names {
        ($(@$proposal:ident $op:ident $({ $($fields:tt)* })? => $visit:ident $arity:tt)*) => {
            match operator {
                $(Operator::$op { .. } => stringify!($visit),)*
                _ => "unknown",
            }
        };
    }
    wasmparser::for_each_operator!(names)
}
