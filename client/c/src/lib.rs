//! The tiny client as a static library for C: the functions of `weft-ffi`, and a panic handler.
//!
//! The library has no allocator and no std. This package does not build if a dependency adds one of
//! them. Only the feature `verify` adds an allocator, over memory of the caller.

#![no_std]

use core::panic::PanicInfo;

// Links the functions.
use weft_ffi as _;

#[cfg(feature = "verify")]
#[global_allocator]
static ALLOCATOR: weft_ffi::ArenaAllocator = weft_ffi::ArenaAllocator;

#[panic_handler]
fn stop(_: &PanicInfo<'_>) -> ! {
    loop {
        core::hint::spin_loop();
    }
}
