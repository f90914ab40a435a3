//! Interface for outgoing connections. The implementation owns socket and certificate.

use std::{net::SocketAddr, pin::Pin};

use quinn::Connection;
use weft_core::{digest::NodeId, market::objects::Listing};

/// Future of [`Dial::dial`].
pub type DialFuture<'a> = Pin<Box<dyn Future<Output = Result<Connection, DialError>> + Send + 'a>>;

/// Opens QUIC connections with the protocol [`ALPN`](crate::frame::ALPN). The remote end must prove
/// the requested key.
pub trait Dial: Send + Sync {
    /// Connects to the endpoint `id` at `address`.
    fn dial(&self, id: NodeId, address: SocketAddr) -> DialFuture<'_>;
}

/// Failed connection to a seller.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot reach the seller at {address}: {cause}")]
pub struct DialError {
    /// Address of the seller.
    pub address: SocketAddr,
    /// Cause of the failure.
    pub cause: String,
}

/// Tries the addresses of an offer in order, and returns the first connection.
pub async fn connect(dial: &dyn Dial, listing: &Listing) -> Result<Connection, DialError> {
    let offer = &listing.offer;
    let unspecified = SocketAddr::from(([0, 0, 0, 0], 0));
    let mut error = DialError { address: unspecified, cause: "the offer has no address".into() };
    for address in &offer.addresses {
        match dial.dial(offer.endpoint, *address).await {
            Ok(connection) => return Ok(connection),
            Err(failed) => error = failed,
        }
    }
    Err(error)
}
