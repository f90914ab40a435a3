//! Text form of an address, encoded and decoded without an allocator.

use core::ffi::{c_char, c_int};

use bech32::{Bech32m, ByteIterExt as _, Fe32IterExt as _, Hrp};
use weft_core::address::{Address, NetworkKind};

use crate::{
    device::slice,
    error::{WEFT_ADDRESS, WEFT_NULL, WEFT_OK, WEFT_ROOM},
    sizes::WEFT_ADDRESS_TEXT_BYTES,
};

/// Writes the bytes of an address such as `weft1...` or `tweft1...`.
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

/// Writes an address as `weft1...`, or for a test network such as that of `weft dev` as
/// `tweft1...`.
///
/// # Safety
///
/// `address` is readable for 32 bytes, `text` is writable for `room`. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_address_format(
    address: *const [u8; 32],
    is_test_network: c_int,
    text: *mut c_char,
    room: usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(&address), false) = (unsafe { address.as_ref() }, text.is_null()) else {
        return WEFT_NULL;
    };
    if room < WEFT_ADDRESS_TEXT_BYTES {
        return WEFT_ROOM;
    }
    let kind = if is_test_network == 0 { NetworkKind::Public } else { NetworkKind::Test };
    let prefix = Hrp::parse_unchecked(kind.prefix());
    let letters = address.iter().copied().bytes_to_fes().with_checksum::<Bech32m>(&prefix).bytes();
    let mut whole = [0; WEFT_ADDRESS_TEXT_BYTES];
    whole.iter_mut().zip(letters).for_each(|(to, letter)| *to = letter);
    // SAFETY: large enough, and the caller promises that it is writable.
    unsafe { text.cast::<[u8; WEFT_ADDRESS_TEXT_BYTES]>().write(whole) };
    WEFT_OK
}
