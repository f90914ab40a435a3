//! Signature schemes: all libraries must agree on every signature, otherwise nodes would fork.
//!
//! Five independent libraries: libcrux (devices), aws-lc (hosts), `weft-mldsa` (nodes) on each
//! backend that the CPU supports, and two that only verify here (`ml-dsa` of RustCrypto and
//! `fips204`). They must agree on
//!
//! - published vectors and a golden file (`vectors`, `frozen`);
//! - 100,000 mutated signatures and every invalid encoding of a hint (`agreement`);
//! - signatures that only a malicious key holder can create to split the network: z too long, and
//!   a hint at r0 = 0, where `UseHint` rounds down (`malicious`).

#![cfg(feature = "host")]
#![allow(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test may panic"
)]

mod agreement;
mod frozen;
mod keys;
mod libraries;
mod malicious;
mod malicious_signer;
mod vectors;
