//! QUIC endpoint: opens the UDP socket and accepts inbound connections.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use quinn::{
    AckFrequencyConfig, Connection, Endpoint, EndpointConfig, IdleTimeout, Incoming, ServerConfig,
    TransportConfig, VarInt,
    crypto::rustls::{HandshakeData, QuicServerConfig},
};
use quinn_proto::HashedConnectionIdGenerator;
use rustls::pki_types::CertificateDer;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::time::{Instant, timeout_at};
use weft_core::machine::LinkWindow;

use crate::{
    clock::Clock,
    config::NetConfig,
    congestion,
    gauge::Gauge,
    handshake::{self, HandshakeError},
    identity::Identity,
    limits::{Admission, ConnectionPermit},
    net::NetError,
    requests::requests_accepted,
    shared::Shared,
    windows::var_int,
};

/// Maximum number of inbound connections that quinn buffers before they are accepted.
const INCOMING_MAX: usize = 1_024;

/// Initial round-trip time, before a measurement exists. Shorter than quinn's default, so that a
/// lost first packet is resent soon.
const FIRST_RTT: Duration = Duration::from_millis(100);

/// Number of packets that a peer may receive before the peer must acknowledge them at once. Each
/// acknowledgement costs a system call on both ends. Reordered packets are still reported at once.
const UNACKNOWLEDGED_PACKETS_MAX: VarInt = VarInt::from_u32(10);

/// Opens the socket for both directions. Returns the endpoint and its clock.
pub(crate) fn open(
    config: &NetConfig,
    identity: &Identity,
    server: ServerConfig,
) -> Result<(Endpoint, Clock), NetError> {
    let address = config.listen;
    let refused = |source| NetError::Socket { address, source };
    let socket = socket(config).map_err(refused)?;
    let clock = Clock::new(config.idle_time);
    let runtime = Arc::new(clock.clone());
    let endpoint = Endpoint::new(endpoint_config(identity), Some(server), socket, runtime);
    Ok((endpoint.map_err(refused)?, clock))
}

/// Settings for inbound connections.
pub(crate) fn server_config(config: &NetConfig, tls: QuicServerConfig) -> ServerConfig {
    let mut server = ServerConfig::with_crypto(Arc::new(tls));
    server.transport_config(Arc::new(transport(config, None))).max_incoming(INCOMING_MAX);
    server
}

fn socket(config: &NetConfig) -> io::Result<std::net::UdpSocket> {
    let address = config.listen;
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_recv_buffer_size(config.socket_receive_bytes)?;
    let granted = socket.recv_buffer_size()?;
    if granted < config.socket_receive_bytes {
        let asked = config.socket_receive_bytes;
        tracing::warn!(asked, granted, "small UDP receive buffer; raise net.core.rmem_max");
    }
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// Endpoint secrets that survive a restart. A peer that still sends on a connection of the previous
/// run is told at once that the connection has ended.
fn endpoint_config(identity: &Identity) -> EndpointConfig {
    let key = identity.reset_key();
    let tag = aws_lc_rs::hmac::sign(key, b"connection ids");
    let ids = tag.as_ref().first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
    let mut config = EndpointConfig::new(Arc::new(key.clone()));
    config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
    config
}

/// Transport settings for both directions. Settings with a `gauge` serve one connection only.
pub(crate) fn transport(config: &NetConfig, gauge: Option<Arc<Gauge>>) -> TransportConfig {
    let streams = requests_accepted(config.requests_max).saturating_add(2);
    let streams = u32::try_from(streams).unwrap_or(u32::MAX);
    let idle = IdleTimeout::try_from(config.idle_time).unwrap_or(VarInt::MAX.into());
    let mut acks = AckFrequencyConfig::default();
    acks.ack_eliciting_threshold(UNACKNOWLEDGED_PACKETS_MAX);
    let window = LinkWindow::base(config.receive_window_bytes);
    let mut transport = TransportConfig::default();
    transport
        // The control stream, the accepted requests, and one more that reveals a peer over its
        // limit.
        .max_concurrent_bidi_streams(VarInt::from_u32(streams))
        .max_concurrent_uni_streams(var_int(window.gossip_streams()))
        .max_idle_timeout(Some(idle))
        .keep_alive_interval(Some(config.idle_time / 3))
        .receive_window(var_int(window.connection_bytes()))
        .stream_receive_window(var_int(window.stream_bytes()))
        .send_window(config.send_window_bytes.into())
        .datagram_receive_buffer_size(None)
        .ack_frequency_config(Some(acks))
        .congestion_controller_factory(Arc::new(congestion::Factory { gauge }))
        .initial_rtt(FIRST_RTT);
    transport
}

/// Accepts connections until the endpoint is closed.
pub(crate) async fn accept_all(shared: Arc<Shared>) {
    while let Some(incoming) = shared.endpoint.accept().await {
        let validated = incoming.remote_address_validated();
        match shared.limiter.admit(incoming.remote_address(), validated) {
            Admission::Accept(permit) => {
                tokio::spawn(accept_one(shared.clone(), incoming, permit));
            }
            // Fails only for an address that is validated already.
            Admission::Retry => drop(incoming.retry()),
            Admission::Refuse => incoming.refuse(),
        }
    }
}

async fn accept_one(shared: Arc<Shared>, incoming: Incoming, permit: ConnectionPermit) {
    let remote = incoming.remote_address();
    if let Err(error) = accept_peer(&shared, incoming, permit).await {
        let error = error.name_outdated_peer();
        tracing::debug!(%remote, %error, "connection rejected");
    }
}

async fn accept_peer(
    shared: &Arc<Shared>,
    incoming: Incoming,
    permit: ConnectionPermit,
) -> Result<(), HandshakeError> {
    let limit = shared.config.handshake_time;
    let deadline = Instant::now() + limit;
    let late = |_| HandshakeError::Late { limit };
    let gauge = Arc::<Gauge>::default();
    let mut server = shared.server().clone();
    server.transport_config(Arc::new(transport(&shared.config, Some(gauge.clone()))));
    let connection =
        timeout_at(deadline, incoming.accept_with(Arc::new(server))?).await.map_err(late)??;
    if let Some(alpn_queue) =
        shared.alpn_queue.get().filter(|alpn_queue| alpn_queue.accepts(&connection))
    {
        alpn_queue.push(connection, permit);
        return Ok(());
    }
    let registered = async {
        let exchanged = timeout_at(deadline, handshake::accept(&connection, &shared.hello)).await;
        shared.register(connection.clone(), gauge, exchanged.map_err(late)??, Some(permit))
    };
    registered.await.inspect_err(|error| error.close_frame().close(&connection))
}

/// The certificate whose key the other end proved to hold.
pub(crate) fn certificate(connection: &Connection) -> Option<CertificateDer<'static>> {
    let identity = connection.peer_identity()?;
    let chain = identity.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    chain.into_iter().next()
}

/// The remote address in canonical form.
pub(crate) fn remote(connection: &Connection) -> SocketAddr {
    let remote = connection.remote_address();
    SocketAddr::new(remote.ip().to_canonical(), remote.port())
}

/// Whether `connection` negotiated the protocol `alpn`.
pub(crate) fn negotiated(connection: &Connection, alpn: &[u8]) -> bool {
    let data = connection.handshake_data();
    let data = data.and_then(|data| data.downcast::<HandshakeData>().ok());
    data.and_then(|data| data.protocol).is_some_and(|protocol| protocol == alpn)
}
