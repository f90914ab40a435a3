//! QUIC link: endpoints, and frames with a length prefix on one stream.
//!
//! Invariant: the memory for a frame grows with the received bytes, not with the claimed length.

use std::{
    error::Error,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use quinn::{Connection, RecvStream, SendStream, VarInt};
use tokio::{io::AsyncReadExt as _, time::timeout};
use weft_net::{AlpnConnection, AlpnEndpoint, AlpnListener, Identity, NetConfig};

use super::{ConnectionError, random_seed};
use weft_device::peer::{FRAME_BYTES_MAX, PeerError};

/// The application protocol in TLS.
pub const ALPN: &[u8] = b"weft-device/1";

const EXPORTER_LABEL: &[u8] = b"EXPORTER-weft-device";
/// Longest wait of a responder for the initiator to read the last frame and close.
const LINGER_TIME: Duration = Duration::from_secs(5);
/// The only close code. The reason is a text for people.
const CLOSED: VarInt = VarInt::from_u32(0);

/// A socket that accepts devices, with the connection limits of a node.
#[derive(Debug)]
pub struct PeerListener {
    endpoint: AlpnEndpoint,
    connections: AlpnListener,
}

/// A connection whose other end is not authenticated yet.
#[derive(Debug)]
pub struct IncomingPeer(AlpnConnection);

pub(super) struct Link {
    connection: Connection,
    sender: SendStream,
    receiver: RecvStream,
    side: Side,
}

enum Side {
    /// With the socket of this one connection.
    Initiator(Box<AlpnEndpoint>),
    /// With the place of the connection among those of the listener.
    Responder { _place: AlpnConnection },
}

impl PeerListener {
    /// Opens a UDP socket at `listen`.
    pub async fn bind(listen: SocketAddr) -> Result<Self, ConnectionError> {
        let identity = Identity::from_seed(random_seed()?).map_err(local)?;
        let config = NetConfig { listen, ..NetConfig::default() };
        let (endpoint, connections) =
            AlpnEndpoint::open(config, &identity, ALPN).await.map_err(local)?;
        Ok(Self { endpoint, connections })
    }

    /// The bound address.
    pub fn local_addr(&self) -> Result<SocketAddr, ConnectionError> {
        self.endpoint.local_addr().map_err(local)
    }

    /// The next connection; `None` once the socket is closed.
    pub async fn accept(&mut self) -> Option<IncomingPeer> {
        self.connections.accept().await.map(IncomingPeer)
    }
}

impl IncomingPeer {
    /// The IP address and port of the other end.
    pub fn remote_addr(&self) -> SocketAddr {
        self.0.connection.remote_address()
    }

    pub(super) async fn open(self) -> Result<Link, ConnectionError> {
        let connection = self.0.connection.clone();
        let (sender, receiver) = connection.accept_bi().await.map_err(transport)?;
        Ok(Link { connection, sender, receiver, side: Side::Responder { _place: self.0 } })
    }
}

impl Link {
    pub(super) async fn dial(socket: SocketAddr) -> Result<Self, ConnectionError> {
        let own: IpAddr = match socket.ip() {
            ip if ip.is_loopback() => ip,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let PeerListener { endpoint, .. } = PeerListener::bind((own, 0).into()).await?;
        let connection = endpoint.dial_any_key(socket).await.map_err(|error| match error {
            weft_net::HandshakeError::Late { limit } => {
                ConnectionError::Transport(format!("no answer within {} s", limit.as_secs()))
            }
            other => transport(other),
        })?;
        let opened = super::within(super::HANDSHAKE_TIME, async {
            connection.open_bi().await.map_err(transport)
        });
        let (sender, receiver) = opened.await?;
        Ok(Self { connection, sender, receiver, side: Side::Initiator(Box::new(endpoint)) })
    }

    /// A value that only the two ends of this TLS connection share.
    pub(super) fn binding(&self) -> Result<[u8; 32], ConnectionError> {
        let mut binding = [0; 32];
        let exported = self.connection.export_keying_material(&mut binding, EXPORTER_LABEL, &[]);
        exported.map_err(|_| ConnectionError::Local("TLS exports no keying material".into()))?;
        Ok(binding)
    }

    pub(super) async fn send(&mut self, frame: &[u8]) -> Result<(), ConnectionError> {
        let length = u32::try_from(frame.len()).expect("a frame is below 4 GiB").to_le_bytes();
        let written = self.sender.write_all(&[&length, frame].concat()).await;
        written.map_err(|error| self.lost(error))
    }

    pub(super) async fn receive(&mut self) -> Result<Vec<u8>, ConnectionError> {
        let length = self.receiver.read_u32_le().await.map_err(|error| self.lost(error))?;
        let limit = FRAME_BYTES_MAX;
        let actual = length as usize;
        if actual > limit {
            return Err(PeerError::TooLarge { what: "bytes", limit, actual }.into());
        }
        let mut frame = Vec::new();
        let read = (&mut self.receiver).take(length.into()).read_to_end(&mut frame).await;
        if read.map_err(|error| self.lost(error))? < actual {
            return Err(ConnectionError::Transport("the stream ends inside a frame".into()));
        }
        Ok(frame)
    }

    /// Closes at once. The peer can read `reason`, but no frames that are still in flight.
    pub(super) fn abort(&self, reason: &str) {
        self.connection.close(CLOSED, reason.as_bytes());
    }

    pub(super) async fn close(&self) {
        match &self.side {
            Side::Initiator(endpoint) => endpoint.close().await,
            Side::Responder { .. } => drop(timeout(LINGER_TIME, self.connection.closed()).await),
        }
    }

    /// The reason of the peer if it closed the connection, or else `error`.
    fn lost(&self, error: impl Error) -> ConnectionError {
        self.connection.close_reason().map_or_else(|| transport(error), transport)
    }
}

fn local(error: impl Error) -> ConnectionError {
    ConnectionError::Local(error.to_string())
}

/// The text can come from the peer, so it loses its control characters.
fn transport(error: impl Error) -> ConnectionError {
    ConnectionError::Transport(error.to_string().replace(char::is_control, " "))
}
