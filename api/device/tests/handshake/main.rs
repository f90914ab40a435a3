//! Handshakes between two state machines: a faulty link (D11), credentials, time and tokens.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that cannot go on fails; the lints know test functions only, not helpers"
)]

mod bytes;
mod credentials;
mod link;
mod tokens;
mod world;
