//! MQTT front end for devices, [`readers`] and each [`sender`] of commands: versions 3.1.1 and 5.
//!
//! A device publishes below `up/{device}/`, `ctl/{device}/` or to fixed topics, and reads below
//! `dn/{device}/`. A claimed device also subscribes to the topics of its commands.
//!
//! `rmqtt-codec` encodes and decodes packets; the behaviour is implemented here. No
//! embeddable broker acknowledges after the disk write of another component, accepts our TLS and
//! satisfies our rules for dependencies (`docs/decisions/gateway.md`).
//!
//! Invariants: PUBACK (or PUBREC) is sent after the message is stored durably, in the order of the
//! PUBLISH packets (MQTT-4.6.0-2). A refused message never blocks later ones. A message that is
//! refused temporarily is not acknowledged. Instead, the connection is not read until there is
//! space.
//!
//! Left out on purpose, and announced to v5 clients in CONNACK: shared subscriptions and topic
//! aliases. Receipts are sent with QoS 0; a device that missed one can request it by HTTP. A due
//! will is handled like any other message.

mod acks;
mod broker;
mod link;
mod login_log;
mod packets;
mod readers;
mod refusal_log;
mod replays;
mod sender;
mod session;
mod state;
mod topics;
mod v3;
mod v5;
mod wills;
mod window;
mod wire;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{mpsc, watch},
};
use weft_core::time::Time;
use weft_registry::DeviceName;
use weft_tls::{Accepted, Client, ConnectionHandler};

pub(crate) use self::readers::{OwnDevices, Readers, RetainPolicy};
use self::{login_log::LoginLog, wills::Wills};
use crate::{
    clock::Clock,
    control::Control,
    hosted::{RewindTest, access::HostRules, plain::Transport},
    ingest::Ingest,
    live::LiveReadings,
    metrics::Metrics,
    queue::CurrentStore,
    receipt::Downlink,
    upload::delivery_key,
};

/// Maximum unanswered messages per connection. Above it, the connection is not read.
const UNACKNOWLEDGED_MAX: u16 = 64;

/// Maximum queued downlink messages per connection.
const DOWN_MAX: usize = 64;

/// Message to a device.
#[derive(Clone, Debug)]
struct DownlinkMessage {
    topic: String,
    payload: Bytes,
}

/// Returns the key of a client, which is unique across devices.
fn client_name(device: &DeviceName, client: &str) -> [u8; 32] {
    delivery_key(&[b"mqtt", device.as_str().as_bytes(), client.as_bytes()])
}

/// Device and client identifier of a connection.
type ConnectionKey = (DeviceName, String);

/// Open connection.
struct Connection {
    /// Distinguishes connections of the same client.
    number: u64,
    /// Messages are boxed, because a channel keeps room for 32 of them.
    down: mpsc::Sender<Box<DownlinkMessage>>,
    /// Whether the session has a subscription. True until the stored session is read.
    is_subscribed: bool,
    /// Set when the same client connects again.
    taken_over: watch::Sender<bool>,
}

/// Open connections of all devices.
pub(crate) struct Connections {
    /// Contains the stored sessions.
    current: Arc<CurrentStore>,
    metrics: Arc<Metrics>,
    clock: Clock,
    started: Time,
    rewind_since: Option<Arc<RewindTest>>,
    list: Mutex<BTreeMap<ConnectionKey, Connection>>,
    numbers: AtomicU64,
}

/// MQTT broker.
pub(crate) struct Mqtt {
    ingest: Arc<Ingest>,
    live: LiveReadings,
    control: Arc<Control>,
    connections: Arc<Connections>,
    readers: Readers,
    wills: Arc<Wills>,
    login_log: LoginLog,
    rules: HostRules,
}

impl Mqtt {
    pub(crate) fn new(
        ingest: &Arc<Ingest>,
        live: &LiveReadings,
        control: &Arc<Control>,
        connections: &Arc<Connections>,
        readers: Readers,
        rules: HostRules,
    ) -> Self {
        let wills = Arc::new(Wills::new(ingest.clone()));
        Self {
            ingest: ingest.clone(),
            live: live.clone(),
            control: control.clone(),
            connections: connections.clone(),
            readers,
            wills,
            login_log: LoginLog::default(),
            rules,
        }
    }

    /// Serves a connection until it ends.
    pub(crate) async fn serve<Io: AsyncRead + AsyncWrite + Unpin + Send>(
        &self,
        io: Io,
        accepted: Accepted,
        transport: Transport,
        stop: watch::Receiver<bool>,
    ) {
        if let Err(reason) = session::run(self, io, accepted, transport, stop).await {
            tracing::debug!(reason, "connection closed");
        }
    }
}

/// Entry of a connection in the list, removed when dropped.
struct Registration<'a> {
    connections: &'a Connections,
    key: ConnectionKey,
    number: u64,
    down: mpsc::Receiver<Box<DownlinkMessage>>,
    taken_over: watch::Receiver<bool>,
}

impl Connections {
    pub(crate) fn new(current: Arc<CurrentStore>, metrics: Arc<Metrics>, clock: Clock) -> Self {
        let started = clock.now();
        let numbers = AtomicU64::new(0);
        Self {
            current,
            metrics,
            clock,
            started,
            rewind_since: None,
            list: Mutex::default(),
            numbers,
        }
    }

    pub(crate) fn with_rewinds(self, rewind_since: Option<Arc<RewindTest>>) -> Self {
        Self { rewind_since, ..self }
    }

    fn list(&self) -> MutexGuard<'_, BTreeMap<ConnectionKey, Connection>> {
        self.list.lock()
    }

    /// Returns the keys of the connected clients of `device`.
    fn clients(&self, device: &DeviceName) -> Vec<[u8; 32]> {
        let list = self.list();
        let first = (device.clone(), String::new());
        let own = list.range(first..).take_while(|((of, _), _)| of == device);
        own.map(|((_, client), _)| client_name(device, client)).collect()
    }

    /// Creates a unique client identifier, also across restarts.
    fn new_client_id(&self) -> String {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        format!("weft-{:x}-{number:x}", self.clock.now().as_millis())
    }

    /// Registers a connection. First ends an older one of the same client (MQTT-3.1.4-3), which
    /// submits the messages that it has read.
    async fn register(&self, device: DeviceName, client: String) -> Registration<'_> {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        let (down, from_others) = mpsc::channel(DOWN_MAX);
        let (taken_over, taken_over_signal) = watch::channel(false);
        let connection = Connection { number, down, is_subscribed: true, taken_over };
        let key = (device, client);
        let older = self.list().insert(key.clone(), connection);
        self.metrics.connected(1);
        let registration = Registration {
            connections: self,
            key,
            number,
            down: from_others,
            taken_over: taken_over_signal,
        };
        if let Some(older) = older {
            older.taken_over.send_replace(true);
            // Closed when the older registration is dropped.
            older.taken_over.closed().await;
        }
        registration
    }
}

impl Registration<'_> {
    /// Sets whether the connection receives downlink messages.
    fn set_subscribed(&self, is_subscribed: bool) {
        let mut list = self.connections.list();
        if let Some(own) = list.get_mut(&self.key).filter(|found| found.number == self.number) {
            own.is_subscribed = is_subscribed;
        }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.connections.metrics.connected(-1);
        let mut list = self.connections.list();
        if list.get(&self.key).is_some_and(|found| found.number == self.number) {
            list.remove(&self.key);
        }
    }
}

impl Downlink for Connections {
    fn has_subscriber(&self, device: &DeviceName) -> bool {
        subscribers(&self.list(), device).next().is_some()
    }

    fn publish(&self, device: &DeviceName, topic: &str, payload: Bytes) {
        for connection in subscribers(&self.list(), device) {
            let down = DownlinkMessage { topic: topic.to_owned(), payload: payload.clone() };
            if connection.down.try_send(Box::new(down)).is_err() {
                self.metrics.receipt_lost();
            }
        }
    }
}

/// Returns the connections of `device` that have a subscription.
fn subscribers<'a>(
    list: &'a BTreeMap<ConnectionKey, Connection>,
    device: &'a DeviceName,
) -> impl Iterator<Item = &'a Connection> {
    let own = list.range((device.clone(), String::new())..);
    let own = own.take_while(move |((of, _), _)| of == device);
    own.map(|(_, connection)| connection).filter(|connection| connection.is_subscribed)
}

impl ConnectionHandler for Mqtt {
    async fn handle_connection<Io>(&self, io: Io, client: Client, stop: watch::Receiver<bool>)
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        self.handle_accepted(io, client.into(), stop).await;
    }

    fn handle_accepted<Io>(
        &self,
        io: Io,
        accepted: Accepted,
        stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + Send
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let transport = Transport::of(&accepted);
        self.serve(io, accepted, transport, stop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_connections_with_a_subscription_get_downlink_messages() {
        let dir = tempfile::tempdir().unwrap();
        let current = Arc::new(CurrentStore::open(dir.path().to_owned()).unwrap());
        let connections = Connections::new(current, Arc::new(Metrics::new()), Clock::default());
        let [device, other]: [DeviceName; 2] = ["a", "ab"].map(|name| name.parse().unwrap());
        let publisher = connections.register(device.clone(), "1".to_owned()).await;
        let listener = connections.register(device.clone(), "2".to_owned()).await;
        let _other = connections.register(other, "1".to_owned()).await;
        publisher.set_subscribed(false);
        assert!(connections.has_subscriber(&device), "a stored session may have filters");
        connections.publish(&device, "dn/a/rcpt", Bytes::new());
        assert_eq!((publisher.down.len(), listener.down.len()), (0, 1));
        listener.set_subscribed(false);
        assert!(!connections.has_subscriber(&device));
    }
}
