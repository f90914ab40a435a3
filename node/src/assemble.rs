//! Assembly of a node: opens store, network and API, then starts the threads.

mod machine_config;
mod net_config;
pub(crate) mod node_key;
mod threads;

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use futures_util::FutureExt as _;
use tokio::{
    runtime::Handle,
    sync::{Semaphore, mpsc, watch},
    task::{JoinHandle, spawn_blocking},
};
use weft_core::{
    address::Address,
    admit::Rules,
    digest::NodeId,
    epoch::PROTOCOL_GENESIS,
    genesis::Genesis,
    ingest::HeldLimits,
    keys::{Sign, Verify},
    machine::{Input, Machine, Setup, Status},
    message::Hello,
};
use weft_keys::{Key, RetryingKey};
use weft_net::{Events, Net};
use weft_storage::{FjallStore, Opened, Store, StoreError, time_index::TimeIndex};
use weft_tls::{ConnectionLimits, ConnectionSlots};

use self::{
    machine_config::{join, limits, queue_limits},
    net_config::net_config,
    threads::start_threads,
};
use crate::{
    api::{
        self,
        context::{Api, expiries::Expiries},
        http::serve::Listeners,
        services::{
            authenticator::Authenticator, body_locks::BodyLocks, market::MarketServices,
            market_token::MarketToken, operator::OperatorAuth, private_series::PrivateSeries,
            proof_of_work::WorkPool, quota::Quota, visitors::VisitorBudget,
        },
    },
    buyer::{LocalNode, OpenBuyer},
    clock::{Clock, WallClock},
    handle::NodeHandle,
    node::StartError,
    ops::{
        config::Config,
        health::StopCause,
        history,
        metrics::Metrics,
        retention::{self, DiskMonitor},
    },
    pipeline::{
        activity::MachineActivity,
        checks::{Checks, ChecksConfig},
        feed::{Feed, FinalityProgress},
        indexer::IndexHandle,
        ingest::Ingest,
        key_cache::KeyCache,
        publisher::Publisher,
        queue::Queue,
        run::{Runner, WAKE_BYTES_MIN},
        split_link::SplitLink,
        submission_link::SubmissionLink,
        submit::Submitter,
        verifier::CachingVerifier,
    },
    recent::Recent,
    stop::{StopSender, StopSignal},
    supervise::{Ended, Supervisor, panic_message},
};

/// Registered accounts that are remembered per generation: more than register within a second.
const REGISTRATIONS_MAX: usize = 4_096;

/// The opened parts of a node, before its threads run.
pub(crate) struct Components {
    pub(crate) id: NodeId,
    pub(crate) p2p: SocketAddr,
    pub(crate) config: Config,
    pub(crate) genesis: Genesis,
    /// The protocol to which the validators upgrade epoch 0.
    pub(crate) start_protocol: u16,
    /// The key of the node. Signs checkpoints if the committee contains it.
    pub(crate) key: Arc<Key>,
    pub(crate) store: Arc<dyn Store>,
    /// Synced transactions that the store lost.
    pub(crate) lost: u64,
    /// Size of an output that wakes the writer thread. Tests lower it.
    pub(crate) wake_bytes_min: usize,
    pub(crate) net: Arc<Net>,
    pub(crate) events: Events,
    pub(crate) api: Listeners,
    pub(crate) authenticator: Authenticator,
    pub(crate) market: Arc<MarketServices>,
    pub(crate) open_buyer: Option<OpenBuyer>,
    pub(crate) handle: NodeHandle,
    pub(crate) private_series: Arc<PrivateSeries>,
    pub(crate) site_owner: Arc<OnceLock<Address>>,
}

impl Components {
    /// Opens the store, the network and the API address.
    pub(crate) async fn open(
        config: Config,
        genesis: Genesis,
        key: Key,
    ) -> Result<Self, StartError> {
        let key = Arc::new(key);
        let api = Listeners::open(&config).await?;
        let (store, lost) = open_store(&config).await?;
        let secret = node_key::local_secret(&key, &config.node.data_dir)?;
        let identity = node_key::identity(&key, &secret)?;
        let id = identity.node_id();
        let authenticator = Authenticator::open(&config, &secret)?;
        let hello = Hello {
            genesis: genesis.id(),
            parameters: genesis.parameter_hash(),
            listening: Some(config.p2p.advertise.unwrap_or(config.p2p.listen)),
        };
        let members = config.site.iter().flat_map(|site| &site.members);
        let listed =
            || config.p2p.peers.iter().map(|peer| &peer.id).chain(members).copied().collect();
        let admitted = config.p2p.listed_only.then(listed);
        let mut settings = net_config(&config).await;
        if config.site.is_some() {
            // The members can share one network, and each has a second connection at times.
            settings.connections_per_prefix = 4 * settings.peers_max;
            settings.handshakes_per_prefix = settings.handshakes_max / 2;
        }
        let (net, events) = Net::open(settings, identity, hello, admitted).await?;
        let p2p = net.local_addr()?;
        let net = Arc::new(net);
        Ok(Self {
            market: Arc::default(),
            open_buyer: None,
            handle: NodeHandle {
                router: Arc::default(),
                api: Arc::default(),
                net: Arc::downgrade(&net),
                successor: Arc::default(),
            },
            private_series: Arc::default(),
            site_owner: Arc::default(),
            id,
            p2p,
            config,
            genesis,
            start_protocol: PROTOCOL_GENESIS,
            key,
            store,
            lost,
            wake_bytes_min: WAKE_BYTES_MIN,
            net,
            events,
            api,
            authenticator,
        })
    }

    /// Starts the threads, the API and the supervisor.
    pub(crate) async fn run(
        self,
        clock: Clock,
        stopping: StopSignal,
        cause: watch::Sender<Option<StopCause>>,
    ) -> Result<(JoinHandle<()>, Submitter), StartError> {
        let verifier = Arc::new(CachingVerifier::new(self.config.ingest.expanded_key_bytes));
        let (mut machine, key) = self.machine(clock, &stopping, verifier.clone()).await?;
        let (unmarked, peer_check) = join(&mut machine, &self.config);
        let (link, due) = SubmissionLink::new(&machine);
        let shared = self.shared_state(clock, &machine.status(), verifier)?;
        let (status_in, status) = watch::channel(first_status(&mut machine, &shared.feed));
        let limits = queue_limits(&self.config);
        let connections = self.connections();
        let (submissions_in, submissions) = mpsc::channel(limits.submissions_max);
        let (stop_ingest, ingest_stops) = StopSender::new();
        let submitter = Submitter {
            checks: shared.checks.clone(),
            feed: shared.feed.clone(),
            queue: submissions_in,
            status: link.status.subscribe(),
            patience: Duration::from_millis(self.config.api.submit_timeout_ms),
        };
        let (index, indexers_ended) = self.start_indexer(status.clone()).await?;
        let links = ApiLinks { index, status, submitter: &submitter, split: &link.split };
        let api = self.api(&shared, links, &stopping, &cause)?;
        let SharedState { net, checks, feed, metrics, queue, activity, clock, wall } = shared;
        let publisher = Publisher {
            store: self.store.clone(),
            net: net.clone(),
            feed: feed.clone(),
            checks: checks.clone(),
            status: status_in,
            metrics: metrics.clone(),
            clock,
            activity,
            link,
            unmarked,
            wall,
            own: self.id,
            window_budget_bytes: self.config.p2p.window_budget_bytes,
            peer_check: Some(peer_check),
        };
        let disk = api.disk.clone();
        let group_max = limits.group_max;
        let wake_bytes_min = self.wake_bytes_min;
        let successor = self.handle.successor.clone();
        let runner = Runner { machine, publisher, disk, group_max, wake_bytes_min, key, successor };
        let ingest = Ingest {
            checks,
            feed: feed.clone(),
            metrics,
            events: self.events,
            submissions,
            machine: queue.clone(),
            stop: ingest_stops,
            runtime: Handle::current(),
            batch_max: limits.batch_max,
        };
        let [machine_ended, ingest_ended] = start_threads(runner, ingest, &self.store, &queue)?;
        let router = Arc::new(api::router(api.clone()));
        self.handle.router.get_or_init(|| Arc::downgrade(&router));
        self.handle.api.get_or_init(|| Arc::downgrade(&api));
        let server = self.api.serve(router, connections, stopping.clone());
        let first_upgrade = api::tasks::first_upgrade::run(api.clone(), self.key);
        let watched = Supervisor {
            stopping,
            cause,
            server: tokio::spawn(server.boxed()),
            reattach: tokio::spawn(api::tasks::reattach::run(api.clone(), due).boxed()),
            first_upgrade: tokio::spawn(first_upgrade.boxed()),
            retention: tokio::spawn(retention::run(api).boxed()),
            machine_ended,
            ingest_ended,
            indexers_ended,
            stop_ingest,
            queue,
        };
        Ok((tokio::spawn(watched.supervise(net, feed).boxed()), submitter))
    }

    fn connections(&self) -> ConnectionLimits {
        let api = &self.config.api;
        let slots = ConnectionSlots::new(api.connections_max);
        let drain_time = Duration::from_millis(api.submit_timeout_ms);
        ConnectionLimits::new(slots, api.connections_per_client, drain_time)
    }

    /// Restores the machine from the store. Reads the live transactions. Also returns its key.
    async fn machine(
        &self,
        clock: Clock,
        stopping: &StopSignal,
        verify: Arc<dyn Verify>,
    ) -> Result<(Machine, Arc<RetryingKey>), StartError> {
        let genesis = self.genesis.clone();
        let store = self.store.clone();
        let own = self.id;
        let limits = limits(&self.config);
        let seed = secret()?;
        let now = clock.now();
        let retrying = node_key::retrying(&self.key, stopping);
        let key: Option<Arc<dyn Sign>> = Some(retrying.clone());
        let restored = blocking(move || {
            let setup = Setup { genesis: &genesis, limits, own, key, verify, seed };
            Machine::restore(setup, now, &*store)
        })
        .await;
        // A failed read returns "not found". A machine restored from that, or a panic over it, must
        // not count: the disk is the cause.
        self.store.health()?;
        let mut machine = restored?;
        let path = self.config.node.data_dir.clone();
        let abandoned = history::read(&path).map_err(|source| StoreError::File { path, source });
        machine.abandon_history(abandoned?);
        let store = self.store.clone();
        if let Some(writes) = machine.take_initial_writes() {
            blocking(move || store.commit(&writes, false)).await??;
        }
        Ok((machine, retrying))
    }

    async fn start_indexer(
        &self,
        status: watch::Receiver<Arc<Status>>,
    ) -> Result<(IndexHandle, [Ended; 2]), StartError> {
        let dir = self.config.node.data_dir.join("store");
        let store = self.store.clone();
        let index = blocking(move || TimeIndex::open(&dir, &*store)).await??;
        IndexHandle::start(Arc::new(index), self.store.clone(), status)
    }

    fn shared_state(
        &self,
        clock: Clock,
        status: &Status,
        verifier: Arc<CachingVerifier>,
    ) -> Result<SharedState, StartError> {
        let ingest = &self.config.ingest;
        let queues = queue_limits(&self.config);
        let held =
            HeldLimits { bytes_max: ingest.held_bytes, bytes_per_peer: ingest.held_bytes_per_peer };
        let checks = Checks::new(
            Rules::new(&self.genesis),
            self.genesis.committee.clone(),
            self.store.clone(),
            KeyCache::new(ingest.keys_max),
            verifier,
            ChecksConfig { seen_max: ingest.seen_max, held },
            secret()?,
        );
        Ok(SharedState {
            net: self.net.clone(),
            checks: Arc::new(checks),
            feed: Arc::new(Feed::new(self.config.api.subscriber_buffer)),
            metrics: Arc::new(Metrics::new(crate::VERSION)),
            queue: Arc::new(Queue::new(queues.inputs_max, queues.input_bytes_max)),
            // Everything that was read at the start is on disk.
            activity: Arc::new(MachineActivity::new(self.store.next_position(), clock.now())),
            clock,
            wall: Arc::new(self.wall_clock(clock, status)),
        })
    }

    fn wall_clock(&self, clock: Clock, status: &Status) -> WallClock {
        let data_dir = &self.config.node.data_dir;
        let (_, ledger_time) = status.committed;
        let wall = WallClock::open(clock, data_dir, ledger_time);
        wall.follow_committee(&status.epoch.current.config.committee, &self.id);
        if self.config.site.is_some() {
            // The steady clock has measured an outage, so that time needs no witness.
            let expected = ledger_time + self.config.outage;
            wall.guard_start(data_dir, (status.anchor.index.0 > 0).then_some(expected));
        }
        wall
    }

    fn api(
        &self,
        shared: &SharedState,
        ApiLinks { index, status, submitter, split }: ApiLinks<'_>,
        stopping: &StopSignal,
        cause: &watch::Sender<Option<StopCause>>,
    ) -> Result<Arc<Api>, StartError> {
        let config = self.config.api.clone();
        let data_dir = &self.config.node.data_dir;
        let market_token = self.config.market.buyer().map(|_| MarketToken::open(data_dir));
        let market_token = market_token.transpose()?;
        let reader = self.authenticator.internal.clone();
        let local = LocalNode { api: self.api.plain, reader, stop: stopping.flag() };
        let buyer = self.open_buyer.map(|open| open(&self.config, local)).transpose()?;
        Ok(Arc::new(Api {
            own: self.id,
            genesis: self.genesis.clone(),
            start_protocol: self.start_protocol,
            opens_offers: self.config.api.open_offers,
            currency: self.config.currency.stated(),
            machine: self.config.machine.clone(),
            index,
            checks: shared.checks.clone(),
            feed: shared.feed.clone(),
            net: shared.net.clone(),
            metrics: shared.metrics.clone(),
            status,
            submitter: submitter.clone(),
            split: split.clone(),
            queue: shared.queue.clone(),
            activity: shared.activity.clone(),
            disk: Arc::new(DiskMonitor::new(&self.config, &*self.store)),
            clock: shared.clock,
            wall: shared.wall.clone(),
            expiries: Expiries::new(&self.config, self.api.certificate.clone()),
            started: Instant::now(),
            lost: self.lost,
            quota: Quota::new(config.work_per_second, config.work_burst, config.clients_max),
            visitor_budget: VisitorBudget::default(),
            work_pool: WorkPool::new(config.work_queue),
            body_locks: BodyLocks::default(),
            lists: Arc::default(),
            final_bodies: Arc::default(),
            registrations: Recent::new(REGISTRATIONS_MAX),
            posts: Semaphore::new(api::routes::submit::posts_max(config.connections_max)),
            subscribers: Arc::new(Semaphore::new(config.subscribers_max)),
            history_reads: Arc::new(Semaphore::new(api::routes::history_feed::READS_MAX)),
            series_queries: Arc::new(Semaphore::new(api::routes::readings::SERIES_QUERIES_MAX)),
            wide_downloads: Arc::new(Semaphore::new(api::routes::readings::WIDE_DOWNLOADS_MAX)),
            history: self.config.node.history.clone(),
            authenticator: self.authenticator.clone(),
            operator: OperatorAuth::new(self.key.public_key().clone(), secret()?),
            buyer,
            market_token,
            exposes_purchases: self.config.market.exposed,
            market: self.market.clone(),
            private_series: self.private_series.clone(),
            site_owner: self.site_owner.clone(),
            stopping: stopping.clone(),
            cause: cause.subscribe(),
            config,
        }))
    }
}

/// The status of a restored machine. Tells `feed` the progress of finality.
fn first_status(machine: &mut Machine, feed: &Feed) -> Arc<Status> {
    let status = machine.status();
    let committed = status.anchor.index;
    let certified = status.certified;
    let epoch = status.epoch.current.number();
    feed.set_progress(FinalityProgress { committed, certified, epoch });
    Arc::new(status)
}

/// State that the threads and the API share.
struct SharedState {
    net: Arc<Net>,
    checks: Arc<Checks>,
    feed: Arc<Feed>,
    metrics: Arc<Metrics>,
    queue: Arc<Queue<Input>>,
    activity: Arc<MachineActivity>,
    clock: Clock,
    wall: Arc<WallClock>,
}

/// The links of the API to the indexer and the pipeline.
struct ApiLinks<'a> {
    index: IndexHandle,
    status: watch::Receiver<Arc<Status>>,
    submitter: &'a Submitter,
    split: &'a SplitLink,
}

fn secret<const N: usize>() -> Result<[u8; N], StartError> {
    let mut bytes = [0; N];
    let failed = |cause: getrandom::Error| StartError::System {
        what: "randomness",
        cause: cause.to_string(),
    };
    getrandom::fill(&mut bytes).map_err(failed)?;
    Ok(bytes)
}

/// Opens the store. Returns the number of synced transactions that it lost.
async fn open_store(config: &Config) -> Result<(Arc<dyn Store>, u64), StartError> {
    let dir = config.node.data_dir.join("store");
    let settings = weft_storage::Config { cache_bytes: config.store.cache_bytes };
    let opened = blocking(move || FjallStore::open(&dir, settings)).await?;
    let Opened { store, lost } = opened?;
    let lost = lost.map_or(0, |lost| {
        let hint = "check the disk's write cache";
        tracing::warn!(%lost, hint, "store lost transactions that had been synced");
        lost.expected.transactions().saturating_sub(lost.actual.transactions())
    });
    Ok((Arc::new(store), lost))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StartError> {
    let failed = |error: tokio::task::JoinError| match error.try_into_panic() {
        Ok(panic) => StartError::Panic { message: panic_message(&*panic) },
        Err(error) => StartError::System { what: "thread", cause: error.to_string() },
    };
    spawn_blocking(work).await.map_err(failed)
}

#[cfg(test)]
mod tests;
