//! Sale of a stream: lists its offer, serves buyers, and claims their payments.
//!
//! Invariant: chunks continue above those of each earlier run, also if the store is an older copy.

use std::{
    future::pending,
    ops::Range,
    path::Path,
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::{
    sync::{
        Mutex,
        broadcast::{Receiver, error::RecvError},
        watch,
    },
    task::JoinHandle,
};
use weft_api::{
    content::offer::Sensor,
    time_text::{self, TimeZone},
};
use weft_core::{
    digest::BodyId,
    keys::HostVerifier,
    market::{batch::Reading, details::OfferDetails, objects::Listing},
    time::Time,
    tx::{SealedBody, StreamName},
};
use weft_formats::signed::Message;
use weft_market::{
    seal::StreamSecret,
    seller::Revenue,
    store::{ListingState, MarketStore, RepeatFilter, SellerRecords},
};
use weft_readings::private::ChunkReader;
use weft_sealed::ledger_error::LedgerError;
use weft_text::{
    Error, Notes,
    argument::parse_optional,
    measurement::{Measurement, guess},
};

use super::{
    OFFER_ENDED,
    listing::{WantedOffer, end_own_offer, put_listing_state, time_of_updates},
    notes::{describe_expiry, is_repeat, report_unclaimed, report_warnings},
    offer_keeper::{Observations, OfferKeeper, OfferState},
    options::SellOptions,
    private_source::{PrivateInput, PrivateSource},
    restart::{EarlierSales, SaleStart, find_start, keep_recording, record_sequences},
    row_cursor::{FileRows, RowCursor},
    seller::SellerParts,
    service::{SaleEvent, SellerService, ServiceSettings, SharedStore, Trouble, stopped},
    settlement::{LapseReceiver, settle_channels},
    signers::{Signers, join_statements},
    sockets::SellerSockets,
};
use crate::{
    MarketError, blocking,
    ledger::{HttpLedger, Ledger},
    random_secret,
};

/// Longest wait for the ledger to show the claims of a sale that stops.
const CLAIM_TIME: Duration = Duration::from_secs(30);

/// A running sale. A drop ends the service without a last claim; the next sale makes that claim.
pub struct Sale {
    pub(super) service: Arc<SellerService>,
    ledger: Arc<HttpLedger>,
    /// The offer as listed at the start.
    listing: Listing,
    /// A running offer of an older program stays unblinded if blinding would raise its price.
    pub(super) is_blinded: bool,
    is_net: bool,
    /// Number of the next readings that can become part of the free sample.
    sample_room: AtomicUsize,
    pub(super) start: SaleStart,
    /// Only the service may write chunks and payments.
    pub(super) records: SellerRecords,
    signers: Signers,
    observations: Option<Arc<Observations>>,
    recorder: Option<JoinHandle<()>>,
    keeper: JoinHandle<()>,
    offer_state: watch::Receiver<OfferState>,
    /// Whether the sale has ended its offer, or has seen that end.
    has_ended: AtomicBool,
    /// Taken at the stop. The last sale closes them.
    sockets: Option<Arc<SellerSockets>>,
    private: Option<PrivateSource>,
    /// Taken by the first call of [`Self::serve`].
    inputs: Mutex<Option<ServeInputs>>,
    /// Opened by the first reading of the caller. The lock also orders concurrent calls.
    repeats: Mutex<Option<RepeatFilter>>,
    /// Whether the readings are selected rows, which have no repeats and must all be published.
    has_rows: AtomicBool,
    pub(super) rows: Option<RowCursor>,
    parts: Arc<SellerParts>,
}

/// The payments of a stopped sale.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct SaleSummary {
    /// The number of channels.
    pub channels: usize,
    /// The units that they have paid.
    pub ticks: u64,
    /// The paid units whose claims the ledger does not show. Their proofs stay in the directory.
    pub unclaimed: u64,
}

/// The offer that a sale should have, and what its seller knows about earlier sales.
pub(super) struct SalePlan<'a> {
    pub(super) wanted: WantedOffer,
    pub(super) options: &'a SellOptions,
    pub(super) store: SaleStore<'a>,
    pub(super) earlier: EarlierSales,
    /// The spans in which the owner has erased readings.
    pub(super) erased: Vec<Range<Time>>,
}

/// The place of the chunks and payments of a sale.
#[derive(Clone, Copy)]
pub(super) enum SaleStore<'a> {
    /// A directory for this stream alone.
    Directory(&'a Path),
    /// A store with many streams, whose batches share transactions if their offers are net.
    Shared(&'a SharedStore),
}

/// A sale whose offer is on the ledger, before its service starts.
struct Listed {
    records: SellerRecords,
    secret: StreamSecret,
    start: SaleStart,
    listing: Listing,
    is_net: bool,
    is_renewable: bool,
    /// The signer of the readings, as the store has it.
    sensor: Option<Sensor>,
}

struct ServeInputs {
    events: Receiver<Result<SaleEvent, Trouble>>,
    reader: Option<ChunkReader>,
}

impl Sale {
    /// The id of the offer, which buyers need.
    pub const fn offer(&self) -> BodyId {
        self.listing.id
    }

    /// The name of the unit that the price is for.
    pub const fn unit(&self) -> &'static str {
        if self.is_net { OfferDetails::NET_UNIT } else { self.listing.offer.unit.name() }
    }

    /// Whether the price is one per net reading.
    pub const fn is_net(&self) -> bool {
        self.is_net
    }

    /// The URL at which buyers pay over HTTP, unless the sale takes no such payments.
    pub fn url(&self) -> Option<&str> {
        self.parts.url.as_deref()
    }

    /// Whether the readings come from a private stream.
    pub const fn is_private(&self) -> bool {
        self.private.is_some()
    }

    /// Adds a reading to the next chunk. Waits while many chunks are on their way to the ledger.
    /// Leaves out a reading that was sold before with the same time and content, unless no reading
    /// of another time has come since.
    pub async fn publish(&self, reading: impl Into<Measurement>) -> Result<(), Error> {
        if self.is_private() {
            return Err(Error::usage("this sale takes its readings from a private stream")
                .next("send the reading to the gateway, or start a sale with another name"));
        }
        let Measurement { content: bytes, content_type, time, .. } = reading.into();
        // Concurrent calls keep the order of their times.
        let mut repeats = self.repeats.lock().await;
        let now = self.parts.now(self.ledger.node()).await;
        if let Some(expiry) = self.passed_expiry(now) {
            return Err(describe_expiry(self.offer(), expiry));
        }
        let parse = |text: &str| time_text::parse_past(text, now, &TimeZone::UTC);
        let time = parse_optional("time", time.as_deref(), parse)?.unwrap_or(now);
        let content_type = content_type.unwrap_or_else(|| guess(&bytes));
        let reading = Reading { time, content_type, bytes };
        if self.has_rows.load(Ordering::Relaxed) {
            return Ok(self.publish_reading(reading).await?);
        }
        let name = &self.listing.offer.stream;
        let filter = match &mut *repeats {
            Some(filter) => filter,
            empty => {
                empty.insert(RepeatFilter::open(&self.records, name).map_err(MarketError::from)?)
            }
        };
        if !is_repeat(filter, &reading, name, self.parts.notes)? {
            // The reading counts as sold only afterwards, so that a cancelled call can be repeated.
            self.publish_reading(reading.clone()).await?;
            filter.add(&reading).map_err(MarketError::from)?;
        }
        Ok(())
    }

    /// Passes events to `report`, and sells the readings of a private stream, until the offer ends.
    /// An expiry is an error with the code `offer_expired`. A sale allows one call; it serves the
    /// buyers of published readings also without that call.
    pub async fn serve(
        &self,
        mut report: impl FnMut(SaleEvent) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(ServeInputs { mut events, reader }) = self.inputs.lock().await.take() else {
            return Err(
                Error::usage("`serve` was called before").next("stop the sale, and start it again")
            );
        };
        let reporting = async {
            loop {
                self.handle_event(events.recv().await)?.map_or(Ok(()), &mut report)?;
            }
        };
        let expiry = tokio::select! {
            failed = self.forward(reader) => return failed,
            failed = reporting => return failed,
            expiry = self.wait_for_end() => expiry,
        };
        self.has_ended.store(true, Ordering::Relaxed);
        if let Some(expiry) = expiry {
            return Err(describe_expiry(self.offer(), expiry));
        }
        self.parts.notes.note("the offer has ended");
        Ok(())
    }

    /// Ends the offer, which returns its bond. Otherwise it stays listed for the next sale.
    pub async fn end_offer(&self) -> Result<(), Error> {
        if !self.has_ended.load(Ordering::Relaxed) {
            end_own_offer(&self.ledger, &self.records, self.listing.id).await?;
            self.has_ended.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Notifies the buyers, and claims their payments. After the end of the offer, it also closes
    /// their channels, which returns the rest of each deposit.
    pub fn stop(mut self) -> BoxFuture<'static, Result<SaleSummary, Error>> {
        Box::pin(async move {
            let notes = self.parts.notes;
            let revenue = self.revenue().await?;
            report_warnings(&self.close().await?, notes);
            let ticks = revenue.iter().map(|one| u64::from(one.paid)).sum();
            let unclaimed = report_unclaimed(&revenue, &self.ledger, notes).await;
            Ok(SaleSummary { channels: revenue.len(), ticks, unclaimed })
        })
    }

    /// Sells `stream` with exactly the terms of `options`, from the store `dir`. Unlike a sale of a
    /// [`Seller`](super::Seller), it has no market directory, and gives no notes.
    #[doc(hidden)]
    pub fn in_store<'a>(
        sockets: Arc<SellerSockets>,
        stream: &'a str,
        options: &'a SellOptions,
        dir: &'a Path,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let stream = StreamName::parse(stream).map_err(Error::usage)?;
            let plan = SalePlan {
                wanted: WantedOffer::new(&stream, options, &sockets, false)?,
                options,
                store: SaleStore::Directory(dir),
                earlier: EarlierSales::default(),
                erased: Vec::new(),
            };
            let parts = Arc::new(SellerParts::new(dir, Notes::NONE));
            Ok(Self::open(sockets, parts, plan).await?.with_input(None))
        })
    }

    /// The offer as listed at the start of the sale.
    #[doc(hidden)]
    pub const fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Subscribes to the events, beside [`Self::serve`]. A slow receiver misses some.
    #[doc(hidden)]
    pub fn events(&self) -> Receiver<Result<SaleEvent, Trouble>> {
        self.service.events()
    }

    /// The revenue of each channel.
    #[doc(hidden)]
    pub async fn revenue(&self) -> Result<Vec<Revenue>, MarketError> {
        self.service.revenue().await
    }

    /// Returns for each row of `file` whether no earlier sale has sold it, and tells buyers how
    /// many rows follow. The caller then publishes these rows in order, and nothing else.
    #[doc(hidden)]
    pub async fn select_rows(&self, file: &FileRows) -> Result<Vec<bool>, Error> {
        let rows = self.rows.as_ref().ok_or_else(|| Error::usage("this sale takes no file"))?;
        self.has_rows.store(true, Ordering::Relaxed);
        let are_new = rows.begin(file, &self.start)?;
        let count = are_new.iter().filter(|is_new| **is_new).count();
        self.service.announce(count as u64).await?;
        Ok(are_new)
    }

    /// Publishes `reading` as it is, even if it is a repeat.
    #[doc(hidden)]
    pub async fn publish_reading(&self, reading: Reading) -> Result<(), MarketError> {
        self.observe(slice::from_ref(&reading), None).await?;
        let less = |room: usize| room.checked_sub(1);
        // An error means that the sample is full.
        let _ = self.sample_room.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
        self.service.publish(reading).await
    }

    /// Publishes the readings of `message` in one chunk, with the signature of their sensor if the
    /// offer allows that. The free sample gets none.
    #[doc(hidden)]
    pub async fn publish_signed(&self, message: Message) -> Result<(), MarketError> {
        let stream = self.listing.offer.stream.as_str();
        let is_free = self.sample_room.load(Ordering::Relaxed) > 0;
        // Other prices would count the signatures, or give a whole message for one reading's price.
        let carries_signatures = self.is_net && self.is_blinded;
        if is_free || !carries_signatures || !message.is_for(stream) {
            for reading in message.readings() {
                self.publish_reading(reading.clone()).await?;
            }
            return Ok(());
        }
        let address = message.sensor().text(self.ledger.poster().kind());
        self.observe(message.readings(), Some(address)).await?;
        self.service.publish_signed(message).await
    }

    /// Lists the offer of `plan`, and serves its buyers. [`Self::with_input`] completes the sale.
    pub(super) async fn open(
        sockets: Arc<SellerSockets>,
        parts: Arc<SellerParts>,
        mut plan: SalePlan<'_>,
    ) -> Result<Self, MarketError> {
        let ledger = sockets.ledger.clone();
        let lapses = parts.lapses_of(&plan.wanted.offer.stream);
        let Listed { records, secret, mut start, listing, is_net, is_renewable, sensor } =
            plan.list(&ledger, lapses.as_ref()).await?;
        let SalePlan { wanted, options, store, erased, .. } = plan;
        let observations = match wanted.describes_readings {
            true => Some(Arc::new(Observations::open(&wanted, &records, secret.clone()).await?)),
            false => None,
        };
        let sensor = join_statements(sensor, wanted.profile.sensor.clone());
        let signers = Signers::new(records.clone(), sensor, start.next > 0);
        let own = ledger.own_listings(wanted.offer.stream.as_str()).await?;
        start.other_offers = own.iter().map(|one| one.id).filter(|id| *id != listing.id).collect();
        let is_blinded = blocking(&records, |records| records.blinded_from()).await?.is_some();
        let mut settings = ServiceSettings {
            retention_bytes: u64::from(options.keep_mib) << 20,
            is_net,
            erased: &erased,
            lapses: lapses.as_ref(),
            ..ServiceSettings::new(listing.clone(), options.chunk_limits())
        };
        if let SaleStore::Shared(shared) = store {
            settings.shared = Some(shared);
            settings.limits.listed = options.shared_chunks_max();
        }
        let driver: Arc<dyn Ledger> = ledger.clone();
        let verify = Arc::new(HostVerifier);
        let service = SellerService::open(settings, secret, records.clone(), driver, verify);
        let service = Arc::new(service.await?);
        sockets.add(service.port().clone(), listing.clone(), is_net);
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
            offers: sockets.offers.clone(),
            service: service.clone(),
        };
        // Each chunk has a reading, so later chunks lie beyond the sample.
        let sample_room = u64::from(listing.offer.sample.readings).saturating_sub(start.next);
        Ok(Self {
            service,
            ledger,
            listing,
            is_blinded,
            is_net,
            sample_room: usize::try_from(sample_room).unwrap_or(usize::MAX).into(),
            start,
            records,
            signers,
            observations,
            recorder,
            keeper: tokio::spawn(keeper.run()),
            offer_state,
            has_ended: false.into(),
            sockets: Some(sockets),
            private: None,
            inputs: Mutex::default(),
            repeats: Mutex::default(),
            has_rows: false.into(),
            rows: None,
            parts,
        })
    }

    /// Gives [`Self::serve`] the events from here on, and the readings of a `private` stream.
    pub(super) fn with_input(mut self, private: Option<PrivateInput>) -> Self {
        let (source, reader) = private.map(|input| (input.source, input.reader)).unzip();
        self.private = source;
        self.inputs = Mutex::new(Some(ServeInputs { events: self.events(), reader }));
        self
    }

    /// Sells the readings of a private stream. Returns only after a failure.
    fn forward(&self, reader: Option<ChunkReader>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            if let Some((source, reader)) = self.private.as_ref().zip(reader) {
                source.publish(reader, self, self.parts.notes).await?;
            }
            pending().await
        })
    }

    /// Follows an event of the service. Returns it unless it has become a note.
    fn handle_event(
        &self,
        received: Result<Result<SaleEvent, Trouble>, RecvError>,
    ) -> Result<Option<SaleEvent>, Error> {
        let SellerParts { payments, notes, .. } = &*self.parts;
        let event = match received {
            Ok(Ok(event)) => event,
            Ok(Err(Trouble(cause))) => {
                notes.note(&format!("warning: {cause}"));
                return Ok(None);
            }
            Err(RecvError::Lagged(missed)) => {
                notes.note(&format!("{missed} events skipped"));
                return Ok(None);
            }
            Err(RecvError::Closed) => return Err(stopped().into()),
        };
        match event {
            SaleEvent::Published { chunk, readings, .. } => {
                if let Some(source) = &self.private {
                    source.handle_published(chunk, readings, &self.records)?;
                }
            }
            SaleEvent::Paid { channel, ticks } => payments.handle_paid(channel, ticks),
            SaleEvent::Claimed { channel, ticks, .. } => payments.handle_claimed(channel, ticks),
        }
        Ok(Some(event))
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

    /// Returns the expiry of the offer if it has passed. `now` counts only below protocol 8, where
    /// no renewal and no halt can move the expiry.
    fn passed_expiry(&self, now: Time) -> Option<Time> {
        let OfferState { listing, is_renewable, ended } = &*self.offer_state.borrow();
        let time = if *is_renewable { (*ended)? } else { now.max(ended.unwrap_or(now)) };
        listing.is_over(time).then_some(listing.offer.expiry)
    }

    /// Waits until the offer is no longer listed. Returns its expiry if it has expired; otherwise
    /// a transaction has ended it.
    async fn wait_for_end(&self) -> Option<Time> {
        // The keeper drops its sender at the end of the offer.
        let mut state = self.offer_state.clone();
        while state.changed().await.is_ok() {}
        self.passed_expiry(Time::ZERO)
    }

    /// Notifies all buyers, claims their payments, and waits for the ledger for at most 30 s.
    /// After the end of the offer, it then closes the channels, which takes at most as long.
    /// Returns warnings like those of [`SaleStart::warnings`].
    async fn close(&mut self) -> Result<Vec<String>, MarketError> {
        self.keeper.abort();
        // The ledger would refuse the claims.
        match self.ledger.poster().obstacle().await {
            Ok(Some(obstacle)) if obstacle.is_key() => self.service.stop(Duration::ZERO).await?,
            _ => self.service.stop(CLAIM_TIME).await?,
        }
        let mut warnings = Vec::new();
        if *self.has_ended.get_mut() || self.offer_state.borrow().ended.is_some() {
            let lapses = self.parts.lapses_of(&self.listing.offer.stream);
            warnings = settle_channels(&*self.ledger, &self.records, None, lapses.as_ref()).await?;
        }
        // A connection that is closing would keep the port from the next sale.
        let sockets = self.sockets.take().inspect(|it| it.offers.remove(&self.listing.id));
        if let Some(sockets) = sockets.and_then(Arc::into_inner) {
            sockets.close().await;
        }
        if self.start.is_certain {
            record_sequences(&self.ledger, &self.records).await;
        }
        Ok(warnings)
    }
}

impl Drop for Sale {
    fn drop(&mut self) {
        if let Some(sockets) = &self.sockets {
            sockets.offers.remove(&self.listing.id);
        }
        self.keeper.abort();
        if let Some(recorder) = &self.recorder {
            recorder.abort();
        }
    }
}

impl SalePlan<'_> {
    /// Finds the next chunk, and brings the wanted offer on the ledger.
    ///
    /// An earlier offer is reused if its terms are equal. From protocol 8 on, it is updated if
    /// price and unit are equal. Otherwise a new offer replaces it, and its channels are closed.
    async fn list(
        &mut self,
        ledger: &HttpLedger,
        lapses: Option<&LapseReceiver>,
    ) -> Result<Listed, MarketError> {
        let Self { wanted, options, store, earlier, .. } = self;
        let stream = wanted.offer.stream.clone();
        let is_renewable = time_of_updates(ledger).await?.is_some();
        wanted.check(is_renewable)?;
        ledger.require_key().await?;
        let (records, mut secret, before) = store.open(stream.clone()).await?;
        let listed = ledger.own_listings(stream.as_str()).await?;
        let is_shared = matches!(store, SaleStore::Shared(_));
        let mut start =
            find_start(ledger, &records, &wanted.offer, earlier, &listed, is_shared).await?;
        ledger.sold.add(stream.as_str());
        // The holder of another copy of the directory could derive the keys of all further chunks.
        if earlier.is_moved {
            let from = start.next;
            let fresh = random_secret()?;
            blocking(&records, move |records| records.renew_secret(from, fresh)).await?;
            secret.renew(from, fresh);
        }
        let sensor = blocking(&records, |records| records.sensor()).await?;
        if is_renewable && wanted.describes_readings {
            wanted.name_sensor(sensor.clone());
        }
        let Some((listing, is_net)) =
            wanted.list(ledger, &records, before, options.chunk_limits(), is_renewable).await?
        else {
            return Err(describe_ended(settle_channels(ledger, &records, None, lapses).await?));
        };
        put_listing_state(&records, ListingState::Until(listing.offer.expiry)).await?;
        start.warnings.extend(settle_channels(ledger, &records, Some(listing.id), lapses).await?);
        Ok(Listed { records, secret, start, listing, is_net, is_renewable, sensor })
    }
}

impl SaleStore<'_> {
    /// Opens the records of `stream`. Returns them with the secret, and with the last offer.
    pub(super) async fn open(
        self,
        stream: StreamName,
    ) -> Result<(SellerRecords, StreamSecret, Option<SealedBody>), MarketError> {
        let records = match self {
            Self::Shared(shared) => shared.records(&stream),
            Self::Directory(dir) => SellerRecords::new(Arc::new(
                blocking(&dir.to_owned(), |dir| MarketStore::open(&dir)).await?,
            )),
        };
        let fresh = random_secret()?;
        blocking(&records, move |records| {
            let secret = records.open(&stream, fresh)?;
            let offer = records.offer()?;
            Ok((records, secret, offer))
        })
        .await
    }
}

/// The failure of a sale whose offer stays ended, with the `warnings` about its channels.
fn describe_ended(mut warnings: Vec<String>) -> MarketError {
    warnings.insert(0, "its owner has ended the offer".to_owned());
    LedgerError::refused(OFFER_ENDED, warnings.join("; ")).into()
}
