//! Reports in the journal, for C.

use core::ffi::{c_char, c_int, c_void};

use weft_core::{
    digest::BodyId,
    time::Time,
    tx::{ContentType, Reading},
};

use super::{WeftJournal, code};
use crate::{
    device::slice,
    error::{WEFT_NULL, WEFT_OK, WEFT_READING},
};

/// Stores a reading that is also an event of `agreement`.
///
/// # Safety
///
/// As `weft_journal_record`; `agreement` is readable for 32 bytes, or null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_report(
    journal: *mut WeftJournal,
    agreement: *const [u8; 32],
    stream: *const c_char,
    stream_bytes: usize,
    content_type: u16,
    reading: *const c_void,
    reading_bytes: usize,
    time_ms: u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, .. }), Some(agreement), Some(stream), Some(bytes)) = (unsafe {
        (
            journal.as_mut(),
            agreement.as_ref(),
            slice(stream.cast(), stream_bytes),
            slice(reading.cast(), reading_bytes),
        )
    }) else {
        return WEFT_NULL;
    };
    let Ok(stream) = core::str::from_utf8(stream) else { return WEFT_READING };
    let reading = Reading { stream, content_type: ContentType(content_type), bytes };
    code(
        journal.report(&BodyId(*agreement), &reading, Time::from_millis(time_ms)).map(|()| WEFT_OK),
    )
}
