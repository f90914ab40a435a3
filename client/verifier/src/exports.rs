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

use std::sync::{Mutex, MutexGuard, PoisonError};

use weft_core::codec::Reader;

use crate::{
    agreement,
    check::{BYTES_MAX, check_proof},
    qr, state,
};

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

/// Verifies the written data: the first `genesis` bytes are the genesis, the rest is the proof.
/// Returns the length of the result in bytes.
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(export_name = "weft_judge")]
extern "C" fn weft_check(genesis: usize) -> usize {
    let input = lock(&INPUT);
    let (genesis, proof) = input.split_at_checked(genesis).unwrap_or((&input, &[]));
    publish(check_proof(genesis, proof))
}

/// Verifies a state proof with the arguments of [`state::verify`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_state() -> usize {
    call(state::verify)
}

/// Checks an access with the arguments of [`state::check_access`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_access() -> usize {
    call(state::check_access)
}

/// Verifies the state of an agreement with the arguments of [`agreement::verify`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_agreement() -> usize {
    call(agreement::verify)
}

/// Replays steps of an agreement with the arguments of [`agreement::replay`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_replay() -> usize {
    call(agreement::replay)
}

/// Encodes its argument as a QR code.
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_qr() -> usize {
    call(qr::encode)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A single test, since all tests would share the memory.
    #[test]
    fn invalid_lengths_yield_an_error() {
        assert!(weft_input(BYTES_MAX + 1).is_null());
        assert!(!weft_input(10).is_null());
        for genesis in [0, 5, 10, 11, usize::MAX] {
            let length = weft_check(genesis);
            assert!(!weft_verdict().is_null());
            let verdict = lock(&VERDICT).clone();
            assert_eq!(verdict.len(), length);
            assert!(verdict.starts_with("{\"refused\":"), "{verdict}");
        }
    }
}
