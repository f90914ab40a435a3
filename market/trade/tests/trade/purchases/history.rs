//! Purchases of stored chunks: their start, their times, their price, and the seller's proofs.

use std::ops::Range;

use weft_core::{
    market::{
        batch::{Reading, SealLevel},
        terms::Unit,
    },
    time::Time,
    tx::ContentType,
};
use weft_market::{
    frame::{PeriodRequest, Supply},
    purchase::PeriodPrice,
    store::{Table, WriteBatch},
};
use weft_readings::BuyerEndpoint;
use weft_trade::{
    buy::{Budget, Inquirer, StreamPurchase, request_period, request_terms},
    sell::SellerService,
};

use super::{
    FROM_START,
    ledger::DUST,
    receive, run,
    sale::{Sale, WAIT},
};

const ALL_TIMES: Range<Time> = Time::ZERO..Time::from_millis(u64::MAX);

async fn quote(sale: &Sale) -> PeriodPrice {
    sale.market_buyer().await.quote(sale.listing.id, ALL_TIMES).await.unwrap()
}

/// Buys all chunks with the stated price as the limit.
async fn buy_all(sale: &Sale) -> String {
    let price = quote(sale).await;
    let budget = Budget::of(price.limit().0);
    let buyer = sale.market_buyer().await;
    let purchase = StreamPurchase::start(sale.listing.id, budget, Some(price), buyer).await;
    let mut purchase = purchase.unwrap();
    receive(&mut purchase, u64::MAX).await
}

/// Waits until the seller stores the proofs of exactly so many chunks, up to chunk `last`.
async fn await_proofs(sale: &Sale, count: usize, last: u64) {
    WAIT.until_async(async || {
        let proofs = sale.seller.store().list(Table::Purchase, &[], usize::MAX).unwrap();
        proofs.len() == count && proofs.last().unwrap().0 == last.to_be_bytes()
    })
    .await;
}

#[tokio::test]
async fn an_earlier_start_moves_an_open_channel() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(3, 1).await;
    assert_eq!(run(&sale, Budget { from: Some(2), ..FROM_START }, 2).await, "2");
    sale.publish(1, 1).await;
    assert_eq!(run(&sale, FROM_START, 3).await, "0 1 3");
    sale.publish(1, 1).await;
    assert_eq!(run(&sale, FROM_START, 4).await, "4");
    sale.advance(3 * super::DAY).await;
    let state = sale.ledger.state();
    assert_eq!((state.opened, state.outflow), (1, 5));
}

#[tokio::test]
async fn the_stated_price_suffices_below_the_minimum_deposit_and_above_one_chain() {
    for (minutes, locked) in [(1, DUST), (30_000, 2 * 65_536 + 30_000)] {
        let mut sale = Sale::open(Unit::Minute, 100).await;
        sale.publish(5, minutes).await;
        assert_eq!(buy_all(&sale).await, "0 1 2 3 4 Stopped");
        sale.advance(3 * super::DAY).await;
        let state = sale.ledger.state();
        assert_eq!((state.outflow, state.outflow_max), (5 * minutes, locked));
    }
}

#[tokio::test]
async fn the_proofs_of_the_seller_replace_pruned_batches() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(2, 1).await;
    sale.ledger.state().prune();
    sale.ledger.state().gives_proofs = true;
    sale.publish(20, 1).await;
    await_proofs(&sale, 20, 21).await;
    sale.ledger.state().prune();

    sale.ledger.state().forges_proofs = true;
    let price = quote(&sale).await;
    assert_eq!((price.readings, price.pruned_readings), (0, 44));
    sale.ledger.state().forges_proofs = false;
    let price = quote(&sale).await;
    assert_eq!((price.readings, price.pruned_readings), (40, 4));

    let dial = BuyerEndpoint::open().await.unwrap();
    let terms = request_terms(&*sale.ledger, &*dial, &sale.listing, SealLevel::Gateway, true).await;
    assert_eq!(Vec::from_iter(terms.unwrap().chunks.iter().map(|one| one.sequence)), [2, 3, 4]);
    let chunks = Vec::from_iter((2..22).map(|chunk: u64| chunk.to_string())).join(" ");
    assert_eq!(run(&sale, FROM_START, 21).await, format!("0..2 {chunks}"));
}

#[tokio::test]
async fn bought_chunks_need_no_proof() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(2, 1).await;
    assert_eq!(buy_all(&sale).await, "0 1 Stopped");
    sale.ledger.state().prune();
    let price = quote(&sale).await;
    assert_eq!((price.readings, price.new_readings, price.pruned_readings), (4, 0, 0));
}

#[tokio::test]
async fn proofs_leave_the_store_with_their_chunks() {
    let mut sale = Sale::open(Unit::Chunk, 2).await;
    sale.ledger.state().gives_proofs = true;
    sale.publish(20, 1).await;
    await_proofs(&sale, 20, 19).await;
    sale.publish(70, 1).await;
    await_proofs(&sale, sale.seller.chunks().unwrap().len(), 89).await;
}

#[tokio::test]
async fn a_pack_is_quoted_at_the_times_of_its_records_also_from_an_earlier_store() {
    const FIRST_S: u64 = 1_700_000_000;
    let at = |seconds: u64| Time::from_millis((FIRST_S + seconds) * 1_000);
    let sale = Sale::open(Unit::Chunk, 100).await;
    for seconds in [0, 10, 20, 30] {
        let bytes = format!(r#"[{{"n":"t","v":1,"t":{}}}]"#, FIRST_S + seconds).into_bytes();
        let reading = Reading { time: at(99), content_type: ContentType::SENML_JSON, bytes };
        sale.service.publish(reading).await.unwrap();
    }
    WAIT.until_async(async || quote(&sale).await.readings >= 4).await;
    let check = async |service: &SellerService| {
        for (times, chunks) in [(5..6, 0..1), (10..21, 0..2), (11..20, 0..0), (31..100, 0..0)] {
            let mut request = PeriodRequest::all(sale.listing.id);
            request.times = at(times.start)..at(times.end);
            assert_eq!(service.port().quote_measured(request).await.unwrap().chunks, chunks);
        }
    };
    check(&sale.service).await;
    // A buyer that sends AskPeriod selects its readings by the times of their messages.
    let dial = BuyerEndpoint::open().await.unwrap();
    let seller = Inquirer::new(sale.listing.clone());
    for (times, by_batch, measured) in [(5..6, 0..0, 0..1), (99..100, 0..2, 0..0)] {
        let mut request = PeriodRequest::all(sale.listing.id);
        request.times = at(times.start)..at(times.end);
        let earlier = request_period(&*dial, &sale.listing, request.clone()).await.unwrap();
        assert_eq!(earlier.chunks, by_batch);
        assert_eq!(seller.period(&*dial, request).await.unwrap().chunks, measured);
    }
    check(&sale.restart().await).await;
    let store = sale.seller.store();
    let mut earlier = WriteBatch::default();
    earlier.remove(Table::Single, b"measured");
    for (key, _) in store.list(Table::Progress, &[], usize::MAX).unwrap() {
        earlier.remove(Table::Progress, &key);
    }
    store.write(&earlier).unwrap();
    check(&sale.restart().await).await;
}

#[tokio::test]
async fn a_file_is_finished_once_its_last_reading_is_for_sale() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    let dial = BuyerEndpoint::open().await.unwrap();
    let seller = Inquirer::new(sale.listing.clone());
    assert_eq!(seller.supply(&*dial).await.unwrap(), Supply::Live);
    sale.service.announce(4).await.unwrap();
    for expected in [Supply::Loading, Supply::Finished] {
        sale.publish(1, 1).await;
        assert_eq!(seller.supply(&*dial).await.unwrap(), expected);
    }
}
