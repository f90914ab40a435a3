//! Separate endpoint for one application protocol, for programs that run no node.
//!
//! Certificates, TLS and connection limits are those of a node's endpoint; there are no peers.
//! Invariant: a connection from [`AlpnEndpoint::dial`] leads to the holder of the requested key.

use std::{net::SocketAddr, sync::Arc};

use quinn::{Connection, Endpoint, Incoming};
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout, timeout_at},
};
use weft_core::{digest::NodeId, message::PeerAddress};

use crate::{
    alpn::{AlpnListener, AlpnQueue},
    close::CloseFrame,
    config::NetConfig,
    dialer::connect_alpn,
    endpoint,
    handshake::HandshakeError,
    identity::Identity,
    limits::{Admission, ConnectionLimiter, ConnectionPermit},
    net::{CLOSE_TIME, NetError, local_addr},
    tls::Tls,
};

/// An open endpoint. Dropping it closes all its connections.
#[derive(Debug)]
pub struct AlpnEndpoint {
    own: NodeId,
    alpn: &'static [u8],
    tls: Tls,
    config: NetConfig,
    endpoint: Endpoint,
    acceptor: JoinHandle<()>,
}

impl AlpnEndpoint {
    /// Opens a socket at `config.listen` for connections that negotiate `alpn`, in both directions.
    /// Settings about peers and their messages are ignored.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    // Async, so that callers need a runtime: the task runs on it.
    pub async fn open(
        config: NetConfig,
        identity: &Identity,
        alpn: &'static [u8],
    ) -> Result<(Self, AlpnListener), NetError> {
        config.check()?;
        let tls = Tls::new(identity)?;
        let server = endpoint::server_config(&config, tls.server_for(&[alpn])?);
        let (endpoint, _) = endpoint::open(&config, identity, server)?;
        let (alpn_queue, guests) = AlpnQueue::new(alpn);
        let acceptor = tokio::spawn(accept_all(endpoint.clone(), config.clone(), alpn_queue));
        let own = identity.node_id();
        Ok((Self { own, alpn, tls, config, endpoint, acceptor }, guests))
    }

    /// The id of the key that this end proves to hold.
    pub const fn id(&self) -> NodeId {
        self.own
    }

    /// Opens a connection to the holder of the key of `target`. Any other node is rejected.
    pub async fn dial(&self, target: PeerAddress) -> Result<Connection, HandshakeError> {
        self.connect(Some(target.id), target.address).await
    }

    /// Opens a connection to any program at `address`. The caller must authenticate the other end,
    /// with a proof that covers a TLS exporter value of this connection.
    pub async fn dial_any_key(&self, address: SocketAddr) -> Result<Connection, HandshakeError> {
        self.connect(None, address).await
    }

    async fn connect(
        &self,
        expected: Option<NodeId>,
        address: SocketAddr,
    ) -> Result<Connection, HandshakeError> {
        connect_alpn(&self.endpoint, &self.tls, &self.config, self.alpn, expected, address).await
    }

    /// The bound address.
    pub fn local_addr(&self) -> Result<SocketAddr, NetError> {
        local_addr(&self.endpoint, self.config.listen)
    }

    /// Closes all connections, notifies the other ends and waits up to a second for the last
    /// packets.
    pub async fn close(&self) {
        self.close_all();
        // Ends that miss the notice detect the loss by the idle timeout.
        let _ = timeout(CLOSE_TIME, self.endpoint.wait_idle()).await;
    }

    fn close_all(&self) {
        self.acceptor.abort();
        let farewell = CloseFrame::shutdown();
        self.endpoint.close(farewell.code.number().into(), farewell.reason.as_bytes());
    }
}

impl Drop for AlpnEndpoint {
    fn drop(&mut self) {
        self.close_all();
    }
}

async fn accept_all(endpoint: Endpoint, config: NetConfig, alpn_queue: AlpnQueue) {
    let limiter = ConnectionLimiter::new(&config);
    let alpn_queue = Arc::new(alpn_queue);
    while let Some(incoming) = endpoint.accept().await {
        let validated = incoming.remote_address_validated();
        match limiter.admit(incoming.remote_address(), validated) {
            Admission::Accept(permit) => {
                let deadline = Instant::now() + config.handshake_time;
                tokio::spawn(accept_one(incoming, permit, deadline, alpn_queue.clone()));
            }
            // Fails only for an address that is validated already.
            Admission::Retry => drop(incoming.retry()),
            Admission::Refuse => incoming.refuse(),
        }
    }
}

async fn accept_one(
    incoming: Incoming,
    permit: ConnectionPermit,
    deadline: Instant,
    alpn_queue: Arc<AlpnQueue>,
) {
    let remote = incoming.remote_address();
    let Ok(connecting) = incoming.accept() else { return };
    match timeout_at(deadline, connecting).await {
        Ok(Ok(connection)) => alpn_queue.push(connection, permit),
        Ok(Err(error)) => tracing::debug!(%remote, %error, "connection rejected"),
        Err(_) => tracing::debug!(%remote, "handshake timed out"),
    }
}
