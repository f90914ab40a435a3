//! Requests for private readings that a site signs for its staff, who cannot use the owner's key.
//!
//! Invariant: the site builds the request from these fields, so the signature opens only readings.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::KeyId,
    keys::Sign,
    tx::StreamName,
};
use weft_market::hello::Exporter;
use weft_sealed::access::{ChunkQuery, Query, Request, SignedRequest};

use super::{SiteClient, api::HexBytes};
use crate::Error;

/// Request of `POST /readings/signatures`. Bytes and ids are in hexadecimal.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReaderOrder {
    /// The keying material of the reader's connection.
    exporter: String,
    /// The id of the first key of the device.
    device: String,
    grant: Option<String>,
    stream: String,
    next: u64,
    follow: bool,
    /// Whether the reader also asks for erased spans and cut chunks.
    erasures: bool,
    /// Whether it asks for those, and for the signatures in cut chunks.
    #[serde(default)]
    signatures: bool,
}

impl ReaderOrder {
    /// `None` unless the request asks for readings.
    fn of(request: &Request, exporter: &Exporter) -> Option<Self> {
        let (Query::Chunks(query) | Query::Readings(query) | Query::Signed(query)) = &request.query
        else {
            return None;
        };
        Some(Self {
            exporter: HEXLOWER.encode(exporter),
            device: request.device.first_key().to_string(),
            grant: query.grant.map(|grant| grant.to_string()),
            stream: query.stream.to_string(),
            next: query.next,
            follow: query.follow,
            erasures: !matches!(request.query, Query::Chunks(_)),
            signatures: matches!(request.query, Query::Signed(_)),
        })
    }

    /// Returns the signed request, and its signature alone.
    pub fn sign(&self, key: &dyn Sign) -> Result<(HexBytes, Vec<u8>), Error> {
        let exporter = HEXLOWER.decode(self.exporter.as_bytes()).map_err(Error::usage)?;
        let exporter = Exporter::try_from(exporter.as_slice()).map_err(Error::usage)?;
        let query = ChunkQuery {
            grant: self.grant.as_deref().map(str::parse).transpose().map_err(Error::usage)?,
            stream: StreamName::parse(&self.stream).map_err(Error::usage)?,
            next: self.next,
            follow: self.follow,
        };
        let request = Request {
            account: key.signs_for(),
            device: Address::of(self.device.parse::<KeyId>().map_err(Error::usage)?),
            query: match (self.signatures, self.erasures) {
                (true, _) => Query::Signed(query),
                (false, true) => Query::Readings(query),
                (false, false) => Query::Chunks(query),
            },
        };
        let signed = request.sign(key, &exporter)?;
        let bytes = HEXLOWER.encode(&signed.to_bytes());
        Ok((HexBytes { bytes }, signed.signature.as_bytes().to_vec()))
    }
}

/// Asks the context's site for a signature that `key` has refused. `None` unless the site has that
/// key, and signs the request. Blocks.
pub fn sign_at_site(
    request: &Request,
    exporter: &Exporter,
    key: &dyn Sign,
) -> Option<SignedRequest> {
    let order = ReaderOrder::of(request, exporter)?;
    let path = ["readings", "signatures"];
    let signed: HexBytes =
        SiteClient::blocking(async |site| site.post(&path, &order).await).ok()?;
    let signed = SignedRequest::from_bytes(&HEXLOWER.decode(signed.bytes.as_bytes()).ok()?).ok()?;
    (signed.key == *key.public_key()).then_some(signed)
}
