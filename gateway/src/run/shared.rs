//! Shared state of the listeners: creates the services, and binds the sockets.

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::{
    net::{TcpListener, UdpSocket},
    sync::{mpsc, watch},
    task::JoinSet,
};
use weft_api::NodeClient;
use weft_core::keys::Sign as _;
use weft_registry::OperatorToken;
use weft_tls::{ConnectionLimits, ConnectionSlots, bind_tcp, bind_udp, listen, wait_until_set};

use super::{Addresses, limits, not_opened};
use crate::{
    account::GatewayAccount,
    admission::login::{LoginContext, LoginService},
    agreements::ReportedStreams,
    clock::Clock,
    commands::Commands,
    config::Config,
    control::Control,
    device::DeviceDirectory,
    epcis::Epcis,
    final_wait::FinalWait,
    front::{
        coap,
        http::{Http, HttpHandler, PaymentProofs},
        mqtt::{Connections, Mqtt, OwnDevices, Readers, RetainPolicy},
    },
    hosted::{Host, plain::PlainRule},
    ingest::{Ingest, WriterLink},
    live::{LiveContext, LiveReadings},
    management::Management,
    metrics::Metrics,
    preflight::Tls,
    private::{ChunkStore, DeletionRules},
    queue::{Backlog, CurrentStore, Incoming, StoreError},
    repeats::{PublicPoints, StoredPoints},
    signed::Lookup,
    start_error::StartError,
};

/// Maximum messages between the listeners and the writer: at most 64 KiB each, 256 MiB in total.
const INGEST_QUEUE_MAX: usize = 4_096;

/// Time for connections to end at shutdown.
const DRAIN_TIME: Duration = Duration::from_secs(3);

/// All settings of a start.
#[derive(Clone, Copy)]
pub(super) struct HostedConfig<'a> {
    pub(super) config: &'a Config,
    pub(super) host: &'a Host,
}

/// State that all listeners share.
pub(super) struct Shared {
    account: Arc<GatewayAccount>,
    pub(super) ingest: Arc<Ingest>,
    pub(super) control: Arc<Control>,
    pub(super) node: NodeClient,
    pub(super) logins: Arc<LoginService>,
    pub(super) management: Arc<Management>,
    pub(super) current: Arc<CurrentStore>,
    pub(super) backlog: Arc<Mutex<Backlog>>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) connections: Arc<Connections>,
    pub(super) live: LiveReadings,
    mqtt: Arc<Mqtt>,
    pub(super) clock: Clock,
    pub(super) incoming: mpsc::Receiver<Incoming>,
}

impl Shared {
    pub(super) fn open(
        config: &HostedConfig<'_>,
        key: &Arc<GatewayAccount>,
        node: &NodeClient,
        reported: &Arc<ReportedStreams>,
        clock: Clock,
        stuck: &watch::Sender<Option<String>>,
        stop: &watch::Receiver<bool>,
    ) -> Result<Self, StartError> {
        let HostedConfig { config, host } = *config;
        let anonymous = node;
        let node = &host.node_client(node);
        let metrics = Arc::new(Metrics::new());
        let (queue, incoming) = mpsc::channel(INGEST_QUEUE_MAX);
        let backlog = Arc::new(Mutex::new(Backlog::new(limits(config))));
        let registry = &config.gateway.devices_file;
        let devices = open_devices(registry, &clock, host)?;
        let chunks = ChunkStore::new(config, DeletionRules::open(registry)?, &metrics, stuck);
        let chunks = Arc::new(chunks);
        let refuses_public = host.refuses_public.clone();
        let link =
            WriterLink { queue, backlog: backlog.clone(), chunks: chunks.clone(), refuses_public };
        let ingest = Ingest::new(
            devices.clone(),
            reported.clone(),
            config.queue.seal,
            Lookup::new(node.clone()),
            link,
            metrics.clone(),
            clock.clone(),
        );
        let ingest = Arc::new(ingest.with_soft_quota(host.has_soft_quota));
        let current = open_queue(config, &ingest).map_err(|error| not_opened(config, &error))?;
        let connections = Connections::new(current.clone(), metrics.clone(), clock.clone());
        let connections = Arc::new(connections.with_rewinds(host.rewind_since.clone()));
        let own = OwnDevices::new(key.signs_for(), devices.clone());
        let live = LiveReadings::new(LiveContext {
            account: key.signs_for(),
            current: Arc::downgrade(&current),
            chunks: Arc::downgrade(&chunks),
            backlog: backlog.clone(),
            devices: devices.clone(),
            clock: clock.clone(),
            stop: stop.clone(),
        });
        let opened = host.opens_private.then(|| live.clone());
        let retain = RetainPolicy::new(devices.clone(), host.retain, &current);
        let admitted = config.mqtt.anonymous_readers;
        let readers = Readers::new(anonymous, own, opened, retain, admitted, metrics.clone());
        let management = Management::new(
            registry,
            key.signs_for(),
            node.clone(),
            devices.clone(),
            reported.clone(),
            chunks,
        );
        let commands = Commands::open(
            key.signs_for(),
            node.clone(),
            devices.clone(),
            management.chunks.clone(),
            current.clone(),
            metrics.clone(),
            clock.clone(),
        );
        let commands = commands.map_err(|error| not_opened(config, &error))?;
        let commands = Arc::new(commands.hosted_by(host));
        let control =
            Arc::new(Control::new(commands, devices.clone(), metrics.clone(), clock.clone()));
        let readers = readers.with_rights(host.rights.clone()).with_shared(host.shared.clone());
        let mqtt = Mqtt::new(&ingest, &live, &control, &connections, readers, host.rules());
        let context = LoginContext {
            key: key.clone(),
            node: node.clone(),
            devices,
            metrics: metrics.clone(),
            reported: reported.clone(),
            current: current.clone(),
            clock: clock.clone(),
        };
        let logins = LoginService::open(&config.devices, context);
        Ok(Self {
            account: key.clone(),
            node: node.clone(),
            ingest,
            control,
            logins: Arc::new(logins.map_err(|error| not_opened(config, &error))?),
            management: Arc::new(management),
            current,
            backlog,
            metrics,
            connections,
            live,
            mqtt: mqtt.into(),
            clock,
            incoming,
        })
    }

    pub(super) fn open_listeners(
        &self,
        HostedConfig { config, host }: HostedConfig<'_>,
        tls: Option<Tls>,
        epcis: &Arc<Epcis>,
        stop: &watch::Receiver<bool>,
        listeners: &mut JoinSet<()>,
    ) -> Result<Addresses, StartError> {
        let mqtt_slots = ConnectionSlots::new(config.mqtt.connections_max);
        let receipts = |requests_max| {
            FinalWait::new(self.ingest.clone(), self.current.clone(), requests_max, stop.clone())
        };
        let public = PublicPoints {
            account: self.account.signs_for(),
            node: self.node.clone(),
            current: self.current.clone(),
        };
        let http = HttpHandler::new(Http {
            receipts: receipts(config.http.connections_max),
            account: self.account.clone(),
            payments: PaymentProofs::new(self.node.clone()),
            ingest: self.ingest.clone(),
            points: StoredPoints::new(self.live.clone(), public, self.ingest.known_times.clone()),
            merges_points: host.merges_points,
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
        let origins = [config.http.cors_origins.as_slice(), &config.devices.cors_origins].concat();
        let http =
            Arc::new(http.allow_origins(&origins).behind(host.front.as_deref(), &self.ingest));
        let for_mqtt = ConnectionLimits::new(mqtt_slots, usize::MAX, DRAIN_TIME);
        let slots = ConnectionSlots::new(config.http.connections_max);
        let for_http = ConnectionLimits::new(slots, config.http.connections_per_client, DRAIN_TIME);
        let (mqtt, listener) = bind("MQTT", config.mqtt.listen)?;
        let handler = self.mqtt.clone();
        listeners.spawn(listen(listener, None, handler, for_mqtt.clone(), stop.clone()).boxed());
        let (http_at, listener) = bind("HTTP", config.http.listen)?;
        let plain = listen(listener, None, http.clone(), for_http.clone(), stop.clone());
        listeners.spawn(plain.boxed());
        let mut mqtts = None;
        let mut https = None;
        if let Some(tls) = tls {
            let (at, listener) = bind("MQTT over TLS", config.mqtt.tls_listen)?;
            let handler = self.mqtt.clone();
            let stop_too = stop.clone();
            listeners.spawn(listen(listener, Some(tls.mqtt), handler, for_mqtt, stop_too).boxed());
            mqtts = Some(at);
            let (at, listener) = bind("HTTPS", config.http.tls_listen)?;
            listeners.spawn(listen(listener, Some(tls.http), http, for_http, stop.clone()).boxed());
            https = Some(at);
        }
        let address = config.coap.listen;
        let failed = |cause| StartError::Listen { what: "CoAP", address, cause };
        let socket = bind_udp(address).and_then(UdpSocket::from_std).map_err(failed)?;
        let coap = socket.local_addr().map_err(failed)?;
        let most = config.coap.requests_max;
        let server = coap::Server::new(
            receipts(most),
            self.control.clone(),
            self.clock.clone(),
            host.rules(),
        );
        listeners.spawn(coap::serve(socket, server, most, stop.clone()).boxed());
        listeners.spawn(self.control.commands.clone().run(stop.clone()).boxed());
        let run_file = self.management.announce(http_at);
        let mut stop = stop.clone();
        listeners.spawn(async move {
            wait_until_set(&mut stop).await;
            drop(run_file);
        });
        Ok(Addresses { mqtt, mqtts, http: http_at, https, coap })
    }
}

fn bind(what: &'static str, address: SocketAddr) -> Result<(SocketAddr, TcpListener), StartError> {
    let failed = |cause| StartError::Listen { what, address, cause };
    let listener = bind_tcp(address).and_then(TcpListener::from_std).map_err(failed)?;
    Ok((listener.local_addr().map_err(failed)?, listener))
}

fn open_devices(
    registry: &Path,
    clock: &Clock,
    host: &Host,
) -> Result<Arc<DeviceDirectory>, StartError> {
    let mut devices = DeviceDirectory::open(registry, clock.clone(), host.rights.clone())?;
    devices.plain = PlainRule(host.plain_ports.clone());
    Ok(Arc::new(devices))
}

/// Opens the queue, and continues the warnings about devices that it has kept.
fn open_queue(config: &Config, ingest: &Ingest) -> Result<Arc<CurrentStore>, StoreError> {
    let current = CurrentStore::open(config.gateway.data_dir.clone())?;
    let store = current.store()?;
    ingest.problems.restore(store.problems()?);
    ingest.problems.sightings.restore(store.sightings()?);
    let current = Arc::new(current);
    ingest.probes.restore(&current)?;
    Ok(current)
}
