//! JSON types of the routes for reports, and for the proofs that an erasure destroys.

use serde::{Deserialize, Serialize};
use weft_api::series::Tags;

/// The subject of a report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct ReportSubject {
    /// The name on the ledger, without an owner.
    pub stream: String,
    /// The address of the account that has published the name of the device.
    pub owner: Option<String>,
    /// The only series of the period.
    pub field: Option<String>,
    pub tags: Tags,
}

/// The statements that a site adds to a report. It has no names for the device of a stranger.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct ReportContext {
    pub company: Option<String>,
    pub value_name: Option<String>,
    pub unit: Option<String>,
    pub journal: Option<JournalChunks>,
    /// Whether another company owns the device, so that the site lacks its journal and its stamps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub by_partner: bool,
}

/// The stream with the incidents and notes of a device.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JournalChunks {
    pub stream: String,
    pub issuer: String,
    /// The plaintext of each batch, in Base64.
    pub chunks: Vec<String>,
}

/// The readings of a stream that an erasure would keep, but leave without a proof.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LostProof {
    pub stream: String,
    pub readings: u64,
    /// Number of readings that lose the signature of their sensor.
    #[serde(default)]
    pub signatures: u64,
    /// The time of the first one, and the time after the last one.
    pub since: u64,
    pub until: u64,
}
