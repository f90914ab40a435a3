//! A real seller on loopback, and the store of one buyer.

use std::{sync::Arc, time::Duration};

use tokio::sync::broadcast;
use weft_api::machine_time;
use weft_core::{
    digest::BodyId,
    keys::HostVerifier,
    market::{
        batch::Reading,
        objects::Listing,
        terms::{Sample, Unit},
    },
    time::{Span, Time},
    tx::{ContentType, Offer, StreamName, Title},
    units::Amount,
};
use weft_market::{
    seal::ChunkLimits,
    store::{MemoryStore, SellerRecords, Store, Table, WriteBatch},
};
use weft_readings::{BuyerEndpoint, SellerEndpoint};
use weft_testing::{DEADLINE, Wait};
use weft_trade::{
    MarketError,
    buy::{Budget, MarketBuyer, StreamPurchase},
    ledger::Ledger as _,
    sell::{SaleEvent, SellerService, ServiceSettings, Trouble},
};

use super::ledger::MemoryLedger;

pub(crate) const POLL: Duration = Duration::from_millis(10);
pub(crate) const WAIT: Wait = Wait::new(DEADLINE, POLL);

pub(crate) struct Sale {
    pub(crate) ledger: Arc<MemoryLedger>,
    pub(crate) listing: Listing,
    pub(crate) seller: SellerRecords,
    pub(crate) buyer: Arc<dyn Store>,
    pub(crate) service: Arc<SellerService>,
    events: broadcast::Receiver<Result<SaleEvent, Trouble>>,
}

impl Sale {
    /// Sells chunks of two readings for 1 per `unit`, and at most `listed` of them.
    pub(crate) async fn open(unit: Unit, listed: usize) -> Self {
        Self::open_in(Arc::new(MemoryStore::default()), unit, listed).await
    }

    /// As [`Self::open`], with the store of the seller.
    pub(crate) async fn open_in(store: Arc<dyn Store>, unit: Unit, listed: usize) -> Self {
        let ledger = Arc::new(MemoryLedger::new(machine_time()));
        let listen = "127.0.0.1:0".parse().unwrap();
        let mut endpoint = SellerEndpoint::open(listen, Vec::new(), [2; 32]).await.unwrap();
        let offer = Offer {
            stream: StreamName::parse("s").unwrap(),
            source: ledger.account(),
            title: Title::parse("s").unwrap(),
            unit,
            price: Amount(1),
            sample: Sample { readings: 10, delay_s: 0 },
            endpoint: endpoint.endpoint,
            addresses: endpoint.addresses.clone(),
            terms: [0; 32],
            expiry: machine_time() + Span::from_secs(300 * 24 * 3_600),
        };
        let listing = Listing { id: BodyId([3; 32]), seller: offer.source, bond: Amount(0), offer };
        ledger.state().listing = Some(listing.clone());
        let seller = SellerRecords::new(store);
        let secret = seller.open(&listing.offer.stream, [4; 32]).unwrap();
        let cut = ChunkLimits { count: 2, within: Span::from_secs(3_600) };
        let mut settings = ServiceSettings::new(listing.clone(), cut);
        settings.limits.listed = listed;
        let verify = Arc::new(HostVerifier);
        let service = SellerService::open(settings, secret, seller.clone(), ledger.clone(), verify);
        let service = Arc::new(service.await.unwrap());
        let (events, serving) = (service.events(), service.clone());
        tokio::spawn(async move {
            let _socket = endpoint.door;
            while let Some(guest) = endpoint.guests.accept().await {
                serving.serve(guest.connection.clone(), Box::new(guest)).await.unwrap();
            }
        });
        Self { ledger, listing, seller, buyer: Arc::new(MemoryStore::default()), service, events }
    }

    /// Starts another service with the seller's records, as after a crash.
    pub(crate) async fn restart(&self) -> SellerService {
        let secret = self.seller.open(&self.listing.offer.stream, [0; 32]).unwrap();
        let cut = ChunkLimits { count: 2, within: Span::from_secs(3_600) };
        let settings = ServiceSettings::new(self.listing.clone(), cut);
        let (records, ledger) = (self.seller.clone(), self.ledger.clone());
        SellerService::open(settings, secret, records, ledger, Arc::new(HostVerifier))
            .await
            .unwrap()
    }

    /// Publishes `count` chunks, each of which costs `minutes` ticks under the unit of a minute.
    pub(crate) async fn publish(&mut self, count: usize, minutes: u64) {
        for _ in 0..count {
            for time in [0, (minutes - 1) * 60_000].map(Time::from_millis) {
                let reading = Reading { time, content_type: ContentType::RAW, bytes: vec![1] };
                self.service.publish(reading).await.unwrap();
            }
            while !matches!(self.events.recv().await.unwrap(), Ok(SaleEvent::Published { .. })) {}
        }
    }

    /// Waits until the ledger has paid out all payments, and lets time pass until the seller knows.
    pub(crate) async fn advance(&self, minutes: u64) {
        WAIT.until_async(async || {
            let revenue = self.service.revenue().await.unwrap();
            let is_paid = revenue.iter().all(|one| one.claimed == one.worth);
            if !is_paid {
                self.service.claim(None).await.unwrap();
            }
            is_paid
        })
        .await;
        self.ledger.state().advance(minutes);
        let time = self.ledger.state().time;
        WAIT.until_async(async || self.ledger.state().seen >= time).await;
    }

    pub(crate) async fn buy(&self, budget: Budget) -> Result<StreamPurchase, MarketError> {
        StreamPurchase::start(self.listing.id, budget, None, self.market_buyer().await).await
    }

    pub(crate) async fn market_buyer(&self) -> MarketBuyer {
        let dial = BuyerEndpoint::open().await.unwrap();
        MarketBuyer::new(self.buyer.clone(), self.ledger.key.clone(), self.ledger.clone(), dial)
    }

    /// Copies the buyer's store.
    pub(crate) fn back_up(&self) -> Arc<dyn Store> {
        let copy = MemoryStore::default();
        self.copy_buyer_to(&copy);
        Arc::new(copy)
    }

    pub(crate) fn copy_buyer_to(&self, copy: &dyn Store) {
        let mut batch = WriteBatch::default();
        for table in [Table::Single, Table::Purchase, Table::Progress, Table::Spent] {
            for (key, value) in self.buyer.list(table, &[], usize::MAX).unwrap() {
                batch.put(table, &key, value);
            }
        }
        copy.write(&batch).unwrap();
    }
}
