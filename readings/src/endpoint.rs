//! QUIC endpoints of buyers and sellers, with certificates of node keys.
//!
//! The reader of a private stream uses the endpoint of a buyer, and a gateway that of a seller.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use tokio::{net::lookup_host, sync::OnceCell};
use weft_core::{digest::NodeId, message::PeerAddress};
use weft_net::{
    AlpnEndpoint, AlpnListener, Identity, IdentityError, NetConfig, NetError, has_route,
    preferred_address,
};
use weft_sealed::{
    dial::{Dial, DialError, DialFuture},
    frame::ALPN,
};
use weft_text::{Error, argument::LISTEN};

/// Unread bytes of one buyer or reader. A hello with all its leaves fits. QUIC takes no credit
/// back, so the handshake must already state this window.
const RECEIVE_BYTES: u32 = 42 * 1024;

/// Connections and handshakes of one address prefix: half of all. A buyer needs one connection for
/// each stream. Further ones are refused.
const CONNECTIONS_PER_PREFIX: usize = 2_048;
const HANDSHAKES_PER_PREFIX: usize = 64;

/// Failure to open an endpoint.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    /// No socket could be opened.
    #[error(transparent)]
    Net(#[from] NetError),
    /// The key cannot be used for a certificate.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The operating system returned no random bytes.
    #[error("the operating system returned no random bytes")]
    NoRandomness,
}

impl From<EndpointError> for Error {
    fn from(error: EndpointError) -> Self {
        let failure = Self::failed(&error);
        match error {
            EndpointError::Net(_) => {
                failure.next(format!("choose another address with {LISTEN:#}"))
            }
            EndpointError::Identity(_) | EndpointError::NoRandomness => failure,
        }
    }
}

/// Endpoint of a buyer. It opens connections and accepts none.
#[derive(Debug)]
pub struct BuyerEndpoint {
    door: AlpnEndpoint,
    /// Opened for the first IPv6 address, because many machines lack IPv6.
    door_ipv6: OnceCell<AlpnEndpoint>,
}

impl BuyerEndpoint {
    /// Opens a socket on any free port, with a new key. The buyer is identified by its account, not
    /// by this key.
    pub async fn open() -> Result<Arc<Self>, EndpointError> {
        let door = open_door(Ipv4Addr::UNSPECIFIED.into()).await?;
        Ok(Arc::new(Self { door, door_ipv6: OnceCell::new() }))
    }

    /// Looks up `HOST:PORT`. Prefers an address to which this machine has a route, and then IPv4.
    pub async fn resolve(place: &str) -> Option<SocketAddr> {
        preferred_address(lookup_host(place).await.ok()?)
    }

    async fn door_for(&self, address: SocketAddr) -> Result<&AlpnEndpoint, EndpointError> {
        if address.is_ipv4() {
            return Ok(&self.door);
        }
        self.door_ipv6.get_or_try_init(|| open_door(Ipv6Addr::UNSPECIFIED.into())).await
    }
}

impl Dial for BuyerEndpoint {
    fn dial(&self, id: NodeId, address: SocketAddr) -> DialFuture<'_> {
        Box::pin(async move {
            let failed = |cause| DialError { address, cause };
            // An offer can have both IP versions, and QUIC would wait for its timeout.
            if !has_route(address) {
                return Err(failed("this machine has no route to that address".to_owned()));
            }
            let door = self.door_for(address).await.map_err(|error| failed(error.to_string()))?;
            door.dial(PeerAddress { id, address }).await.map_err(|error| failed(error.to_string()))
        })
    }
}

async fn open_door(any: IpAddr) -> Result<AlpnEndpoint, EndpointError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|_| EndpointError::NoRandomness)?;
    let identity = Identity::from_seed(seed)?;
    let config = NetConfig { listen: (any, 0).into(), ..NetConfig::default() };
    let (door, _guests) = AlpnEndpoint::open(config, &identity, ALPN).await?;
    Ok(door)
}

/// Endpoint on which a seller accepts buyers.
#[derive(Debug)]
pub struct SellerEndpoint {
    /// Incoming connections.
    pub guests: AlpnListener,
    /// Node id of the endpoint, which the offer contains.
    pub endpoint: NodeId,
    /// Addresses for buyers, in order of preference, which the offer contains.
    pub addresses: Vec<SocketAddr>,
    /// Socket, closed with the endpoint; `None` if it belongs to a node.
    pub door: Option<AlpnEndpoint>,
}

impl SellerEndpoint {
    /// Returns the node id of the endpoint that [`Self::open`] creates from `seed`.
    pub fn id_of(seed: [u8; 32]) -> Result<NodeId, EndpointError> {
        Ok(Identity::from_seed(seed)?.node_id())
    }

    /// Opens a socket at `listen`, with the key of `seed`. Buyers connect to `advertised`; if it is
    /// empty, to the address of the socket.
    pub async fn open(
        listen: SocketAddr,
        advertised: Vec<SocketAddr>,
        seed: [u8; 32],
    ) -> Result<Self, EndpointError> {
        let identity = Identity::from_seed(seed)?;
        let config = NetConfig {
            listen,
            receive_window_bytes: RECEIVE_BYTES,
            connections_per_prefix: CONNECTIONS_PER_PREFIX,
            handshakes_per_prefix: HANDSHAKES_PER_PREFIX,
            ..NetConfig::default()
        };
        let (door, guests) = AlpnEndpoint::open(config, &identity, ALPN).await?;
        let own = door.local_addr()?;
        let addresses = if advertised.is_empty() { vec![own] } else { advertised };
        Ok(Self { guests, endpoint: identity.node_id(), addresses, door: Some(door) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_handshake_grants_no_more_than_the_receive_window() {
        let listen = (Ipv4Addr::LOCALHOST, 0).into();
        let seller = SellerEndpoint::open(listen, Vec::new(), [1; 32]).await.unwrap();
        let buyer = BuyerEndpoint::open().await.unwrap();
        let connection = buyer.dial(seller.endpoint, seller.addresses[0]).await.unwrap();
        let (mut stream, _answers) = connection.open_bi().await.unwrap();
        let accepted = stream.write(&vec![0; 1 << 20]).await.unwrap();
        assert!(accepted <= RECEIVE_BYTES as usize, "{accepted} bytes");
    }
}
