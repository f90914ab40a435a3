//! Offline verification for C (feature `verify`): access checks, handovers and firmware updates.
//!
//! The checks are those of `weft_client::offline`, whose decoders allocate. `arena` serves these
//! allocations from memory of the caller, so the firmware needs no heap.

// In the order of the header.
mod error;

mod access;
mod arena;
mod update;

use core::ffi::{CStr, c_char, c_int, c_void};

use weft_client::offline::Freshness;
use weft_core::{
    codec::{Decode as _, Encode as _},
    epoch::{Handover, Trust},
    keys::DeviceVerifier,
    time::{Span, Time},
};

pub use self::arena::ArenaAllocator;
pub(crate) use self::error::error_text;
use self::error::{WEFT_ARGUMENT, of_offline};
use crate::{
    device::{slice, slice_mut},
    error::{WEFT_MEMORY, WEFT_NULL, WEFT_OK, WEFT_ROOM},
};

/// The part of `WEFT_VERIFY_BYTES` that does not depend on the input.
pub const WEFT_VERIFY_BASE_BYTES: usize = 16384;
/// Memory per byte of the committee: its keys, and the lists around them.
const COMMITTEE_FACTOR: usize = 2;
/// Memory per byte of the input: the decoded values, and one encoding for a digest. Each of both
/// takes up to twice its length, because lists grow by doubling.
const INPUT_FACTOR: usize = 4;
/// Maximum length of a text argument, which bounds the memory for its copies.
const TEXT_BYTES_MAX: usize = 128;

/// Trust anchor, clock and memory of a check.
#[repr(C)]
pub struct WeftVerifier {
    /// `WEFT_VERIFY_BYTES` of memory, aligned to 8. Free for other uses between calls.
    pub memory: *mut c_void,
    /// Length of the memory, in bytes.
    pub memory_bytes: usize,
    /// The trusted committee, from `weft firmware provision` or `weft_committee_advance`.
    pub committee: *const u8,
    /// Length of the committee, in bytes.
    pub committee_bytes: usize,
    /// Milliseconds since 1970. Without a clock: a timer, plus `time_ms` of the newest result or at
    /// first the time of the firmware's build.
    pub now_ms: u64,
    /// Maximum age of a proof: the longest time for which a revocation may stay unknown.
    pub age_max_ms: u64,
}

impl WeftVerifier {
    /// Runs `check` of `input` with the trusted committee, and returns its error code.
    ///
    /// # Safety
    ///
    /// The pointers are null or valid for their lengths, and the memory overlaps nothing else.
    /// `check` stores no value that owns an allocation.
    unsafe fn run(
        &self,
        input: &[u8],
        check: impl FnOnce(Trust, Freshness) -> Result<(), c_int>,
    ) -> c_int {
        // SAFETY: null, or the caller promises.
        let (Some(memory), Some(committee)) = (unsafe {
            (
                slice_mut(self.memory.cast(), self.memory_bytes),
                slice(self.committee, self.committee_bytes),
            )
        }) else {
            return WEFT_NULL;
        };
        let needed = WEFT_VERIFY_BASE_BYTES
            .saturating_add(committee.len().saturating_mul(COMMITTEE_FACTOR))
            .saturating_add(input.len().saturating_mul(INPUT_FACTOR));
        if memory.len() < needed || !self.memory.addr().is_multiple_of(arena::ALIGNMENT) {
            return WEFT_MEMORY;
        }
        let now = Time::from_millis(self.now_ms);
        let age_max = Span::from_millis(self.age_max_ms);
        let check = || {
            let trust = Trust::from_bytes(committee).map_err(|_| WEFT_ARGUMENT)?;
            check(trust, Freshness { now, age_max })
        };
        // SAFETY: the caller promises.
        unsafe { arena::with_memory(memory, check) }.err().unwrap_or(WEFT_OK)
    }
}

/// Verifies a handover, and writes the committee of its epoch to `out`, which must not overlap an
/// input. `GET /v1/network/configs/EPOCH` has the handover. An old handover changes nothing.
///
/// # Safety
///
/// `verifier` is as the header says, `handover` is readable for `handover_bytes`, `out` is writable
/// for `room`, `written` for its type, and none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_committee_advance(
    verifier: *const WeftVerifier,
    handover: *const u8,
    handover_bytes: usize,
    out: *mut u8,
    room: usize,
    written: *mut usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(verifier), Some(input), Some(out), Some(written)) = (unsafe {
        (verifier.as_ref(), slice(handover, handover_bytes), slice_mut(out, room), written.as_mut())
    }) else {
        return WEFT_NULL;
    };
    let check = |mut trust: Trust, _| {
        let handover = Handover::from_bytes(input).map_err(of_offline)?;
        let epoch = trust.config.number;
        trust.advance(&handover, &DeviceVerifier).map_err(of_offline)?;
        // The memory has no room to encode a large committee after a small, old handover.
        let advanced = (trust.config.number > epoch).then(|| trust.to_bytes());
        // SAFETY: `run` has checked the pointer, and the caller promises the length.
        let current = unsafe { slice(verifier.committee, verifier.committee_bytes) };
        let bytes = advanced.as_deref().or(current).ok_or(WEFT_NULL)?;
        out.get_mut(..bytes.len()).ok_or(WEFT_ROOM)?.copy_from_slice(bytes);
        *written = bytes.len();
        Ok(())
    };
    // SAFETY: the caller promises, and `check` stores only bytes and a number.
    unsafe { verifier.run(input, check) }
}

/// # Safety
///
/// `text` is null, or ends with a zero byte and is readable as long as the result lives.
unsafe fn read_text<'a>(text: *const c_char) -> Result<&'a str, c_int> {
    if text.is_null() {
        return Err(WEFT_NULL);
    }
    // SAFETY: the caller promises.
    let text = unsafe { CStr::from_ptr(text) }.to_str().ok();
    text.filter(|text| text.len() <= TEXT_BYTES_MAX).ok_or(WEFT_ARGUMENT)
}
