//! JSON types of the routes below `/site/v1/sales`.

use serde::{Deserialize, Serialize};
use weft_client::host::StreamFilter;
use weft_core::{market::terms::DESCRIPTION_BYTES_MAX, time::Time, tx::Title};

use crate::{Error, Place, SellOptions};

/// Request of `POST /sales`. Fields and defaults are those of [`SellOptions`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SaleTerms {
    /// A name or a pattern.
    pub stream: String,
    pub price: u64,
    pub per: Option<String>,
    /// Names or patterns that are left out. Those of a replaced sale stay.
    pub except: Vec<String>,
    /// Names or patterns that are no longer ended or left out. A stored sale has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub relist: Vec<String>,
    pub title: Option<String>,
    pub description: Option<String>,
    pub place: Option<Place>,
    pub licence: Option<String>,
    pub describe: Option<bool>,
    pub count: Option<u16>,
    pub every_s: Option<u32>,
    pub sample: Option<u16>,
    pub sample_delay_s: Option<u32>,
    pub days: Option<u16>,
    pub keep_mib: Option<u32>,
    pub sold_until: Option<u64>,
}

/// A stored sale, with the streams for which its terms hold.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListedSale {
    pub terms: SaleTerms,
    /// Whether nothing is sold until the owner confirms the sale after a restore.
    pub suspended: bool,
    pub streams: Vec<SoldStream>,
    /// The streams that the sale would have, had the owner not ended their offers.
    pub ended: Vec<String>,
    /// The devices that the sale leaves out, because they are newer.
    #[serde(default)]
    pub withheld: Vec<String>,
}

/// A stream of a sale. It starts or is suspended while it has neither an offer nor a problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SoldStream {
    pub stream: String,
    /// The id of the offer, while the site serves that offer.
    pub offer: Option<String>,
    /// The unit of that offer.
    pub unit: Option<String>,
    /// The number of connected buyers.
    pub buyers: usize,
    /// The last failure, with its next step. The site retries by itself.
    pub problem: Option<String>,
}

/// Answer of `POST /sales/confirmation`.
#[derive(Serialize, Deserialize)]
pub struct ConfirmedSales {
    pub sales: Vec<ListedSale>,
}

/// Answer of `DELETE /sales`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct EndedSales {
    /// The names and patterns of the removed sales.
    pub sales: Vec<String>,
    /// The streams that are no longer for sale.
    pub streams: Vec<String>,
}

impl SaleTerms {
    /// Returns `options` with these terms. Refuses terms that no offer can have.
    pub fn apply(&self, mut options: SellOptions) -> Result<SellOptions, Error> {
        for pattern in self.except.iter().chain(&self.relist).chain([&self.stream]) {
            let invalid = |error| Error::usage(format!("invalid stream {pattern:?}: {error}"));
            pattern.parse::<StreamFilter>().map_err(invalid)?;
        }
        if let Some(title) = &self.title {
            Title::parse(title).map_err(|error| Error::usage(format!("invalid title: {error}")))?;
        }
        let bytes: usize = self.description.iter().chain(&self.licence).map(String::len).sum();
        if bytes > DESCRIPTION_BYTES_MAX {
            return Err(Error::usage(format!("description and licence have {bytes} bytes"))
                .next(format!("shorten them to {DESCRIPTION_BYTES_MAX} bytes")));
        }
        self.per.iter().try_for_each(|unit| options.set_unit(unit))?;
        options.price = self.price;
        options.title.clone_from(&self.title);
        options.description.clone_from(&self.description);
        options.place = self.place;
        options.licence.clone_from(&self.licence);
        options.describe = self.describe.unwrap_or(options.describe);
        options.count = self.count.unwrap_or(options.count);
        options.every_s = self.every_s.unwrap_or(options.every_s);
        options.sample = self.sample;
        options.sample_delay_s = self.sample_delay_s.unwrap_or(options.sample_delay_s);
        options.days = self.days.unwrap_or(options.days);
        options.keep_mib = self.keep_mib.unwrap_or(options.keep_mib);
        options.sold_until = self.sold_until.map(Time::from_millis);
        options.check().map(|()| options)
    }

    /// Whether `stream` matches, and is not left out.
    pub fn covers(&self, stream: &str) -> bool {
        matches(&self.stream, stream) && !self.except.iter().any(|except| matches(except, stream))
    }
}

/// The name of the device of a stream: its first level.
pub fn device_of(stream: &str) -> &str {
    stream.split('/').next().unwrap_or_default()
}

/// Whether `name` is `pattern`, or matches that pattern.
pub fn matches(pattern: &str, name: &str) -> bool {
    pattern == name || pattern.parse().is_ok_and(|filter: StreamFilter| filter.matches(name))
}
