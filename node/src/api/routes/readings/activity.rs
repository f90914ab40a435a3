//! Activity of offers: the age and the rate of their newest batches, from the time index.

use std::collections::HashMap;

use weft_api::OfferActivity;
use weft_core::{
    digest::BodyId,
    market::{batch::SealedBatch, details::OfferDetails, objects::Listing, terms::Unit},
    time::Time,
};
use weft_storage::time_index::RowOrder;

use super::indexed::IndexedStore;
use crate::api::{context::Api, http::problem::ApiResult};

/// Number of batches from which the rate follows.
const BATCHES: usize = 8;

/// Shortest time between their first and last reading that shows a rate, in ms.
const SPAN_MIN_MS: u128 = 1_000;

const DAY_MS: u128 = 86_400_000;

impl Api {
    /// The activity of each offer with a stored batch. The flag tells whether an offer is net. A
    /// failure of the index does not keep a node from listing offers.
    pub(in crate::api) async fn activities(
        &self,
        offers: Vec<(Listing, bool)>,
    ) -> HashMap<BodyId, OfferActivity> {
        if offers.is_empty() {
            return HashMap::new();
        }
        let found = self.read_index_as_is(move |store| {
            let mut found = HashMap::new();
            for (listing, is_net) in offers {
                let batches = newest_batches(store, &listing)?;
                found.extend(activity(&listing, is_net, &batches).map(|it| (listing.id, it)));
            }
            Ok(found)
        });
        found.await.unwrap_or_default()
    }
}

/// Each batch with the time of its commit.
fn newest_batches(
    store: &mut IndexedStore<'_>,
    Listing { offer, .. }: &Listing,
) -> ApiResult<Vec<(Time, SealedBatch)>> {
    let series = store.index.series(offer.stream.as_str(), &offer.source)?;
    let rows = store.index.rows(series.as_slice(), &(RowOrder::default()..RowOrder::END), true);
    let mut batches = Vec::new();
    for row in rows.take(BATCHES) {
        let Some(reading) = store.reading(&row?)? else { continue };
        let committed = Time::from_millis(reading.committed);
        batches.extend(reading.decoded.sealed_batch().map(|batch| (committed, batch)));
    }
    Ok(batches)
}

fn activity(
    listing: &Listing,
    is_net: bool,
    batches: &[(Time, SealedBatch)],
) -> Option<OfferActivity> {
    let committed = batches.iter().map(|(committed, _)| *committed).max()?;
    let unit = listing.offer.unit;
    let batches = || batches.iter().map(|(_, batch)| batch);
    let first = batches().map(|it| it.first).min()?;
    let last = batches().map(|it| it.last).max()?;
    let readings: u128 = batches().map(|it| u128::from(OfferDetails::net_ticks(it))).sum();
    let ticks: u128 =
        if is_net { readings } else { batches().map(|it| u128::from(unit.ticks(it, 0))).sum() };
    // So many readings have one pause less between them.
    let span_ms = u128::from(last.since(first).as_millis());
    let per_day = (span_ms >= SPAN_MIN_MS && readings > 1 && unit != Unit::Bytes24).then(|| {
        let price = (ticks * DAY_MS * (readings - 1)).saturating_mul(listing.offer.price.0.into());
        u64::try_from(price / (readings * span_ms)).unwrap_or(u64::MAX)
    });
    let mut activity = OfferActivity::default();
    activity.committed = committed.as_millis();
    activity.last_reading = last.as_millis();
    activity.price_per_day = per_day;
    Some(activity)
}
