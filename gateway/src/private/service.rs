//! Private service: opens the endpoint for readers that `private.toml` names.
//!
//! Invariant: a gateway without that file, or with nothing to serve, opens no further port. Only
//! commands then create the store. The file can belong to a fleet gateway with the same registry.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{sync::watch, task::JoinSet, time::sleep};
use weft_api::{ClientError, NodeClient};
use weft_core::{
    address::{Address, NetworkKind},
    keys::HostVerifier,
    time::{Span, Time},
};
use weft_readings::{EndpointError, SellerEndpoint, ledger_view};
use weft_registry::EndpointSeed;
use weft_sealed::{
    access::{
        AccessHost, AccessService, Denial, LedgerView, Request, SignedRequest, TokenGroup,
        TokenRules,
    },
    ledger_error::{LedgerError, LedgerFuture},
};
use weft_tls::wait_until_set;

use super::{
    ChunkConsumer, ChunkStore,
    upkeep::{Deleter, Upkeep},
};
use crate::{
    clock::Clock,
    device::REGISTRY_POLL_PERIOD,
    hosted::{EndedGrants, Host, access::HostRules},
    ingest::Ingest,
    metrics::Metrics,
    queue::CurrentStore,
    tick::next_tick,
};

/// Pause after a failure to open the store or the endpoint.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Pause before a changed endpoint opens. The old socket closes in its own task, and may have the
/// same port.
const CLOSE_PAUSE: Duration = Duration::from_millis(500);

/// All tasks of private streams, apart from the delivery of batches.
pub(crate) struct PrivateService {
    ingest: Arc<Ingest>,
    chunks: Arc<ChunkStore>,
    host: Arc<NodeHost>,
    account: Address,
    metrics: Arc<Metrics>,
    fleet_keep: Span,
}

/// Clock and node of the gateway.
pub(crate) struct NodeHost {
    pub(super) node: NodeClient,
    chunks: Arc<ChunkStore>,
    clock: Clock,
    ended: EndedGrants,
    rules: HostRules,
}

impl PrivateService {
    pub(crate) fn new(
        account: Address,
        host: NodeHost,
        ingest: Arc<Ingest>,
        metrics: Arc<Metrics>,
        fleet_keep: Span,
    ) -> Self {
        let chunks = host.chunks.clone();
        Self { ingest, chunks, host: Arc::new(host), account, metrics, fleet_keep }
    }

    /// Runs until `stop` is set.
    pub(crate) async fn run(
        self,
        consumer: Arc<dyn ChunkConsumer>,
        queue: Arc<CurrentStore>,
        mut stop: watch::Receiver<bool>,
    ) {
        tokio::select! {
            never = self.serve(&*consumer, &queue) => match never {},
            never = self.post_roots() => match never {},
            () = wait_until_set(&mut stop) => {}
        }
    }

    /// Commands have receipts also at a gateway without readers.
    async fn post_roots(&self) -> ! {
        while !self.chunks.exists() {
            next_tick(REGISTRY_POLL_PERIOD).await;
        }
        self.upkeep().await.post_roots().await
    }

    async fn upkeep(&self) -> Upkeep<'_> {
        let store = loop {
            match self.chunks.open().await {
                Ok(store) => break store,
                Err(error) => tracing::error!(%error, "cannot open the store of private streams"),
            }
            sleep(RETRY_PAUSE).await;
        };
        Upkeep { ingest: &self.ingest, chunks: &self.chunks, host: &self.host, store }
    }

    async fn serve(&self, consumer: &dyn ChunkConsumer, queue: &Arc<CurrentStore>) -> ! {
        self.endpoint_other_than(None).await;
        while !self.ingest.seals_readings() && !self.chunks.exists() {
            next_tick(REGISTRY_POLL_PERIOD).await;
        }
        let upkeep = self.upkeep().await;
        let host = self.host.clone();
        let verify = Arc::new(HostVerifier);
        let service =
            Arc::new(AccessService::new(upkeep.store.clone(), host, self.account, verify));
        self.chunks.service.get_or_init(|| Arc::downgrade(&service));
        tokio::select! {
            never = upkeep.erase_streams(consumer) => never,
            never = upkeep.prune_fleet(self.fleet_keep, &self.metrics) => never,
            never = upkeep.follow_rules() => never,
            never = Deleter::new(&upkeep, consumer, queue).run() => never,
            never = upkeep.reclaim_space() => never,
            never = self.listen(&service) => never,
        }
    }

    /// Serves readers at the current address and with the current key of the file.
    async fn listen(&self, service: &Arc<AccessService>) -> ! {
        loop {
            let endpoint @ (address, seed) = self.endpoint_other_than(None).await;
            let error = tokio::select! {
                Err(error) = accept_readers(address, seed, service, &self.chunks) => error,
                _ = self.endpoint_other_than(Some(endpoint)) => {
                    sleep(CLOSE_PAUSE).await;
                    continue;
                }
            };
            let next = "see `weft device endpoint`; give each gateway its own registry folder";
            tracing::error!(%error, %address, "cannot serve readers; {next}");
            *self.chunks.readers_problem.lock() = Some(error.to_string());
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits until the file names an endpoint that differs from `known`.
    async fn endpoint_other_than(
        &self,
        known: Option<(SocketAddr, EndpointSeed)>,
    ) -> (SocketAddr, EndpointSeed) {
        loop {
            match self.ingest.devices.endpoint() {
                Some(endpoint) if Some(endpoint) != known => return endpoint,
                _ => next_tick(REGISTRY_POLL_PERIOD).await,
            }
        }
    }
}

async fn accept_readers(
    address: SocketAddr,
    seed: EndpointSeed,
    service: &Arc<AccessService>,
    chunks: &ChunkStore,
) -> Result<(), EndpointError> {
    let mut endpoint = SellerEndpoint::open(address, Vec::new(), seed.0).await?;
    *chunks.readers_problem.lock() = None;
    tracing::info!(endpoint = %format_args!("{}@{address}", endpoint.endpoint), "serving readers");
    let mut sessions = JoinSet::new();
    while let Some(reader) = endpoint.guests.accept().await {
        while sessions.try_join_next().is_some() {}
        let service = service.clone();
        sessions.spawn(async move {
            service.serve(&reader.connection).await;
            // Frees the place of the connection only now.
            drop(reader);
        });
    }
    Ok(())
}

impl NodeHost {
    pub(crate) fn new(
        node: NodeClient,
        chunks: Arc<ChunkStore>,
        clock: Clock,
        host: &Host,
    ) -> Self {
        Self { node, chunks, clock, ended: host.ended_grants(), rules: host.rules() }
    }

    /// The time before which data is older than `age`. [`Time::ZERO`] until the clock was compared
    /// with the network and while it is in doubt, because a wrong clock must delete nothing.
    pub(super) fn cutoff(&self, age: Span) -> Time {
        if self.clock.is_measured() {
            self.clock.certain(self.now()).before(age)
        } else {
            Time::ZERO
        }
    }

    pub(super) async fn kind(&self) -> Result<NetworkKind, ClientError> {
        self.node.kind().await
    }
}

impl AccessHost for NodeHost {
    fn now(&self) -> Time {
        self.clock.date(self.clock.now())
    }

    fn note_use(&self, group: &TokenGroup) {
        self.rules.note_use(group);
    }

    fn admit(&self, request: &SignedRequest) -> Result<String, Denial> {
        self.rules.admit(request)
    }

    fn is_hosted(&self, account: &Address) -> bool {
        self.ended.is_hosted(account)
    }

    fn view<'a>(&'a self, request: &'a Request) -> LedgerFuture<'a, LedgerView> {
        Box::pin(async move {
            let kind =
                self.kind().await.map_err(|error| LedgerError::passing(error.to_string()))?;
            self.chunks.wait_until_checked().await;
            let mut view = ledger_view(&self.node, kind, request).await?;
            // The view is then that of a ledger which has deleted the Grant.
            if view.chain.iter().any(|link| self.ended.refuses(&link.grant, request.device)) {
                view.chain.clear();
            }
            Ok(view)
        })
    }

    fn token_rules(&self) -> Option<&dyn TokenRules> {
        Some(self.ended.rights.as_deref()?)
    }
}
