//! Error codes of offline verification. Invariant: a code never changes its meaning.

use core::ffi::{CStr, c_int};

use weft_client::offline::OfflineError;

/// Another check is running.
pub const WEFT_BUSY: c_int = -20;
/// Committee, action or a text is invalid.
pub const WEFT_ARGUMENT: c_int = -21;
/// The trusted committee did not sign the input.
pub const WEFT_INVALID: c_int = -22;
/// The proof is older than `age_max_ms`, or `now_ms` is before 2024.
pub const WEFT_STALE: c_int = -23;
/// The proof lacks the Device of the target or of a receiver.
pub const WEFT_WITHHELD: c_int = -24;
/// The Grant or release is missing, expired, or of an earlier owner.
pub const WEFT_VOID: c_int = -25;
/// The Grant is for another device, account, action or scope.
pub const WEFT_NOT_COVERED: c_int = -26;
/// The device or the requester is disabled.
pub const WEFT_DISABLED: c_int = -27;
/// The manifest has no release of the trusted manufacturer.
pub const WEFT_MANUFACTURER: c_int = -28;
/// The release is for another model.
pub const WEFT_MODEL: c_int = -29;
/// The version is not higher than the installed one.
pub const WEFT_NOT_NEWER: c_int = -30;
/// The part is not the next one of the release.
pub const WEFT_PART: c_int = -31;

pub(super) fn of_offline(error: impl Into<OfflineError>) -> c_int {
    match error.into().code() {
        "stale" => WEFT_STALE,
        "withheld" => WEFT_WITHHELD,
        "void" => WEFT_VOID,
        "not_covered" => WEFT_NOT_COVERED,
        "disabled" => WEFT_DISABLED,
        "manufacturer" => WEFT_MANUFACTURER,
        "model" => WEFT_MODEL,
        "not_newer" => WEFT_NOT_NEWER,
        "part" => WEFT_PART,
        _ => WEFT_INVALID,
    }
}

/// Meaning and next step of the codes of this module.
pub(crate) const fn error_text(error: c_int) -> Option<&'static CStr> {
    Some(match error {
        WEFT_BUSY => c"another check is running: retry after it has returned",
        WEFT_ARGUMENT => c"committee, action, address or release name is invalid: see the header",
        WEFT_INVALID => c"invalid proof: fetch it again, or advance the committee",
        WEFT_STALE => c"the proof is too old: get a new one, and check the clock",
        WEFT_WITHHELD => c"the proof lacks a Device: request it with ?device=, or ask a node",
        WEFT_VOID => c"the grant is missing, not approved, expired or of an earlier owner",
        WEFT_NOT_COVERED => c"the grant does not cover this device, account, action or scope",
        WEFT_DISABLED => c"the device or the requester is disabled",
        WEFT_MANUFACTURER => c"no release of the trusted manufacturer: do not install",
        WEFT_MODEL => c"the release is for another model: do not install",
        WEFT_NOT_NEWER => c"the version is not higher: keep the installed version",
        WEFT_PART => c"the part is not the next one of the release: fetch it again",
        _ => return None,
    })
}
