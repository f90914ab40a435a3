//! C interface of the tiny client: a device that seals readings in memory of the caller.
//!
//! `client/c` makes a static library of it, and `client/python` a shared one. `client/c/headers.sh`
//! generates the headers in `client/c/include` from these sources. The doc comments of public items
//! become the comments there, without their sections on safety, so write them for C programmers.
//!
//! Invariant: no function panics. No function keeps a pointer after it returned, except for the
//! contexts of signer, platform and flash, the batch proof of a pairing, and the manifest in
//! `weft_update_init`.
//!
//! Left out on purpose: links and sockets. The output is bytes.
//!
//! The C interface uses raw pointers, so only this package may use `unsafe`. Each use relies on the
//! requirements that the header states for the caller.

#![no_std]

// `weft_client.h` has these modules in this order. The empty lines keep rustfmt from sorting them.
mod error;
mod platform;
mod signer;
mod sizes;

mod key;

mod device;

mod address;
mod work;

// Each of these modules has a header of its own.
/// cbindgen:ignore
mod journal;
/// cbindgen:ignore
mod pairing;
/// cbindgen:ignore
mod payment;
/// cbindgen:ignore
#[cfg(feature = "verify")]
mod verify;

#[cfg(feature = "verify")]
pub use verify::ArenaAllocator;
