//! Bills of real sessions and stores: crashes, lapses, restored copies and earlier versions.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tempfile::{TempDir, tempdir};
use weft_core::market::terms::Unit;
use weft_market::{
    bill::{Entry, Line, Ticks, sum_lines},
    store::{BuyerRecords, MarketStore, Store, StoreError, StoredBill, Table, WriteBatch},
};
use weft_sealed::store::FjallStore;
use weft_trade::{
    buy::{Budget, PurchaseEvent, survey_channels},
    sell::settle_channels,
};

use super::{DAY, FROM_START, run, sale::Sale};

/// A sale whose two sides have stores on disk.
struct BilledSale {
    sale: Sale,
    seller: TempDir,
    buyer: TempDir,
}

impl BilledSale {
    async fn open() -> Self {
        let seller = tempdir().unwrap();
        let buyer = tempdir().unwrap();
        let mut sale = Sale::open_in(open_store(&seller), Unit::Minute, 100).await;
        sale.buyer = open_store(&buyer);
        Self { sale, seller, buyer }
    }

    /// Lets the channels expire without a further claim, and lets both sides learn of it.
    async fn settle(&self) {
        let Sale { ledger, listing, seller, buyer, service, .. } = &self.sale;
        service.stop(Duration::ZERO).await.unwrap();
        ledger.state().advance(3 * DAY);
        settle_channels(&**ledger, seller, Some(listing.id), None).await.unwrap();
        survey_channels(&**ledger, &BuyerRecords::new(buyer.clone()), listing).await.unwrap();
    }
}

/// Fails after a number of writes, the last of which is on disk, as after a kill.
struct CrashingStore(Arc<dyn Store>, AtomicUsize);

impl Store for CrashingStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        let left = self.1.load(Ordering::SeqCst);
        if left > 0 {
            self.0.write(batch)?;
            self.1.store(left - 1, Ordering::SeqCst);
        }
        if left > 1 { Ok(()) } else { Err(StoreError::Stopped { cause: "killed".into() }) }
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.read(table, key)
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.0.list(table, from, limit)
    }
}

fn open_store(dir: &TempDir) -> Arc<dyn Store> {
    Arc::new(MarketStore::open(dir.path()).unwrap())
}

fn read(dir: &TempDir) -> StoredBill {
    StoredBill::read(dir.path()).unwrap().unwrap()
}

fn lines(dir: &TempDir) -> Vec<Line> {
    let StoredBill { lines, open, .. } = read(dir);
    sum_lines(lines.into_iter().chain(open.iter().flat_map(|(_, tally)| tally.lines())))
}

/// The ticks with a month, and the number of the others.
fn totals(dir: &TempDir) -> (Ticks, u64) {
    let mut dated = Ticks::default();
    let mut undated = 0;
    for line in lines(dir) {
        match line.month {
            Some(_) => dated.include(line.ticks),
            None => undated += line.ticks.paid,
        }
    }
    (dated, undated)
}

fn paid(paid: u64) -> Ticks {
    Ticks { paid, ..Ticks::default() }
}

/// Buys until the store fails at its write number `writes` of the session.
async fn crash_after(sale: &mut Sale, writes: usize) {
    let store = sale.buyer.clone();
    let crashing = Arc::new(CrashingStore(store.clone(), usize::MAX.into()));
    sale.buyer = crashing.clone();
    let mut purchase = sale.buy(FROM_START).await.unwrap();
    crashing.1.store(writes, Ordering::SeqCst);
    while let Ok(event) = purchase.next().await.unwrap() {
        assert!(!matches!(event, PurchaseEvent::Ended(_)), "{event:?}");
    }
    sale.buyer = store;
}

#[tokio::test]
async fn both_bills_equal_the_ledger_after_a_crash_at_each_write_of_the_buyer() {
    let mut both = BilledSale::open().await;
    for writes in 0..4 {
        both.sale.publish(4, 3).await;
        crash_after(&mut both.sale, writes).await;
        run(&both.sale, FROM_START, 4 * writes as u64 + 3).await;
        // Each second round has a new channel.
        both.sale.advance(writes as u64 % 2 * 3 * DAY).await;
    }
    both.settle().await;
    assert_eq!(both.sale.ledger.state().outflow, 48);
    for dir in [&both.seller, &both.buyer] {
        assert_eq!(totals(dir), (paid(48), 0));
        assert_eq!(read(dir), StoredBill { lines: lines(dir), ..StoredBill::default() });
    }
}

#[tokio::test]
async fn a_stored_payment_counts_in_the_month_in_which_it_reaches_the_seller() {
    let mut both = BilledSale::open().await;
    both.sale.publish(1, 3).await;
    crash_after(&mut both.sale, 1).await;
    assert_eq!(totals(&both.buyer).0, Ticks { undelivered: 3, unconfirmed: 3, ..paid(3) });
    // The crash was long ago.
    let (channel, _) = read(&both.buyer).open.remove(0);
    let mut batch = WriteBatch::default();
    batch.bill(channel, Entry::Resent { above: 0, month: "2001-01".parse().unwrap() });
    both.sale.buyer.write(&batch).unwrap();
    run(&both.sale, FROM_START, 0).await;
    let months = |dir| Vec::from_iter(lines(dir).iter().map(|it| (it.month, it.ticks.paid)));
    assert_eq!(months(&both.buyer), months(&both.seller));
    assert_eq!(totals(&both.buyer).0.undelivered, 0);
}

#[tokio::test]
async fn both_sides_show_a_lapse_and_neither_a_payment_that_was_never_sent() {
    let mut both = BilledSale::open().await;
    both.sale.publish(1, 3).await;
    run(&both.sale, FROM_START, 0).await;
    both.sale.advance(0).await;
    both.sale.ledger.state().drops_claims = true;
    both.sale.publish(2, 5).await;
    run(&both.sale, Budget { readings: Some(2), ..FROM_START }, 1).await;
    crash_after(&mut both.sale, 1).await;
    assert_eq!(totals(&both.buyer).0.paid, 13);
    both.settle().await;
    for dir in [&both.seller, &both.buyer] {
        assert_eq!(totals(dir), (Ticks { lapsed: 5, ..paid(8) }, 0));
    }
}

#[tokio::test]
async fn payments_of_an_earlier_version_and_of_a_newer_copy_have_no_month() {
    let mut both = BilledSale::open().await;
    both.sale.publish(1, 3).await;
    run(&both.sale, FROM_START, 0).await;
    let older = tempdir().unwrap();
    both.sale.copy_buyer_to(&FjallStore::open_without_bill(older.path()).unwrap());
    assert_eq!(StoredBill::read(older.path()).unwrap(), None);
    both.sale.publish(1, 5).await;
    run(&both.sale, FROM_START, 1).await;
    both.sale.buyer = open_store(&older);
    both.sale.publish(1, 7).await;
    run(&both.sale, FROM_START, 2).await;
    both.sale.advance(0).await;
    both.settle().await;
    assert!(read(&older).began.is_some());
    assert_eq!(totals(&older), (paid(7), 8));
    assert_eq!(totals(&both.seller), (paid(15), 0));
}

#[test]
fn the_sample_is_read_and_the_file_stays_small_and_is_repaired() {
    let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/compat/files");
    let mut sample = StoredBill::read(samples.as_ref()).unwrap().unwrap();
    let line = sample.lines.remove(0);
    assert_eq!(line.month, "2027-01".parse().ok());
    assert_eq!((line.trade.stream.as_str(), line.ticks), ("roof/air", paid(2)));
    let (channel, tally) = sample.open.remove(0);
    assert_eq!(tally.paid(), 1);

    let dir = tempdir().unwrap();
    let store = open_store(&dir);
    for paid in 1..=4_000 {
        let mut batch = WriteBatch::default();
        batch.bill(channel, Entry::Opened { trade: line.trade.clone(), paid });
        store.write(&batch).unwrap();
    }
    let file = dir.path().join("bill");
    assert!(file.metadata().unwrap().len() < 300_000);
    assert_eq!(totals(&dir).1, 4_000);
    drop(store);
    fs::write(file, [0; 99]).unwrap();
    assert_eq!(totals(&dir).1, 4_000);
}
