//! Request for private readings that a site signs for its staff, who cannot use the owner's key.
//!
//! Invariant: the site builds the request from these fields, so the signature opens only readings.

use serde::{Deserialize, Serialize};

/// Request of `POST /readings/signatures`. Bytes and ids are in hexadecimal.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ReaderOrder {
    /// The keying material of the reader's connection.
    pub exporter: String,
    /// The id of the first key of the device.
    pub device: String,
    pub grant: Option<String>,
    pub stream: String,
    pub next: u64,
    pub follow: bool,
    /// Whether the reader also asks for erased spans and cut chunks.
    pub erasures: bool,
    /// Whether it asks for those, and for the signatures in cut chunks.
    #[serde(default)]
    pub signatures: bool,
}
