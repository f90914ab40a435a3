//! Digest that a buyer signs at the start of a session.
//!
//! The digest covers keying material that TLS exports (RFC 8446 section 7.5). The signature is
//! therefore valid on one connection only: a seller cannot use it at another seller, and nobody can
//! replay it. A browser has no exporter, so over HTTP a challenge of the seller replaces it.

use weft_core::{
    digest::{BodyId, Domain, Hasher, NodeId},
    tx::NetworkId,
};
pub use weft_sealed::frame::{EXPORTER_LABEL, Exporter};

/// Digest for the signature of the buyer's account: `H("weft.mhl", network 4 | channel 32 |
/// exporter 32)`.
pub fn hello_digest(network: NetworkId, channel: &BodyId, exporter: &Exporter) -> [u8; 32] {
    let hasher = Hasher::new(Domain::MarketHello).chain(&network.0);
    hasher.chain(channel.as_bytes()).chain(exporter).finish()
}

/// Replacement for the exporter in a session over HTTP: `H("weft.mht", endpoint 32 | offer 32 |
/// challenge 32 | commitment 32)`. The seller accepts each of its challenges once. `commitment` is
/// that of the secret of the next request.
pub fn http_exporter(
    endpoint: &NodeId,
    offer: &BodyId,
    challenge: &[u8; 32],
    commitment: &[u8; 32],
) -> Exporter {
    let hasher = Hasher::personal(b"weft.mht").chain(endpoint.as_bytes()).chain(offer.as_bytes());
    hasher.chain(challenge).chain(commitment).finish()
}

/// Commitment to the secret of the next request over HTTP: `H("weft.mrq", secret 32)`. Each request
/// reveals its secret, so an observer can neither repeat a request nor make the next one.
pub fn request_commitment(secret: &[u8; 32]) -> [u8; 32] {
    Hasher::personal(b"weft.mrq").chain(secret).finish()
}
