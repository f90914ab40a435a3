//! Listing state of a seller: tells an offer that its owner has ended from one that has expired.
//!
//! The ledger keeps nothing of either, so the seller stores the last expiry that it has seen.

use std::sync::Arc;

use weft_core::{time::Time, tx::StreamName};

use super::{Scope, SellerRecords, Store, StoreError, WriteBatch, seller::put_number};

const LISTED: &[u8] = b"listed";

/// The knowledge of a seller about its last offer.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListingState {
    /// The seller has listed no offer, or ends its offer itself.
    Unlisted,
    /// The offer is listed until this time, unless its owner ends it.
    Until(Time),
    /// The owner has ended the offer.
    Ended,
}

impl ListingState {
    /// The state of an offer that is missing at the ledger time `now`.
    #[must_use]
    pub fn when_missing(self, now: Time) -> Self {
        match self {
            Self::Until(expiry) if now < expiry => Self::Ended,
            Self::Until(_) | Self::Unlisted => Self::Unlisted,
            Self::Ended => Self::Ended,
        }
    }
}

impl SellerRecords {
    /// Accesses the records of `stream` in a store with many streams.
    #[doc(hidden)]
    pub fn in_shared(store: Arc<dyn Store>, stream: &StreamName) -> Self {
        Self::new(Scope::of(stream).view(store))
    }

    /// Reads the state of the last offer. A store of an older program has only its first expiry.
    #[doc(hidden)]
    pub fn listing_state(&self) -> Result<ListingState, StoreError> {
        Ok(match self.number(LISTED, "the state of the offer")? {
            Some(0) => ListingState::Unlisted,
            Some(u64::MAX) => ListingState::Ended,
            Some(expiry_ms) => ListingState::Until(Time::from_millis(expiry_ms)),
            None => {
                let expiry = self.offer()?.and_then(|it| Some(it.body.payload.offer()?.expiry));
                expiry.map_or(ListingState::Unlisted, ListingState::Until)
            }
        })
    }

    /// Writes the state of the last offer, unless it is stored already.
    #[doc(hidden)]
    pub fn put_listing_state(&self, state: ListingState) -> Result<(), StoreError> {
        let number = match state {
            ListingState::Unlisted => 0,
            ListingState::Until(expiry) => expiry.as_millis(),
            ListingState::Ended => u64::MAX,
        };
        if self.number(LISTED, "the state of the offer")? == Some(number) {
            return Ok(());
        }
        let mut batch = WriteBatch::default();
        put_number(&mut batch, LISTED, number);
        self.store().write(&batch)
    }
}
