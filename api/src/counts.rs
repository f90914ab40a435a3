//! Counts of streams, as a node lists them (docs/spec/counted-streams.md).
//!
//! The comments of the type and its fields are their descriptions in the OpenAPI document.

use serde::{Deserialize, Serialize};
use weft_core::{address::NetworkKind, count::CountedStream, digest::BodyId, time::Time};

use super::text;

/// Count of one stream of one issuer. Times are ledger times, in ms since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct StreamCount {
    /// Id of the count.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: BodyId,
    /// Address of the account that posts the readings.
    pub issuer: String,
    /// Stream name.
    pub stream: String,
    /// Address of the account that paid the bond.
    pub payer: String,
    /// Bond in base units, as a decimal string. It returns 366 days after the end.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub bond: u64,
    /// Time of the start.
    pub start: u64,
    /// Time of the end; missing for a running count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
    /// Number of counted readings. A batch counts as one.
    pub readings: u64,
    /// First time of a span that the answering node can prove.
    pub provable_since: u64,
}

impl StreamCount {
    /// Describes a count of the ledger.
    pub fn new(count: &CountedStream, provable_since: Time, kind: NetworkKind) -> Self {
        Self {
            id: count.id,
            issuer: count.issuer.text(kind),
            stream: count.stream.to_string(),
            payer: count.payer.text(kind),
            bond: count.bond.0,
            start: count.start.as_millis(),
            end: count.end.map(Time::as_millis),
            readings: count.tally.count(),
            provable_since: provable_since.as_millis(),
        }
    }
}

/// Page of counts.
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CountPage {
    /// Counts of the page.
    pub counts: Vec<StreamCount>,
    /// Cursor of the next page; unchanged at the end of the list.
    pub next: String,
}
