//! Market stores on disk that lack the records of later releases.

use std::{path::Path, sync::Arc};

use weft_core::{market::terms::Unit, tx::Payload};
use weft_market::store::{
    BuyerRecords, ListingState, MarketStore, SellerRecords, Store, Table, WriteBatch,
};
use weft_trade::ledger::Ledger as _;

use super::{FROM_START, run, sale::Sale};

fn open(dir: &Path) -> Arc<dyn Store> {
    Arc::new(MarketStore::open(dir).unwrap())
}

/// Removes the records of `table` whose keys begin with `prefix`, and expects at least one.
fn remove(store: &dyn Store, table: Table, prefix: &[u8]) {
    let mut batch = WriteBatch::default();
    for (key, _) in store.list(table, &[], usize::MAX).unwrap() {
        if key.starts_with(prefix) {
            batch.remove(table, &key);
        }
    }
    assert!(!batch.is_empty());
    store.write(&batch).unwrap();
}

#[tokio::test]
async fn a_channel_without_a_start_keeps_its_bought_chunks() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(2, 1).await;
    assert_eq!(run(&sale, FROM_START, 1).await, "0 1");
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    sale.copy_buyer_to(&*store);
    remove(&*store, Table::Spent, &[]);
    drop(store);

    let records = BuyerRecords::new(open(dir.path()));
    assert_eq!(records.first_unbought(&sale.listing.id, 0).unwrap(), 2);
}

#[tokio::test]
async fn a_settled_purchase_without_a_position_continues_after_its_chunks() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(2, 1).await;
    assert_eq!(run(&sale, FROM_START, 1).await, "0 1");
    let records = BuyerRecords::new(sale.buyer.clone());
    records.forget(&records.purchases().unwrap()[0]).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    sale.copy_buyer_to(&*store);
    remove(&*store, Table::Single, b"position");
    drop(store);

    let position = BuyerRecords::new(open(dir.path())).position(&sale.listing.id).unwrap();
    assert_eq!(position.map(|it| (it.next, it.is_outdated)), Some((2, false)));
}

#[tokio::test]
async fn an_offer_without_a_state_is_listed_until_its_first_expiry() {
    let sale = Sale::open(Unit::Chunk, 100).await;
    let offer = &sale.listing.offer;
    let sealed = sale.ledger.seal(Payload::Offer(offer.clone())).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let sellers = || {
        let store = open(dir.path());
        [SellerRecords::new(store.clone()), SellerRecords::in_shared(store, &offer.stream)]
    };
    for records in sellers() {
        records.open(&offer.stream, [4; 32]).unwrap();
        records.put_offer(&sealed).unwrap();
    }
    for records in sellers() {
        assert_eq!(records.listing_state().unwrap(), ListingState::Until(offer.expiry));
        records.put_listing_state(ListingState::Ended).unwrap();
    }
    for records in sellers() {
        assert_eq!(records.listing_state().unwrap(), ListingState::Ended);
    }
}
