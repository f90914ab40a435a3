//! Requests for private readings that a site signs for its staff, who cannot use the owner's key.

use data_encoding::HEXLOWER;
use weft_core::{codec::Decode as _, keys::Sign};
use weft_market::hello::Exporter;
use weft_sealed::access::{Query, Request, SignedRequest};
use weft_site_api::{api::HexBytes, reader::ReaderOrder};

use super::finder;

/// `None` unless the request asks for readings.
fn order_of(request: &Request, exporter: &Exporter) -> Option<ReaderOrder> {
    let (Query::Chunks(query) | Query::Readings(query) | Query::Signed(query)) = &request.query
    else {
        return None;
    };
    Some(ReaderOrder {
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

/// Asks the context's site for a signature that `key` has refused. `None` unless the site has that
/// key, and signs the request. Blocks.
pub fn sign_at_site(
    request: &Request,
    exporter: &Exporter,
    key: &dyn Sign,
) -> Option<SignedRequest> {
    let order = order_of(request, exporter)?;
    let path = ["readings", "signatures"];
    let signed: HexBytes = finder::ask_site(async |site| site.post(&path, &order).await).ok()?;
    let signed = SignedRequest::from_bytes(&HEXLOWER.decode(signed.bytes.as_bytes()).ok()?).ok()?;
    (signed.key == *key.public_key()).then_some(signed)
}
