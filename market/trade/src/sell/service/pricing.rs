//! Pricing: the ticks and the readings with which a stored chunk is listed.

use weft_core::market::{details::OfferDetails, terms::Unit};
use weft_market::{seller::ListedChunk, store::StoredChunk};

/// The unit of an offer, and the blinding of its chunks.
#[derive(Clone, Copy)]
pub(super) struct Pricing {
    pub(super) unit: Unit,
    pub(super) is_net: bool,
    /// Sequence of the first blinded chunk.
    pub(super) blinded_from: Option<u64>,
}

impl Pricing {
    /// Entry for the catalogue, with the number of readings that a buyer sees.
    pub(super) fn listed(self, chunk: &StoredChunk) -> ListedChunk {
        let listed = chunk.listed(self.unit);
        let batch = &chunk.batch;
        let is_blinded = self.blinded_from.is_some_and(|from| from <= batch.chunk);
        ListedChunk {
            ticks: if self.is_net { OfferDetails::net_ticks(batch) } else { listed.ticks },
            readings: batch.count.saturating_sub(is_blinded.into()),
            ..listed
        }
    }
}
