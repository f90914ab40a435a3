//! Paid sessions over QUIC, and a seller against a scripted node.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot go on fails; the lints know test functions only, not helpers"
)]

mod purchases;
#[path = "../../../../api/tests/transport/replies.rs"]
mod replies;
#[path = "../../../../api/tests/transport/scripted.rs"]
#[expect(dead_code, reason = "the tests of `weft-api` use the rest")]
mod scripted;
mod seller;
