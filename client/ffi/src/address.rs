//! Text form of an address, decoded without an allocator.

use core::ffi::{c_char, c_int};

use weft_core::address::{Address, NetworkKind};

use crate::{
    device::slice,
    error::{WEFT_ADDRESS, WEFT_NULL, WEFT_OK},
};

/// Writes the 32 bytes of the address in `text`.
///
/// # Safety
///
/// `text` is readable for `text_bytes`, `address` is writable for 32 bytes. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_address_parse(
    text: *const c_char,
    text_bytes: usize,
    address: *mut [u8; 32],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(text), Some(address)) =
        (unsafe { (slice(text.cast(), text_bytes), address.as_mut()) })
    else {
        return WEFT_NULL;
    };
    let parse = |kind| Address::parse(core::str::from_utf8(text).ok()?, kind).ok();
    let Some(parsed) = [NetworkKind::Public, NetworkKind::Test].into_iter().find_map(parse) else {
        return WEFT_ADDRESS;
    };
    *address = parsed.first_key().0;
    WEFT_OK
}
