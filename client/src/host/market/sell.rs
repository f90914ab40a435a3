//! Seller: offers a stream of readings and serves buyers.

use std::{path::Path, sync::Arc, time::Duration};

use futures_util::{Stream, StreamExt as _};
use tokio::{
    sync::{broadcast, watch},
    task::JoinHandle,
};
use weft_core::{
    digest::BodyId,
    keys::HostVerifier,
    market::{
        batch::{Reading, SealLevel},
        objects::Listing,
        terms::{Sample, Unit},
    },
    time::{Span, Time},
    tx::{Offer, OfferEnd, Payload, StreamName, Title},
    units::Amount,
};
use weft_market::{
    drive::{Ledger, SellerService, SellerServiceEvent, SellerServiceSettings},
    seal::ChunkLimits,
    seller::{Limits, Revenue},
    store::{FjallStore, SellerRecords},
};
use weft_net::{AlpnEndpoint, AlpnListener};

use super::{
    HttpLedger, MarketError, SellerEndpoint, blocking,
    listing::{WantedOffer, time_of_updates},
    offer_keeper::{OfferKeeper, OfferState},
    post,
    restart::{SaleStart, find_start, keep_recording, record_sequences},
};
use crate::host::machine_time;

/// Settings of an offer.
#[derive(Clone, Debug)]
pub struct SaleSettings {
    /// Stream name: 1 to 64 bytes of UTF-8 without control characters.
    pub stream: String,
    /// Title for people: 1 to 128 bytes. Default: the stream name.
    pub title: String,
    /// Unit that one tick pays for. Default: one reading. The blinding of a chunk counts as a
    /// reading, so a new offer of single readings has the unit of one chunk, at the same price.
    pub unit: Unit,
    /// Price of a tick in base units, above 0.
    pub price: u64,
    /// Free sample. Default: up to 10 readings that are at least a minute old.
    pub sample: Sample,
    /// Chunk size. Default: one reading.
    pub cut: ChunkLimits,
    /// Trust level of the readings. Default: sealed by the gateway, which is the seller.
    pub level: SealLevel,
    /// Lifetime of the offer. Default 30 days. From protocol 8 on, a running sale renews the offer
    /// once half of this time is left.
    pub lasts: Duration,
    /// Storage limit for sealed chunks, in bytes. Default 1 GiB.
    pub retention_bytes: u64,
    /// Limits and timeouts of sessions.
    pub limits: Limits,
}

impl SaleSettings {
    /// Sells each reading of `stream` for one tick of `price` base units.
    pub fn per_reading(stream: &str, price: u64) -> Self {
        Self {
            stream: stream.to_owned(),
            title: stream.to_owned(),
            unit: Unit::Reading,
            price,
            sample: Sample { readings: 10, delay_s: 60 },
            cut: ChunkLimits::default(),
            level: SealLevel::Gateway,
            lasts: Duration::from_secs(30 * 24 * 60 * 60),
            retention_bytes: 1 << 30,
            limits: Limits::default(),
        }
    }

    fn offer(&self, ledger: &HttpLedger, endpoint: &SellerEndpoint) -> Result<Offer, MarketError> {
        let wrong = |what| {
            move |error: weft_core::codec::DecodeError| MarketError::Terms {
                what,
                rule: error.to_string(),
            }
        };
        Ok(Offer {
            stream: StreamName::parse(&self.stream).map_err(wrong("stream"))?,
            source: ledger.account(),
            title: Title::parse(&self.title).map_err(wrong("title"))?,
            unit: self.unit,
            price: Amount(self.price),
            sample: self.sample,
            endpoint: endpoint.endpoint,
            addresses: endpoint.addresses.clone(),
            terms: [0; 32],
            expiry: machine_time() + span(self.lasts),
        })
    }
}

/// Running sale of a stream. Dropping it stops the service without a last claim.
pub struct StreamSale {
    service: Arc<SellerService>,
    ledger: Arc<HttpLedger>,
    listing: Listing,
    is_blinded: bool,
    start: SaleStart,
    records: SellerRecords,
    acceptor: JoinHandle<()>,
    recorder: Option<JoinHandle<()>>,
    keeper: JoinHandle<()>,
    offer_state: watch::Receiver<OfferState>,
    /// Socket, closed with the service.
    door: Option<AlpnEndpoint>,
}

impl StreamSale {
    /// Starts selling with the store in the directory `dir`, and accepts buyers at `endpoint`. An
    /// earlier offer is reused if its terms are equal. From protocol 8 on, it is updated if price
    /// and unit are equal. Otherwise a new offer replaces it. The chunks continue above those of
    /// each earlier run, also if `dir` is an older copy.
    pub async fn open(
        sale: SaleSettings,
        dir: &Path,
        endpoint: SellerEndpoint,
        ledger: Arc<HttpLedger>,
    ) -> Result<Self, MarketError> {
        Self::open_described(sale, "", dir, endpoint, ledger).await
    }

    /// As [`Self::open`], with a description of at most 1,024 bytes, which needs protocol 8.
    pub async fn open_described(
        sale: SaleSettings,
        description: &str,
        dir: &Path,
        endpoint: SellerEndpoint,
        ledger: Arc<HttpLedger>,
    ) -> Result<Self, MarketError> {
        let offer = sale.offer(&ledger, &endpoint)?;
        let wanted =
            WantedOffer { offer, description: description.to_owned(), lifetime: span(sale.lasts) };
        let is_renewable = time_of_updates(&ledger).await?.is_some();
        wanted.check(is_renewable)?;
        ledger.require_key().await?;
        let (stream, fresh) = (wanted.offer.stream.clone(), super::random_secret()?);
        let dir = dir.to_owned();
        let opened = blocking(&dir, move |dir| {
            let records = SellerRecords::new(Arc::new(FjallStore::open(&dir)?));
            let secret = records.open(&stream, fresh)?;
            let offer = records.offer()?;
            Ok((records, secret, offer))
        });
        let (records, secret, before) = opened.await?;
        let listed = ledger.own_listings(&sale.stream).await?;
        let mut start = find_start(&ledger, &records, &wanted.offer, &listed).await?;
        let listing = wanted.list(&ledger, &records, before, sale.cut, is_renewable).await?;
        let others = ledger.own_listings(&sale.stream).await?.into_iter().map(|other| other.id);
        start.other_offers = others.filter(|other| *other != listing.id).collect();
        let is_blinded = blocking(&records, |records| records.blinded_from()).await?.is_some();
        let settings = SellerServiceSettings {
            level: sale.level,
            retention_bytes: sale.retention_bytes,
            limits: sale.limits,
            ..SellerServiceSettings::new(listing.clone(), sale.cut)
        };
        let driver: Arc<dyn Ledger> = ledger.clone();
        let service =
            SellerService::open(settings, secret, records.clone(), driver, Arc::new(HostVerifier))
                .await?;
        let service = Arc::new(service);
        let acceptor = tokio::spawn(accept_buyers(endpoint.guests, service.clone()));
        let recorder =
            start.is_certain.then(|| tokio::spawn(keep_recording(ledger.clone(), records.clone())));
        let (state, offer_state) =
            watch::channel(OfferState { listing: listing.clone(), is_renewable, ended: None });
        let keeper =
            OfferKeeper { wanted, state, ledger: ledger.clone(), service: service.clone() };
        let keeper = tokio::spawn(keeper.run());
        let door = endpoint.door;
        Ok(Self {
            service,
            ledger,
            listing,
            is_blinded,
            start,
            records,
            acceptor,
            recorder,
            keeper,
            offer_state,
            door,
        })
    }

    /// Returns the findings at the start, such as chunks that a restored directory lacks.
    pub const fn start(&self) -> &SaleStart {
        &self.start
    }

    /// Returns the offer as listed at the start of the sale.
    pub const fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Returns the expiry of the offer if it has passed. `now` counts only below protocol 8, where
    /// no renewal and no halt can move the expiry.
    pub fn passed_expiry(&self, now: Time) -> Option<Time> {
        let OfferState { listing, is_renewable, ended } = &*self.offer_state.borrow();
        let time = if *is_renewable { (*ended)? } else { now.max(ended.unwrap_or(now)) };
        listing.is_over(time).then_some(listing.offer.expiry)
    }

    /// Waits until the offer is no longer listed. Returns its expiry if it has expired; otherwise
    /// a transaction has ended it.
    pub async fn wait_for_end(&self) -> Option<Time> {
        // The keeper drops its sender at the end of the offer.
        let mut state = self.offer_state.clone();
        while state.changed().await.is_ok() {}
        self.passed_expiry(Time::ZERO)
    }

    /// Whether new chunks are blinded. A running offer of an older program stays unblinded if
    /// blinding would raise its price. Anybody can then guess its readings from the ledger.
    pub const fn is_blinded(&self) -> bool {
        self.is_blinded
    }

    /// Publishes one reading. Waits while too many readings are on their way to the ledger.
    pub async fn publish(&self, reading: Reading) -> Result<(), MarketError> {
        Ok(self.service.publish(reading).await?)
    }

    /// Publishes all of `readings`.
    pub async fn publish_all(
        &self,
        readings: impl Stream<Item = Reading>,
    ) -> Result<(), MarketError> {
        let mut readings = std::pin::pin!(readings);
        while let Some(reading) = readings.next().await {
            self.publish(reading).await?;
        }
        Ok(())
    }

    /// Subscribes to events. A slow receiver misses some.
    pub fn events(&self) -> broadcast::Receiver<SellerServiceEvent> {
        self.service.events()
    }

    /// Returns the revenue of each channel.
    pub async fn revenue(&self) -> Result<Vec<Revenue>, MarketError> {
        Ok(self.service.revenue().await?)
    }

    /// Claims all open payments, of one channel or of all.
    pub async fn claim(&self, channel: Option<BodyId>) -> Result<(), MarketError> {
        Ok(self.service.claim(channel).await?)
    }

    /// Returns the number of batches written to the store, and the number of syncs.
    pub fn writes(&self) -> (u64, u64) {
        self.service.writes()
    }

    /// Withdraws the offer, which releases its bond.
    pub async fn end_offer(&self) -> Result<(), MarketError> {
        post(&self.ledger, Payload::OfferEnd(OfferEnd { offer: self.listing.id })).await
    }

    /// Notifies all buyers, claims their payments, and waits for the ledger for at most 30 s.
    pub async fn stop(mut self) -> Result<(), MarketError> {
        self.acceptor.abort();
        self.keeper.abort();
        // The ledger would refuse the claims.
        match self.ledger.poster().obstacle().await {
            Ok(Some(obstacle)) if obstacle.is_key() => {
                self.service.stop_within(Duration::ZERO).await?
            }
            _ => self.service.stop().await?,
        }
        // A connection that is closing would keep the port from the next sale.
        if let Some(door) = self.door.take() {
            door.close().await;
        }
        if self.start.is_certain {
            record_sequences(&self.ledger, &self.records).await;
        }
        Ok(())
    }
}

impl Drop for StreamSale {
    fn drop(&mut self) {
        self.acceptor.abort();
        self.keeper.abort();
        self.recorder.iter().for_each(JoinHandle::abort);
    }
}

/// Accepts connections of buyers.
async fn accept_buyers(mut guests: AlpnListener, service: Arc<SellerService>) {
    while let Some(guest) = guests.accept().await {
        let connection = guest.connection.clone();
        if service.serve(connection, Box::new(guest)).await.is_err() {
            return;
        }
    }
}

fn span(time: Duration) -> Span {
    Span::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}
