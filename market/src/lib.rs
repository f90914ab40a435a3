//! Paid data streams: a buyer pays per chunk, with 41 bytes per payment, while the data flows.
//!
//! ```text
//!  seal      checks a sealed chunk and its price before the payment        (no I/O)
//!  frame     frames between buyer and seller                               (no I/O)
//!  hello     authentication of the buyer                                   (no I/O)
//!  ledger    ledger facts for buyer and seller                             (no I/O)
//!  seller    one stream, many sessions: `handle(now, Input, &mut Out)`     (no I/O, no clock)
//!  buyer     one channel, one session at a time: the same interface        (no I/O, no clock)
//!  purchase  one offer, many channels: budget, periods, gaps and refunds   (no I/O, no clock)
//!  bill      paid ticks by month, partner and stream                       (no I/O)
//!  subscription  one monthly budget for the purchases of many streams      (no I/O, no clock)
//!  store     durable records                                               (disk)
//! ```
//!
//! **Invariants.** The state machines access no clock, socket, disk or random source, so the
//! simulator can inject crashes, disconnections and fraud at every step of the shipped code. A
//! payment is sent after it is on disk, and a key is sent after its payment is on disk, so a crash
//! cannot revoke a sent frame. Section "Maximum losses" of docs/spec/market.md states what each
//! side can lose.
//!
//! A build for WebAssembly has the buyer and the purchase machine, for the TypeScript client.
//!
//! Left out on purpose: the ledger's rules for channels (`weft-core`), the cipher and private
//! streams (`weft-sealed`), and the drivers (`weft-trade`).

pub mod bill;
pub mod buyer;
pub mod frame;
#[cfg(not(target_family = "wasm"))]
pub mod fuzz;
pub mod hello;
pub mod ledger;
mod paid_chunk;
#[expect(missing_docs, reason = "each step describes its fields and its answer")]
pub mod purchase;
pub mod seal;
#[cfg(not(target_family = "wasm"))]
pub mod seller;
#[cfg(not(target_family = "wasm"))]
pub mod store;
pub mod subscription;
mod window;

pub use frame::ALPN;
pub use paid_chunk::PaidChunk;
