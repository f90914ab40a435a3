//! Seller: offers a stream of readings and serves buyers.

use std::{
    ops::Range,
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::{Stream, StreamExt as _};
use tokio::{
    sync::{broadcast, watch},
    task::JoinHandle,
};
use weft_core::{
    digest::BodyId,
    keys::HostVerifier,
    market::{batch::Reading, objects::Listing},
    time::Time,
    tx::{SealedBody, StreamName},
};
use weft_formats::signed::Message;
use weft_market::{
    frame::PeriodRequest,
    seal::StreamSecret,
    seller::Revenue,
    store::{ListingState, MarketStore, SellerRecords},
};
use weft_readings::BuyerEndpoint;
use weft_sealed::ledger_error::LedgerError;

use super::{
    SaleDetails, SaleSettings, SaleStore, SellerService, SellerServiceEvent, SellerServiceSettings,
    SellerSite, ServiceOptions,
    listing::{WantedOffer, end_own_offer, put_listing_state, time_of_updates},
    offer_keeper::{Observations, OfferKeeper, OfferState},
    restart::{SaleStart, find_start, keep_recording, record_sequences},
    sale_settings::span,
    settle_channels,
    signers::{Signers, join_statements},
};
use crate::{
    MarketError, blocking,
    buy::request_period,
    ledger::{HttpLedger, Ledger},
};

/// Longest wait for the ledger to show the claims of a sale that stops.
const CLAIM_TIME: Duration = Duration::from_secs(30);

/// Running sale of a stream. Dropping it stops the service without a last claim.
pub struct StreamSale {
    service: Arc<SellerService>,
    ledger: Arc<HttpLedger>,
    listing: Listing,
    is_blinded: bool,
    is_net: bool,
    /// Number of the next readings that can become part of the free sample.
    sample_room: AtomicUsize,
    start: SaleStart,
    records: SellerRecords,
    signers: Signers,
    observations: Option<Arc<Observations>>,
    recorder: Option<JoinHandle<()>>,
    keeper: JoinHandle<()>,
    offer_state: watch::Receiver<OfferState>,
    /// Whether the sale has ended its offer itself.
    has_ended: AtomicBool,
    /// Taken at the stop.
    site: Option<Arc<SellerSite>>,
}

impl StreamSale {
    /// Starts selling with the records in `store`, at a site that other sales can share. The last
    /// sale closes the site.
    ///
    /// An earlier offer is reused if its terms are equal. From protocol 8 on, it is updated if
    /// price and unit are equal. Otherwise a new offer replaces it, and its channels are closed.
    /// The chunks continue above those of each earlier run, also if `store` is an older copy.
    pub async fn open(
        site: Arc<SellerSite>,
        sale: SaleSettings,
        details: SaleDetails,
        store: SaleStore<'_>,
    ) -> Result<Self, MarketError> {
        let ledger = site.ledger.clone();
        let offer = sale.offer(&site)?;
        let mut wanted = WantedOffer { offer, details, lifetime: span(sale.lasts) };
        let is_renewable = time_of_updates(&ledger).await?.is_some();
        wanted.check(is_renewable)?;
        ledger.require_key().await?;
        let (records, mut secret, before) =
            open_records(store, wanted.offer.stream.clone()).await?;
        let lapses = site.lapses_of(&wanted.offer.stream);
        let shared = if let SaleStore::Shared(shared) = store { Some(shared) } else { None };
        let mut options =
            ServiceOptions { lapses: lapses.as_ref(), shared, ..ServiceOptions::default() };
        let listed = ledger.own_listings(&sale.stream).await?;
        let is_shared = options.shared.is_some();
        let mut start = find_start(&ledger, &records, &wanted, &listed, is_shared).await?;
        ledger.sold.add(&sale.stream);
        // The holder of another copy of the directory could derive the keys of all further chunks.
        if wanted.details.is_moved {
            let from = start.next;
            let fresh = crate::random_secret()?;
            blocking(&records, move |records| records.renew_secret(from, fresh)).await?;
            secret.renew(from, fresh);
        }
        let sensor = blocking(&records, |records| records.sensor()).await?;
        if is_renewable && wanted.details.describes_readings {
            wanted.name_sensor(sensor.clone());
        }
        let Some((listing, is_net)) =
            wanted.list(&ledger, &records, before, sale.cut, is_renewable).await?
        else {
            let warnings = settle_channels(&*ledger, &records, None, options.lapses).await?;
            return Err(describe_ended(warnings));
        };
        put_listing_state(&records, ListingState::Until(listing.offer.expiry)).await?;
        let settled = settle_channels(&*ledger, &records, Some(listing.id), options.lapses);
        start.warnings.extend(settled.await?);
        let observations = match wanted.details.describes_readings {
            true => Some(Arc::new(Observations::open(&wanted, &records, secret.clone()).await?)),
            false => None,
        };
        let sensor = join_statements(sensor, wanted.details.profile.sensor.clone());
        let signers = Signers::new(records.clone(), sensor, start.next > 0);
        let others = ledger.own_listings(&sale.stream).await?.into_iter().map(|other| other.id);
        start.other_offers = others.filter(|other| *other != listing.id).collect();
        let is_blinded = blocking(&records, |records| records.blinded_from()).await?.is_some();
        let settings = SellerServiceSettings {
            level: sale.level,
            retention_bytes: sale.retention_bytes,
            limits: sale.limits,
            ..SellerServiceSettings::new(listing.clone(), sale.cut)
        };
        options.is_net = is_net;
        options.erased = &wanted.details.erased;
        let driver: Arc<dyn Ledger> = ledger.clone();
        let verify = Arc::new(HostVerifier);
        let service =
            SellerService::open(settings, options, secret, records.clone(), driver, verify);
        let service = Arc::new(service.await?);
        site.add(service.port().clone(), listing.clone(), is_net);
        let recorder =
            start.is_certain.then(|| tokio::spawn(keep_recording(ledger.clone(), records.clone())));
        let (state, offer_state) =
            watch::channel(OfferState { listing: listing.clone(), is_renewable, ended: None });
        let keeper = OfferKeeper {
            wanted: wanted.into(),
            observations: observations.clone(),
            state,
            ledger: ledger.clone(),
            records: records.clone(),
            offers: site.offers.clone(),
            service: service.clone(),
        };
        // Each chunk has a reading, so later chunks lie beyond the sample.
        let sample_room = u64::from(listing.offer.sample.readings).saturating_sub(start.next);
        Ok(Self {
            sample_room: usize::try_from(sample_room).unwrap_or(usize::MAX).into(),
            service,
            ledger,
            listing,
            is_blinded,
            is_net,
            start,
            records,
            signers,
            observations,
            recorder,
            keeper: tokio::spawn(keeper.run()),
            offer_state,
            has_ended: false.into(),
            site: Some(site),
        })
    }

    /// Returns the findings at the start, such as chunks that a restored directory lacks.
    pub const fn start(&self) -> &SaleStart {
        &self.start
    }

    /// Returns the records of the sale, which only its service may write.
    pub const fn records(&self) -> &SellerRecords {
        &self.records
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

    /// Whether the offer is priced per net reading.
    pub const fn is_net(&self) -> bool {
        self.is_net
    }

    /// Publishes one reading. Waits while too many readings are on their way to the ledger.
    pub async fn publish(&self, reading: Reading) -> Result<(), MarketError> {
        self.observe(slice::from_ref(&reading), None).await?;
        let less = |room: usize| room.checked_sub(1);
        // An error means that the sample is full.
        let _ = self.sample_room.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
        Ok(self.service.publish(reading).await?)
    }

    /// Whether chunks can carry signatures. Other prices would count them, or would give a whole
    /// message for the price of one reading.
    #[doc(hidden)]
    pub const fn carries_signatures(&self) -> bool {
        self.is_net && self.is_blinded
    }

    /// Publishes the readings of `message` in one chunk, with the signature of their sensor if the
    /// offer allows that. The free sample gets none.
    #[doc(hidden)]
    pub async fn publish_signed(&self, message: Message) -> Result<(), MarketError> {
        let stream = self.listing.offer.stream.as_str();
        let is_free = self.sample_room.load(Ordering::Relaxed) > 0;
        if is_free || !self.carries_signatures() || !message.is_for(stream) {
            for reading in message.readings() {
                self.publish(reading.clone()).await?;
            }
            return Ok(());
        }
        let address = message.sensor().text(self.ledger.poster().kind());
        self.observe(message.readings(), Some(address)).await?;
        Ok(self.service.publish_signed(message).await?)
    }

    /// Notes the next `readings` for the description, with the address of their `signer`.
    async fn observe(
        &self,
        readings: &[Reading],
        signer: Option<String>,
    ) -> Result<(), MarketError> {
        let changed = self.signers.add(signer).await?;
        let Some(observations) = &self.observations else { return Ok(()) };
        for reading in readings {
            observations.add(self.listing.offer.stream.as_str(), reading);
        }
        if let Some(sensor) = changed {
            observations.set_sensor(sensor);
        }
        Ok(())
    }

    /// Deletes each chunk with a reading in `spans`, which are all erased spans of the stream.
    #[doc(hidden)]
    pub async fn erase(&self, spans: Vec<Range<Time>>) -> Result<(), MarketError> {
        Ok(self.service.erase(spans).await?)
    }

    /// Tells buyers that the source ends after `readings`, which count from the start of the sale.
    #[doc(hidden)]
    pub async fn announce(&self, readings: u64) -> Result<(), MarketError> {
        Ok(self.service.announce(readings).await?)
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
        end_own_offer(&self.ledger, &self.records, self.listing.id).await?;
        self.has_ended.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Notifies all buyers, claims their payments, and waits for the ledger for at most 30 s.
    /// After the end of the offer, it then closes the channels, which takes at most as long.
    /// Returns warnings like those of [`SaleStart::warnings`].
    pub async fn stop(mut self) -> Result<Vec<String>, MarketError> {
        self.keeper.abort();
        // The ledger would refuse the claims.
        match self.ledger.poster().obstacle().await {
            Ok(Some(obstacle)) if obstacle.is_key() => self.service.stop(Duration::ZERO).await?,
            _ => self.service.stop(CLAIM_TIME).await?,
        }
        let mut warnings = Vec::new();
        if *self.has_ended.get_mut() || self.offer_state.borrow().ended.is_some() {
            let stream = &self.listing.offer.stream;
            let lapses = self.site.as_ref().and_then(|site| site.lapses_of(stream));
            warnings = settle_channels(&*self.ledger, &self.records, None, lapses.as_ref()).await?;
        }
        // A connection that is closing would keep the port from the next sale.
        let site = self.site.take().inspect(|site| site.offers.remove(&self.listing.id));
        if let Some(site) = site.and_then(Arc::into_inner) {
            site.close().await;
        }
        if self.start.is_certain {
            record_sequences(&self.ledger, &self.records).await;
        }
        Ok(warnings)
    }
}

impl SellerSite {
    /// Ends the offers of `store` for a stream whose sale does not run, and closes their channels.
    /// A later sale lists a new offer. Returns warnings like those of [`SaleStart::warnings`].
    #[doc(hidden)]
    pub async fn end_offers(
        &self,
        stream: &StreamName,
        store: SaleStore<'_>,
    ) -> Result<Vec<String>, MarketError> {
        let (records, _, stored) = open_records(store, stream.clone()).await?;
        let stored = stored.map(|offer| offer.body.id());
        for listing in self.ledger.own_listings(stream.as_str()).await? {
            let is_own =
                stored == Some(listing.id) || listing.offer.endpoint == self.offers.endpoint;
            // A restored store knows neither a later offer nor the key of its endpoint.
            if is_own || (self.has_place_of(&listing) && !is_served(&listing).await?) {
                end_own_offer(&self.ledger, &records, listing.id).await?;
            }
        }
        put_listing_state(&records, ListingState::Unlisted).await?;
        let lapses = self.lapses_of(stream);
        Ok(settle_channels(&*self.ledger, &records, None, lapses.as_ref()).await?)
    }

    /// An offer of the account for `stream` at which another seller answers.
    #[doc(hidden)]
    pub async fn find_other_seller(
        &self,
        stream: &StreamName,
    ) -> Result<Option<BodyId>, MarketError> {
        for listing in self.ledger.own_listings(stream.as_str()).await? {
            if !self.has_place_of(&listing) && is_served(&listing).await? {
                return Ok(Some(listing.id));
            }
        }
        Ok(None)
    }

    /// Whether this socket has an address of the offer, so that no other seller can serve it there.
    fn has_place_of(&self, listing: &Listing) -> bool {
        listing.offer.addresses.iter().any(|address| self.addresses.contains(address))
    }
}

impl Drop for StreamSale {
    fn drop(&mut self) {
        self.site.iter().for_each(|site| site.offers.remove(&self.listing.id));
        self.keeper.abort();
        self.recorder.iter().for_each(JoinHandle::abort);
    }
}

async fn is_served(listing: &Listing) -> Result<bool, MarketError> {
    let socket = BuyerEndpoint::open().await?;
    Ok(request_period(&*socket, listing, PeriodRequest::all(listing.id)).await.is_ok())
}

/// The failure of a sale whose offer stays ended, with the `warnings` about its channels.
fn describe_ended(mut warnings: Vec<String>) -> MarketError {
    warnings.insert(0, "its owner has ended the offer".to_owned());
    LedgerError::refused(SaleDetails::ENDED, &warnings.join("; ")).into()
}

/// Opens the records of `stream`. Returns them with the secret, and with the last offer.
async fn open_records(
    store: SaleStore<'_>,
    stream: StreamName,
) -> Result<(SellerRecords, StreamSecret, Option<SealedBody>), MarketError> {
    let records = match store {
        SaleStore::Shared(shared) => shared.records(&stream),
        SaleStore::Directory(dir) => SellerRecords::new(Arc::new(
            blocking(&dir.to_owned(), |dir| MarketStore::open(&dir)).await?,
        )),
    };
    let fresh = crate::random_secret()?;
    blocking(&records, move |records| {
        let secret = records.open(&stream, fresh)?;
        let offer = records.offer()?;
        Ok((records, secret, offer))
    })
    .await
}
