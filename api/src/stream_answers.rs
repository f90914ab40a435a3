//! Queries by time and lists of streams: parameters and responses.
//!
//! Times in responses are in ms since the Unix epoch.

use serde::{Deserialize, Serialize};
use weft_core::{
    digest::{BodyId, TxId},
    time::Time,
};
use weft_formats::Decoded;

use super::{Cursor, Resolution, text};

/// Selection of final readings by time. The default selects the oldest 100 readings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeQuery {
    /// Selects the newest reading at or before this time.
    pub at: Option<Time>,
    /// Start of the range, inclusive.
    pub since: Option<Time>,
    /// End of the range, exclusive.
    pub until: Option<Time>,
    /// Selects the newest 1 to 1,000,000 readings of the range.
    pub last: Option<u32>,
    /// Whether the newest reading comes first.
    pub descending: bool,
    /// Address, `DEVICE`, `OWNER/DEVICE` or `all`. Default: the sensor that the name means.
    pub issuer: Option<String>,
    /// [`TimePage::next`] of the previous page.
    pub after: Option<String>,
    /// Maximum number of readings in the page, 1 to 1,000.
    pub limit: Option<u16>,
}

/// Page of final readings, sorted by time and then by ledger position.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TimePage {
    /// Readings of the page.
    pub readings: Vec<FinalReading>,
    /// Cursor of the next page, valid on every node of the network.
    pub next: String,
    /// Whether further readings can follow. A page with `more` can be empty.
    pub more: bool,
    /// Selected issuer; `None` for all issuers, an ambiguous name and an unknown stream.
    pub issuer: Option<String>,
    /// The first 16 issuers of the stream, in the order of their first posts.
    pub issuers: Vec<IssuerSummary>,
    /// Number of issuers; 0 for an unknown stream.
    pub issuer_count: u64,
    /// The sensor that the name means; `None` from a node that does not resolve names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolution: Option<Resolution>,
    /// Ledger time before which the node has no readings; `None` if the node has all history.
    pub pruned_before: Option<u64>,
    /// Parameters that the node does not know, and that had no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
}

impl TimePage {
    /// The only page of a query, with the sorted `readings` of one issuer.
    pub const fn complete(issuer: String, readings: Vec<FinalReading>) -> Self {
        Self {
            readings,
            next: String::new(),
            more: false,
            issuer: Some(issuer),
            issuers: Vec::new(),
            issuer_count: 1,
            resolution: None,
            pruned_before: None,
            ignored: Vec::new(),
        }
    }

    /// Whether several accounts post to the stream, and the node has selected none.
    pub fn is_ambiguous(&self) -> bool {
        self.resolution.as_ref().is_some_and(Resolution::is_ambiguous)
    }
}

/// Decoded reading with its position in the ledger. Ledger time replaces a device time before the
/// year 2000 or more than 1 h after the commit. A member of a bundle has its own ids.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct FinalReading {
    /// Time, content and values.
    #[serde(flatten)]
    pub decoded: Decoded,
    /// Stream name.
    pub stream: String,
    /// Address of the issuer.
    pub issuer: String,
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Position of the transaction in the local order of the answering node.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub cursor: Cursor,
    /// Sequence of the body.
    pub sequence: u64,
    /// Index of the commit.
    pub commit: u64,
    /// Index of the transaction in the commit.
    pub leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub committed: u64,
    /// For a private or bought reading with a verified signature of its sensor: `signed`, or
    /// `undated` if the clock of the sensor was wrong and its site has set the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    pub signature: Option<String>,
    /// With `signature`: the address of the sensor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    pub sensor: Option<String>,
}

/// The fields of a [`FinalReading`] that all readings of one body share.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BodyPosition {
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub cursor: Cursor,
    pub sequence: u64,
    pub commit: u64,
    pub leaf: u32,
    pub committed: u64,
}

impl BodyPosition {
    /// For a body that a node has pruned or withholds, and for a reading without a body.
    pub const UNKNOWN: Self = Self {
        id: TxId::ZERO,
        body: BodyId::ZERO,
        cursor: Cursor::START,
        sequence: 0,
        commit: 0,
        leaf: 0,
        committed: 0,
    };
}

impl FinalReading {
    /// A reading of the body at `position`, or of the chunk whose batch that body has.
    #[doc(hidden)]
    pub const fn at(
        position: BodyPosition,
        decoded: Decoded,
        stream: String,
        issuer: String,
    ) -> Self {
        let BodyPosition { id, body, cursor, sequence, commit, leaf, committed } = position;
        Self {
            decoded,
            stream,
            issuer,
            id,
            body,
            cursor,
            sequence,
            commit,
            leaf,
            committed,
            signature: None,
            sensor: None,
        }
    }

    /// The position of the body.
    #[doc(hidden)]
    pub const fn position(&self) -> BodyPosition {
        let Self { id, body, cursor, sequence, commit, leaf, committed, .. } = *self;
        BodyPosition { id, body, cursor, sequence, commit, leaf, committed }
    }
}

/// Stored readings of one issuer in one stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct IssuerSummary {
    /// Address of the issuer.
    pub issuer: String,
    /// Number of readings.
    pub readings: u64,
    /// Time of the oldest reading, in ms since the Unix epoch.
    pub first_time: u64,
    /// Time of the newest reading, in ms since the Unix epoch.
    pub last_time: u64,
}

impl IssuerSummary {
    /// Describes the readings of the account at the address `issuer`.
    #[doc(hidden)]
    pub const fn new(issuer: String, readings: u64, first: Time, last: Time) -> Self {
        Self { issuer, readings, first_time: first.as_millis(), last_time: last.as_millis() }
    }
}

/// Page of streams, sorted by name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamPage {
    /// Streams of the page.
    pub streams: Vec<StreamSummary>,
    /// Cursor of the next page: the last listed name.
    pub next: String,
    /// Whether further streams can follow. A page with `more` can be empty.
    pub more: bool,
    /// Ledger time before which the node has no readings, in ms since the Unix epoch; null if the
    /// node has all history.
    pub pruned_before: Option<u64>,
}

/// Stream with the figures of the sensor that its name means.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct StreamSummary {
    /// Stream name.
    pub name: String,
    /// Selected issuer; empty for an ambiguous name.
    pub issuer: String,
    /// Number of stored readings. For a grant token that opens only a part of them, at most 10,000.
    pub readings: u64,
    /// Rate of the newest 64 readings; null without two readings of different times.
    pub per_minute: Option<f64>,
    /// Newest reading; null if only other issuers have readings, or the node has just pruned it.
    pub last: Option<FinalReading>,
    /// The first 16 issuers, in the order of their first posts. Empty for a grant token.
    pub issuers: Vec<IssuerSummary>,
    /// Number of issuers. For a grant token, only the signers of its device count.
    pub issuer_count: u64,
    /// The sensor that the name means.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Resolution, required = true))]
    pub resolution: Option<Resolution>,
}

impl StreamSummary {
    /// Describes a stream without its figures.
    #[doc(hidden)]
    pub const fn new(name: String, issuer: String, resolution: Resolution) -> Self {
        Self {
            name,
            issuer,
            readings: 0,
            per_minute: None,
            last: None,
            issuers: Vec::new(),
            issuer_count: 0,
            resolution: Some(resolution),
        }
    }
}
