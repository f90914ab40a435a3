//! The HTTP transport against a scripted node: retries, resuming, refusals.
//!
//! The script is a function from requests to responses. Tests with real nodes are part of the
//! `weft` program.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot go on fails; the lints know test functions only, not helpers"
)]

mod events;
mod failover;
mod posts;
mod redirects;
mod versions;
