//! Settings of a sale: the terms and the description of its offer, and its store.

use std::{ops::Range, path::Path, time::Duration};

use weft_api::{content::offer::Profile, machine_time};
use weft_core::{
    market::{
        batch::SealLevel,
        terms::{Sample, Unit},
    },
    time::{Span, Time},
    tx::{Offer, StreamName, Title},
    units::Amount,
};
use weft_market::{seal::ChunkLimits, seller::Limits};

use super::{SellerSite, SharedStore};
use crate::{MarketError, ledger::Ledger as _};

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
    /// Free sample. Default: no readings, with a delay of a minute.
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
            sample: Sample { readings: 0, delay_s: 60 },
            cut: ChunkLimits::default(),
            level: SealLevel::Gateway,
            lasts: Duration::from_secs(30 * 24 * 60 * 60),
            retention_bytes: 1 << 30,
            limits: Limits::default(),
        }
    }

    pub(crate) fn offer(&self, site: &SellerSite) -> Result<Offer, MarketError> {
        let wrong =
            |what| move |error: weft_core::codec::DecodeError| MarketError::invalid(what, error);
        Ok(Offer {
            stream: StreamName::parse(&self.stream).map_err(wrong("stream"))?,
            source: site.ledger.account(),
            title: Title::parse(&self.title).map_err(wrong("title"))?,
            unit: self.unit,
            price: Amount(self.price),
            sample: self.sample,
            endpoint: site.offers.endpoint,
            addresses: site.addresses.clone(),
            terms: [0; 32],
            expiry: machine_time() + span(self.lasts),
        })
    }
}

/// The parts of an offer that need protocol 8. The default has none.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SaleDetails {
    /// Text for people. Text and profile together have at most 1,024 bytes.
    pub description: String,
    /// Place, licence and URL.
    pub profile: Profile,
    /// Whether the sale adds fields, units, rate and start of its readings to the profile.
    pub describes_readings: bool,
    /// Whether a price per reading is one per net reading.
    pub net: NetPrice,
    /// Whether the source has stored readings, which another directory may have sold.
    #[doc(hidden)]
    pub repeats_readings: bool,
    /// Whether the store is a copy, or another store has sold the stream since its last sale.
    #[doc(hidden)]
    pub is_moved: bool,
    /// The time up to which stored readings count as sold, unless the node shows what was sold.
    #[doc(hidden)]
    pub sold_until: Option<Time>,
    /// The time of a backup from which both the store and the ledger may be restored.
    #[doc(hidden)]
    pub restored_from: Option<Time>,
    /// The spans in which the owner has erased readings.
    #[doc(hidden)]
    pub erased: Vec<Range<Time>>,
    /// Whether the sale fails with [`SaleDetails::ENDED`] if the owner has ended its last offer,
    /// instead of listing a new one.
    #[doc(hidden)]
    pub keeps_ended: bool,
}

impl SaleDetails {
    /// Code of the refusal to list a stream whose offer stays ended.
    #[doc(hidden)]
    pub const ENDED: &'static str = "offer_ended";

    /// Code of the refusal of a store that cannot learn which readings were sold.
    #[doc(hidden)]
    pub const UNKNOWN_SALES: &'static str = "unknown_sales";
}

/// Use of the net reading, under which the size of a chunk changes no price. Stored readings then
/// get large chunks. Buyers of earlier releases cannot buy in this unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum NetPrice {
    /// The offer has a unit that all releases know.
    #[default]
    Never,
    /// The offer is net if the last offer of the store was.
    AsBefore,
    /// A new offer is net if the network allows it. A listed offer continues.
    ForNewOffers,
    /// The offer is net.
    Always,
}

/// The place of the chunks and payments of a sale.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum SaleStore<'a> {
    /// A directory for this stream alone.
    Directory(&'a Path),
    /// A store with many streams, whose batches share transactions if their offers are net.
    Shared(&'a SharedStore),
}

pub(crate) fn span(time: Duration) -> Span {
    Span::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}
