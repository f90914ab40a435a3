//! The library that the Python package loads with `ctypes`: the functions of `weft-ffi` for
//! `Device`, and one entry point for `Client`, whose calls are in `calls`.

/// cbindgen:ignore
#[cfg(all(unix, feature = "client"))]
mod calls;

// Links the functions.
use weft_ffi as _;

/// Takes over one end of a socket pair, and serves a call on it. Returns false if the system
/// refuses a thread or a descriptor.
///
/// The next line hides the function from the C header of maturin, which does not know its type.
///
/// cbindgen:ignore
#[cfg(all(unix, feature = "client"))]
#[expect(unsafe_code, reason = "Python finds the function by its name")]
#[unsafe(no_mangle)]
pub extern "C" fn weft_serve(socket: std::os::fd::OwnedFd) -> bool {
    calls::serve(socket.into()).is_ok()
}
