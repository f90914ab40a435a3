//! Network handle: opens the endpoint, executes the machine's commands, reports peer status.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quinn::{Connection, Endpoint};
use tokio::{runtime::Handle, task::JoinSet, time::timeout};
use weft_core::{
    digest::NodeId,
    machine::{self, ToNet, WindowBudget},
    message::{Hello, PeerAddress},
};

use crate::{
    alpn::{AlpnListener, AlpnQueue},
    close::CloseFrame,
    config::{ConfigError, NetConfig},
    dialer::{self, Fixed, PendingDials},
    endpoint,
    events::{self, Events},
    handshake::HandshakeError,
    identity::Identity,
    limits::ConnectionLimiter,
    peer::Peer,
    registry::Registry,
    shared::{Admitted, Shared},
    status::{FixedPeer, LinkLoad, LinkUsage, PeerInfo},
    tls::{ALPN, Tls},
    windows::{Windows, span},
};

/// Time limit for sending the last packets on close.
pub(crate) const CLOSE_TIME: Duration = Duration::from_secs(1);

/// The network of one node. Dropping it closes all connections.
#[derive(Debug)]
pub struct Net {
    shared: Arc<Shared>,
    tasks: Mutex<JoinSet<()>>,
}

impl Net {
    /// Opens the socket and starts to dial the fixed peers. Every peer receives `hello`; a port 0
    /// in `hello.listening` is replaced by the bound port.
    /// With `admitted`, no other node becomes a peer.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    // Async, so that callers need a runtime: the tasks run on it.
    pub async fn open(
        config: NetConfig,
        identity: Identity,
        mut hello: Hello,
        admitted: Option<BTreeSet<NodeId>>,
    ) -> Result<(Self, Events), NetError> {
        config.check()?;
        let own = identity.node_id();
        let tls = Tls::new(&identity)?;
        let server = endpoint::server_config(&config, tls.server()?);
        let (endpoint, clock) = endpoint::open(&config, &identity, server.clone())?;
        let local = local_addr(&endpoint, config.listen)?;
        if let Some(listening) = hello.listening.as_mut().filter(|listening| listening.port() == 0)
        {
            listening.set_port(local.port());
        }
        let (sender, events) = events::queue(config.events_max, config.events_bytes);
        let others = config.fixed.iter().filter(|fixed| fixed.id != own);
        let shared = Arc::new(Shared {
            own,
            hello,
            tls,
            endpoint,
            clock,
            server: Mutex::new(server),
            registry: Registry::new(own, config.peers_max),
            windows: Windows::new(&config),
            limiter: ConnectionLimiter::new(&config),
            pending_dials: PendingDials::default(),
            fixed: others.map(|fixed| (fixed.id, Fixed::new(fixed.address))).collect(),
            admitted: Mutex::new(admitted.map(|nodes| Admitted { nodes, fixed: BTreeSet::new() })),
            events: sender,
            alpn_queue: OnceLock::new(),
            runtime: Handle::current(),
            tickets: AtomicU64::new(0),
            config,
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(endpoint::accept_all(shared.clone()));
        for (&id, fixed) in &shared.fixed {
            let target = PeerAddress { id, address: fixed.address };
            tasks.spawn(dialer::keep(shared.clone(), target));
        }
        tracing::info!(node = %own, address = %local, "listening");
        Ok((Self { shared, tasks: Mutex::new(tasks) }, events))
    }

    /// Admits only `nodes` from now on, and disconnects all others. Later connections of `fixed`
    /// count as those of fixed peers, which the caller dials itself.
    pub fn admit_with_fixed(&self, nodes: BTreeSet<NodeId>, fixed: BTreeSet<NodeId>) {
        let mut admitted = self.shared.admitted();
        let Admitted { nodes, .. } = admitted.insert(Admitted { nodes, fixed });
        for peer in self.shared.registry.all().iter().filter(|it| !nodes.contains(&it.id)) {
            peer.close(CloseFrame::not_admitted());
        }
    }

    /// Admits only these nodes from now on, and disconnects all others.
    pub fn admit_only(&self, nodes: BTreeSet<NodeId>) {
        self.admit_with_fixed(nodes, BTreeSet::new());
    }

    /// Whether `node` may become a peer.
    pub fn admits(&self, node: &NodeId) -> bool {
        self.shared.admits(node)
    }

    /// The number of nodes that the operator or the site expects as peers.
    pub fn expected_peers(&self) -> usize {
        let admitted = self.shared.admitted().as_ref().map_or(0, |admitted| admitted.nodes.len());
        admitted.max(self.shared.fixed.len())
    }

    /// Makes `target` a peer, unless it is one or is being dialled. The future keeps the socket
    /// open for the time of a handshake at most.
    pub fn dial(&self, target: PeerAddress) -> impl Future<Output = ()> + use<> {
        dialer::dial_unless_connected(self.shared.clone(), target)
    }

    /// Opens a connection of the protocol `alpn` from the node's own socket and under its key.
    pub fn dial_alpn(
        &self,
        target: PeerAddress,
        alpn: &'static [u8],
    ) -> impl Future<Output = Result<Connection, HandshakeError>> + use<> {
        let shared = self.shared.clone();
        async move {
            let Shared { endpoint, tls, config, .. } = &*shared;
            dialer::connect_alpn(endpoint, tls, config, alpn, Some(target.id), target.address).await
        }
    }

    /// The remote addresses of the connected peers. Takes the lock of no connection.
    pub fn remotes(&self) -> BTreeMap<NodeId, SocketAddr> {
        let connected = self.announced().filter(|peer| !peer.is_closing());
        connected.map(|peer| (peer.id, peer.remote)).collect()
    }

    /// Shares `budget_bytes` among `validators` and the fixed peers, for windows that follow their
    /// round trips. Each call replaces the one before.
    pub fn widen_windows(&self, budget_bytes: u64, validators: &[NodeId]) {
        let Shared { own, fixed, windows, registry, .. } = &*self.shared;
        let peers = validators.iter().chain(fixed.keys()).copied();
        windows.set_budget(WindowBudget::new(budget_bytes, *own, peers));
        for peer in registry.all() {
            windows.apply(&peer);
        }
    }

    /// Executes a command of the machine. Never blocks; callable from any thread.
    ///
    /// Messages to a peer that is not connected are dropped; an `Ask` is then answered with `None`.
    pub fn send(&self, command: ToNet) {
        let shared = &self.shared;
        match command {
            ToNet::Send { to, message } => shared.send(&to, &message),
            ToNet::Ask { to, ticket, message } => shared.request(to, ticket, &message),
            ToNet::Answer { to, ticket, parts } => shared.answer(&to, ticket, parts),
            ToNet::Hold { peer, waits } => {
                if let Some(peer) = shared.registry.find(&peer) {
                    peer.paused.send_replace(waits);
                }
            }
            ToNet::Dial(target) => dialer::dial_once(shared, target),
            ToNet::Drop { peer, reason } => {
                if let Some(peer) = shared.registry.find(&peer) {
                    peer.close(CloseFrame::dropped(&reason));
                }
            }
        }
    }

    /// Connected peers, for the API and metrics. Unordered.
    pub fn peers(&self) -> Vec<PeerInfo> {
        self.announced().filter(|peer| !peer.is_closing()).map(|peer| PeerInfo::of(&peer)).collect()
    }

    /// Current load of the link to each peer. Unordered. Takes the lock of no connection, so the
    /// machine's thread may call it often; a peer that was just lost may still be listed.
    pub fn link_loads(&self) -> Vec<LinkLoad> {
        self.announced().map(|peer| LinkLoad::of(&peer)).collect()
    }

    /// [`Self::link_loads`] for the machine. A window counts only up to that of flow control, for
    /// which the send queue has room.
    pub fn machine_loads(&self) -> Vec<machine::LinkLoad> {
        let loads = self.announced().map(|peer| {
            let load = LinkLoad::of(&peer);
            let window = load.window.min(peer.window_bytes.load(Ordering::Relaxed));
            machine::LinkLoad::new(load.id, span(load.rtt), window, load.backlog)
        });
        loads.collect()
    }

    /// Recent use of the link to each connected peer, for the API and metrics. Unordered.
    pub fn link_usage(&self) -> Vec<LinkUsage> {
        let connected = self.announced().filter(|peer| !peer.is_closing());
        connected.map(|peer| LinkUsage::of(&peer)).collect()
    }

    fn announced(&self) -> impl Iterator<Item = Arc<Peer>> {
        self.shared.registry.all().into_iter().filter(|peer| peer.up.load(Ordering::Relaxed))
    }

    /// Status of the fixed peers. Unordered.
    pub fn fixed(&self) -> Vec<FixedPeer> {
        let status = |(&id, fixed): (&NodeId, &Fixed)| FixedPeer {
            id,
            address: fixed.address,
            connected: self.shared.registry.is_connected(&id),
            error: fixed.error(),
        };
        self.shared.fixed.iter().map(status).collect()
    }

    /// Also accepts connections that negotiate the protocol `alpn`, under the same limits. Callable
    /// once per network.
    pub fn accept_alpn(&self, alpn: &'static [u8]) -> Result<AlpnListener, NetError> {
        let shared = &self.shared;
        let server = shared.tls.server_for(&[ALPN, alpn])?;
        let (alpn_queue, guests) = AlpnQueue::new(alpn);
        shared.alpn_queue.set(alpn_queue).map_err(|_| NetError::AlpnInUse)?;
        let server = endpoint::server_config(&shared.config, server);
        shared.server().clone_from(&server);
        shared.endpoint.set_server_config(Some(server));
        Ok(guests)
    }

    /// The bound address.
    pub fn local_addr(&self) -> Result<SocketAddr, NetError> {
        local_addr(&self.shared.endpoint, self.shared.config.listen)
    }

    /// Closes all connections, notifies the peers and waits up to a second for the last packets.
    pub async fn close(&self) {
        self.close_all();
        // Peers that miss the notice detect the loss by the idle timeout.
        let _ = timeout(CLOSE_TIME, self.shared.endpoint.wait_idle()).await;
    }

    fn close_all(&self) {
        self.tasks.lock().abort_all();
        for peer in self.shared.registry.all() {
            peer.close(CloseFrame::shutdown());
        }
        let farewell = CloseFrame::shutdown();
        self.shared.endpoint.close(farewell.code.number().into(), farewell.reason.as_bytes());
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        self.close_all();
    }
}

pub(crate) fn local_addr(endpoint: &Endpoint, address: SocketAddr) -> Result<SocketAddr, NetError> {
    endpoint.local_addr().map_err(|source| NetError::Socket { address, source })
}

/// Error while opening the network, to be corrected by the operator.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// An invalid setting.
    #[error("network settings: {0}")]
    Config(#[from] ConfigError),
    /// The socket could not be opened.
    #[error("cannot listen on {address}: {source}; is another node running there?")]
    Socket {
        /// The address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another protocol is accepted already.
    #[error("this network already accepts connections of a second protocol")]
    AlpnInUse,
    /// TLS setup with the node's key failed.
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}
