//! Firmware check of the C interface: the release, then each part of the image.

use core::ffi::{c_char, c_int};

use weft_client::offline::{FirmwarePolicy, ImageCheck, Manifest, PART_BYTES};
use weft_core::{address::Address, epoch::Trust};

use super::{
    WeftVerifier,
    error::{WEFT_ARGUMENT, of_offline},
    read_text,
};
use crate::{
    device::slice,
    error::{WEFT_AGAIN, WEFT_MEMORY, WEFT_NULL, WEFT_OK},
};

/// Length of each part of a firmware image but the last.
pub const WEFT_PART_BYTES: usize = 65536;

const _: () = assert!(WEFT_PART_BYTES == PART_BYTES);
// An update outlives the memory of its check, so it must own no allocation.
const _: () = assert!(!core::mem::needs_drop::<WeftUpdate>());

/// The check of a firmware image, in `weft_update_size()` bytes of the caller's memory.
// Borrows the manifest of the caller. `None` after a failed start.
pub struct WeftUpdate(Option<ImageCheck<'static>>);

/// A release that the device may install if each part matches.
#[repr(C)]
pub struct WeftRelease {
    /// Ledger time of the proven state, in ms since 1970.
    pub time_ms: u64,
    /// Major, minor and patch number.
    pub version: [u32; 3],
    /// Number of parts of the image.
    pub parts: usize,
}

/// Returns the size of the memory for an update.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_update_size() -> usize {
    size_of::<WeftUpdate>()
}

/// Checks the release in a file of `weft firmware manifest`. `manufacturer` is an address as text,
/// and `installed` is `MODEL/MAJOR.MINOR.PATCH`. The manifest must stay unchanged until the update
/// ends.
///
/// # Safety
///
/// `update` is writable for `size` bytes, `release` for its type. `verifier` and the texts are as
/// the header says. `manifest` is readable for `manifest_bytes` and unchanged while `update` is
/// used. None overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_update_init(
    update: *mut WeftUpdate,
    size: usize,
    verifier: *const WeftVerifier,
    manifest: *const u8,
    manifest_bytes: usize,
    manufacturer: *const c_char,
    installed: *const c_char,
    release: *mut WeftRelease,
) -> c_int {
    if update.is_null() || size < weft_update_size() || !update.is_aligned() {
        return if update.is_null() { WEFT_NULL } else { WEFT_MEMORY };
    }
    // SAFETY: large enough, aligned, and the caller promises that it is writable.
    let update = unsafe {
        update.write(WeftUpdate(None));
        &mut *update
    };
    // SAFETY: null, or the caller promises.
    let (Some(verifier), Some(input), Some(release)) =
        (unsafe { (verifier.as_ref(), slice(manifest, manifest_bytes), release.as_mut()) })
    else {
        return WEFT_NULL;
    };
    // SAFETY: null, or the caller promises.
    let (manufacturer, installed) = unsafe { (read_text(manufacturer), read_text(installed)) };
    let check = |mut trust: Trust, freshness| {
        let policy = FirmwarePolicy {
            manufacturer: Address::parse(manufacturer?, trust.kind).map_err(|_| WEFT_ARGUMENT)?,
            installed: installed?.parse().map_err(|_| WEFT_ARGUMENT)?,
        };
        let manifest = Manifest::from_bytes(input).map_err(of_offline)?;
        let found = policy.check(&manifest, &mut trust, freshness).map_err(of_offline)?;
        let time_ms = found.time.as_millis();
        let parts = found.image.remaining();
        *release = WeftRelease { time_ms, version: found.version.0, parts };
        update.0 = Some(found.image);
        Ok(())
    };
    // SAFETY: the caller promises, and `check` stores only numbers and a reference to the manifest.
    unsafe { verifier.run(input, check) }
}

/// Checks the next part of the image. Returns `WEFT_AGAIN` while parts remain, and `WEFT_OK` after
/// the last one: only then activate the image. After `WEFT_PART`, fetch the same part again.
///
/// # Safety
///
/// `update` was passed to `weft_update_init`, `part` is readable for `part_bytes`. Either may be
/// null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_update_part(
    update: *mut WeftUpdate,
    part: *const u8,
    part_bytes: usize,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(update), Some(part)) = (unsafe { (update.as_mut(), slice(part, part_bytes)) }) else {
        return WEFT_NULL;
    };
    let Some(image) = &mut update.0 else { return WEFT_ARGUMENT };
    match image.check_part(part) {
        Ok(()) if image.remaining() == 0 => WEFT_OK,
        Ok(()) => WEFT_AGAIN,
        Err(error) => of_offline(error),
    }
}
