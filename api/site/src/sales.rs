//! JSON types of the routes below `/site/v1/sales`, and the rule by which a sale is repeated.

use std::ops::Not;

use serde::{Deserialize, Serialize};
use weft_api::{DetailedOffer, StreamFilter, content::offer::Place};
use weft_core::market::terms::Unit;

/// Request of `POST /sales`. Fields and defaults are those of `SellOptions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SaleTerms {
    /// A name or a pattern.
    pub stream: String,
    /// A stored sale has one.
    pub price: Option<u64>,
    /// Whether the earlier terms end, other than price and exceptions. Never set in a stored sale.
    #[serde(skip_serializing_if = "Not::not")]
    pub reset: bool,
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
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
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
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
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
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConfirmedSales {
    pub sales: Vec<ListedSale>,
}

/// Answer of `DELETE /sales`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EndedSales {
    /// The names and patterns of the removed sales.
    pub sales: Vec<String>,
    /// The streams that are no longer for sale.
    pub streams: Vec<String>,
}

impl SaleTerms {
    /// The terms that the seller of `offer` has evidently named, without stream and price. A sample
    /// can be the default of an earlier version, and a price per chunk can be one per reading.
    pub fn of_offer(offer: &DetailedOffer) -> Self {
        let terms = &offer.listed.offer;
        let (description, profile) = offer.described();
        let is_hidden = profile.since.is_none() && profile.fields.is_empty();
        let unit =
            Unit::from_name(&terms.unit).filter(|it| ![Unit::Reading, Unit::Chunk].contains(it));
        Self {
            per: unit.map(|unit| unit.name().to_owned()),
            title: (terms.title != terms.stream).then(|| terms.title.clone()),
            description: (!description.is_empty()).then(|| description.to_owned()),
            place: profile.place,
            licence: profile.licence,
            describe: is_hidden.then_some(false),
            ..Self::default()
        }
    }

    /// Adds each term of the `earlier` sale that this one does not name. The exceptions are kept
    /// only from a sale with the same pattern, and end only by `relist`.
    #[must_use]
    pub fn continuing(mut self, mut earlier: Self) -> Self {
        if earlier.stream == self.stream {
            earlier.except.retain(|name| !self.relists(name));
            self.except.append(&mut earlier.except);
        }
        self.except.sort();
        self.except.dedup();
        self.price = self.price.or(earlier.price);
        if self.reset {
            return self;
        }
        Self {
            per: self.per.or(earlier.per),
            title: self.title.or(earlier.title),
            description: self.description.or(earlier.description),
            place: self.place.or(earlier.place),
            licence: self.licence.or(earlier.licence),
            describe: self.describe.or(earlier.describe),
            count: self.count.or(earlier.count),
            every_s: self.every_s.or(earlier.every_s),
            sample: self.sample.or(earlier.sample),
            sample_delay_s: self.sample_delay_s.or(earlier.sample_delay_s),
            days: self.days.or(earlier.days),
            keep_mib: self.keep_mib.or(earlier.keep_mib),
            // `sold_until` is no term: it would answer for a later loss of the directory too.
            ..self
        }
    }

    /// These terms without the parts that apply to one request.
    #[must_use]
    pub fn lasting(self) -> Self {
        Self { reset: false, relist: Vec::new(), ..self }
    }

    /// Whether `relist` has each stream of `name`, which can be a pattern.
    pub fn relists(&self, name: &str) -> bool {
        self.relist.iter().any(|pattern| includes(pattern, name))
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

/// Whether `pattern` certainly matches each stream of `other`, which is a name or a pattern.
pub fn includes(pattern: &str, other: &str) -> bool {
    // A `+` matches the characters `#` and `*`, but not the several levels that they stand for.
    let may_be_deeper = pattern.contains('+') && other.contains(['#', '*']);
    pattern == other || (matches(pattern, other) && !may_be_deeper)
}
