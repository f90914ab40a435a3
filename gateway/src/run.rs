//! Gateway lifecycle: opens queue and listeners, starts the tasks, and shuts them down in order.
//!
//! Invariant: all listeners are open when [`Gateway::open`] returns. They are closed, all
//! acknowledged messages are stored durably, and each store is unlocked, when
//! [`Gateway::shutdown`] returns.

mod shared;

use std::{net::SocketAddr, sync::Arc, thread, time::Duration};

use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::{runtime::Handle, sync::watch, task::JoinSet};
use weft_api::{Attach, ClientError, NodeClient};
use weft_core::{address::Address, keys::Sign};

use self::shared::{HostedConfig, Shared};
use crate::{
    account::GatewayAccount,
    admission::ledger::{self, Blocks},
    agreements::{self, ReportedStreams},
    clock::Clock,
    config::Config,
    epcis::{Context, Epcis},
    files::GatewayFiles,
    hosted::{AccessHandle, CommandHandle, HistoryHandle, Host, HostedRows, QueueHandle},
    ingest::Ingest,
    live::{JournalHandle, LiveReadings},
    preflight::{Tls, check_data_dir, node},
    private::{NodeHost, PrivateSeries, PrivateService, series::maintain_index},
    queue::{CurrentStore, Limits, StoreError},
    start_error::StartError,
    supervise::{QueueSupervisor, monitor_disk_and_clock},
    tick::CheckSchedule,
};

/// Timeout for closing the stores.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(40);

/// The parts of a gateway that only a site uses.
struct SiteHandles {
    access: AccessHandle,
    history: HistoryHandle,
    journal: JournalHandle,
    hosted_rows: HostedRows,
}

/// Running gateway.
pub struct Gateway {
    addresses: Addresses,
    account: Address,
    queue: QueueHandle,
    live: LiveReadings,
    commands: CommandHandle,
    handles: SiteHandles,
    stop: watch::Sender<bool>,
    listeners: JoinSet<()>,
    watcher: tokio::task::JoinHandle<()>,
    engine: thread::JoinHandle<()>,
    trace_stores: watch::Sender<()>,
    stuck: watch::Receiver<Option<String>>,
}

/// Addresses of the listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// MQTT over TCP.
    pub mqtt: SocketAddr,
    /// MQTT over TLS, if TLS is configured.
    pub mqtts: Option<SocketAddr>,
    /// HTTP, with MQTT over WebSocket at `/mqtt`.
    pub http: SocketAddr,
    /// HTTPS, if TLS is configured.
    pub https: Option<SocketAddr>,
    /// CoAP over UDP.
    pub coap: SocketAddr,
}

impl SiteHandles {
    fn new(
        engine: &QueueSupervisor,
        ingest: &Arc<Ingest>,
        queue: &QueueHandle,
        live: &LiveReadings,
    ) -> Self {
        let chunks = engine.chunks.clone();
        let series = PrivateSeries::new(chunks, ingest.devices.clone(), engine.stop.clone());
        Self {
            access: AccessHandle::new(queue, &engine.reported, &ingest.devices),
            history: HistoryHandle::new(ingest, queue),
            journal: JournalHandle::new(ingest, live),
            hosted_rows: HostedRows(Arc::new(series)),
        }
    }
}

impl Gateway {
    /// Starts a gateway that signs with `key`. The node may be unreachable: messages wait in the
    /// queue. `host` has the additions of a site.
    ///
    /// Boxed, so that this package compiles all listeners, and no caller compiles them again.
    #[inline(never)]
    pub fn open(
        config: Config,
        host: Host,
        key: Arc<dyn Sign>,
        clock: Clock,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        let clock = clock.hosted_by(&host);
        Box::pin(Self::start(config, host, key, clock))
    }

    async fn start(
        config: Config,
        host: Host,
        key: Arc<dyn Sign>,
        clock: Clock,
    ) -> Result<Self, StartError> {
        check_data_dir(&config.gateway.data_dir)?;
        let files = GatewayFiles::of(&config);
        files.check_listed()?;
        let node = node(&config.gateway)?;
        let tls = Tls::open_hosted(&config, &host)?;
        let key = Arc::new(GatewayAccount::open(&config, key)?);
        let account = key.signs_for();
        let reported = Arc::new(ReportedStreams::open(&config, account)?);
        let (stuck, is_stuck) = watch::channel(None);
        let hosted = HostedConfig { config: &config, host: &host };
        let (stop, stopping) = watch::channel(false);
        let shared = Shared::open(&hosted, &key, &node, &reported, clock, &stuck, &stopping)?;
        let node = shared.node.clone();
        let devices = shared.ingest.devices.clone();
        let claims = devices.claims();
        let blocks = Blocks::restore(devices.clone(), shared.current.clone(), &claims);
        let blocks = blocks.map_err(|error| not_opened(&config, &error))?;
        bind_network(&config, &shared.current, &node).await?;
        files.record();
        let engine = QueueSupervisor {
            current: shared.current.clone(),
            chunks: shared.management.chunks.clone(),
            reported: reported.clone(),
            backlog: shared.backlog.clone(),
            limits: limits(&config),
            wakeup: Arc::default(),
            ingest: Arc::downgrade(&shared.ingest),
            confirmed_acks: shared.ingest.confirmed_acks.clone(),
            downlink: shared.connections.clone(),
            metrics: shared.metrics.clone(),
            node: node.clone(),
            key,
            attach: if config.gateway.attach_at_node { Attach::AtNode } else { Attach::Here },
            bundle: config.devices.bundle,
            counter: host.counter.clone(),
            is_node_behind: host.is_node_behind.clone(),
            clock: shared.clock.clone(),
            stop: stopping.clone(),
            stuck: stuck.clone(),
        };
        let loaded = shared.current.store().and_then(|store| engine.load(&store));
        loaded.map_err(|error| not_opened(&config, &error))?;
        let registry = config.gateway.devices_file.clone();
        let context = Context::new(&engine, shared.ingest.clone(), registry, &host);
        let epcis = Epcis::open(&config.gateway.data_dir, context);
        let epcis = epcis.map_err(|error| not_opened(&config, &error.into()))?;
        let mut listeners = JoinSet::new();
        let addresses = shared.open_listeners(hosted, tls, &epcis, &stopping, &mut listeners)?;
        let commands = CommandHandle(Arc::downgrade(&shared.control.commands));
        let Shared { ingest, metrics, logins, current, backlog, clock, incoming, .. } = shared;
        let Shared { connections: downlink, live, .. } = shared;
        let problems = ingest.problems.clone();
        let queue =
            QueueHandle::new(&current, &backlog, &engine.wakeup, &engine.chunks, &problems, &clock);
        let handles = SiteHandles::new(&engine, &ingest, &queue, &live);
        let checks = CheckSchedule::new(backlog.clone(), host.opens_private);
        let files = files.watch(checks.clone(), metrics.clone(), stuck.clone());
        let ledger = NodeHost::new(node.clone(), engine.chunks.clone(), clock.clone(), &host);
        let keep = config.queue.fleet_keep.span();
        let private = PrivateService::new(account, ledger, ingest, metrics, keep);
        listeners.spawn(private.run(epcis.clone(), current.clone(), stopping.clone()).boxed());
        if host.opens_private {
            listeners.spawn(maintain_index(engine.chunks.clone(), stopping.clone()).boxed());
        }
        listeners.spawn(epcis.clone().run(stopping).boxed());
        let engine = spawn_queue_thread(move |runtime| engine.run(incoming, runtime))?;
        let watcher = tokio::spawn(async move {
            tokio::join!(
                agreements::follow(&node, &reported, &devices, &*downlink),
                devices.watch(),
                files,
                ledger::follow(&blocks, &logins, &node, claims),
                logins.expire(),
                crate::signed::watch_disclosures(&node, current.clone(), &problems),
                crate::resources::maintain(current.clone(), devices.clone(), clock.clone()),
                monitor_disk_and_clock(checks, current, backlog, clock, stuck),
            );
        });
        Ok(Self {
            addresses,
            account,
            queue,
            live,
            commands,
            handles,
            stop,
            listeners,
            watcher,
            engine,
            trace_stores: epcis.open_stores.clone(),
            stuck: is_stuck,
        })
    }

    /// Returns the addresses of the listeners.
    pub const fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Returns the account for which the gateway posts.
    pub const fn account(&self) -> Address {
        self.account
    }

    /// Returns the queue, for a site.
    pub fn queue(&self) -> QueueHandle {
        self.queue.clone()
    }

    /// Returns the private readings, for a site.
    pub fn live(&self) -> LiveReadings {
        self.live.clone()
    }

    /// Returns the commands and the access logs, for a site.
    pub fn commands(&self) -> CommandHandle {
        self.commands.clone()
    }

    /// Returns the state behind the credentials, for a site.
    pub fn access(&self) -> AccessHandle {
        self.handles.access.clone()
    }

    /// Returns the input for imported readings, for a site.
    pub fn history(&self) -> HistoryHandle {
        self.handles.history.clone()
    }

    /// Returns the streams of the journal, for a site.
    pub fn journal(&self) -> JournalHandle {
        self.handles.journal.clone()
    }

    /// Returns the reads of a site's guests.
    pub fn hosted_rows(&self) -> HostedRows {
        self.handles.hosted_rows.clone()
    }

    /// Returns the cause once the gateway cannot store or deliver readings and must stop. A full
    /// disk is not such a cause: the gateway continues when there is space.
    pub async fn failed(&self) -> String {
        let mut stuck = self.stuck.clone();
        if let Ok(cause) = stuck.wait_for(Option::is_some).await {
            return cause.clone().unwrap_or_default();
        }
        std::future::pending().await
    }

    /// Closes the listeners, stores all received messages, and stops.
    pub async fn shutdown(self) {
        self.stop.send_replace(true);
        let mut listeners = self.listeners;
        while listeners.join_next().await.is_some() {}
        self.watcher.abort();
        let _ = self.watcher.await;
        // The queue closes after the last listener.
        let chunks = self.queue.chunks.clone();
        let stopped = tokio::task::spawn_blocking(move || {
            let _ = self.engine.join();
            chunks.close();
        });
        let closed = async { tokio::join!(stopped, self.trace_stores.closed()) };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, closed).await.is_err() {
            tracing::error!("timeout: a store did not close; acknowledged messages are stored");
        }
    }
}

/// Restricts `node` and its clones to the network of the queue, and refuses another network.
async fn bind_network(
    config: &Config,
    current: &CurrentStore,
    node: &NodeClient,
) -> Result<(), StartError> {
    let network = current.store().and_then(|store| store.network());
    let Some(network) = network.map_err(|error| not_opened(config, &error))? else { return Ok(()) };
    node.select_network(network.genesis);
    match network.mismatch(node).await {
        Some(reason) => Err(ClientError::Url { url: config.gateway.node.clone(), reason }.into()),
        None => Ok(()),
    }
}

fn not_opened(config: &Config, error: &StoreError) -> StartError {
    let dir = config.gateway.data_dir.display().to_string();
    StartError::Queue { dir, cause: error.to_string() }
}

const fn limits(config: &Config) -> Limits {
    let queue = &config.queue;
    Limits {
        count: queue.messages_max,
        bytes: queue.bytes_max,
        drain_per_second: queue.drain_per_second,
        batch: queue.batch_messages,
        batch_wait: Duration::from_millis(queue.batch_wait_ms),
        proof_interval: queue.proof_interval.duration(),
    }
}

fn spawn_queue_thread<T: Send + 'static>(
    run: impl FnOnce(&Handle) -> T + Send + 'static,
) -> Result<thread::JoinHandle<T>, StartError> {
    let runtime = Handle::current();
    let thread = thread::Builder::new().name("gateway-queue".to_owned());
    thread.spawn(move || run(&runtime)).map_err(StartError::Thread)
}
