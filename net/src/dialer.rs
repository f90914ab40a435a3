//! Outbound connections: fixed peers are redialled without limit, others are dialled once.
//!
//! Invariant: no peer is dialled twice at the same time. Each `Dial` of the machine ends in
//! `PeerUp` or `DialFailed`.

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use quinn::{Connection, Endpoint, TransportConfig};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout, timeout_at},
};
use weft_core::{digest::NodeId, message::PeerAddress, time::Backoff};

use crate::{
    config::NetConfig,
    endpoint,
    events::FromNet,
    gauge::Gauge,
    handshake::{self, HandshakeError},
    shared::Shared,
    tls::{ALPN, SERVER_NAME, Tls},
};

/// Maximum number of dials at once. Further ones fail immediately.
const DIALS_MAX: usize = 64;

/// A connection that lasted this long resets the redial delay.
const STABLE_TIME: Duration = Duration::from_secs(10);

/// A fixed peer.
#[derive(Debug)]
pub(crate) struct Fixed {
    pub(crate) address: SocketAddr,
    /// Notified whenever a connection to the peer has ended.
    pub(crate) lost: Notify,
    error: Mutex<Option<Arc<HandshakeError>>>,
}

impl Fixed {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self { address, lost: Notify::new(), error: Mutex::default() }
    }

    /// Error of the last attempt; `None` after a success.
    pub(crate) fn error(&self) -> Option<Arc<HandshakeError>> {
        self.last_error().clone()
    }

    fn note_success(&self) {
        *self.last_error() = None;
    }

    /// Records a failure. Returns whether the error differs from the previous one.
    fn note_failure(&self, error: HandshakeError) -> bool {
        let mut last_error = self.last_error();
        let is_new = last_error.as_ref().is_none_or(|last| last.to_string() != error.to_string());
        *last_error = Some(Arc::new(error));
        is_new
    }

    fn last_error(&self) -> MutexGuard<'_, Option<Arc<HandshakeError>>> {
        self.error.lock()
    }
}

/// Dials in progress, each with a flag: whether the machine expects an event.
#[derive(Debug, Default)]
pub(crate) struct PendingDials(Mutex<HashMap<NodeId, bool>>);

impl PendingDials {
    fn count(&self) -> usize {
        self.dialled().len()
    }

    /// Starts a dial. Returns false if `id` is being dialled already. Remembers a request of the
    /// machine in both cases.
    fn begin(&self, id: NodeId, by_machine: bool) -> bool {
        let mut dialled = self.dialled();
        if let Some(expected) = dialled.get_mut(&id) {
            *expected |= by_machine;
            return false;
        }
        dialled.insert(id, by_machine);
        true
    }

    /// Ends a dial. Returns whether the machine expects an event.
    fn end(&self, id: &NodeId) -> bool {
        self.dialled().remove(id).unwrap_or_default()
    }

    fn dialled(&self) -> MutexGuard<'_, HashMap<NodeId, bool>> {
        self.0.lock()
    }
}

/// Dials once, on request of the machine.
pub(crate) fn dial_once(shared: &Arc<Shared>, target: PeerAddress) {
    let is_admitted = shared.admits(&target.id);
    if target.id == shared.own || !is_admitted || shared.pending_dials.count() >= DIALS_MAX {
        return shared.emit(FromNet::DialFailed { peer: target.id });
    }
    if shared.registry.expect_up(&target.id) || !shared.pending_dials.begin(target.id, true) {
        return;
    }
    let shared = shared.clone();
    shared.runtime.clone().spawn(async move {
        if let Err(error) = attempt(&shared, target).await {
            tracing::debug!(peer = %target.id, address = %target.address, %error, "dial failed");
        }
    });
}

/// Dials once, on request of a site. The attempt is a task, because it must end its entry in
/// [`PendingDials`] also if the caller leaves.
pub(crate) async fn dial_unless_connected(shared: Arc<Shared>, target: PeerAddress) {
    if shared.registry.is_connected(&target.id) || !shared.pending_dials.begin(target.id, false) {
        return;
    }
    let task = tokio::spawn(async move { attempt(&shared, target).await });
    if let Ok(Err(error)) = task.await {
        tracing::debug!(peer = %target.id, address = %target.address, %error, "dial failed");
    }
}

/// Keeps a connection to `target`, redialling without limit.
pub(crate) async fn keep(shared: Arc<Shared>, target: PeerAddress) {
    let Some(fixed) = shared.fixed.get(&target.id) else { return };
    let mut backoff = Backoff::new(shared.config.redial_min, shared.config.redial_max);
    loop {
        if shared.registry.is_connected(&target.id) {
            fixed.note_success();
            let since = Instant::now();
            fixed.lost.notified().await;
            if since.elapsed() >= STABLE_TIME {
                backoff.reset();
            }
        } else if shared.pending_dials.begin(target.id, false) {
            match attempt(&shared, target).await {
                Ok(()) | Err(HandshakeError::Duplicate) => {}
                Err(error) => report_failure(fixed, target, error),
            }
        }
        if !shared.registry.is_connected(&target.id) {
            sleep(jittered(backoff.next_pause(), rand::random())).await;
        }
    }
}

fn report_failure(fixed: &Fixed, target: PeerAddress, error: HandshakeError) {
    let peer = target.id;
    let address = target.address;
    let reason = error.to_string();
    if fixed.note_failure(error) {
        tracing::warn!(%peer, %address, %reason, "fixed peer not reached; retrying");
    }
}

/// Dials once; the caller has entered the dial in [`PendingDials`].
async fn attempt(shared: &Arc<Shared>, target: PeerAddress) -> Result<(), HandshakeError> {
    let result = open(shared, target).await;
    if shared.pending_dials.end(&target.id) && !shared.registry.expect_up(&target.id) {
        shared.emit(FromNet::DialFailed { peer: target.id });
    }
    result
}

async fn open(shared: &Arc<Shared>, target: PeerAddress) -> Result<(), HandshakeError> {
    let limit = shared.config.handshake_time;
    let deadline = Instant::now() + limit;
    let late = |_| HandshakeError::Late { limit };
    let expected = Some(target.id);
    let gauge = Arc::<Gauge>::default();
    let transport = endpoint::transport(&shared.config, Some(gauge.clone()));
    let dialled = connect(&shared.endpoint, &shared.tls, transport, ALPN, expected, target.address);
    let connection = timeout_at(deadline, dialled).await.map_err(late)?;
    let connection = connection.map_err(HandshakeError::name_outdated_peer)?;
    let registered = async {
        let exchanged = timeout_at(deadline, handshake::dial(&connection, &shared.hello)).await;
        shared.register(connection.clone(), gauge, exchanged.map_err(late)??, None)
    };
    registered.await.inspect_err(|error| error.close_frame().close(&connection))
}

/// Opens a connection of a second protocol, within the time of a handshake.
pub(crate) async fn connect_alpn(
    endpoint: &Endpoint,
    tls: &Tls,
    config: &NetConfig,
    alpn: &[u8],
    expected: Option<NodeId>,
    address: SocketAddr,
) -> Result<Connection, HandshakeError> {
    let limit = config.handshake_time;
    let transport = endpoint::transport(config, None);
    let dialled = connect(endpoint, tls, transport, alpn, expected, address);
    timeout(limit, dialled).await.map_err(|_| HandshakeError::Late { limit })?
}

/// Opens a connection to `address`. If a key is `expected`, any other node is rejected.
async fn connect(
    endpoint: &Endpoint,
    tls: &Tls,
    transport: TransportConfig,
    alpn: &[u8],
    expected: Option<NodeId>,
    address: SocketAddr,
) -> Result<Connection, HandshakeError> {
    let (crypto, presented) = tls.client_offering(expected, alpn)?;
    let mut config = quinn::ClientConfig::new(Arc::new(crypto));
    config.transport_config(Arc::new(transport));
    let connecting = endpoint.connect_with(config, address, SERVER_NAME);
    let connecting = connecting.map_err(|source| HandshakeError::Address { address, source })?;
    connecting.await.map_err(|error| match (presented.get(), expected) {
        (Some(actual), _) if *actual == tls.own() => HandshakeError::OwnAddress,
        (Some(actual), Some(expected)) if *actual != expected => {
            HandshakeError::WrongNode { expected, actual: *actual }
        }
        _ => HandshakeError::of_loss(error),
    })
}

/// A delay between half and all of `pause`, so that two nodes that lost each other do not retry in
/// lockstep. `random` is uniformly distributed.
fn jittered(pause: Duration, random: u32) -> Duration {
    let half = pause / 2;
    half + half.mul_f64(f64::from(random) / f64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_and_reset() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(200), ms(1_000));
        let longest: Vec<_> = (0..5).map(|_| jittered(backoff.next_pause(), u32::MAX)).collect();
        assert_eq!(longest, [ms(200), ms(400), ms(800), ms(1_000), ms(1_000)]);
        assert_eq!(jittered(backoff.next_pause(), 0), ms(500));
        backoff.reset();
        assert_eq!(jittered(backoff.next_pause(), 0), ms(100));
    }

    #[test]
    fn a_dial_starts_once_and_keeps_the_machines_request() {
        let (pending_dials, id) = (PendingDials::default(), NodeId([1; 32]));
        assert!(pending_dials.begin(id, false));
        assert!(!pending_dials.begin(id, true));
        assert!(!pending_dials.begin(id, false));
        assert!(pending_dials.end(&id));
        assert!(!pending_dials.end(&id));
        assert!(pending_dials.begin(id, false));
    }
}
