//! Answer of `GET /site/v1/readings/streams`: the streams whose chunks a login can fetch.
//!
//! `weft-data` reads it, and links none of the site's other types.

use serde::{Deserialize, Serialize};
use weft_core::digest::KeyId;

/// The private streams of a site.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamList {
    /// The account that posts the batches.
    pub issuer: String,
    /// The streams.
    pub streams: Vec<ChunkedStream>,
}

/// A private stream, with the end of its chunks.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ChunkedStream {
    /// The name, as `DEVICE/STREAM`.
    pub name: String,
    /// The id of the first key of the device.
    #[serde(with = "crate::text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub device: KeyId,
    /// The generation of the device's claim.
    pub generation: u32,
    /// The number of the next chunk.
    pub chunks: u64,
}
