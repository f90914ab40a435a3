//! WebAssembly interface: functions that exchange data with a web page through memory of this
//! module.
//!
//! ```text
//! at = weft_input(length)       the page writes genesis and proof there, one after the other
//! length = weft_judge(genesis)  the first `genesis` bytes are the genesis, the rest is the proof
//! at = weft_verdict()           the page reads JSON there, of that length
//! ```
//! The other functions take the place of `weft_judge`. Their input is a sequence of arguments, each
//! with its length in 4 bytes before it.
//!
//! Invariant: the module never follows a pointer from outside; it tells pages where to write and
//! read.

#[cfg(feature = "ledger")]
mod ledger;
#[cfg(feature = "report")]
mod report;

use std::sync::{Mutex, MutexGuard, PoisonError};

use weft_core::codec::Reader;

use crate::check::BYTES_MAX;

static INPUT: Mutex<Vec<u8>> = Mutex::new(Vec::new());
static VERDICT: Mutex<String> = Mutex::new(String::new());

/// Allocates `length` bytes and returns their address; null for more than [`BYTES_MAX`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_input(length: usize) -> *mut u8 {
    if length > BYTES_MAX {
        return std::ptr::null_mut();
    }
    let mut input = lock(&INPUT);
    input.clear();
    input.resize(length, 0);
    input.as_mut_ptr()
}

/// Verifies a trace file with the arguments of [`crate::trace::verify`].
#[cfg(feature = "trace")]
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_trace() -> usize {
    call(crate::trace::verify)
}

/// Returns the address of the last result.
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_verdict() -> *const u8 {
    lock(&VERDICT).as_ptr()
}

/// Calls `function` with the written arguments. A missing argument is empty.
fn call<const COUNT: usize>(function: fn([&[u8]; COUNT]) -> String) -> usize {
    let input = lock(&INPUT);
    let mut reader = Reader::new(&input);
    publish(function([(); COUNT].map(|()| reader.blob("argument", BYTES_MAX).unwrap_or_default())))
}

/// Stores a result and returns its length in bytes.
fn publish(verdict: String) -> usize {
    let length = verdict.len();
    *lock(&VERDICT) = verdict;
    length
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
