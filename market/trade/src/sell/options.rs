//! Options of a sale, and the settings that follow from them.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use weft_api::content::offer::{Place, is_http_url};
use weft_core::{
    market::{
        details::OfferDetails,
        terms::{EXPIRY_AHEAD_MAX, Sample, Unit},
    },
    time::{Span, Time},
};
use weft_market::{seal::ChunkLimits, seller::Limits};
use weft_site_api::sales::SaleTerms;
use weft_text::{argument::parse_required, parse::parse_start};
use weft_trade::sell::{NetPrice, SaleDetails, SaleSettings};

use crate::{Error, Share};

const DAY_SECS: u64 = 24 * 60 * 60;

/// Maximum lifetime of an offer or a channel, in days. One day less than the ledger's limit,
/// because the ledger time is behind the local clock.
pub const DAYS_MAX: u16 = 365;

const SHARED_CHUNKS_MIN: usize = 2_048;

/// Maximum number of readings in a chunk.
const COUNT_MAX: u16 = 4_096;

const _: () = assert!((DAYS_MAX as u64 + 1) * DAY_SECS * 1_000 == EXPIRY_AHEAD_MAX.as_millis());

/// The terms and the resources of a sale.
///
/// A term that you leave at its default stays as in the last sale of the stream, unless you set
/// [`Self::reset`]. The source, the addresses and the directory are no terms.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SellOptions {
    /// The price of one unit, in base units.
    pub price: u64,
    /// Whether the sale has exactly these terms, whatever the last one had.
    pub reset: bool,
    /// The unit that the price is for. The default is a reading.
    pub per: Unit,
    /// The title of the offer. The default is the name of the stream.
    pub title: Option<String>,
    /// The description of the offer, of at most 1,024 bytes. It needs protocol 8, and adds a bond.
    pub description: Option<String>,
    /// A private stream of an own device, whose stored and new readings
    /// [`Sale::serve`](crate::Sale::serve) sells.
    pub from_stream: Option<String>,
    /// The gateway of the private stream, if it runs on another machine.
    pub gateway: Option<Share>,
    /// Readings per paid chunk, from 1 to 4,096. The default is 1.
    pub count: u16,
    /// The longest time to fill a chunk, in seconds. The default is 1.
    pub every_s: u32,
    /// Readings in the free sample. The default is 0.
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
    /// The directory with chunks and payments. A later sale continues from them. The default is the
    /// empty path, which selects the folder of the account in the user's data folder.
    pub directory: PathBuf,
    /// Whether a price per reading is one per net reading, under which stored readings are sold in
    /// large chunks. By default, new offers of private streams and of patterns are net.
    pub net: Option<bool>,
    /// Whether the program publishes stored readings, so that a new offer is net by default.
    pub has_history: bool,
    /// Whether the readings are the rows of a file, which another directory may have sold.
    #[doc(hidden)]
    pub sells_file: bool,
    /// The expected number of streams of a [`Seller`](crate::Seller). Together they keep about two
    /// million chunks for sale, and each one 2,048 to 65,536. The default is 1,000.
    pub streams: usize,
    /// Whether the offer names the fields, units, rate and start of the readings. That adds a bond.
    /// The default is true. Below protocol 8, no offer does.
    pub describe: bool,
    /// The place of the sensor, for searches by area. It is public.
    pub place: Option<Place>,
    /// The licence of the readings, such as `CC-BY-4.0`.
    pub licence: Option<String>,
    /// Whether buyers can also pay over HTTP, at the TCP port with the number of the UDP port. The
    /// default is true.
    pub http: bool,
    /// The PEM files of a certificate chain and of its key, for HTTPS on that port.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// The URL of that port for buyers, such as that of a reverse proxy. The default follows from
    /// the advertised address.
    pub url: Option<String>,
    /// The time up to which a lost directory has sold the stored readings. A seller asks for it if
    /// its node has pruned that history, and then sells only later readings.
    pub sold_until: Option<Time>,
    /// Whether this is the seller of a site, which ends the other offers of its streams.
    #[doc(hidden)]
    pub is_site: bool,
    /// The market page of that site and its routes, for the port of the seller.
    #[doc(hidden)]
    pub shop: Option<weft_trade::sell::BuyerRoutes>,
    /// The time of the backup from which that site was last restored.
    #[doc(hidden)]
    pub restored_from: Option<Time>,
    /// The terms that a command or a request has named, which count also at their defaults.
    pub(crate) named: Box<SaleTerms>,
}

impl SellOptions {
    /// Sells each reading for `price` base units.
    pub fn new(price: u64) -> Self {
        Self {
            price,
            reset: false,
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
            directory: PathBuf::new(),
            net: None,
            has_history: false,
            sells_file: false,
            streams: 1_000,
            describe: true,
            place: None,
            licence: None,
            http: true,
            tls: None,
            url: None,
            sold_until: None,
            is_site: false,
            shop: None,
            restored_from: None,
            named: Box::default(),
        }
    }

    /// Sets the unit by its name: `reading`, `net-reading`, `24-bytes`, `chunk` or `minute`.
    pub fn set_unit(&mut self, name: &str) -> Result<(), Error> {
        let (per, is_net) = parse_required("per", name, parse_unit)?;
        self.per = per;
        self.net = Some(is_net);
        Ok(())
    }

    /// Sets [`Self::sold_until`] from a span such as `2d`, or from a time in UTC.
    #[doc(hidden)]
    pub fn set_sold_until(&mut self, time: &str) -> Result<(), Error> {
        self.sold_until = Some(parse_required("sold_until", time, parse_start)?);
        Ok(())
    }

    /// The chunks for sale of each stream in a shared store. One takes about 100 bytes of memory.
    #[doc(hidden)]
    pub fn shared_chunks_max(&self) -> usize {
        (SHARED_CHUNKS_MIN * 1_000 / self.streams.max(1))
            .clamp(SHARED_CHUNKS_MIN, Limits::default().listed)
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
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
        if let Some(url) = self.url.as_ref().filter(|url| !is_http_url(url)) {
            return Err(Error::usage(format!("invalid URL {url:?}"))
                .next("pass one such as https://data.example.org, without a query or a password"));
        }
        if self.net == Some(true) && self.per != Unit::Reading {
            return Err(
                Error::usage("only a price per reading can be net").next("omit one of both")
            );
        }
        Ok(())
    }

    /// `has_history`: the source has stored readings, or shares its store with other streams.
    pub(super) fn details(&self, has_history: bool, url: Option<&str>) -> SaleDetails {
        let mut details = SaleDetails::default();
        details.description = self.description.clone().unwrap_or_default();
        details.profile.place = self.place;
        details.profile.licence.clone_from(&self.licence);
        details.profile.url = url.map(|url| url.trim_end_matches('/').to_owned());
        details.describes_readings = self.describe;
        details.repeats_readings = self.sells_file;
        details.sold_until = self.sold_until;
        let has_rows = self.sells_file && self.count == 1;
        details.net = match self.net {
            Some(true) => NetPrice::Always,
            None if has_history || self.has_history || has_rows => NetPrice::ForNewOffers,
            None => NetPrice::AsBefore,
            Some(false) => NetPrice::Never,
        };
        details
    }

    pub(super) fn settings(&self, stream: &str) -> SaleSettings {
        let defaults = SaleSettings::per_reading(stream, self.price);
        let readings = self.sample.unwrap_or(defaults.sample.readings);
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

/// Parses the unit of a price. The flag tells whether the unit is the net reading.
pub fn parse_unit(text: &str) -> Result<(Unit, bool), String> {
    let is_net = text == OfferDetails::NET_UNIT;
    let unit = Unit::from_name(text).or(is_net.then_some(Unit::Reading));
    let unit = unit.ok_or("expected reading, net-reading, 24-bytes, chunk or minute")?;
    Ok((unit, is_net))
}
