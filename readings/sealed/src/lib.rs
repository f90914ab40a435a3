//! Sealed streams: readings that stay off the ledger, in encrypted chunks whose digests are on it.
//!
//! ```text
//!  seal          readings -> chunks -> ciphertexts, and back               (no I/O)
//!  frame         tags and lengths of the frames of a session               (no I/O)
//!  store         durable records, and group commits                        (disk)
//!  link, dial    frames over a QUIC stream                                 (network)
//!  ledger_error  failures of ledger requests
//!  access        the private store, and its readers with access receipts   (see its modules)
//! ```
//!
//! `weft-market` builds paid streams from the same parts.
//!
//! A build for WebAssembly opens chunks and splits frames.

#[cfg(not(target_family = "wasm"))]
pub mod access;
#[cfg(not(target_family = "wasm"))]
pub mod dial;
pub mod frame;
#[cfg(not(target_family = "wasm"))]
pub mod ledger_error;
#[cfg(not(target_family = "wasm"))]
pub mod link;
pub mod seal;
#[cfg(not(target_family = "wasm"))]
pub mod store;
