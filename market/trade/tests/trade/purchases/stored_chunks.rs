//! Chunks of stored readings at a real seller service: their extent in time, and their erasure.

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use weft_core::{
    keys::HostVerifier,
    market::{batch::Reading, objects::Listing, terms::Unit},
    time::Time,
    tx::{Body, ContentType},
};
use weft_market::{
    frame::{Ask, PeriodRequest, ToSeller},
    seal::ChunkLimits,
    store::{MemoryStore, SellerRecords, Store},
};
use weft_trade::sell::{
    STREAM_BATCHES_MAX, SaleEvent, SellerService, ServiceSettings, SharedStore,
};

use super::{
    ledger::MemoryLedger,
    sale::{POLL, Sale},
};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

/// The origin of all times here: a full hour in 2025, because SenML has no times before 1978.
const ORIGIN: u64 = 490_000 * HOUR;

/// A seller per net reading, which can restart.
struct NetSeller {
    ledger: Arc<MemoryLedger>,
    listing: Listing,
    records: SellerRecords,
    shared: Option<SharedStore>,
}

impl NetSeller {
    async fn new(is_shared: bool, sample: u16) -> Self {
        let Sale { ledger, mut listing, .. } = Sale::open(Unit::Reading, 1).await;
        listing.offer.sample.readings = sample;
        let store: Arc<dyn Store> = Arc::new(MemoryStore::default());
        let mut records = SellerRecords::new(store.clone());
        let mut shared = None;
        if is_shared {
            let opened = SharedStore::open(store, ledger.clone()).await.unwrap();
            records = shared.insert(opened).records(&listing.offer.stream);
        }
        Self { ledger, listing, records, shared }
    }

    async fn start(&self, erased: &[Range<Time>]) -> SellerService {
        let secret = self.records.open(&self.listing.offer.stream, [4; 32]).unwrap();
        self.records.start_blinding().unwrap();
        let defaults = ServiceSettings::new(self.listing.clone(), ChunkLimits::default());
        let shared = self.shared.as_ref();
        let settings = ServiceSettings { is_net: true, shared, erased, ..defaults };
        let records = self.records.clone();
        let ledger = self.ledger.clone();
        let verify = Arc::new(HostVerifier);
        SellerService::open(settings, secret, records, ledger, verify).await.unwrap()
    }

    /// The number of readings that a buyer of `times` pays for.
    async fn quote(&self, service: &SellerService, times: Range<u64>) -> u64 {
        let mut request = PeriodRequest::all(self.listing.id);
        request.times = span(times);
        service.port().quote_measured(request).await.unwrap().readings
    }

    /// The length of the answer to a request for the sample.
    async fn sample_bytes(&self, service: &SellerService) -> usize {
        let ask = ToSeller::Ask(Ask { offer: self.listing.id, sample: true });
        let mut session = service.port().open([0; 32]).await.unwrap();
        session.exchange(vec![ask], 1_000 * POLL).await.0.len()
    }
}

const fn span(ms: Range<u64>) -> Range<Time> {
    Time::from_millis(ORIGIN + ms.start)..Time::from_millis(ORIGIN + ms.end)
}

fn reading(ms: u64, text: &str) -> Reading {
    let content_type =
        if text.starts_with('[') { ContentType::SENML_JSON } else { ContentType::TEXT };
    Reading { time: Time::from_millis(ORIGIN + ms), content_type, bytes: text.into() }
}

/// Publishes `readings`, erases `erased` after the first `before` of them, and waits for all.
async fn publish(
    service: &SellerService,
    readings: &[Reading],
    before: usize,
    erased: &[Range<Time>],
) {
    let mut events = service.events();
    for (at, reading) in readings.iter().enumerate() {
        if at == before {
            service.erase(erased.to_vec()).await.unwrap();
        }
        service.publish(reading.clone()).await.unwrap();
    }
    let mut count = 0;
    while count < readings.len() {
        if let Ok(SaleEvent::Published { readings, .. }) = events.recv().await.unwrap() {
            count += usize::from(readings);
        }
    }
}

#[tokio::test]
async fn a_period_of_stored_readings_costs_about_its_readings_at_each_rate() {
    for step in [1_000, MINUTE, 10 * MINUTE, HOUR, 24 * HOUR] {
        let seller = NetSeller::new(false, 0).await;
        let service = seller.start(&[]).await;
        let readings = Vec::from_iter((0..600).map(|at| reading(at * step, "1")));
        publish(&service, &readings, usize::MAX, &[]).await;
        assert!(seller.records.chunks().unwrap().len() <= 600 / 8 + 1, "step {step}");
        let beyond_max = 2 * (7 + HOUR / step).min(255);
        for (first, count) in [(0, 1), (7, 2), (119, 62), (300, 7), (250, 168)] {
            let paid = seller.quote(&service, first * step..(first + count) * step).await;
            assert!(
                (count..=count + beyond_max).contains(&paid),
                "step {step}: {paid} for {count}"
            );
        }
    }
}

#[tokio::test]
async fn a_history_is_posted_in_bundles_and_in_order() {
    let seller = NetSeller::new(true, 0).await;
    let service = seller.start(&[]).await;
    let readings = Vec::from_iter((0..1_600).map(|at| reading(at * HOUR, "1")));
    publish(&service, &readings, usize::MAX, &[]).await;

    let mut bodies = Vec::from_iter(seller.ledger.state().bodies.values().cloned());
    bodies.sort_by_key(|body| body.sequence);
    let chunks_of = |body: &Body| {
        Vec::from_iter(body.readings().filter_map(|it| Some(it.data.sealed_batch()?.chunk)))
    };
    let posted = Vec::from_iter(bodies.iter().map(chunks_of));
    assert_eq!(posted.concat(), Vec::from_iter(0..200));
    assert!(posted.iter().all(|chunks| chunks.len() as u64 <= STREAM_BATCHES_MAX));
    assert!(posted.iter().any(|chunks| chunks.len() > 1), "{posted:?}");
    assert_eq!(seller.quote(&service, 0..1_600 * HOUR).await, 1_600);
}

/// The erasure finds its readings in the queue, in a begun chunk, in flight, or on disk.
#[tokio::test]
async fn no_erased_reading_is_for_sale_whenever_the_erasure_comes() {
    let mut readings = Vec::from_iter((0..40).map(|at| reading(at * HOUR, "1")));
    // A pack that arrived later has a record in the span, relative to its arrival.
    readings[20] = reading(20 * HOUR, r#"[{"n":"t","v":1,"t":-57600}]"#);
    let erased = [span(3 * HOUR..5 * HOUR)];
    for is_shared in [false, true] {
        for before in [Some(21), Some(24), Some(39), None] {
            let seller = NetSeller::new(is_shared, 0).await;
            let mut service = seller.start(&[]).await;
            publish(&service, &readings, before.unwrap_or(usize::MAX), &erased).await;
            if before.is_none() {
                drop(service);
                service = seller.start(&erased).await;
            }
            for _ in 0..2 {
                let mut for_sale = BTreeSet::new();
                for at in 0..40 {
                    if seller.quote(&service, at * HOUR..at * HOUR + 1).await > 0 {
                        for_sale.insert(at);
                    }
                }
                let second_end = before.unwrap_or(24).min(24) as u64;
                let expected: BTreeSet<_> = (8..16).chain(second_end..40).collect();
                assert_eq!(for_sale, expected, "shared: {is_shared}, before: {before:?}");
                drop(service);
                service = seller.start(&[]).await;
            }
            assert_eq!([0, 2].map(|chunk| seller.records.ciphertext(chunk).unwrap()), [None, None]);
        }
    }
}

#[tokio::test]
async fn an_erased_sample_is_not_replaced_by_later_readings() {
    let seller = NetSeller::new(false, 4).await;
    let service = seller.start(&[]).await;
    let without_sample = seller.sample_bytes(&service).await;
    let readings = Vec::from_iter((0..9).map(|at| reading(at, "1")));
    publish(&service, &readings[..8], usize::MAX, &[]).await;
    assert!(seller.sample_bytes(&service).await > without_sample);
    publish(&service, &readings[8..], 0, &[span(0..1)]).await;
    assert_eq!(seller.sample_bytes(&service).await, without_sample);
    drop(service);
    assert_eq!(seller.sample_bytes(&seller.start(&[]).await).await, without_sample);
}
