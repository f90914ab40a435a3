//! Device functions of the C interface. The device lives in memory of the caller.

use core::ffi::{c_char, c_int, c_void};

use weft_client::tiny::{Device, Report, SealError, Sealed};
use weft_core::{
    address::Address,
    digest::{BodyId, KeyId},
    tx::{ContentType, NetworkId, Reading},
    units::Sequence,
};

use crate::{
    error::{WEFT_MEMORY, WEFT_NULL, WEFT_OK, WEFT_READING, of_flash, of_key, of_seal},
    platform::WeftPlatform,
    signer::{Key, WeftSigner},
};

/// A device, in `weft_device_size()` bytes of the caller's memory.
pub struct WeftDevice(Device<Key, WeftPlatform, WeftPlatform>);

/// Description of a sealed body.
#[repr(C)]
pub struct WeftSealed {
    /// Length of the sealed body.
    pub bytes: usize,
    /// Length of the reading with its stream name. The work depends on it.
    pub content_bytes: usize,
    /// Sequence of the body; 0 registers the device.
    pub sequence: u64,
    /// Body id, which receipts contain.
    pub body: [u8; 32],
}

impl WeftSealed {
    pub(crate) fn of(sealed: &Sealed) -> Self {
        Self {
            bytes: sealed.bytes,
            content_bytes: sealed.content_bytes,
            sequence: sealed.sequence.0,
            body: *sealed.body.as_bytes(),
        }
    }

    pub(crate) fn sealed(&self) -> Sealed {
        Sealed {
            bytes: self.bytes,
            content_bytes: self.content_bytes,
            sequence: Sequence(self.sequence),
            body: BodyId(self.body),
        }
    }
}

/// Returns the size of the memory for a device.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub extern "C" fn weft_device_size() -> usize {
    size_of::<WeftDevice>()
}

/// Starts a device. `network`: the first 4 bytes of the genesis id. All arguments are copied, but
/// the contexts of signer and platform must outlive the device.
///
/// # Safety
///
/// `device` is writable for `size` bytes, `network` readable for 4; `signer` and `platform` are as
/// the header says. Any of them may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_device_init(
    device: *mut WeftDevice,
    size: usize,
    network: *const [u8; 4],
    signer: *const WeftSigner,
    platform: *const WeftPlatform,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(network), Some(signer), Some(platform)) =
        (unsafe { (network.as_ref(), signer.as_ref(), platform.as_ref()) })
    else {
        return WEFT_NULL;
    };
    if device.is_null() {
        return WEFT_NULL;
    }
    if size < weft_device_size() || !device.is_aligned() {
        return WEFT_MEMORY;
    }
    let key = match Key::new(*signer) {
        Ok(key) => key,
        Err(error) => return of_key(&error),
    };
    match Device::open(NetworkId(*network), key, *platform, *platform) {
        Ok(made) => {
            // SAFETY: large enough, aligned, and the caller promises that it is writable.
            unsafe { device.write(WeftDevice(made)) };
            WEFT_OK
        }
        Err(error) => of_flash(error),
    }
}

/// After `weft_device_init`: signs for an existing account whose key was replaced by that of the
/// signer, as after a sale. Such a device does not register, and each sealed reading is 32 bytes
/// longer. `next`: above all sequences that the account has used, or 0 if the flash has kept them.
///
/// # Safety
///
/// `device` was started up, `address` is readable for 32 bytes. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_device_sign_for(
    device: *mut WeftDevice,
    address: *const [u8; 32],
    next: u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(device), Some(address)) = (unsafe { (device.as_mut(), address.as_ref()) }) else {
        return WEFT_NULL;
    };
    device.0.sign_for(Address::of(KeyId(*address)), Sequence(next));
    WEFT_OK
}

/// Writes the address of the device, which is the id of its first key.
///
/// # Safety
///
/// `device` was started up, `address` is writable for 32 bytes. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_device_address(
    device: *const WeftDevice,
    address: *mut [u8; 32],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(device), Some(address)) = (unsafe { device.as_ref() }, unsafe { address.as_mut() })
    else {
        return WEFT_NULL;
    };
    *address = *device.0.address().first_key().as_bytes();
    WEFT_OK
}

/// Writes the registration, with the same bytes each time. Send it until it is final.
///
/// # Safety
///
/// `device` was started up, `out` is writable for `room` bytes, `sealed` for its type. Any may be
/// null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_device_register(
    device: *const WeftDevice,
    out: *mut u8,
    room: usize,
    sealed: *mut WeftSealed,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(device), Some(out), Some(sealed)) =
        (unsafe { (device.as_ref(), slice_mut(out, room), sealed.as_mut()) })
    else {
        return WEFT_NULL;
    };
    status(device.0.register(out), sealed)
}

/// Seals a reading. Keep the bytes until they are delivered: they cannot be produced again.
///
/// # Safety
///
/// `device` was started up, `stream` is readable for `stream_bytes`, `reading` for `reading_bytes`,
/// `out` is writable for `room`, `sealed` for its type, and none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_device_seal(
    device: *mut WeftDevice,
    stream: *const c_char,
    stream_bytes: usize,
    content_type: u16,
    reading: *const c_void,
    reading_bytes: usize,
    out: *mut u8,
    room: usize,
    sealed: *mut WeftSealed,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(device), Some(stream), Some(bytes), Some(out), Some(sealed)) = (unsafe {
        (
            device.as_mut(),
            slice(stream.cast(), stream_bytes),
            slice(reading.cast(), reading_bytes),
            slice_mut(out, room),
            sealed.as_mut(),
        )
    }) else {
        return WEFT_NULL;
    };
    let Ok(stream) = core::str::from_utf8(stream) else {
        return WEFT_READING;
    };
    let reading = Reading { stream, content_type: ContentType(content_type), bytes };
    status(device.0.seal(&reading, out), sealed)
}

/// As `weft_device_seal`, for a reading that is also an event of the agreement with this id. The
/// body is `WEFT_REPORT_BYTES` longer. `fuel`: at most 1,000,000, or 0 for the estimate of a
/// gateway.
///
/// # Safety
///
/// As `weft_device_seal`; `agreement` is readable for 32 bytes, or null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_device_report(
    device: *mut WeftDevice,
    agreement: *const [u8; 32],
    fuel: u32,
    stream: *const c_char,
    stream_bytes: usize,
    content_type: u16,
    reading: *const c_void,
    reading_bytes: usize,
    out: *mut u8,
    room: usize,
    sealed: *mut WeftSealed,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(agreement) = (unsafe { agreement.as_ref() }) else { return WEFT_NULL };
    // SAFETY: null, or the caller promises.
    let (Some(device), Some(stream), Some(bytes), Some(out), Some(sealed)) = (unsafe {
        (
            device.as_mut(),
            slice(stream.cast(), stream_bytes),
            slice(reading.cast(), reading_bytes),
            slice_mut(out, room),
            sealed.as_mut(),
        )
    }) else {
        return WEFT_NULL;
    };
    let Ok(stream) = core::str::from_utf8(stream) else {
        return WEFT_READING;
    };
    let reading = Reading { stream, content_type: ContentType(content_type), bytes };
    let mut report = Report::new(BodyId(*agreement), reading);
    report.fuel = if fuel == 0 { report.fuel } else { fuel };
    status(device.0.report(&report, out), sealed)
}

fn status(result: Result<Sealed, SealError>, out: &mut WeftSealed) -> c_int {
    match result {
        Ok(sealed) => {
            *out = WeftSealed::of(&sealed);
            WEFT_OK
        }
        Err(error) => of_seal(&error),
    }
}

/// # Safety
///
/// `data` is null, or readable for `length` bytes as long as the result lives.
pub(crate) unsafe fn slice<'a>(data: *const u8, length: usize) -> Option<&'a [u8]> {
    let whole = !data.is_null() && isize::try_from(length).is_ok();
    // SAFETY: the caller promises.
    whole.then(|| unsafe { core::slice::from_raw_parts(data, length) })
}

/// # Safety
///
/// `data` is null, or writable for `length` bytes and nobody else's as long as the result lives.
pub(crate) unsafe fn slice_mut<'a>(data: *mut u8, length: usize) -> Option<&'a mut [u8]> {
    let whole = !data.is_null() && isize::try_from(length).is_ok();
    // SAFETY: the caller promises.
    whole.then(|| unsafe { core::slice::from_raw_parts_mut(data, length) })
}
