//! SDK for agreement modules: pure functions from terms, state and an event to state and effects.
//!
//! A module declares its terms and state with [`record!`], exports one function with [`module!`],
//! and tests that function with `Trial`. `modules/README.md` is the manual.
//!
//! Invariant: on WebAssembly the package uses no `std`, no allocator and no floats. Only the test
//! kit, which exists on other targets, uses `std`.
#![no_std]

#[cfg(not(target_arch = "wasm32"))]
extern crate std;

mod answer;
mod call;
mod cursor;
mod entry;
#[cfg(target_arch = "wasm32")]
#[doc(hidden)]
pub mod export;
mod number;
mod reading;
mod record;
mod text;
mod trace;
#[cfg(not(target_arch = "wasm32"))]
mod trial;

#[cfg(not(target_arch = "wasm32"))]
pub use self::trial::{Input, Sample, Trial};
pub use self::{
    answer::{Answer, Effect, Level, Next},
    call::{Call, Event, Issuer, Statement, Topic},
    entry::{Describe, OUTPUT_BYTES_MAX, Rule, UNREADABLE, describe, describe_fields, step},
    reading::{Reading, Readings},
    record::{Extended, Record},
    text::{Text, Value},
    trace::{Span, Trace, TraceRules, Window},
};
