//! Options of a sale, and their form as the terms that a directory or a site keeps.

use std::{net::SocketAddr, path::PathBuf};

use weft_api::{
    StreamFilter,
    content::offer::{Place, is_http_url},
};
use weft_core::{
    market::{
        details::OfferDetails,
        terms::{DESCRIPTION_BYTES_MAX, EXPIRY_AHEAD_MAX, Unit},
    },
    time::{Span, Time},
    tx::Title,
};
use weft_market::{seal::ChunkLimits, seller::Limits};
use weft_readings::private::Share;
use weft_site_api::sales::SaleTerms;
use weft_text::{Error, argument::parse_required, parse::parse_start};

use super::web::BuyerRoutes;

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
    /// [`Sale::serve`](super::Sale::serve) sells.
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
    /// interfaces with `Settings::advertise`.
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
    /// The expected number of streams of a [`Seller`](super::Seller). Together they keep about two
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
    pub shop: Option<BuyerRoutes>,
    /// The time of the backup from which that site was last restored.
    #[doc(hidden)]
    pub restored_from: Option<Time>,
    /// The terms that a command or a request has named, which count also at their defaults.
    named: Box<SaleTerms>,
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

    /// Refuses values that no sale can have.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Error> {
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

    /// Returns these options with `terms` in place of their own.
    #[doc(hidden)]
    pub fn with_terms(mut self, terms: &SaleTerms) -> Result<Self, Error> {
        if let Some(unit) = &terms.per {
            self.set_unit(unit)?;
        }
        let default = Self::new(self.price);
        *self.named = terms.clone();
        self.price = terms.price.unwrap_or(default.price);
        self.reset = terms.reset;
        self.title.clone_from(&terms.title);
        self.description.clone_from(&terms.description);
        self.place = terms.place;
        self.licence.clone_from(&terms.licence);
        self.describe = terms.describe.unwrap_or(default.describe);
        self.count = terms.count.unwrap_or(default.count);
        self.every_s = terms.every_s.unwrap_or(default.every_s);
        self.sample = terms.sample;
        self.sample_delay_s = terms.sample_delay_s.unwrap_or(default.sample_delay_s);
        self.days = terms.days.unwrap_or(default.days);
        self.keep_mib = terms.keep_mib.unwrap_or(default.keep_mib);
        self.sold_until = terms.sold_until.map(Time::from_millis);
        Ok(self)
    }

    /// As [`Self::with_terms`], but refuses terms that no offer can have.
    #[doc(hidden)]
    pub fn with_valid_terms(self, terms: &SaleTerms) -> Result<Self, Error> {
        for pattern in terms.except.iter().chain(&terms.relist).chain([&terms.stream]) {
            let invalid = |error| Error::usage(format!("invalid stream {pattern:?}: {error}"));
            pattern.parse::<StreamFilter>().map_err(invalid)?;
        }
        if let Some(title) = &terms.title {
            Title::parse(title).map_err(|error| Error::usage(format!("invalid title: {error}")))?;
        }
        let bytes: usize = terms.description.iter().chain(&terms.licence).map(String::len).sum();
        if bytes > DESCRIPTION_BYTES_MAX {
            return Err(Error::usage(format!("description and licence have {bytes} bytes"))
                .next(format!("shorten them to {DESCRIPTION_BYTES_MAX} bytes")));
        }
        let options = self.with_terms(terms)?;
        options.check().map(|()| options)
    }

    /// The terms that these options set.
    pub(super) fn terms(&self, stream: &str) -> SaleTerms {
        let default = Self::new(self.price);
        let named = &self.named;
        let per = match (self.net, self.per) {
            (Some(true), _) => Some(OfferDetails::NET_UNIT),
            (None, Unit::Reading) => None,
            (_, unit) => Some(unit.name()),
        };
        SaleTerms {
            stream: stream.to_owned(),
            price: Some(self.price),
            reset: self.reset,
            per: per.map(str::to_owned),
            except: Vec::new(),
            relist: Vec::new(),
            title: self.title.clone(),
            description: self.description.clone(),
            place: self.place,
            licence: self.licence.clone(),
            describe: if_set(self.describe, default.describe, named.describe),
            count: if_set(self.count, default.count, named.count),
            every_s: if_set(self.every_s, default.every_s, named.every_s),
            sample: self.sample,
            sample_delay_s: if_set(
                self.sample_delay_s,
                default.sample_delay_s,
                named.sample_delay_s,
            ),
            days: if_set(self.days, default.days, named.days),
            keep_mib: if_set(self.keep_mib, default.keep_mib, named.keep_mib),
            sold_until: self.sold_until.map(Time::as_millis),
        }
    }

    pub(super) fn chunk_limits(&self) -> ChunkLimits {
        ChunkLimits { count: self.count.into(), within: Span::from_secs(self.every_s.into()) }
    }

    pub(super) fn lifetime(&self) -> Span {
        Span::from_secs(u64::from(self.days) * DAY_SECS)
    }
}

/// Parses the unit of a price. The flag tells whether the unit is the net reading.
pub fn parse_unit(text: &str) -> Result<(Unit, bool), String> {
    let is_net = text == OfferDetails::NET_UNIT;
    let unit = Unit::from_name(text).or(is_net.then_some(Unit::Reading));
    let unit = unit.ok_or("expected reading, net-reading, 24-bytes, chunk or minute")?;
    Ok((unit, is_net))
}

/// The `value` of an option, unless it is the default that nobody has named.
fn if_set<T: Copy + PartialEq>(value: T, default: T, named: Option<T>) -> Option<T> {
    (value != default || named.is_some()).then_some(value)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Map, Value, json};

    use super::*;

    /// The terms with the value of the sale `number`, as far as `named` has their bits.
    fn named_terms(number: u16, named: u16) -> Map<String, Value> {
        let text = format!("text {number}");
        let unit = if number.is_multiple_of(2) { "minute" } else { "net-reading" };
        let all = json!({ "per": unit, "title": text, "description": text, "licence": text,
            "place": { "lat": number, "lon": 1 }, "describe": number.is_multiple_of(2),
            "count": number, "every_s": number, "sample": number, "sample_delay_s": number,
            "days": number, "keep_mib": number });
        let fields = all.as_object().unwrap().clone().into_iter().enumerate();
        fields.filter(|(bit, _)| (named >> bit) & 1 == 1).map(|(_, field)| field).collect()
    }

    fn parse(fields: Map<String, Value>) -> SaleTerms {
        SaleTerms { price: Some(1), ..serde_json::from_value(fields.into()).unwrap() }
    }

    #[test]
    fn a_program_sets_the_terms_that_it_changes() {
        let mut options = SellOptions::new(1);
        assert_eq!(options.terms(""), parse(Map::new()));
        options.count = 256;
        options.describe = false;
        let expected = SaleTerms { count: Some(256), describe: Some(false), ..parse(Map::new()) };
        assert_eq!(options.terms(""), expected);
    }

    proptest! {
        #[test]
        fn a_sale_has_the_newest_value_of_each_term_that_was_named_since_the_last_reset(
            sales in prop::collection::vec((any::<u16>(), prop::bool::weighted(0.2)), 1..8),
        ) {
            let mut stored = SaleTerms::default();
            let mut expected = Map::new();
            for (number, (named, reset)) in (1..).zip(sales) {
                let fields = named_terms(number, named);
                if reset {
                    expected.clear();
                }
                expected.extend(fields.clone());
                // The options of a library state the same as a request does.
                let request = SaleTerms { reset, ..parse(fields) };
                let options = SellOptions::new(1).with_terms(&request).unwrap();
                prop_assert_eq!(&options.terms(""), &request);
                stored = request.continuing(stored).lasting();
                prop_assert_eq!(&stored, &parse(expected.clone()));
            }
        }
    }
}
