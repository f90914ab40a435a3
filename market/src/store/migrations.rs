//! Migrations: add the records that releases before 0.3.0 did not write, when a store opens.
//!
//! Invariant: a step only adds records that are missing. So it can run at each start and after a
//! crash, and the format stays the same.
//!
//! Left out on purpose, because the store alone cannot supply them:
//! - Proofs, claimed ticks and known sequences, which a seller gets from its node.
//! - The times of chunks. A seller adds them after it has settled its open bundles, whose chunks
//!   have no records until then.
//! - The months before the first bill, which nobody has stored.

use std::{collections::BTreeMap, sync::Arc};

use weft_core::digest::BodyId;

use super::{
    BuyerRecords, ListingState, SellerRecords, SharedRecords, Store, StoreError, Table, WriteBatch,
    buyer::{decode_range, position_key, put_position, range_key, start_range},
    records_below,
    seller::LISTED,
};

type Step = fn(&Arc<dyn Store>) -> Result<(), StoreError>;

const STEPS: [Step; 3] = [add_listing_states, add_channel_starts, add_positions];

/// Runs all steps. Blocks.
pub(super) fn run(store: &Arc<dyn Store>) -> Result<(), StoreError> {
    for step in STEPS {
        match step(store) {
            // The reader of the record reports it. A seller must still be able to claim.
            Err(error @ StoreError::Damaged { .. }) => {
                tracing::warn!(%error, "cannot migrate the market store");
            }
            result => result?,
        }
    }
    Ok(())
}

/// A seller without a state knows only the first expiry of its offer.
fn add_listing_states(store: &Arc<dyn Store>) -> Result<(), StoreError> {
    let shared = SharedRecords(store.clone());
    let mut sellers = vec![SellerRecords::new(store.clone())];
    sellers.extend(shared.streams()?.iter().map(|stream| shared.of_stream(stream)));
    for records in sellers {
        if records.store().read(Table::Single, LISTED)?.is_none()
            && let Some(sealed) = records.offer()?
            && let Some(offer) = sealed.body.payload.offer()
        {
            records.put_listing_state(ListingState::Until(offer.expiry))?;
        }
    }
    Ok(())
}

/// A channel without a start counts each earlier chunk as bought, so that none is paid twice.
fn add_channel_starts(store: &Arc<dyn Store>) -> Result<(), StoreError> {
    // Sellers and subscriptions have other keys in this table, and never lacked a start.
    let first = store.list(Table::Purchase, &[], 1)?;
    if first.first().is_none_or(|(key, _)| key.len() != size_of::<BodyId>()) {
        return Ok(());
    }
    let records = BuyerRecords::new(store.clone());
    let mut batch = WriteBatch::default();
    for purchase in records.purchases()? {
        let channel = purchase.channel();
        if let Some(terms) = purchase.terms()
            && store.read(Table::Spent, &range_key(&terms.offer, &channel))?.is_none()
        {
            let counter = records.counter(&channel)?;
            let start = if counter.paid > 0 { 0 } else { counter.next };
            start_range(&mut batch, &terms.offer, &channel, start);
        }
    }
    write(store, &batch)
}

/// An offer with settled channels and without a position continues after their last chunk.
fn add_positions(store: &Arc<dyn Store>) -> Result<(), StoreError> {
    let mut ends = BTreeMap::<BodyId, u64>::new();
    for (key, value) in records_below(&**store, Table::Spent, &[])? {
        // Amounts, and the records of subscriptions, have keys of other lengths.
        let ([offer, _channel], []) = key.as_chunks::<32>() else { continue };
        let chunks = decode_range(&value)?;
        if !chunks.is_empty() {
            let end = ends.entry(BodyId(*offer)).or_default();
            *end = chunks.end.max(*end);
        }
    }
    let mut batch = WriteBatch::default();
    for (offer, end) in ends {
        if store.read(Table::Single, &position_key(&offer))?.is_none() {
            put_position(&mut batch, &offer, end, false);
        }
    }
    write(store, &batch)
}

fn write(store: &Arc<dyn Store>, batch: &WriteBatch) -> Result<(), StoreError> {
    if batch.is_empty() { Ok(()) } else { store.write(batch) }
}
