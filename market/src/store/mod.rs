//! Market store: durable records of sellers and buyers (chunks, payments, secrets and counters).
//!
//! [`MarketStore`] keeps the records in a directory, [`MemoryStore`] in memory for tests. One
//! contract suite tests both. A [`Store`] handles keys and bytes only. [`SellerRecords`] and
//! [`BuyerRecords`] define the keys and the encoding of each record.

mod bill;
mod bill_file;
mod buyer;
mod disk;
mod migrations;
mod seller;
mod seller_repeats;
mod shared;
mod subscription;

use bytes::Bytes;
use weft_sealed::store::Scope;
pub use weft_sealed::store::{MemoryStore, Store, StoreError, Table, WriteBatch};

pub use self::{
    bill::StoredBill,
    buyer::{BuyerRecords, Position, Purchase, StoredChannel, progress, put_released},
    disk::MarketStore,
    seller::{
        ListingState, MeasuredChunk, ProofCursor, SellerRecords, StoredChunk, drop_chunk,
        erase_chunk, finish_chunk, put_chunk, put_closing, put_collected, put_dropped,
        put_examined, put_times, replace_body, write_items,
    },
    seller_repeats::RepeatFilter,
    shared::SharedRecords,
    subscription::{SubscriptionRecords, SubscriptionState},
};

/// Number of records per read.
const PAGE: usize = 256;

/// The records of all keys that extend `prefix`, in the order of the keys.
fn records_below(
    store: &dyn Store,
    table: Table,
    prefix: &[u8],
) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
    let mut records: Vec<(Vec<u8>, Bytes)> = Vec::new();
    loop {
        let from = [records.last().map_or(prefix, |(key, _)| key), &[0]].concat();
        let mut page = store.list(table, &from, PAGE)?;
        page.retain(|(key, _)| key.starts_with(prefix));
        let is_last = page.len() < PAGE;
        records.extend(page);
        if is_last {
            return Ok(records);
        }
    }
}
