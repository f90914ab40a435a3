//! Paid sessions over QUIC, and a seller against a scripted node.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot go on fails; the lints know test functions only, not helpers"
)]

mod purchases;
mod seller;
