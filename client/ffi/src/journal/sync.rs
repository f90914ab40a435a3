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

/// A request to the gateway, over HTTP or CoAP. Its pointers are valid during the callback.
#[repr(C)]
pub struct WeftLinkRequest {
    /// `GET` or `POST`.
    pub method: *const c_char,
    /// The path with its query, as in `/up/attic/sealed?wait_final=3`.
    pub path: *const c_char,
    /// The body, of the type `application/vnd.weft.body`. NULL for `GET`.
    pub body: *const u8,
    /// Length of the body.
    pub body_bytes: usize,
    /// Room for the body of the response; cut a longer one.
    pub answer: *mut c_char,
    /// Length of that room.
    pub answer_room: usize,
    /// Used bytes of that room, set by the callback.
    pub answer_bytes: usize,
    /// `WEFT_DATE_BYTES` of room for the value of the header Date, if any.
    pub date: *mut c_char,
}

/// Link to a gateway.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct WeftLink {
    /// Passed to each function unchanged.
    pub context: *mut c_void,
    /// Sends the request with the device token, and stores the response, whatever its status.
    /// Returns that status, such as 201, or 401 for 4.01 of CoAP. Returns 0 or less without a
    /// response. Must not call a function of this journal.
    pub request:
        Option<unsafe extern "C" fn(context: *mut c_void, request: *mut WeftLinkRequest) -> c_int>,
    /// The counter whose values the firmware records. NULL if the firmware records real times.
    pub counter_ms: Option<unsafe extern "C" fn(context: *mut c_void) -> u64>,
    /// Name of the device at the gateway.
    pub device: *const c_char,
    /// Longest wait of the gateway for a final receipt: 0 to 60.
    pub wait_seconds: u32,
}

/// Takes one step of the delivery, with at most one signature and one request: learns the time,
/// registers the device, posts a batch or fetches a receipt. Call it until the result is not
/// positive, which takes a bounded number of steps per message. The firmware may record, sleep or
/// restart between two steps.
///
/// - `WEFT_OK`: all readings are delivered.
/// - `WEFT_AGAIN`: call again.
/// - `WEFT_JOURNAL_PENDING`: call again after about 200 ms.
/// - An error: the readings stay in flash; call again in the next period.
///
/// `buffer`: `WEFT_JOURNAL_BUFFER_BYTES`, as for `weft_journal_next_message`. It is free between
/// calls.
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
