//! Key functions of the C interface. The key is derived once, and lives in memory of the caller.

use core::ffi::{c_int, c_void};

use weft_signer::SigningKey;

use crate::{
    error::{WEFT_MEMORY, WEFT_NULL, WEFT_OK},
    signer::status,
    sizes::{WEFT_KEY_BYTES, WEFT_PUBLIC_KEY_BYTES, WEFT_SEED_BYTES, WEFT_SIGNATURE_BYTES},
};

/// A derived key, in `WEFT_KEY_BYTES` of the caller's memory.
pub struct WeftKey(SigningKey);

/// Derives the key of the seed into `WEFT_KEY_BYTES` of memory. The key is as secret as the seed.
///
/// # Safety
///
/// `key` is writable for `size` bytes, `seed` is readable for 32, and they do not overlap. Either
/// may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_key_init(
    key: *mut WeftKey,
    size: usize,
    seed: *const [u8; WEFT_SEED_BYTES],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (false, Some(seed)) = (key.is_null(), unsafe { seed.as_ref() }) else {
        return WEFT_NULL;
    };
    if size < WEFT_KEY_BYTES || !key.is_aligned() {
        return WEFT_MEMORY;
    }
    // SAFETY: large enough, aligned, and the caller promises that it is writable.
    unsafe {
        key.write(const { WeftKey(SigningKey::empty()) });
        (*key).0.derive(seed);
    }
    WEFT_OK
}

/// Writes the public key. Use as `public_key` of a `weft_signer`.
///
/// # Safety
///
/// `key` was derived, `public_key` is writable for its length. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_key_public_key(
    key: *mut c_void,
    public_key: *mut [u8; WEFT_PUBLIC_KEY_BYTES],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(key), Some(out)) = (unsafe { (key.cast::<WeftKey>().as_ref(), public_key.as_mut()) })
    else {
        return WEFT_NULL;
    };
    status(key.0.public_key().map(|public_key| *out = *public_key))
}

/// Signs with the key. Use as `sign` of a `weft_signer`. `signature` holds secrets during the call.
///
/// # Safety
///
/// `key` was derived, `message` is readable for 32 bytes, `signature` is writable for its length,
/// and none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_key_sign(
    key: *mut c_void,
    message: *const [u8; 32],
    signature: *mut [u8; WEFT_SIGNATURE_BYTES],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(key), Some(message), Some(out)) =
        (unsafe { (key.cast::<WeftKey>().as_ref(), message.as_ref(), signature.as_mut()) })
    else {
        return WEFT_NULL;
    };
    status(key.0.sign(message, out))
}

/// Overwrites the key with zeros. Signing then fails with `WEFT_KEY`.
///
/// # Safety
///
/// `key` was derived, or is null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_key_wipe(key: *mut WeftKey) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(key) = (unsafe { key.as_mut() }) else {
        return WEFT_NULL;
    };
    key.0.wipe();
    WEFT_OK
}

const _: () = assert!(size_of::<WeftKey>() <= WEFT_KEY_BYTES && align_of::<WeftKey>() <= 8);
