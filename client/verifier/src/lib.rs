//! Verifies proofs in a browser, with the same code of `weft-core` that every node runs.
//!
//! Built for WebAssembly by `cargo xtask wasm` and served by every node as part of its explorer. A
//! page passes two byte strings, the genesis and a proof, and gets JSON: the identity of the
//! genesis, and the verified statements of the proof or the reason why it is invalid. Only the
//! genesis is trusted; the result contains its id, which a person can compare with one from another
//! source. A committee file can take the place of the genesis. State proofs, access
//! checks and agreements work in the same way. The module also draws the QR code of a device label.
//! A second module verifies range proofs and reports, and a third one trace files.
//!
//! Invariant: verification needs no external input. The module imports no functions, so it has no
//! access to a clock, a network or storage.
//!
//! Left out on purpose: generated bindings. Functions with numbers as arguments need none.

#[cfg(feature = "ledger")]
mod agreement;
mod body_view;
mod check;
#[cfg(any(feature = "ledger", feature = "report", feature = "trace"))]
mod exports;
#[cfg(feature = "ledger")]
mod qr;
#[cfg(feature = "report")]
mod range;
#[cfg(feature = "ledger")]
mod state;
#[cfg(feature = "trace")]
mod trace;
#[cfg(any(feature = "ledger", feature = "report", feature = "trace"))]
mod verdict;

pub use check::{BYTES_MAX, check_proof, read_trust};
