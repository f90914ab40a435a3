//! Sale of a stream: lists its offer, serves buyers, and claims their payments.
//!
//! Invariant: a stop claims all payments. After a crash, the next sale with the same directory
//! resumes all channels and claims their payments.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::sync::{
    Mutex,
    broadcast::{Receiver, error::RecvError},
};
use weft_api::time_text::{self, TimeZone};
use weft_core::{
    digest::BodyId,
    market::{batch::Reading, details::OfferDetails, objects::Listing},
    tx::StreamName,
};
use weft_market::store::RepeatFilter;
use weft_readings::private::ChunkReader;
use weft_text::{argument::parse_optional, measurement::guess};
use weft_trade::{
    MarketContext, MarketError,
    sell::{SellerServiceEvent, StreamSale},
};

use super::{
    private_source::PrivateSource,
    row_cursor::{FileRows, RowCursor},
    sale_notes::{describe_expiry, is_repeat, report_unclaimed, report_warnings},
    sell_options::SellOptions,
    seller::{EndedOffer, Seller, SellerParts},
    source_choice::{SaleSource, select_source},
};
use crate::{Error, Measurement, Notes, advertise::Advertiser};

/// A running sale. A drop ends the service without a last claim; the next sale makes that claim.
pub struct Sale {
    stream: StreamSale,
    private: Option<PrivateSource>,
    /// Taken by the first call of [`Self::serve`].
    inputs: Mutex<Option<(Receiver<SellerServiceEvent>, Option<ChunkReader>)>>,
    /// Opened by the first reading of the caller. The lock also orders concurrent calls.
    repeats: Mutex<Option<RepeatFilter>>,
    /// Whether the readings are selected rows, which have no repeats and must all be published.
    has_rows: AtomicBool,
    has_ended: AtomicBool,
    rows: Option<RowCursor>,
    seller: Arc<SellerParts>,
}

/// An event of [`Sale::serve`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum SaleEvent {
    /// A chunk is for sale.
    #[non_exhaustive]
    Published {
        /// The number of the chunk.
        chunk: u64,
        /// The number of its readings.
        readings: u16,
        /// The id of the body with its batch.
        batch: BodyId,
    },
    /// A buyer has paid.
    #[non_exhaustive]
    Paid {
        /// The id of the buyer's channel.
        channel: BodyId,
        /// All units that the channel has paid.
        ticks: u32,
    },
    /// The ledger has paid out.
    #[non_exhaustive]
    Claimed {
        /// The id of the buyer's channel.
        channel: BodyId,
        /// All claimed units of the channel.
        ticks: u32,
        /// The amount that is paid out, in base units.
        amount: u64,
    },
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

impl Sale {
    /// Lists the offer, or continues that of the directory of `market`. `host` is the advertised
    /// host.
    pub(crate) async fn open(
        name: &StreamName,
        options: &SellOptions,
        source: SaleSource<'_>,
        market: &MarketContext,
        host: Option<&str>,
        notes: Notes,
    ) -> Result<Self, Error> {
        options.check()?;
        let advertiser = Seller::advertiser(market, host, notes).await?;
        let private = select_source(name, options, source, market, notes).await?;
        let private = match private {
            Some(source) => Some((source.connect().await?, source)),
            None => None,
        };
        let seller = Seller::open(Some(name), options, market, advertiser, notes).await?;
        let sale = seller.start(name, private, EndedOffer::Relist).await?;
        let rows = RowCursor::open(&market.seller_dir(name), sale.stream.records())?;
        Ok(Self { rows: Some(rows), ..sale })
    }

    pub(super) fn new(
        stream: StreamSale,
        private: Option<(ChunkReader, PrivateSource)>,
        seller: Arc<SellerParts>,
    ) -> Self {
        let (reader, private) = private.unzip();
        let inputs = Mutex::new(Some((stream.events(), reader)));
        Self {
            stream,
            private,
            inputs,
            repeats: Mutex::default(),
            has_rows: false.into(),
            has_ended: false.into(),
            rows: None,
            seller,
        }
    }

    /// Returns for each row of `file` whether no earlier sale has sold it. The caller then
    /// publishes these rows in order, and nothing else.
    #[doc(hidden)]
    pub fn select_rows(&self, file: &FileRows) -> Result<Vec<bool>, Error> {
        let rows = self.rows.as_ref().ok_or_else(|| Error::usage("this sale takes no file"))?;
        self.has_rows.store(true, Ordering::Relaxed);
        rows.begin(file, self.stream.start())
    }

    /// Tells buyers that the sale has a finished file, of which this run publishes `rows`.
    #[doc(hidden)]
    pub async fn announce_rows(&self, rows: u64) -> Result<(), Error> {
        Ok(self.stream.announce(rows).await?)
    }

    /// The id of the offer, which buyers need.
    pub const fn offer(&self) -> BodyId {
        self.listing().id
    }

    #[doc(hidden)]
    pub fn advertiser(&self) -> &Advertiser {
        &self.seller.advertiser
    }

    /// The name of the unit that the price is for.
    pub const fn unit(&self) -> &'static str {
        if self.stream.is_net() { OfferDetails::NET_UNIT } else { self.listing().offer.unit.name() }
    }

    /// Whether the price is one per net reading.
    pub const fn is_net(&self) -> bool {
        self.stream.is_net()
    }

    /// The URL at which buyers pay over HTTP, unless the sale takes no such payments.
    pub fn url(&self) -> Option<&str> {
        self.seller.url.as_deref()
    }

    #[doc(hidden)]
    pub const fn listing(&self) -> &Listing {
        self.stream.listing()
    }

    /// The number of buyers that are connected.
    #[doc(hidden)]
    pub async fn buyers(&self) -> Result<usize, Error> {
        Ok(self.stream.revenue().await?.iter().filter(|channel| channel.is_connected).count())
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
        let now = self.seller.now().await;
        if let Some(expiry) = self.stream.passed_expiry(now) {
            return Err(describe_expiry(self.offer(), expiry));
        }
        let parse = |text: &str| time_text::parse_past(text, now, &TimeZone::UTC);
        let time = parse_optional("time", time.as_deref(), parse)?.unwrap_or(now);
        let content_type = content_type.unwrap_or_else(|| guess(&bytes));
        let reading = Reading { time, content_type, bytes };
        if self.has_rows.load(Ordering::Relaxed) {
            return Ok(self.stream.publish(reading).await?);
        }
        let name = &self.listing().offer.stream;
        let filter = match &mut *repeats {
            Some(filter) => filter,
            empty => empty.insert(
                RepeatFilter::open(self.stream.records(), name).map_err(MarketError::from)?,
            ),
        };
        if !is_repeat(filter, &reading, name, self.seller.notes)? {
            // The reading counts as sold only afterwards, so that a cancelled call can be repeated.
            self.stream.publish(reading.clone()).await?;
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
        let (mut events, reader) = self.inputs.lock().await.take().ok_or_else(|| {
            Error::usage("`serve` was called before").next("stop the sale, and start it again")
        })?;
        let forwarding = async {
            if let Some((source, reader)) = self.private.as_ref().zip(reader) {
                source.publish(reader, &self.stream, self.seller.notes).await?;
            }
            pending().await
        };
        let reporting = async {
            loop {
                self.handle_event(events.recv().await)?.map_or(Ok(()), &mut report)?;
            }
        };
        let expiry = tokio::select! {
            failed = forwarding => return failed,
            failed = reporting => return failed,
            expiry = self.stream.wait_for_end() => expiry,
        };
        self.has_ended.store(true, Ordering::Relaxed);
        if let Some(expiry) = expiry {
            return Err(describe_expiry(self.offer(), expiry));
        }
        self.seller.notes.note("the offer has ended");
        Ok(())
    }

    /// Ends the offer, which returns its bond. Otherwise it stays listed for the next sale.
    pub async fn end_offer(&self) -> Result<(), Error> {
        if !self.has_ended.load(Ordering::Relaxed) {
            self.stream.end_offer().await?;
            self.has_ended.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Notifies the buyers, and claims their payments. After the end of the offer, it also closes
    /// their channels, which returns the rest of each deposit.
    pub async fn stop(self) -> Result<SaleSummary, Error> {
        let revenue = self.stream.revenue().await?;
        report_warnings(&self.stream.stop().await?, self.seller.notes);
        let ticks = revenue.iter().map(|one| u64::from(one.paid)).sum();
        let unclaimed = report_unclaimed(&revenue, &self.seller.ledger, self.seller.notes).await;
        Ok(SaleSummary { channels: revenue.len(), ticks, unclaimed })
    }

    fn handle_event(
        &self,
        event: Result<SellerServiceEvent, RecvError>,
    ) -> Result<Option<SaleEvent>, Error> {
        let SellerParts { payments, notes, .. } = &*self.seller;
        match event {
            Ok(SellerServiceEvent::Published { sequence: chunk, readings, batch }) => {
                let records = self.stream.records();
                self.private
                    .iter()
                    .try_for_each(|it| it.handle_published(chunk, readings, records))?;
                return Ok(Some(SaleEvent::Published { chunk, readings, batch }));
            }
            Ok(SellerServiceEvent::Paid { channel, index: ticks }) => {
                payments.handle_paid(channel, ticks);
                return Ok(Some(SaleEvent::Paid { channel, ticks }));
            }
            Ok(SellerServiceEvent::Claimed { channel, index: ticks, amount }) => {
                payments.handle_claimed(channel, ticks);
                return Ok(Some(SaleEvent::Claimed { channel, ticks, amount: amount.0 }));
            }
            Ok(SellerServiceEvent::Trouble(cause)) => notes.note(&format!("warning: {cause}")),
            Err(RecvError::Lagged(missed)) => notes.note(&format!("{missed} events skipped")),
            Err(RecvError::Closed) => return Err(Error::failed("the seller service has stopped")),
        }
        Ok(None)
    }
}
