//! Exported functions for range proofs and reports.

use super::call;
use crate::range;

/// Verifies a range proof or a report with the arguments of [`range::verify`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_range() -> usize {
    call(range::verify)
}

/// Joins range proofs with the arguments of [`range::append`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_range_append() -> usize {
    call(range::append)
}

/// Checks a report with the argument of [`range::self_check`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_self_check() -> usize {
    call(range::self_check)
}
