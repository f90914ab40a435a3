//! Sale of a stream: lists its offer, serves buyers, and claims their payments.
//!
//! Invariant: a stop claims all payments. After a crash, the next sale with the same directory
//! resumes all channels and claims their payments.

use std::{
    future::pending,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::sync::{
    Mutex,
    broadcast::{Receiver, error::RecvError},
};
use weft_client::host::{
    market::{HttpLedger, SaleSettings, StreamSale},
    time_text::{self, TimeZone},
};
use weft_core::{
    digest::BodyId,
    market::{
        batch::Reading,
        objects::Listing,
        terms::{EXPIRY_AHEAD_MAX, Sample, Unit},
    },
    time::Span,
    tx::StreamName,
};
use weft_market::{drive::SellerServiceEvent, seal::ChunkLimits};

use super::{
    context::MarketContext,
    offers,
    private_source::PrivateSource,
    sale_notes::{describe_expiry, report_blinding, report_start, report_unclaimed},
    source_choice::select_source,
};
use crate::{
    Error, Measurement, Notes, Share,
    advertise::Advertiser,
    argument::parse_optional,
    clock::{CorrectedClock, clock_correction},
    content::guess,
    private::chunks::ChunkReader,
};

const DAY_SECS: u64 = 24 * 60 * 60;

/// Maximum lifetime of an offer or a channel, in days. One day less than the ledger's limit,
/// because the ledger time is behind the local clock.
pub const DAYS_MAX: u16 = 365;

/// Maximum number of readings in a chunk.
const COUNT_MAX: u16 = 4_096;

const _: () = assert!((DAYS_MAX as u64 + 1) * DAY_SECS * 1_000 == EXPIRY_AHEAD_MAX.as_millis());

/// The terms and the resources of a sale.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SellOptions {
    /// The price of one unit, in base units.
    pub price: u64,
    /// The unit that the price is for. The default is a reading.
    pub per: Unit,
    /// The title of the offer. The default is the name of the stream.
    pub title: Option<String>,
    /// The description of the offer, of at most 1,024 bytes. It needs protocol 8, and adds a bond.
    pub description: Option<String>,
    /// A private stream of an own device, whose stored and new readings [`Sale::serve`] sells.
    pub from_stream: Option<String>,
    /// The gateway of the private stream, if it runs on another machine.
    pub gateway: Option<Share>,
    /// Readings per paid chunk, from 1 to 4,096. The default is 1.
    pub count: u16,
    /// The longest time to fill a chunk, in seconds. The default is 1.
    pub every_s: u32,
    /// Readings in the free sample. The default is 10, and 0 for a private stream.
    pub sample: Option<u16>,
    /// The minimum age of sample readings, in seconds. The default is 60.
    pub sample_delay_s: u32,
    /// The UDP address for connections from buyers. The default is `127.0.0.1:4812`, and all
    /// interfaces with [`Settings::advertise`](crate::Settings::advertise).
    pub listen: Option<SocketAddr>,
    /// Up to four public addresses. The default is that advertised host, or else the socket.
    pub advertise: Vec<SocketAddr>,
    /// The lifetime of the offer, from 1 to 365 days. The default is 30. From protocol 8 on, a
    /// running sale renews its offer.
    pub days: u16,
    /// The size of the stored chunks, in MiB. The default is 1,024.
    pub keep_mib: u32,
    /// The directory with chunks and payments. A later sale continues from them.
    pub directory: PathBuf,
}

/// A running sale. A drop ends the service without a last claim; the next sale makes that claim.
pub struct Sale {
    stream: StreamSale,
    ledger: Arc<HttpLedger>,
    private: Option<PrivateSource>,
    /// Taken by the first call of [`Self::serve`].
    inputs: Mutex<Option<(Receiver<SellerServiceEvent>, Option<ChunkReader>)>>,
    clock: Mutex<CorrectedClock>,
    has_ended: AtomicBool,
    advertiser: Advertiser,
    notes: Notes,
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

impl SellOptions {
    /// Sells each reading for `price` base units, with the directory `weft-market`.
    pub fn new(price: u64) -> Self {
        Self {
            price,
            per: Unit::Reading,
            title: None,
            description: None,
            from_stream: None,
            gateway: None,
            count: 1,
            every_s: 1,
            sample: None,
            sample_delay_s: 60,
            listen: None,
            advertise: Vec::new(),
            days: 30,
            keep_mib: 1_024,
            directory: "weft-market".into(),
        }
    }

    fn check(&self) -> Result<(), Error> {
        for (name, value, max) in [
            ("price", self.price, u64::MAX),
            ("count", self.count.into(), COUNT_MAX.into()),
            ("days", self.days.into(), DAYS_MAX.into()),
        ] {
            if !(1..=max).contains(&value) {
                return Err(Error::usage(format!("{name} is {value}"))
                    .next(format!("pass a value from 1 to {max}")));
            }
        }
        Ok(())
    }

    fn settings(&self, stream: &str, is_private: bool) -> SaleSettings {
        let defaults = SaleSettings::per_reading(stream, self.price);
        // Repeated samples would disclose a whole private stream.
        let readings = self.sample.unwrap_or(if is_private { 0 } else { defaults.sample.readings });
        let within = Span::from_secs(self.every_s.into());
        SaleSettings {
            title: self.title.as_deref().unwrap_or(stream).to_owned(),
            unit: self.per,
            sample: Sample { readings, delay_s: self.sample_delay_s },
            cut: ChunkLimits { count: self.count.into(), within },
            lasts: Duration::from_secs(u64::from(self.days) * DAY_SECS),
            retention_bytes: u64::from(self.keep_mib) << 20,
            ..defaults
        }
    }
}

impl Sale {
    /// Lists the offer, or continues that of the directory of `market`. `source` is the registry of
    /// devices, and whether the caller has readings of its own. `host` is the advertised host.
    #[doc(hidden)]
    pub async fn open(
        name: &str,
        options: &SellOptions,
        source: (&Path, bool),
        market: &MarketContext,
        host: Option<&str>,
        notes: Notes,
    ) -> Result<Self, Error> {
        let name = StreamName::parse(name).map_err(Error::usage)?;
        options.check()?;
        let advertiser =
            Advertiser::new(host, &market.node, market.node.tips().await?.kind, notes)?;
        let private = select_source(&name, options, source, market, notes).await?;
        let reader = match &private {
            Some(source) => Some(source.connect().await?),
            None => None,
        };
        let context = market.open(notes).await?;
        let clock = clock_correction(&market.node, notes).await.into();
        let seed = market.endpoint_seed()?;
        let endpoint = advertiser.open_seller(options.listen, &options.advertise, seed).await?;
        let settings = options.settings(name.as_str(), private.is_some());
        let ledger = context.ledger;
        let description = options.description.as_deref().unwrap_or_default();
        let dir = market.seller_dir(&name);
        let before =
            offers::of_stream(&market.node, &ledger.poster().address(), name.as_str()).await;
        let stream =
            StreamSale::open_described(settings, description, &dir, endpoint, ledger.clone());
        let stream = stream.await?;
        context.lock.share().await?;
        offers::report_replaced(&market.node, before.unwrap_or_default(), notes).await;
        report_start(stream.start(), notes);
        private.iter().try_for_each(|source| source.continue_at(stream.start()))?;
        report_blinding(&stream, notes);
        let inputs = Mutex::new(Some((stream.events(), reader)));
        Ok(Self {
            stream,
            ledger,
            private,
            inputs,
            clock,
            has_ended: false.into(),
            advertiser,
            notes,
        })
    }

    /// The id of the offer, which buyers need.
    pub const fn offer(&self) -> BodyId {
        self.listing().id
    }

    #[doc(hidden)]
    pub const fn advertiser(&self) -> &Advertiser {
        &self.advertiser
    }

    #[doc(hidden)]
    pub const fn listing(&self) -> &Listing {
        self.stream.listing()
    }

    /// Whether the readings come from a private stream.
    pub const fn is_private(&self) -> bool {
        self.private.is_some()
    }

    /// Adds a reading to the next chunk. Waits while many chunks are on their way to the ledger.
    pub async fn publish(&self, reading: impl Into<Measurement>) -> Result<(), Error> {
        if self.is_private() {
            return Err(Error::usage("this sale takes its readings from a private stream")
                .next("send the reading to the gateway, or start a sale with another name"));
        }
        let Measurement { content: bytes, content_type, time } = reading.into();
        let mut clock = self.clock.lock().await;
        clock.follow_step(self.ledger.node(), self.notes).await;
        let now = clock.now();
        if let Some(expiry) = self.stream.passed_expiry(now) {
            return Err(describe_expiry(self.offer(), expiry));
        }
        let parse = |text: &str| time_text::parse_past(text, now, &TimeZone::UTC);
        let time = parse_optional("time", time.as_deref(), parse)?.unwrap_or(now);
        let content_type = content_type.unwrap_or_else(|| guess(&bytes));
        Ok(self.stream.publish(Reading { time, content_type, bytes }).await?)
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
                source.publish(reader, &self.stream).await?;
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
        self.notes.note("the offer has ended");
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

    /// Notifies the buyers, and claims their payments.
    pub async fn stop(self) -> Result<SaleSummary, Error> {
        let revenue = self.stream.revenue().await?;
        self.stream.stop().await?;
        let ticks = revenue.iter().map(|one| u64::from(one.paid)).sum();
        let unclaimed = report_unclaimed(&revenue, &self.ledger, self.notes).await;
        Ok(SaleSummary { channels: revenue.len(), ticks, unclaimed })
    }

    fn handle_event(
        &self,
        event: Result<SellerServiceEvent, RecvError>,
    ) -> Result<Option<SaleEvent>, Error> {
        match event {
            Ok(SellerServiceEvent::Published { sequence: chunk, readings, batch }) => {
                self.private.iter().try_for_each(|it| it.handle_published(chunk, readings))?;
                return Ok(Some(SaleEvent::Published { chunk, readings, batch }));
            }
            Ok(SellerServiceEvent::Paid { channel, index: ticks }) => {
                return Ok(Some(SaleEvent::Paid { channel, ticks }));
            }
            Ok(SellerServiceEvent::Claimed { channel, index: ticks, amount }) => {
                return Ok(Some(SaleEvent::Claimed { channel, ticks, amount: amount.0 }));
            }
            Ok(SellerServiceEvent::Trouble(cause)) => self.notes.note(&format!("warning: {cause}")),
            Err(RecvError::Lagged(missed)) => self.notes.note(&format!("{missed} events skipped")),
            Err(RecvError::Closed) => return Err(Error::failed("the seller service has stopped")),
        }
        Ok(None)
    }
}

/// Parses the unit of a price.
pub fn parse_unit(text: &str) -> Result<Unit, String> {
    Unit::from_name(text).ok_or_else(|| "expected reading, 24-bytes, chunk or minute".to_owned())
}
