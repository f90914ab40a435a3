//! Entry point that the Python package loads with `ctypes`. [`weft_cli::embed`] has the calls.

use std::os::fd::OwnedFd;

/// Takes over one end of a socket pair, and serves a call on it. Returns false if the system
/// refuses a thread or a descriptor.
#[expect(unsafe_code, reason = "Python finds the function by its name")]
#[unsafe(no_mangle)]
pub extern "C" fn weft_serve(socket: OwnedFd) -> bool {
    weft_cli::embed::serve(socket.into()).is_ok()
}
