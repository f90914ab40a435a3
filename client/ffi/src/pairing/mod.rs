//! Pairing functions of the C interface. The pairing lives in memory of the caller.

use core::ffi::{CStr, c_int, c_void};

use weft_client::tiny::{
    SealError,
    pairing::{Pairing, PairingTopic, answer_bytes},
};
use weft_core::{address::Address, digest::KeyId, keys::Signer as _, time::Time};

use crate::{
    device::{slice, slice_mut},
    error::{WEFT_MEMORY, WEFT_NULL, WEFT_OK, of_key, of_seal},
    signer::{Key, SCHEME, WeftSigner},
};

/// The topic `claim`.
pub const WEFT_PAIRING_CLAIM: c_int = 0;
/// The topic `presence`.
pub const WEFT_PAIRING_PRESENCE: c_int = 1;
/// Error: the topic is unknown, or the request has another length than the topic needs.
pub const WEFT_PAIRING_REQUEST: c_int = -100;
/// Length of a buffer for each answer, to which the length of a batch proof is added.
pub const WEFT_PAIRING_ANSWER_BYTES: usize = 3767;

const _: () = assert!(WEFT_PAIRING_ANSWER_BYTES == answer_bytes(SCHEME));

/// A pairing, in `weft_pairing_size()` bytes of the caller's memory.
pub struct WeftPairing {
    pairing: Pairing<'static>,
    key: Key,
}

/// Meaning and next step of the code of this module.
pub(crate) fn error_text(error: c_int) -> Option<&'static CStr> {
    (error == WEFT_PAIRING_REQUEST).then_some(c"invalid pairing request: send no answer")
}

/// Returns the size of the memory for a pairing.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_pairing_size() -> usize {
    size_of::<WeftPairing>()
}

/// Creates a pairing that is not in pairing mode. `address`: NULL, or the account whose key was
/// replaced by that of the signer. `batch`: NULL, or the encoded batch proof of the manufacturer.
/// The batch proof and the context of the signer must outlive the pairing.
///
/// # Safety
///
/// `pairing` is writable for `size` bytes, `signer` is as the header says, `address` is readable
/// for 32 bytes and `batch` for `batch_bytes`. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_pairing_init(
    pairing: *mut WeftPairing,
    size: usize,
    signer: *const WeftSigner,
    address: *const [u8; 32],
    batch: *const u8,
    batch_bytes: usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (signer, address, batch) =
        unsafe { (signer.as_ref(), address.as_ref(), slice(batch, batch_bytes)) };
    let batch = batch.or((batch_bytes == 0).then_some(&[]));
    let (Some(signer), Some(batch), false) = (signer, batch, pairing.is_null()) else {
        return WEFT_NULL;
    };
    if size < weft_pairing_size() || !pairing.is_aligned() {
        return WEFT_MEMORY;
    }
    let key = match Key::new(*signer) {
        Ok(key) => key,
        Err(error) => return of_key(&error),
    };
    let device = Address::of(address.map_or(key.key_id(), |address| KeyId(*address)));
    // SAFETY: large enough, aligned, and the caller promises that it is writable.
    unsafe { pairing.write(WeftPairing { pairing: Pairing::new(device, batch), key }) };
    WEFT_OK
}

/// Starts the pairing mode, which lasts 2 minutes and signs one request. Only an action of a person
/// at the device, such as the press of a button, may call this function. `now_ms` may count from
/// the start of the device, but must not wrap: extend a counter of 32 bits.
///
/// # Safety
///
/// `pairing` was created, or is null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_pairing_start(pairing: *mut WeftPairing, now_ms: u64) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(WeftPairing { pairing, .. }) = (unsafe { pairing.as_mut() }) else { return WEFT_NULL };
    pairing.start(Time::from_millis(now_ms));
    WEFT_OK
}

/// Writes the answer to a request. An answer of one byte means "not in pairing mode".
///
/// # Safety
///
/// `pairing` was created, `request` is readable for `request_bytes`, `out` is writable for `room`,
/// `written` for its type, and none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_pairing_handle_request(
    pairing: *mut WeftPairing,
    topic: c_int,
    request: *const c_void,
    request_bytes: usize,
    now_ms: u64,
    out: *mut u8,
    room: usize,
    written: *mut usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftPairing { pairing, key }), Some(request), Some(out), Some(written)) = (unsafe {
        (
            pairing.as_mut(),
            slice(request.cast(), request_bytes),
            slice_mut(out, room),
            written.as_mut(),
        )
    }) else {
        return WEFT_NULL;
    };
    let topic = match topic {
        WEFT_PAIRING_CLAIM => PairingTopic::Claim,
        WEFT_PAIRING_PRESENCE => PairingTopic::Presence,
        _ => return WEFT_PAIRING_REQUEST,
    };
    match pairing.handle_request(topic, request, key, Time::from_millis(now_ms), out) {
        Ok(bytes) => {
            *written = bytes;
            WEFT_OK
        }
        Err(SealError::Shape(_)) => WEFT_PAIRING_REQUEST,
        Err(error) => of_seal(&error),
    }
}
