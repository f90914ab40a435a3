//! The library that the Python package loads with `ctypes`: the functions of `weft-ffi` for
//! `Device`, and one entry point for `Client`, whose calls are in `weft-embed`.

// Links the functions.
use weft_ffi as _;

/// Takes over one end of a socket pair, and serves a call on it. Returns false if the system
/// refuses a thread or a descriptor.
///
/// # Safety
///
/// `socket` is an open descriptor, which the caller does not use again.
#[cfg(all(unix, feature = "client"))]
#[expect(unsafe_code, reason = "Python finds the function by its name, and passes a number")]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_serve(socket: std::ffi::c_int) -> bool {
    // SAFETY: the caller hands the descriptor over.
    weft_embed::serve(unsafe { std::os::fd::FromRawFd::from_raw_fd(socket) }).is_ok()
}
