//! Error codes and their texts. Invariant: a code never changes its meaning.

use core::ffi::{CStr, c_char, c_int};

use weft_client::tiny::{FlashError, SealError};
use weft_core::keys::KeyError;

/// Success. Error codes are negative, and a code never changes its meaning.
pub const WEFT_OK: c_int = 0;
/// The work or the sync needs another step.
pub const WEFT_AGAIN: c_int = 1;
/// A pointer is null.
pub const WEFT_NULL: c_int = -1;
/// The memory is too small, or not aligned to 8.
pub const WEFT_MEMORY: c_int = -2;
/// The buffer is too small.
pub const WEFT_ROOM: c_int = -3;
/// The stream name or the reading is invalid.
pub const WEFT_READING: c_int = -4;
/// Signing failed.
pub const WEFT_KEY: c_int = -5;
/// Flash access failed.
pub const WEFT_FLASH: c_int = -6;
/// Both records of the sequence are damaged.
pub const WEFT_DAMAGED: c_int = -7;
/// All sequences are used.
pub const WEFT_USED: c_int = -8;
/// The random source is missing, failed or stuck.
pub const WEFT_RANDOM: c_int = -9;
/// The text is no address.
pub const WEFT_ADDRESS: c_int = -10;

pub(crate) fn of_seal(error: &SealError) -> c_int {
    match error {
        SealError::Shape(_) => WEFT_READING,
        SealError::Room(_) => WEFT_ROOM,
        SealError::Key(_) | SealError::OtherKey => WEFT_KEY,
        SealError::Flash(error) => of_flash(*error),
    }
}

pub(crate) fn of_flash(error: FlashError) -> c_int {
    match error {
        FlashError::Device => WEFT_FLASH,
        FlashError::Damaged => WEFT_DAMAGED,
        FlashError::Used => WEFT_USED,
    }
}

pub(crate) fn of_key(_: &KeyError) -> c_int {
    WEFT_KEY
}

/// Returns the meaning and next step of an error code. Static text: never NULL, never to be freed.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_error_text(error: c_int) -> *const c_char {
    #[cfg(feature = "verify")]
    if let Some(text) = crate::verify::error_text(error) {
        return text.as_ptr();
    }
    let text: &CStr = match error {
        WEFT_OK => c"success",
        WEFT_AGAIN => c"not finished yet: take another step",
        WEFT_NULL => c"a required pointer is null",
        WEFT_MEMORY => c"the memory is too small or not aligned to 8: see the _size() functions",
        WEFT_ROOM => c"the buffer is too small: see WEFT_SEALED_BYTES for the required size",
        WEFT_READING => {
            c"stream: 1 to 64 bytes of UTF-8 without control characters; reading: 24 KiB"
        }
        WEFT_KEY => c"signing failed: use another seed, or check the signer",
        WEFT_FLASH => c"flash access failed: retry, or replace the part",
        WEFT_DAMAGED => c"both records of the sequence are damaged: erase them and use a new seed",
        WEFT_RANDOM => {
            c"the random source is missing, failed or stuck: repair it, a new seed needs it"
        }
        WEFT_ADDRESS => c"invalid address: copy it from `weft device show`",
        WEFT_USED => c"this account has used all its transaction numbers: use a new seed",
        _ => crate::journal::error_text(error)
            .or(crate::payment::error_text(error))
            .or(crate::pairing::error_text(error))
            .unwrap_or(c"unknown error code"),
    };
    text.as_ptr()
}

/// Returns the version of the interface: major in the upper 16 bits, minor in the lower.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_version() -> u32 {
    1 << 16
}
