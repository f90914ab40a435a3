//! C interface of the tiny client: a device that seals readings in memory of the caller.
//!
//! `client/c` makes a static library of it, and `client/python` a shared one. The headers in
//! `client/c/include` are written by hand. `cargo xtask tiny` compares their functions, structures
//! and constants with these sources.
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

mod address;
mod device;
mod error;
mod journal;
mod key;
mod pairing;
mod payment;
mod platform;
mod signer;
mod sizes;
#[cfg(feature = "verify")]
mod verify;
mod work;

#[cfg(feature = "verify")]
pub use verify::ArenaAllocator;
