//! Journal functions of the C interface. The journal lives in memory of the caller.

pub(crate) mod error;
mod flash;
mod sync;

use core::ffi::{c_char, c_int, c_void};

use weft_client::tiny::journal::{self, Journal, JournalError, Progress, Sender};
use weft_core::{
    address::Address,
    digest::{BodyId, KeyId},
    time::{Span, Time},
    tx::{ContentType, NetworkId, Reading},
};

pub(crate) use self::error::error_text;
use self::{
    error::{
        WEFT_JOURNAL_EMPTY, WEFT_JOURNAL_PENDING, WEFT_JOURNAL_UNRELATED, of_journal, of_refusal,
    },
    flash::WeftJournalFlash,
};
use crate::{
    device::{WeftSealed, slice, slice_mut},
    error::{WEFT_MEMORY, WEFT_NULL, WEFT_OK, WEFT_READING, of_key},
    signer::{Key, SCHEME, WeftSigner},
    sizes::WEFT_REGISTRATION_BYTES,
};

/// Memory that suffices for a journal on each processor, in bytes.
pub const WEFT_JOURNAL_BYTES: usize = 512;
/// Longest content of a reading. Pages below 2 KiB allow less.
pub const WEFT_JOURNAL_READING_BYTES_MAX: usize = 1024;
/// Length of a message without its readings, with the longest stream name and a replaced key.
pub const WEFT_JOURNAL_BASE_BYTES: usize = 2621;
/// Bytes of a message per reading, in addition to its content.
pub const WEFT_JOURNAL_MEMBER_BYTES: usize = 14;

const _: () = assert!(
    WEFT_JOURNAL_READING_BYTES_MAX == journal::READING_BYTES_MAX
        && WEFT_REGISTRATION_BYTES == journal::buffer_bytes(SCHEME, 0, 0)
        && WEFT_JOURNAL_BASE_BYTES + 96 * (WEFT_JOURNAL_MEMBER_BYTES + 4)
            == journal::buffer_bytes(SCHEME, 96, 4)
);

// Firmware that follows the first example sensor reserves 320 bytes on a 32-bit processor.
const _: () =
    assert!(size_of::<WeftJournal>() <= if usize::BITS == 32 { 320 } else { WEFT_JOURNAL_BYTES });

/// A journal, in `weft_journal_size()` bytes of the caller's memory.
pub struct WeftJournal {
    pub(crate) journal: Journal<WeftJournalFlash>,
    pub(crate) sender: Option<Sender<Key>>,
}

/// Fill level of a journal.
#[repr(C)]
pub struct WeftJournalUsage {
    /// Readings that are not delivered.
    pub readings: usize,
    /// Flash for further readings; one of up to 4 bytes takes 16.
    pub free_bytes: usize,
    /// Unreadable flash among the readings, after a power cut or damage.
    pub damaged_bytes: usize,
}

/// Returns the size of the memory for a journal.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_journal_size() -> usize {
    size_of::<WeftJournal>()
}

/// Opens the journal, and writes nothing. A flash without a journal counts as empty, and its
/// content is erased page by page. The structure is copied, but its context must outlive the
/// journal.
///
/// # Safety
///
/// `journal` is writable for `size` bytes, and `flash` is as the header says. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_init(
    journal: *mut WeftJournal,
    size: usize,
    flash: *const WeftJournalFlash,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let flash = unsafe { flash.as_ref() }.filter(|flash| flash.has_functions());
    let (Some(flash), false) = (flash, journal.is_null()) else { return WEFT_NULL };
    if size < weft_journal_size() || !journal.is_aligned() {
        return WEFT_MEMORY;
    }
    code(Journal::open(*flash).map(|opened| {
        // SAFETY: large enough, aligned, and the caller promises that it is writable.
        unsafe { journal.write(WeftJournal { journal: opened, sender: None }) };
        WEFT_OK
    }))
}

/// Stores a reading, which survives a power cut once the call has returned. `time_ms`: ms since
/// 1970, or the ms of a counter that keeps running during sleep, or 0 for the time of the delivery.
///
/// # Safety
///
/// `journal` was opened, `stream` is readable for `stream_bytes`, and `reading` for
/// `reading_bytes`. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_record(
    journal: *mut WeftJournal,
    stream: *const c_char,
    stream_bytes: usize,
    content_type: u16,
    reading: *const c_void,
    reading_bytes: usize,
    time_ms: u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, .. }), Some(stream), Some(bytes)) = (unsafe {
        (journal.as_mut(), slice(stream.cast(), stream_bytes), slice(reading.cast(), reading_bytes))
    }) else {
        return WEFT_NULL;
    };
    let Ok(stream) = core::str::from_utf8(stream) else { return WEFT_READING };
    let reading = Reading { stream, content_type: ContentType(content_type), bytes };
    code(journal.record(&reading, Time::from_millis(time_ms)).map(|()| WEFT_OK))
}

/// As `weft_journal_record`, for a reading that is also an event of the agreement with this id. The
/// journal estimates the fuel. A report without a time has a message of its own.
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

/// Dates the readings of a counter, which shows `counter_ms` at the time `now_ms` and may wrap at
/// 32 bits. Times between two calls are interpolated, and a call also dates later readings until
/// the counter restarts. Call it before `weft_journal_next_message`, because a message never
/// changes. Returns `WEFT_JOURNAL_FULL` while the readings of three datings are undelivered; a call
/// makes one, and more after a restart or a wrap. `weft_journal_sync` makes this call by itself.
///
/// # Safety
///
/// `journal` was opened, or is null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_set_time(
    journal: *mut WeftJournal,
    counter_ms: u64,
    now_ms: u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(WeftJournal { journal, .. }) = (unsafe { journal.as_mut() }) else { return WEFT_NULL };
    let result = journal.set_time(Span::from_millis(counter_ms), Time::from_millis(now_ms));
    code(result.map(|()| WEFT_OK))
}

/// Writes the fill level. The call reads all undelivered readings.
///
/// # Safety
///
/// `journal` was opened, and `usage` is writable for its type. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_status(
    journal: *mut WeftJournal,
    usage: *mut WeftJournalUsage,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, .. }), Some(usage)) =
        (unsafe { (journal.as_mut(), usage.as_mut()) })
    else {
        return WEFT_NULL;
    };
    code(journal.status().map(|journal::Status { readings, free_bytes, damaged_bytes, .. }| {
        *usage = WeftJournalUsage { readings, free_bytes, damaged_bytes };
        WEFT_OK
    }))
}

/// Counts the pages that were skipped or have lost a header at their last use. A power cut can add
/// one until its page is used again; a count that stays shows wear.
///
/// # Safety
///
/// `journal` was opened, and `pages` is writable. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_worn_pages(
    journal: *mut WeftJournal,
    pages: *mut u32,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, .. }), Some(pages)) =
        (unsafe { (journal.as_mut(), pages.as_mut()) })
    else {
        return WEFT_NULL;
    };
    code(journal.worn_pages().map(|count| {
        *pages = count;
        WEFT_OK
    }))
}

/// Sets the identity that signs. Without one, the functions for the address, the sync, messages and
/// answers return `WEFT_NULL`. The context of the signer must outlive the journal. `address`: NULL,
/// or the account whose key was replaced by that of the signer.
///
/// # Safety
///
/// `journal` was opened, `network` is readable for 4 bytes and `address` for 32, and `signer` is as
/// the header says. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_set_sender(
    journal: *mut WeftJournal,
    network: *const [u8; 4],
    signer: *const WeftSigner,
    address: *const [u8; 32],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(journal), Some(network), Some(signer), address) =
        (unsafe { (journal.as_mut(), network.as_ref(), signer.as_ref(), address.as_ref()) })
    else {
        return WEFT_NULL;
    };
    let sender = match Key::new(*signer) {
        Ok(key) => Sender::new(NetworkId(*network), key),
        Err(error) => return of_key(&error),
    };
    let address = address.map_or(sender.address(), |address| Address::of(KeyId(*address)));
    journal.sender = Some(sender.for_account(address));
    WEFT_OK
}

/// Writes the address of the sender.
///
/// # Safety
///
/// `journal` was opened, and `address` is writable for 32 bytes. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_address(
    journal: *const WeftJournal,
    address: *mut [u8; 32],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { sender: Some(sender), .. }), Some(address)) =
        (unsafe { (journal.as_ref(), address.as_mut()) })
    else {
        return WEFT_NULL;
    };
    *address = sender.address().first_key().0;
    WEFT_OK
}

/// Writes the next message, or returns `WEFT_JOURNAL_EMPTY`. The first message registers the
/// device. Each other one has the oldest readings of one stream, as many as fit. The message stays
/// the same until its final receipt is handled, so later buffers must not be shorter.
///
/// This function and `weft_journal_handle_answer` replace `weft_journal_sync` on a link without
/// requests, such as MQTT.
///
/// # Safety
///
/// `journal` was opened, `out` is writable for `room` bytes, `sealed` for its type, and none
/// overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_next_message(
    journal: *mut WeftJournal,
    out: *mut u8,
    room: usize,
    sealed: *mut WeftSealed,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, sender: Some(sender) }), Some(out), Some(sealed)) =
        (unsafe { (journal.as_mut(), slice_mut(out, room), sealed.as_mut()) })
    else {
        return WEFT_NULL;
    };
    code(journal.next_message(sender, out).map(|message| {
        let Some(message) = message else { return WEFT_JOURNAL_EMPTY };
        *sealed = WeftSealed::of(&message);
        WEFT_OK
    }))
}

/// Takes the JSON of a delivery receipt, which the response with the HTTP status 409 is too.
/// `WEFT_OK`: the message is applied, and its readings are freed. `WEFT_JOURNAL_PENDING`: `number`,
/// unless it is NULL, names the receipt to fetch later, as 16 hexadecimal digits in
/// `GET /receipts/DEVICE/NUMBER`. Receipts are not signed, so the link must authenticate the
/// gateway.
///
/// # Safety
///
/// `journal` was opened, `answer` is readable for `answer_bytes`, and `number` is writable. Any may
/// be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_journal_handle_answer(
    journal: *mut WeftJournal,
    answer: *const c_void,
    answer_bytes: usize,
    number: *mut u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, sender: Some(sender) }), Some(answer), number) =
        (unsafe { (journal.as_mut(), slice(answer.cast(), answer_bytes), number.as_mut()) })
    else {
        return WEFT_NULL;
    };
    code(journal.handle_answer(sender, answer).map(|progress| match progress {
        Progress::Applied => WEFT_OK,
        Progress::Pending(pending) => {
            if let Some(number) = number {
                *number = pending;
            }
            WEFT_JOURNAL_PENDING
        }
        Progress::Refused(refusal) => of_refusal(refusal),
        _ => WEFT_JOURNAL_UNRELATED,
    }))
}

fn code(result: Result<c_int, JournalError>) -> c_int {
    result.unwrap_or_else(|error| of_journal(&error))
}
