//! Virtual machine of agreements: validates, meters and executes WebAssembly 1.0 without floats.
//!
//! [`instrument`] checks published code and writes counters for fuel and stack into it. The ledger
//! stores the result, and [`Module`] executes it.
//!
//! Invariants:
//!
//! - A counter stops a module before a limit of the engine does. So every engine gives the same
//!   answer and uses the same fuel.
//! - Stored code contains its prices. A change of [`instrument`] needs a new protocol version; a
//!   change of the engine does not.
//! - Checking and loading take time in proportion to the size of the code.
//!
//! Left out on purpose: the meaning of input and answer, which `weft-core` defines.

#![no_std]

extern crate alloc;

mod counters;
mod engine;
mod invalid;
#[cfg(feature = "lower")]
mod lower;
mod sections;

pub use counters::{instrument, instrument_long};
pub use engine::{Entry, Fault, Module, Run};
pub use invalid::InvalidModule;
#[cfg(feature = "lower")]
pub use lower::lower;
pub use sections::reads_halts;

/// Size of published code. Larger code is invalid.
pub const CODE_BYTES_MAX: usize = 16 * 1024;

/// Size of code with counters. Code that would grow larger is invalid.
pub const STORED_BYTES_MAX: usize = 20 * 1024;

/// Size of published code for [`instrument_long`].
pub const LONG_CODE_BYTES_MAX: usize = 24_000;

/// Size of code with counters for [`instrument_long`].
pub const LONG_STORED_BYTES_MAX: usize = 30_000;

/// Size of an answer. A longer answer is a [`Fault::Length`].
pub const OUTPUT_BYTES_MAX: usize = 8 * 1024;
