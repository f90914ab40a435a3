//! Result codes of the journal. Invariant: a code never changes its meaning.

use core::ffi::{CStr, c_int};

use weft_client::tiny::journal::{JournalError, Refusal, SyncError};

use crate::error::{WEFT_FLASH, of_seal};

/// No error: all readings are delivered.
pub const WEFT_JOURNAL_EMPTY: c_int = 60;
/// No error: the gateway has the message, and no outcome yet.
pub const WEFT_JOURNAL_PENDING: c_int = 61;
/// No error: the receipt belongs to another message.
pub const WEFT_JOURNAL_UNRELATED: c_int = 62;
/// The journal has no room until messages are delivered.
pub const WEFT_JOURNAL_FULL: c_int = -60;
/// The sizes of the flash are not supported.
pub const WEFT_JOURNAL_GEOMETRY: c_int = -61;
/// The flash contains a journal with other sizes, or of a later version.
pub const WEFT_JOURNAL_FORMAT: c_int = -62;
/// The reading is too long, or its content type is 65000 or above.
pub const WEFT_JOURNAL_READING: c_int = -63;
/// A time is outside of its range.
pub const WEFT_JOURNAL_TIME: c_int = -64;
/// The answer is no delivery receipt.
pub const WEFT_JOURNAL_ANSWER: c_int = -65;
/// Refusal: another body has used the sequence.
pub const WEFT_JOURNAL_SEQUENCE_USED: c_int = -66;
/// Refusal: the device is disabled, or has another key.
pub const WEFT_JOURNAL_BAD_KEY: c_int = -67;
/// Refusal: the account is no member of the network.
pub const WEFT_JOURNAL_NOT_MEMBER: c_int = -68;
/// Refusal: the node lacked account or key, or got damaged bytes.
pub const WEFT_JOURNAL_REJECTED: c_int = -69;
/// Refusal: the module of an agreement needs more fuel.
pub const WEFT_JOURNAL_FUEL: c_int = -70;
/// From `weft_journal_sync`: the link has returned no response.
pub const WEFT_JOURNAL_NO_RESPONSE: c_int = -71;
/// From `weft_journal_sync`: wrong name or token, or the device is disabled.
pub const WEFT_JOURNAL_LOGIN: c_int = -72;
/// From `weft_journal_sync`: wrong network.
pub const WEFT_JOURNAL_DENIED: c_int = -73;
/// From `weft_journal_sync`: the gateway is unavailable, or the quota is used.
pub const WEFT_JOURNAL_BUSY: c_int = -74;
/// From `weft_journal_sync`: the message is still pending after 20 answers.
pub const WEFT_JOURNAL_TIMEOUT: c_int = -75;
/// From `weft_journal_sync`: the response to the request for the time has none.
pub const WEFT_JOURNAL_NO_TIME: c_int = -76;
/// From `weft_journal_sync`: the device name or the wait of the link is invalid.
pub const WEFT_JOURNAL_LINK: c_int = -77;

pub(super) fn of_sync(error: &SyncError) -> c_int {
    match error {
        SyncError::NoResponse => WEFT_JOURNAL_NO_RESPONSE,
        SyncError::Login => WEFT_JOURNAL_LOGIN,
        SyncError::Denied => WEFT_JOURNAL_DENIED,
        SyncError::Busy => WEFT_JOURNAL_BUSY,
        SyncError::Timeout => WEFT_JOURNAL_TIMEOUT,
        SyncError::NoTime => WEFT_JOURNAL_NO_TIME,
        SyncError::Link => WEFT_JOURNAL_LINK,
        SyncError::Refused(refusal) => of_refusal(*refusal),
        SyncError::Journal(error) => of_journal(error),
        _ => WEFT_JOURNAL_ANSWER,
    }
}

pub(crate) fn of_journal(error: &JournalError) -> c_int {
    match error {
        JournalError::Full => WEFT_JOURNAL_FULL,
        JournalError::Geometry(_) => WEFT_JOURNAL_GEOMETRY,
        JournalError::Format => WEFT_JOURNAL_FORMAT,
        JournalError::TooLong { .. } | JournalError::ContentType(_) => WEFT_JOURNAL_READING,
        JournalError::Time(_) => WEFT_JOURNAL_TIME,
        JournalError::Answer => WEFT_JOURNAL_ANSWER,
        JournalError::Seal(error) => of_seal(error),
        _ => WEFT_FLASH,
    }
}

pub(crate) const fn of_refusal(refusal: Refusal) -> c_int {
    match refusal {
        Refusal::SequenceUsed => WEFT_JOURNAL_SEQUENCE_USED,
        Refusal::BadKey => WEFT_JOURNAL_BAD_KEY,
        Refusal::NotMember => WEFT_JOURNAL_NOT_MEMBER,
        Refusal::Fuel => WEFT_JOURNAL_FUEL,
        _ => WEFT_JOURNAL_REJECTED,
    }
}

/// Meaning and next step of the codes of this module.
pub(crate) const fn error_text(error: c_int) -> Option<&'static CStr> {
    Some(match error {
        WEFT_JOURNAL_EMPTY => c"all readings are delivered",
        WEFT_JOURNAL_PENDING => c"the message has no outcome yet: fetch its receipt later",
        WEFT_JOURNAL_UNRELATED => c"the receipt belongs to another message: send the next one",
        WEFT_JOURNAL_FULL => c"the journal is full: deliver its messages, then repeat the call",
        WEFT_JOURNAL_GEOMETRY => c"unsupported sizes of the flash: see weft_journal_flash",
        WEFT_JOURNAL_FORMAT => c"the flash has another journal: use its firmware, or erase it",
        WEFT_JOURNAL_READING => c"reading: at most 1 KiB and one page; content type: below 65000",
        WEFT_JOURNAL_TIME => c"invalid time: pass ms since 1970, or since the start of a counter",
        WEFT_JOURNAL_ANSWER => c"the answer is no delivery receipt: send the message again later",
        WEFT_JOURNAL_SEQUENCE_USED => c"the sequence was used: send the next message",
        WEFT_JOURNAL_BAD_KEY => c"the key is not in force: enable the device, or use its new key",
        WEFT_JOURNAL_NOT_MEMBER => c"the account is no member of the network: ask the operator",
        WEFT_JOURNAL_REJECTED => c"the node rejected the message: send the next message later",
        WEFT_JOURNAL_FUEL => c"the report has had too little fuel: send the next message",
        WEFT_JOURNAL_NO_RESPONSE => c"no response from the gateway: check the link, host and port",
        WEFT_JOURNAL_LOGIN => c"login refused: check name and token, and enable the device",
        WEFT_JOURNAL_DENIED => c"message refused: check the network",
        WEFT_JOURNAL_BUSY => c"the gateway is unavailable, or the quota is used: sync later",
        WEFT_JOURNAL_TIMEOUT => c"the gateway has the message, but no outcome yet: sync later",
        WEFT_JOURNAL_NO_TIME => c"no time in the response: pass the header Date of the gateway",
        WEFT_JOURNAL_LINK => c"invalid link: pass the device's name, and wait at most 60 s",
        _ => return None,
    })
}
