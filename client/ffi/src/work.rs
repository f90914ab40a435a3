//! Proof of work for a sealed body, in bounded steps and in memory of the caller.

use core::ffi::c_int;

use weft_client::{AttachPoint, tiny::Work};
use weft_core::{
    codec::{Decode as _, SliceSink},
    digest::TxId,
    tx::{Attachment, CommitRef},
};

use crate::{
    device::WeftSealed,
    error::{WEFT_AGAIN, WEFT_MEMORY, WEFT_NULL, WEFT_OK, WEFT_ROOM},
};

/// A search for a nonce, in `weft_work_size()` bytes of the caller's memory.
pub struct WeftWork {
    work: Work,
    found: Option<Attachment>,
}

/// Returns the size of the memory for a search. Only devices that talk to nodes directly need one.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_work_size() -> usize {
    size_of::<WeftWork>()
}

/// Starts the search at the nonce `start`. `GET /v1/tips` of a node returns `parents`, `anchor` and
/// `work_bits`.
///
/// # Safety
///
/// `work` is writable for `size` bytes, `parents` readable for 64 and `anchor` for 32, `sealed`
/// as a seal call wrote it. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_work_init(
    work: *mut WeftWork,
    size: usize,
    sealed: *const WeftSealed,
    parents: *const [[u8; 32]; 2],
    anchor: *const [u8; 32],
    work_bits: u8,
    start: u64,
) -> c_int {
    if work.is_null() || size < weft_work_size() || !work.is_aligned() {
        return if work.is_null() { WEFT_NULL } else { WEFT_MEMORY };
    }
    // SAFETY: null, or the caller promises.
    let (Some(sealed), Some(parents), Some(anchor)) =
        (unsafe { (sealed.as_ref(), parents.as_ref(), anchor.as_ref()) })
    else {
        return WEFT_NULL;
    };
    // Any 32 bytes are a valid reference.
    let anchor = CommitRef::from_bytes(anchor).unwrap_or(CommitRef::NONE);
    let point = AttachPoint { parents: parents.map(TxId), anchor, work_bits };
    let search = Work::new(&sealed.sealed(), point, start);
    // SAFETY: large enough, aligned, and the caller promises that it is writable.
    unsafe { work.write(WeftWork { work: search, found: None }) };
    WEFT_OK
}

/// Tries the next nonces. Returns `WEFT_OK` once one is found, `WEFT_AGAIN` before.
///
/// # Safety
///
/// `work` was begun. It may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_work_step(work: *mut WeftWork, tries: u32) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(work) = (unsafe { work.as_mut() }) else {
        return WEFT_NULL;
    };
    if work.found.is_none() {
        work.found = work.work.step(tries);
    }
    if work.found.is_some() { WEFT_OK } else { WEFT_AGAIN }
}

/// Writes the attachment. Followed by the sealed body, it forms the transaction.
///
/// # Safety
///
/// `work` was begun, `out` is writable for `room` bytes. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_work_attach(
    work: *const WeftWork,
    out: *mut u8,
    room: usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(work), Some(out)) = (unsafe { (work.as_ref(), crate::device::slice_mut(out, room)) })
    else {
        return WEFT_NULL;
    };
    let Some(attachment) = work.found else {
        return WEFT_AGAIN;
    };
    let mut sink = SliceSink::new(out);
    attachment.put(&mut sink);
    sink.finish().map_or(WEFT_ROOM, |_| WEFT_OK)
}
