//! Purchases that outlive their channels: real sessions over QUIC, and a ledger in memory.

mod bills;
mod hellos;
mod history;
mod ledger;
mod lost_chunks;
mod migrations;
mod outdated;
mod sale;
mod settlement;
mod stored_chunks;

use std::assert_matches;

use weft_core::market::{batch::SealLevel, terms::Unit};
use weft_market::{buyer::EndReason, store::Table};
use weft_readings::BuyerEndpoint;
use weft_trade::{
    MarketError,
    buy::{Budget, PurchaseEvent, StreamPurchase, request_terms},
};

use self::sale::Sale;

const DAY: u64 = 24 * 60;

const FROM_START: Budget = Budget { from: Some(0), ..Budget::of(1_000) };

/// The chunks and gaps up to chunk `last`, such as `0 1..3 3`, and an early end.
async fn receive(purchase: &mut StreamPurchase, last: u64) -> String {
    let mut seen = Vec::new();
    loop {
        match purchase.next().await.unwrap().unwrap() {
            PurchaseEvent::Reading(bought) if bought.place == 1 => {
                seen.push(bought.chunk.to_string());
                if bought.chunk >= last {
                    return seen.join(" ");
                }
            }
            PurchaseEvent::Gap { from, to } => seen.push(format!("{from}..{to}")),
            PurchaseEvent::Ended(end) => return format!("{} {end:?}", seen.join(" ")),
            PurchaseEvent::Reading(_) | PurchaseEvent::Waiting(_) => {}
        }
    }
}

/// One run of a buyer, up to chunk `last`.
async fn run(sale: &Sale, budget: Budget, last: u64) -> String {
    let mut purchase = sale.buy(budget).await.unwrap();
    let seen = receive(&mut purchase, last).await;
    purchase.stop();
    while purchase.next().await.is_some() {}
    seen
}

#[tokio::test]
async fn each_chunk_arrives_once_however_the_channel_has_aged() {
    for is_running in [true, false] {
        let mut sale = Sale::open(Unit::Chunk, 100).await;
        let purchase = sale.buy(Budget::of(1_000)).await.unwrap();
        let mut running = is_running.then_some(purchase);
        // Close to the expiry, within the grace, and settled.
        for (chunk, minutes) in (0..).zip([0, DAY - 5, DAY + 30, 3 * DAY, 9 * DAY]) {
            sale.advance(minutes).await;
            sale.ledger.state().prune();
            sale.publish(1, 1).await;
            let seen = match &mut running {
                Some(purchase) => receive(purchase, chunk).await,
                None => run(&sale, Budget::of(1_000), chunk).await,
            };
            assert_eq!(seen, chunk.to_string());
        }
        sale.advance(3 * DAY).await;
        let ranges = sale.buyer.list(Table::Spent, &[], 100).unwrap().len();
        assert_eq!(ranges, 3, "the amount, the settled chunks and the last channel");
        let state = sale.ledger.state();
        assert_eq!((state.opened, state.outflow, state.outflow_max), (3, 5, 1_000));
    }
}

#[tokio::test]
async fn used_up_chains_are_replaced_within_the_budget() {
    let mut sale = Sale::open(Unit::Minute, 100).await;
    sale.publish(7, 30_000).await;
    let budget = Budget { max: 170_000, ..FROM_START };
    assert_eq!(run(&sale, budget, 9).await, "0 1 2 3 4 ChainUsed");
    sale.advance(3 * DAY).await;
    let state = sale.ledger.state();
    assert_eq!((state.opened, state.outflow, state.outflow_max), (3, 150_000, 170_000));
}

#[tokio::test]
async fn the_limit_counts_the_payments_of_settled_channels() {
    let mut sale = Sale::open(Unit::Minute, 100).await;
    sale.publish(5, 250).await;
    assert_eq!(run(&sale, FROM_START, 1).await, "0 1");
    sale.advance(3 * DAY).await;
    let seen = run(&sale, FROM_START, 9).await;
    assert!(seen.contains("3 SpendCap"), "{seen}");
    let refused = sale.buy(FROM_START).await.err();
    assert_matches!(refused, Some(MarketError::Ended(EndReason::SpendCap { .. })));
    assert_eq!(sale.ledger.state().outflow_max, 1_000);
}

#[tokio::test]
async fn an_earlier_start_skips_the_bought_chunks() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(4, 1).await;
    assert_eq!(run(&sale, Budget { from: Some(2), ..FROM_START }, 3).await, "2 3");
    sale.advance(3 * DAY).await;
    sale.publish(1, 1).await;
    assert_eq!(run(&sale, FROM_START, 4).await, "0 1 4");
}

#[tokio::test]
async fn deleted_chunks_are_a_gap_and_leave_the_store() {
    let mut sale = Sale::open(Unit::Chunk, 2).await;
    sale.publish(80, 1).await;
    assert_eq!(run(&sale, FROM_START, 79).await, "0..78 78 79");
    assert_eq!(sale.seller.chunks().unwrap().len(), 71, "two, the sample, and those in flight");
}

#[tokio::test]
async fn pruned_batches_are_a_gap_and_no_sample() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(3, 1).await;
    sale.ledger.state().prune();
    sale.publish(1, 1).await;
    let dial = BuyerEndpoint::open().await.unwrap();
    let terms = request_terms(&*sale.ledger, &*dial, &sale.listing, SealLevel::Gateway, true).await;
    assert_eq!(terms.unwrap().chunks.iter().map(|one| one.sequence).collect::<Vec<_>>(), [3]);
    sale.ledger.state().searches = 0;
    assert_eq!(run(&sale, FROM_START, 3).await, "0..3 3");
    assert_eq!(sale.ledger.state().searches, 1, "only the buyer searches; the seller remembers");
    sale.publish(1, 1).await;
    assert_eq!(run(&sale, FROM_START, 4).await, "4", "a gap is reported once");
}

#[tokio::test]
async fn a_restored_buyer_pays_for_no_chunk_of_its_newer_copy() {
    for unit in [Unit::Chunk, Unit::Minute] {
        let mut sale = Sale::open(unit, 100).await;
        sale.publish(1, 1).await;
        assert_eq!(run(&sale, FROM_START, 0).await, "0");
        let copies = [sale.back_up(), sale.back_up()];
        sale.publish(2, 1).await;
        assert_eq!(run(&sale, FROM_START, 2).await, "1 2");
        // The first copy finds a settled channel, the second one also a channel of the first.
        sale.advance(3 * DAY).await;
        for (copy, next) in copies.into_iter().zip([3, 4]) {
            sale.buyer = copy;
            let mut purchase = sale.buy(FROM_START).await.unwrap();
            sale.publish(1, 1).await;
            let seen = receive(&mut purchase, next).await;
            assert!(
                seen.starts_with("1..") && seen.ends_with(&format!("..{next} {next}")),
                "{seen}"
            );
        }
        sale.advance(3 * DAY).await;
        let state = sale.ledger.state();
        assert_eq!((state.opened, state.outflow, state.outflow_max), (2, 5, 1_000));
    }
}

#[tokio::test]
async fn a_purchase_ends_with_its_offer_and_keeps_its_position() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(1, 1).await;
    let mut purchase = sale.buy(FROM_START).await.unwrap();
    assert_eq!(receive(&mut purchase, 0).await, "0");
    sale.ledger.state().listing = None;
    sale.advance(3 * DAY).await;
    sale.publish(1, 1).await;
    let mut event = purchase.next().await;
    while matches!(event, Some(Ok(PurchaseEvent::Waiting(_)))) {
        event = purchase.next().await;
    }
    assert_matches!(event, Some(Err(MarketError::NoOffer)));
    assert_eq!(purchase.records().position(&sale.listing.id).unwrap().unwrap().lacking, 1);
}

#[tokio::test]
async fn a_paid_chunk_without_a_recorded_key_is_a_gap_after_the_end_of_its_channel() {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(1, 1).await;
    // The buyer crashes before it confirms the chunk.
    assert_eq!(receive(&mut sale.buy(FROM_START).await.unwrap(), 0).await, "0");
    sale.advance(3 * DAY).await;
    sale.publish(1, 1).await;
    assert_eq!(run(&sale, FROM_START, 1).await, "0..1 1");
    sale.advance(3 * DAY).await;
    assert_eq!(sale.ledger.state().outflow, 2);
}
