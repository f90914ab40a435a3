//! C interface of the tiny client: a device that seals readings in memory of the caller.
//!
//! The header `include/weft_client.h` is written by hand. `cargo xtask tiny` compares its
//! functions, structures and constants with these sources. The library has no allocator and no std.
//! This package does not build if a dependency adds one of them. Only the feature `verify` adds an
//! allocator, over memory of the caller, and the header `include/weft_verify.h`.
//!
//! Invariant: no function panics. No function keeps a pointer after it returned, except for the
//! contexts of signer and platform in `weft_device_init`, and the manifest in `weft_update_init`.
//!
//! Left out on purpose: links and sockets. The output is bytes.
//!
//! The C interface uses raw pointers, so only this package may use `unsafe`. Each use relies on the
//! requirements that the header states for the caller.

#![no_std]

use core::panic::PanicInfo;

mod address;
mod device;
mod error;
mod platform;
mod signer;
mod sizes;
#[cfg(feature = "verify")]
mod verify;
mod work;

#[panic_handler]
fn stop(_: &PanicInfo<'_>) -> ! {
    loop {
        core::hint::spin_loop();
    }
}
