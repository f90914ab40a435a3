//! Handle of a running node: start, addresses, submissions and shutdown.

use std::{
    future::Future,
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use futures_util::future::BoxFuture;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};
use weft_core::{
    address::Address, digest::NodeId, epoch::PROTOCOL_GENESIS, genesis::Genesis, keys::Scheme,
    tx::ContentType,
};
use weft_keys::{
    Key, Seed,
    genesis_file::{self, GenesisFileError},
    key_file::KeyFileError,
};
use weft_net::{AlpnListener, IdentityError, Net, NetError};
use weft_series::FurtherSeries;
use weft_storage::StoreError;

use crate::{
    api::services::{
        market::{FaucetRequest, MarketServices},
        private_series::PrivateSeries,
        reader::TokenFilter,
    },
    assemble::{
        Components,
        node_key::{derive_key, open_key},
    },
    buyer::OpenBuyer,
    clock::Clock,
    handle::NodeHandle,
    ops::{
        config::{Config, ConfigError},
        health::StopCause,
    },
    pipeline::submit::Submitter,
    stop::StopSender,
    tokens::ReaderToken,
};

/// Reason why a node does not start. The operator can fix it.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Invalid settings.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The key file cannot be used.
    #[error(transparent)]
    Key(#[from] KeyFileError),
    /// The key has a scheme that nodes do not use.
    #[error("node key has scheme {actual}, but nodes use {expected}; create a new key")]
    Scheme {
        /// The scheme of node keys.
        expected: Scheme,
        /// The scheme of this key.
        actual: Scheme,
    },
    /// The key cannot serve as a network identity.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The genesis file cannot be used.
    #[error(transparent)]
    Genesis(#[from] GenesisFileError),
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The peer-to-peer endpoint cannot be opened.
    #[error(transparent)]
    Net(#[from] NetError),
    /// The API address cannot be opened.
    #[error("cannot listen on {address} for the API: {cause}; is another node running?")]
    Api {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        cause: std::io::Error,
    },
    /// A bug in the node.
    #[error("bug during startup: {message}; keep the data directory and report this")]
    Panic {
        /// The message of the panic.
        message: String,
    },
    /// The operating system denies a resource.
    #[error("the operating system provides no {what}: {cause}")]
    System {
        /// The resource.
        what: &'static str,
        /// The error of the operating system.
        cause: String,
    },
}

impl StartError {
    /// Whether the socket for peers cannot be opened.
    pub const fn is_peer_port(&self) -> bool {
        matches!(self, Self::Net(NetError::Socket { .. }))
    }
}

/// A running node. Dropping it starts a shutdown without waiting for the end.
#[derive(Debug)]
pub struct Node {
    id: NodeId,
    api: SocketAddr,
    api_tls: Option<SocketAddr>,
    p2p: SocketAddr,
    net: Arc<Net>,
    handle: NodeHandle,
    submitter: Submitter,
    market: Arc<MarketServices>,
    private_series: Arc<PrivateSeries>,
    site_owner: Arc<OnceLock<Address>>,
    token_filter: TokenFilter,
    token: ReaderToken,
    stop: StopSender,
    cause: watch::Receiver<Option<StopCause>>,
    supervisor: Option<JoinHandle<()>>,
}

impl Node {
    /// The state of submissions, with the findings about the history of the network.
    pub fn submission_status(&self) -> watch::Receiver<weft_core::machine::SubmissionStatus> {
        self.submitter.status.clone()
    }

    /// Checks settings, key and genesis without opening ports or the store.
    pub fn check(config: &Config) -> Result<(), StartError> {
        config.check()?;
        open_key(&config.node.key_file)?;
        genesis_file::load(&config.node.genesis_file)?;
        Ok(())
    }

    /// Starts a node with the key and the genesis file of `config`.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(config: Config, open_buyer: Option<OpenBuyer>) -> Result<Self, StartError> {
        let key = open_key(&config.node.key_file)?;
        let (genesis, start_protocol) =
            genesis_file::load_with_protocol(&config.node.genesis_file)?;
        Self::start_with(config, genesis, start_protocol, key, Clock::start(), open_buyer).await
    }

    /// Starts a node without a buyer. Returns once the API and the network listen and the store is
    /// read. Port 0 selects a free port.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn start(
        config: Config,
        genesis: Genesis,
        seed: &Seed,
        clock: Clock,
    ) -> Result<Self, StartError> {
        Self::start_with(config, genesis, PROTOCOL_GENESIS, derive_key(seed)?, clock, None).await
    }

    /// Boxed, so that this package compiles all tasks of a node, and no caller compiles them again.
    #[inline(never)]
    fn start_with(
        config: Config,
        genesis: Genesis,
        start_protocol: u16,
        key: Key,
        clock: Clock,
        open_buyer: Option<OpenBuyer>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::start_tasks(config, genesis, start_protocol, key, clock, open_buyer))
    }

    async fn start_tasks(
        config: Config,
        genesis: Genesis,
        start_protocol: u16,
        key: Key,
        clock: Clock,
        open_buyer: Option<OpenBuyer>,
    ) -> Result<Self, StartError> {
        config.check()?;
        let parts = Components::open(config, genesis, key).await?;
        let parts = Components { start_protocol, open_buyer, ..parts };
        let id = parts.id;
        let p2p = parts.p2p;
        let net = parts.net.clone();
        let api = parts.api.plain;
        let api_tls = parts.api.secure;
        let token = parts.authenticator.internal.clone();
        let market = parts.market.clone();
        let handle = parts.handle.clone();
        let private_series = parts.private_series.clone();
        let site_owner = parts.site_owner.clone();
        let token_filter = parts.authenticator.filter.clone();
        let (stop, stopping) = StopSender::new();
        let (told, cause) = watch::channel(None);
        let (supervisor, submitter) = parts.run(clock, stopping, told).await?;
        tracing::info!(node.id = %id, api = %api, p2p = %p2p, "node started");
        let supervisor = Some(supervisor);
        Ok(Self {
            id,
            api,
            api_tls,
            p2p,
            net,
            handle,
            submitter,
            market,
            private_series,
            site_owner,
            token_filter,
            token,
            stop,
            cause,
            supervisor,
        })
    }

    /// The id of the node.
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The address of the HTTP API.
    pub const fn api_addr(&self) -> SocketAddr {
        self.api
    }

    /// The address of the HTTPS API, if a certificate is configured.
    pub const fn api_tls_addr(&self) -> Option<SocketAddr> {
        self.api_tls
    }

    /// A reader token for all content, for clients in this process. Valid until the node stops.
    pub fn reader_token(&self) -> &str {
        self.token.as_str()
    }

    /// The address for other nodes.
    pub const fn p2p_addr(&self) -> SocketAddr {
        self.p2p
    }

    /// Accepts connections with the protocol `alpn` on the node's own socket and under its key, and
    /// returns them. One call per node.
    pub fn host(&self, alpn: &'static [u8]) -> Result<AlpnListener, NetError> {
        self.net.accept_alpn(alpn)
    }

    /// Lets the market page ask for test money, and returns its requests. No setting does this:
    /// the program that runs the node pays. `None` at a second call.
    pub fn open_faucet(&self) -> Option<mpsc::Receiver<FaucetRequest>> {
        self.market.open_faucet()
    }

    /// Adds the private series of a gateway in this process to the answers for reader tokens. Only
    /// the first call has an effect.
    pub fn add_series(&self, further: Arc<dyn FurtherSeries>) {
        self.private_series.set(further);
    }

    /// Lets the devices of a site's owner take precedence over others with their names. Only the
    /// first call has an effect.
    pub fn set_site_owner(&self, owner: Address) {
        self.site_owner.get_or_init(|| owner);
    }

    /// Lets a reader token open only the streams for which `opens` holds, given the name of the
    /// token and that of the stream. Only the first call has an effect.
    pub fn narrow_tokens(&self, opens: impl Fn(&str, &str) -> bool + Send + Sync + 'static) {
        self.token_filter.set(Box::new(opens));
    }

    /// Adds the public readings of shared devices to the events of the reader tokens that name the
    /// partner. `is_shared` gets the name `PARTNER/STREAM`, the issuer and the content type of a
    /// reading. Only the first call has an effect.
    pub fn add_shared_readings(
        &self,
        is_shared: impl Fn(&str, Address, ContentType) -> bool + Send + Sync + 'static,
    ) {
        self.token_filter.set_shared(Arc::new(is_shared));
    }

    /// Returns the handle for a site.
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Returns a handle to submit transactions from this process.
    pub fn submitter(&self) -> Submitter {
        self.submitter.clone()
    }

    /// Waits until the node has stopped, and returns the cause.
    pub fn stopped(&self) -> impl Future<Output = StopCause> + Send + use<> {
        let mut cause = self.cause.clone();
        async move {
            match cause.wait_for(Option::is_some).await.as_deref() {
                Ok(Some(cause)) => cause.clone(),
                // The supervisor sets the cause before it ends, unless the runtime ended first.
                _ => StopCause::Shutdown,
            }
        }
    }

    /// Shuts the node down in order. All acknowledged transactions are on disk when this returns.
    /// Returns the cause if the node had stopped before.
    pub async fn shutdown(mut self) -> StopCause {
        self.stop.stop();
        if let Some(supervisor) = self.supervisor.take() {
            // An error means that the runtime ended.
            let _ = supervisor.await;
        }
        self.stopped().await
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop.stop();
    }
}
