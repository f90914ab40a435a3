//! A seller's channels after the end of its offer, and after an outage.

use std::time::Duration;

use weft_core::{codec::Reader, market::terms::Unit, time::Time};
use weft_market::store::{ListingState, Table, WriteBatch};
use weft_trade::{
    buy::Budget,
    sell::{LapseReceiver, Trouble, settle_channels},
};

use super::{
    DAY, FROM_START, receive, run,
    sale::{Sale, WAIT},
};

/// A stopped seller with three paid ticks, of which it has claimed `claimed`.
async fn stopped_sale(claimed: u64) -> Sale {
    let mut sale = Sale::open(Unit::Chunk, 100).await;
    sale.publish(3, 1).await;
    run(&sale, Budget { readings: Some(2 * claimed), ..FROM_START }, claimed - 1).await;
    sale.advance(0).await;
    sale.ledger.state().drops_claims = true;
    if claimed < 3 {
        receive(&mut sale.buy(FROM_START).await.unwrap(), 2).await;
    }
    let patience = if claimed < 3 { Duration::ZERO } else { Duration::from_secs(60) };
    sale.service.stop(patience).await.unwrap();
    sale
}

#[tokio::test]
async fn only_the_channels_of_an_ended_offer_are_closed() {
    let sale = stopped_sale(1).await;
    for (listing, closes) in [(Some(sale.listing.clone()), 0), (None, 1)] {
        sale.ledger.state().listing = listing;
        let warnings = settle_channels(&*sale.ledger, &sale.seller, None, None).await.unwrap();
        assert_eq!((warnings, sale.ledger.state().closes), (Vec::new(), closes));
        assert_eq!(sale.seller.opened().unwrap().len(), 1 - closes);
    }
    assert_eq!(sale.ledger.state().channels.values().next().unwrap().claimed, 3);
}

#[tokio::test]
async fn a_start_reports_exactly_the_lapsed_payments_once() {
    for (claimed, is_pruned) in [(1, false), (1, true), (3, false), (3, true)] {
        let sale = stopped_sale(claimed).await;
        sale.ledger.state().advance(3 * DAY);
        if is_pruned {
            sale.ledger.state().prune();
        }
        let settle = || settle_channels(&*sale.ledger, &sale.seller, Some(sale.listing.id), None);
        let warnings = settle().await.unwrap();
        assert_eq!(warnings.len(), usize::from(claimed < 3), "{warnings:?}");
        assert!(warnings.iter().all(|text| text.contains("2 paid units, worth 2,")));
        assert!(settle().await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn a_receiver_gets_a_lapse_in_place_of_the_warning() {
    let sale = stopped_sale(1).await;
    sale.ledger.state().advance(3 * DAY);
    let (sender, lapses) = std::sync::mpsc::sync_channel(2);
    let receiver: LapseReceiver = std::sync::Arc::new(move |lapse| sender.send(lapse).unwrap());
    let warnings = settle_channels(&*sale.ledger, &sale.seller, None, Some(&receiver)).await;
    assert_eq!((warnings.unwrap(), lapses.try_iter().count()), (Vec::new(), 1));
}

#[tokio::test]
async fn a_running_seller_reports_a_lapse() {
    let sale = stopped_sale(1).await;
    sale.ledger.state().advance(3 * DAY);
    let service = sale.restart().await;
    let mut events = service.events();
    let Trouble(text) = events.recv().await.unwrap().unwrap_err();
    assert!(text.contains("lapsed: 2 paid units"), "{text}");
    WAIT.until_async(async || sale.seller.opened().unwrap().is_empty()).await;
}

/// The sample has each record as table, key and value: two claimed ticks of 500, and an expiry.
#[tokio::test]
async fn the_sample_of_claims_and_listing_state_is_read() {
    let sale = stopped_sale(1).await;
    let channel = sale.seller.opened().unwrap()[0].channel;
    let sample = include_bytes!("../../../../../testing/compat/files/seller-listing.records");
    let mut reader = Reader::new(sample);
    let mut batch = WriteBatch::default();
    while reader.u8().is_ok() {
        let key = reader.blob("key", 64).unwrap();
        let key = match key.strip_suffix(&[0; 32]) {
            Some(prefix) => [prefix, channel.as_bytes()].concat(),
            None => key.to_vec(),
        };
        batch.put(Table::Single, &key, reader.blob("value", 64).unwrap().to_vec());
    }
    sale.seller.store().write(&batch).unwrap();
    sale.ledger.state().advance(3 * DAY);
    sale.ledger.state().prune();
    let warnings = settle_channels(&*sale.ledger, &sale.seller, None, None).await.unwrap();
    assert!(warnings[0].contains("1 paid units, worth 500,"), "{warnings:?}");
    let state = sale.seller.listing_state().unwrap();
    let expiry = Time::from_millis(1_800_000_000_000);
    assert_eq!(state, ListingState::Until(expiry));
    assert_eq!(state.when_missing(Time::ZERO).when_missing(expiry), ListingState::Ended);
    assert_eq!(state.when_missing(expiry), ListingState::Unlisted);
}
