//! Key sync: finds the public keys that the ledger needs and the store lacks, and fetches them.
//!
//! The ledger has only ids of keys. A key travels once, in the transaction that registers or
//! rotates it, so a node that begins at a snapshot lacks the keys of quiet accounts.
//!
//! Invariant: a key that arrives without a transaction is stored only if the ledger refers to it,
//! or if a transaction of a peer waits for it.

mod listing;
mod missing;

pub(crate) use self::{
    listing::{KeyList, Listings},
    missing::MissingKeys,
};

/// State of the key sync.
#[derive(Debug)]
pub(crate) struct KeySync {
    pub(crate) missing: MissingKeys,
    pub(crate) listings: Listings,
}
