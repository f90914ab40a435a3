//! Sync of the journal, over C functions of the firmware.

use core::{
    ffi::{CStr, c_char, c_int, c_void},
    ptr,
};

use weft_client::tiny::journal::{ANSWER_BYTES, DATE_BYTES, GatewayLink, Response, SyncStep};
use weft_core::time::Span;

use super::{
    WeftJournal,
    error::{WEFT_JOURNAL_LINK, WEFT_JOURNAL_PENDING, of_sync},
};
use crate::{
    device::slice_mut,
    error::{WEFT_AGAIN, WEFT_NULL, WEFT_OK},
};

/// Room for the value of the header Date, in bytes.
pub const WEFT_DATE_BYTES: usize = 32;

const _: () = assert!(WEFT_DATE_BYTES == DATE_BYTES);

/// Longest device name, in bytes. The search for its end stops there, and needs no `strlen`.
const DEVICE_BYTES_MAX: usize = 64;

/// A request, with room for its response.
#[repr(C)]
pub struct WeftLinkRequest {
    /// `GET` or `POST`.
    pub method: *const c_char,
    /// Path and query.
    pub path: *const c_char,
    /// Null for `GET`.
    pub body: *const u8,
    /// Length of the body.
    pub body_bytes: usize,
    /// Room for the body of the response.
    pub answer: *mut c_char,
    /// Length of that room.
    pub answer_room: usize,
    /// Used bytes of that room.
    pub answer_bytes: usize,
    /// Room for the value of the header Date.
    pub date: *mut c_char,
}

/// Link to a gateway. Each function receives `context` unchanged.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct WeftLink {
    /// Any pointer, or null.
    pub context: *mut c_void,
    /// Makes a request, and returns the status of its response, or 0 or less.
    pub request:
        Option<unsafe extern "C" fn(context: *mut c_void, request: *mut WeftLinkRequest) -> c_int>,
    /// Reads the counter. Null for a device with a clock.
    pub counter_ms: Option<unsafe extern "C" fn(context: *mut c_void) -> u64>,
    /// Name of the device at the gateway.
    pub device: *const c_char,
    /// Longest wait of the gateway for a final receipt.
    pub wait_seconds: u32,
}

/// Takes one step of the delivery.
///
/// # Safety
///
/// `journal` was opened, `link` is as the header says, `buffer` is writable for `room` bytes, and
/// none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_sync(
    journal: *mut WeftJournal,
    link: *const WeftLink,
    buffer: *mut u8,
    room: usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, sender: Some(sender) }), Some(&link), Some(buffer)) =
        (unsafe { (journal.as_mut(), link.as_ref(), slice_mut(buffer, room)) })
    else {
        return WEFT_NULL;
    };
    if link.request.is_none() || link.device.is_null() {
        return WEFT_NULL;
    }
    // SAFETY: the caller promises a string, and the search ends at its terminator.
    let length = (0..DEVICE_BYTES_MAX + 1).find(|index| unsafe { *link.device.add(*index) } == 0);
    let Some(length) = length else { return WEFT_JOURNAL_LINK };
    // SAFETY: the search has read these bytes.
    let device = unsafe { core::slice::from_raw_parts(link.device.cast(), length) };
    match journal.sync(sender, &mut CheckedLink { link, device }, buffer) {
        Ok(SyncStep::Delivered) => WEFT_OK,
        Ok(SyncStep::Again) => WEFT_AGAIN,
        Ok(SyncStep::Pending) => WEFT_JOURNAL_PENDING,
        Err(error) => of_sync(&error),
    }
}

struct CheckedLink<'a> {
    link: WeftLink,
    device: &'a [u8],
}

impl GatewayLink for CheckedLink<'_> {
    fn device(&self) -> &[u8] {
        self.device
    }

    fn wait_seconds(&self) -> u32 {
        self.link.wait_seconds
    }

    fn counter(&mut self) -> Option<Span> {
        let read = self.link.counter_ms?;
        // SAFETY: the header requires a function with this argument.
        Some(Span::from_millis(unsafe { read(self.link.context) }))
    }

    fn request(
        &mut self,
        path: &CStr,
        body: Option<&[u8]>,
        response: &mut Response,
    ) -> Option<u16> {
        let method = if body.is_some() { c"POST" } else { c"GET" };
        let mut request = WeftLinkRequest {
            method: method.as_ptr(),
            path: path.as_ptr(),
            body: body.map_or(ptr::null(), <[u8]>::as_ptr),
            body_bytes: body.map_or(0, <[u8]>::len),
            answer: response.answer.as_mut_ptr().cast(),
            answer_room: ANSWER_BYTES,
            answer_bytes: 0,
            date: response.date.as_mut_ptr().cast(),
        };
        let send = self.link.request?;
        // SAFETY: the header requires a function with these arguments.
        let status = unsafe { send(self.link.context, &raw mut request) };
        response.answer_bytes = request.answer_bytes;
        u16::try_from(status).ok().filter(|status| *status > 0)
    }
}
