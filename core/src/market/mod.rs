//! Market data model: batches, terms, channels and pay chains, shared by buyer, seller and ledger.
//!
//! ```text
//! readings -> chunk -> SealedBatch on the ledger     batch.rs
//! units and limits                                   terms.rs
//! offers, channels, settlements                      objects.rs
//! pay chain: hash chain that pays ticks              chain.rs
//! ```
//!
//! Invariant: each check here needs the encoded bytes alone, so a device can verify all of them.
//!
//! Left out on purpose: the ledger's rules for offers and channels (`machine/ledger/market`), and
//! the protocol between buyer and seller (`weft-market`). docs/spec/market.md describes the whole.

pub mod batch;
pub mod chain;
pub mod details;
pub mod objects;
pub mod terms;
