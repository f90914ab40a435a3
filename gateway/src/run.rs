//! Gateway lifecycle: opens queue and listeners, starts the tasks, and shuts them down in order.
//!
//! Invariant: all listeners are open when [`Gateway::open`] returns. They are closed, and all
//! acknowledged messages are stored durably, when [`Gateway::shutdown`] returns.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::{
    net::{TcpListener, UdpSocket},
    runtime::Handle,
    sync::{mpsc, watch},
    task::JoinSet,
};
use weft_client::host::{Attach, ClientError, NodeClient};
use weft_core::{address::Address, keys::Sign};
use weft_tls::{ConnectionLimits, ConnectionSlots, listen, wait_until_set};

use crate::{
    account::GatewayAccount,
    admission::{
        ledger::{self, Blocks},
        login::LoginService,
    },
    agreements::{self, ReportedStreams},
    clock::Clock,
    config::{Config, QueueConfig},
    control::Control,
    device::{DeviceDirectory, OperatorToken},
    epcis::{Context, Epcis},
    files::GatewayFiles,
    front::{
        coap,
        http::{Http, HttpHandler, PaymentProofs},
        mqtt::{Connections, Mqtt, OwnDevices, Readers},
    },
    ingest::Ingest,
    management::Management,
    metrics::Metrics,
    preflight::{Tls, check_data_dir, node, not_whole},
    private::{ChunkStore, DeletionRules, PrivateService},
    queue::{Backlog, CurrentStore, Incoming, Limits, StoreError},
    signed::Lookup,
    start_error::StartError,
    supervise::{QueueSupervisor, monitor_disk_and_clock},
};

/// Maximum messages between the listeners and the writer: 16 KiB each, 64 MiB in total.
const INGEST_QUEUE_MAX: usize = 4_096;

/// Time for connections to end at shutdown.
const DRAIN_TIME: Duration = Duration::from_secs(3);

/// Timeout for closing the queue.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(40);

/// Running gateway.
pub struct Gateway {
    addresses: Addresses,
    account: Address,
    stop: watch::Sender<bool>,
    listeners: JoinSet<()>,
    watcher: tokio::task::JoinHandle<()>,
    engine: thread::JoinHandle<()>,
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

/// State that all listeners share.
struct Shared {
    account: Arc<GatewayAccount>,
    ingest: Arc<Ingest>,
    control: Arc<Control>,
    node: NodeClient,
    logins: Arc<LoginService>,
    management: Arc<Management>,
    current: Arc<CurrentStore>,
    backlog: Arc<Mutex<Backlog>>,
    metrics: Arc<Metrics>,
    connections: Arc<Connections>,
    mqtt: Arc<Mqtt>,
    clock: Clock,
    incoming: mpsc::Receiver<Incoming>,
}

impl Gateway {
    /// Starts a gateway that signs with `key`. The node may be unreachable: messages wait in the
    /// queue.
    pub async fn open(config: Config, key: Arc<dyn Sign>) -> Result<Self, StartError> {
        Self::open_at(config, key, Clock::default()).await
    }

    /// Starts a gateway with the given clock.
    pub async fn open_at(
        config: Config,
        key: Arc<dyn Sign>,
        clock: Clock,
    ) -> Result<Self, StartError> {
        Self::start_boxed(config, key, clock).await
    }

    /// Boxed, so that this package compiles all listeners, and no caller compiles them again.
    #[inline(never)]
    fn start_boxed(
        config: Config,
        key: Arc<dyn Sign>,
        clock: Clock,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::start(config, key, clock))
    }

    async fn start(config: Config, key: Arc<dyn Sign>, clock: Clock) -> Result<Self, StartError> {
        check_data_dir(&config.gateway.data_dir)?;
        let files = GatewayFiles::of(&config);
        files.check_listed().map_err(|error| not_whole(&config, error))?;
        let node = node(&config.gateway)?;
        let tls = Tls::open(&config)?;
        let key = Arc::new(GatewayAccount::open(&config, key)?);
        let account = key.signs_for();
        let reported = Arc::new(ReportedStreams::open(&config.gateway, account)?);
        let (stuck, is_stuck) = watch::channel(None);
        let shared = Shared::open(&config, (&key, &node), &reported, clock, &stuck)?;
        let (devices, claims) = (shared.ingest.devices.clone(), shared.ingest.devices.claims());
        let blocks = Blocks::restore(devices.clone(), shared.current.clone(), &claims);
        let blocks = blocks.map_err(|error| not_opened(&config, &error))?;
        bind_network(&config, &shared.current, &node).await?;
        files.record();
        let (stop, stopping) = watch::channel(false);
        let engine = QueueSupervisor {
            current: shared.current.clone(),
            chunks: shared.management.chunks.clone(),
            reported: reported.clone(),
            backlog: shared.backlog.clone(),
            limits: limits(&config.queue),
            wakeup: Arc::default(),
            ingest: Arc::downgrade(&shared.ingest),
            confirmed_acks: shared.ingest.confirmed_acks.clone(),
            downlink: shared.connections.clone(),
            metrics: shared.metrics.clone(),
            node: node.clone(),
            key,
            attach: if config.gateway.attach_at_node { Attach::AtNode } else { Attach::Here },
            bundle: config.devices.bundle,
            clock: shared.clock.clone(),
            stop: stopping.clone(),
            stuck: stuck.clone(),
        };
        let loaded = shared.current.store().and_then(|store| engine.load(&store));
        loaded.map_err(|error| not_opened(&config, &error))?;
        let registry = config.gateway.devices_file.clone();
        let context = Context::new(&engine, shared.ingest.clone(), registry);
        let epcis = Epcis::open(&config.gateway.data_dir, context);
        let epcis = epcis.map_err(|error| not_opened(&config, &error.into()))?;
        let mut listeners = JoinSet::new();
        let addresses =
            shared.open_listeners(&config, tls, &epcis, &stopping, &mut listeners).await?;
        let downlink = shared.connections.clone();
        let Shared { ingest, metrics, logins, current, backlog, clock, incoming, .. } = shared;
        let (keep, chunks) = (config.queue.fleet_keep.span(), engine.chunks.clone());
        let (issuer, files) =
            ((account, node.clone()), files.watch(metrics.clone(), stuck.clone()));
        let private = PrivateService::new(issuer, ingest, chunks, metrics, clock.clone(), keep);
        listeners.spawn(private.run(epcis.clone(), current.clone(), stopping.clone()));
        listeners.spawn(epcis.run(stopping));
        let thread = thread::Builder::new().name("gateway-queue".to_owned());
        let runtime = Handle::current();
        let engine = thread.spawn(move || engine.run(incoming, &runtime));
        let engine = engine.map_err(StartError::Thread)?;
        let watcher = tokio::spawn(async move {
            tokio::join!(
                agreements::follow(&node, &reported, &devices, &*downlink),
                devices.watch(),
                files,
                ledger::follow(&blocks, &logins, &node, claims),
                logins.expire(),
                crate::resources::maintain(current.clone(), devices.clone(), clock.clone()),
                monitor_disk_and_clock(current, backlog, clock, stuck),
            );
        });
        Ok(Self { addresses, account, stop, listeners, watcher, engine, stuck: is_stuck })
    }

    /// Returns the addresses of the listeners.
    pub const fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Returns the account for which the gateway posts.
    pub const fn account(&self) -> Address {
        self.account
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
        let engine = tokio::task::spawn_blocking(move || self.engine.join());
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, engine).await.is_err() {
            tracing::error!("timeout: the queue did not close; acknowledged messages are stored");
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

impl Shared {
    fn open(
        config: &Config,
        (key, node): (&Arc<GatewayAccount>, &NodeClient),
        reported: &Arc<ReportedStreams>,
        clock: Clock,
        stuck: &watch::Sender<Option<String>>,
    ) -> Result<Self, StartError> {
        let metrics = Arc::new(Metrics::new());
        let (queue, incoming) = mpsc::channel(INGEST_QUEUE_MAX);
        let backlog = Arc::new(Mutex::new(Backlog::new(limits(&config.queue))));
        let devices = Arc::new(DeviceDirectory::open(&config.gateway.devices_file, clock.clone())?);
        let (waiting, counted) = (backlog.clone(), metrics.clone());
        let (streams, seal) = (reported.clone(), (config.queue.seal, Lookup::new(node.clone())));
        let ingest =
            Ingest::new(devices.clone(), streams, seal, queue, waiting, counted, clock.clone());
        let ingest = Arc::new(ingest);
        let current = CurrentStore::open(config.gateway.data_dir.clone());
        let current = Arc::new(current.map_err(|error| not_opened(config, &error))?);
        let connections = Connections::new(current.clone(), metrics.clone(), clock.clone());
        let connections = Arc::new(connections);
        let own = OwnDevices::new(key.signs_for(), devices.clone());
        let readers = Readers::new(node, own, config.mqtt.anonymous_readers, metrics.clone());
        let control = Arc::new(Control::new(devices.clone(), metrics.clone(), clock.clone()));
        let mqtt = Mqtt::new(ingest.clone(), control.clone(), connections.clone(), readers);
        let mqtt = Arc::new(mqtt);
        let issuer = (key.signs_for(), node.clone());
        let registry = &config.gateway.devices_file;
        let chunks = ChunkStore::new(config, DeletionRules::open(registry)?, &metrics, stuck);
        let management =
            Management::new(registry, issuer, devices.clone(), reported.clone(), chunks);
        let (account, devices) = ((key.clone(), node.clone()), (devices, metrics.clone()));
        let logins = LoginService::open(
            &config.devices,
            account,
            devices,
            reported.clone(),
            current.clone(),
            clock.clone(),
        );
        let logins = Arc::new(logins.map_err(|error| not_opened(config, &error))?);
        Ok(Self {
            account: key.clone(),
            node: node.clone(),
            ingest,
            control,
            logins,
            management: Arc::new(management),
            current,
            backlog,
            metrics,
            connections,
            mqtt,
            clock,
            incoming,
        })
    }

    async fn open_listeners(
        &self,
        config: &Config,
        tls: Option<Tls>,
        epcis: &Arc<Epcis>,
        stop: &watch::Receiver<bool>,
        listeners: &mut JoinSet<()>,
    ) -> Result<Addresses, StartError> {
        let mqtt_slots = ConnectionSlots::new(config.mqtt.connections_max);
        let http = HttpHandler::new(Http {
            account: self.account.clone(),
            payments: PaymentProofs::new(self.node.clone()),
            ingest: self.ingest.clone(),
            control: self.control.clone(),
            logins: self.logins.clone(),
            management: self.management.clone(),
            epcis: epcis.clone(),
            operator: OperatorToken::beside(&config.gateway.devices_file),
            current: self.current.clone(),
            backlog: self.backlog.clone(),
            metrics: self.metrics.clone(),
            scraping: Arc::default(),
            mqtt: self.mqtt.clone(),
            mqtt_slots: mqtt_slots.clone(),
            clock: self.clock.clone(),
            certificate: tls.as_ref().map(|tls| tls.certificate.clone()),
            stop: stop.clone(),
        });
        let http = Arc::new(http.allow_origins(&config.devices.cors_origins));
        let for_mqtt = ConnectionLimits::new(mqtt_slots, usize::MAX, DRAIN_TIME);
        let slots = ConnectionSlots::new(config.http.connections_max);
        let for_http = ConnectionLimits::new(slots, config.http.connections_per_client, DRAIN_TIME);
        let (mqtt, listener) = bind("MQTT", config.mqtt.listen).await?;
        let handler = self.mqtt.clone();
        listeners.spawn(listen(listener, None, handler, for_mqtt.clone(), stop.clone()));
        let (http_at, listener) = bind("HTTP", config.http.listen).await?;
        listeners.spawn(listen(listener, None, http.clone(), for_http.clone(), stop.clone()));
        let (mut mqtts, mut https) = (None, None);
        if let Some(tls) = tls {
            let (at, listener) = bind("MQTT over TLS", config.mqtt.tls_listen).await?;
            let (handler, stop_too) = (self.mqtt.clone(), stop.clone());
            listeners.spawn(listen(listener, Some(tls.mqtt), handler, for_mqtt, stop_too));
            mqtts = Some(at);
            let (at, listener) = bind("HTTPS", config.http.tls_listen).await?;
            listeners.spawn(listen(listener, Some(tls.http), http, for_http, stop.clone()));
            https = Some(at);
        }
        let address = config.coap.listen;
        let failed = |cause| StartError::Listen { what: "CoAP", address, cause };
        let socket = UdpSocket::bind(address).await.map_err(failed)?;
        let coap = socket.local_addr().map_err(failed)?;
        let (ingest, most) = (self.ingest.clone(), config.coap.requests_max);
        listeners.spawn(coap::serve(socket, ingest, self.control.clone(), most, stop.clone()));
        let run_file = self.management.announce(http_at);
        let mut stop = stop.clone();
        listeners.spawn(async move {
            wait_until_set(&mut stop).await;
            drop(run_file);
        });
        Ok(Addresses { mqtt, mqtts, http: http_at, https, coap })
    }
}

async fn bind(
    what: &'static str,
    address: SocketAddr,
) -> Result<(SocketAddr, TcpListener), StartError> {
    let failed = |cause| StartError::Listen { what, address, cause };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    Ok((listener.local_addr().map_err(failed)?, listener))
}

const fn limits(queue: &QueueConfig) -> Limits {
    Limits {
        count: queue.messages_max,
        bytes: queue.bytes_max,
        drain_per_second: queue.drain_per_second,
        batch: queue.batch_messages,
        batch_wait: Duration::from_millis(queue.batch_wait_ms),
    }
}
