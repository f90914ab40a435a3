//! TCP listener: accepts connections within limits, with or without TLS, for any protocol.
//!
//! Invariant: a connection is accepted only while a slot is free, and occupies the slot until it
//! ends. A handshake that times out releases its slot.
//!
//! A connection beyond the budget of open files is closed, or serves one health check.

use std::{pin::Pin, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use weft_durable::out_of_files_text;

use crate::{
    by_name::REACHED,
    clients::{Client, ClientLimiter},
    deadline::{DeadlineStream, SendDeadline},
    open_files::{admit, admit_device},
    records,
};

/// Timeout of a TLS handshake.
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);

/// Delay after a failed accept, which usually means that file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Connections of a listener beyond the budget of open files. Further ones wait to be accepted.
const PROBES_MAX: usize = 8;

/// Time after which a connection beyond the budget of open files is closed.
const PROBE_TIME: Duration = Duration::from_secs(10);

/// Properties of an accepted connection.
#[derive(Clone, Debug)]
pub struct Accepted {
    /// The other end.
    pub client: Client,
    /// Whether the connection has TLS, or stays on this machine.
    pub is_confidential: bool,
    /// Whether the connection has TLS.
    pub has_tls: bool,
    /// Limits the time in which written data can arrive.
    pub deadline: SendDeadline,
}

impl From<Client> for Accepted {
    /// Describes a connection without TLS. The deadline has no effect on it.
    fn from(client: Client) -> Self {
        Self {
            client,
            is_confidential: client.is_this_machine(),
            has_tls: false,
            deadline: SendDeadline::default(),
        }
    }
}

/// Protocol implementation for accepted connections.
pub trait ConnectionHandler: Send + Sync + 'static {
    /// Serves a connection until it ends or `stop` is set.
    fn handle_connection<Io>(
        &self,
        io: Io,
        client: Client,
        stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + Send
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// As [`Self::handle_connection`], for a handler that needs more than the client.
    fn handle_accepted<Io>(
        &self,
        io: Io,
        accepted: Accepted,
        stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + Send
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        self.handle_connection(io, accepted.client, stop)
    }

    /// Returns the handler for connections beyond the budget of open files, which serves only
    /// health checks. Without one, those connections are closed.
    fn for_probes(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }
}

/// Waits until a flag is set, or until its sender is dropped.
pub async fn wait_until_set(flag: &mut watch::Receiver<bool>) {
    // The returned guard must not be held across an await point.
    let _ = flag.wait_for(|flag| *flag).await;
}

/// Connection slots of one protocol, shared by its listeners.
#[derive(Clone, Debug)]
pub struct ConnectionSlots {
    free: Arc<Semaphore>,
    all: u32,
}

impl ConnectionSlots {
    /// Creates `all` slots, at most 2^28, which a semaphore holds on each platform.
    pub fn new(all: usize) -> Self {
        let all = u32::try_from(all).unwrap_or(u32::MAX).min(1 << 28);
        Self { free: Arc::new(Semaphore::new(all as usize)), all }
    }

    /// Takes a slot; `None` if all are occupied.
    pub fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        self.free.clone().try_acquire_owned().ok()
    }

    /// Waits until a slot is free, without taking it.
    async fn wait_free(&self) {
        // The semaphore is never closed.
        drop(self.free.acquire().await);
    }

    /// Waits until all slots are free.
    async fn wait_all_free(&self) {
        let _ = self.free.acquire_many(self.all).await;
    }
}

/// Connection limits. Listeners with clones of one value count their connections together.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    slots: ConnectionSlots,
    clients: Arc<ClientLimiter>,
    drain_time: Duration,
}

impl ConnectionLimits {
    /// Connections beyond `slots` wait to be accepted, and those beyond `per_client` are closed.
    /// At shutdown, connections have `drain_time` to end.
    pub fn new(slots: ConnectionSlots, per_client: usize, drain_time: Duration) -> Self {
        Self { slots, clients: ClientLimiter::new(per_client), drain_time }
    }
}

/// Serves `listener` until `stop` is set, then waits for the open connections.
#[expect(clippy::disallowed_methods, reason = "the accept loop of all servers")]
pub async fn listen<S: ConnectionHandler>(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    handler: Arc<S>,
    limits: ConnectionLimits,
    mut stop: watch::Receiver<bool>,
) {
    let ConnectionLimits { slots, clients, drain_time } = limits;
    let probe_handler = handler.for_probes().map(Arc::new);
    let probes = Semaphore::new(PROBES_MAX);
    let mut connections = JoinSet::new();
    let probes = Arc::new(probes);
    loop {
        let accepted = tokio::select! {
            biased;
            () = wait_until_set(&mut stop) => break,
            Some(_) = connections.join_next() => continue,
            accepted = async {
                slots.wait_free().await;
                listener.accept().await
            } => accepted,
        };
        let (stream, remote) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                let error = out_of_files_text(&error).unwrap_or_else(|| error.to_string());
                tracing::warn!(error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // Another listener may have taken the slot meanwhile.
        let slot = tokio::select! {
            () = wait_until_set(&mut stop) => break,
            slot = slots.free.clone().acquire_owned() => slot,
        };
        let client = Client::of(remote.ip());
        let Some(permit) = clients.acquire(client) else {
            tracing::debug!(%remote, "closed a connection: client limit reached");
            continue;
        };
        let file = if probe_handler.is_some() { admit(0) } else { admit_device() };
        if let Some(file) = file {
            let served = serve(stream, client, tls.clone(), handler.clone(), stop.clone());
            connections.spawn(async move {
                served.await;
                drop((permit, slot, file));
            });
        } else if let Some(handler) = probe_handler.clone() {
            let probe = tokio::select! {
                () = wait_until_set(&mut stop) => break,
                probe = probes.clone().acquire_owned() => probe,
            };
            let served = serve(stream, client, tls.clone(), handler, stop.clone());
            connections.spawn(async move {
                let _ = timeout(PROBE_TIME, served).await;
                drop((permit, slot, probe));
            });
        }
    }
    drop(listener);
    let all = async {
        while connections.join_next().await.is_some() {}
        // Includes connections that arrived through another listener, such as WebSocket.
        slots.wait_all_free().await;
    };
    if timeout(drain_time, all).await.is_err() {
        connections.shutdown().await;
    }
}

/// Boxed, so that the task of a connection has this state once.
fn serve<S: ConnectionHandler>(
    stream: TcpStream,
    client: Client,
    tls: Option<TlsAcceptor>,
    handler: Arc<S>,
    stop: watch::Receiver<bool>,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    // Responses are written as a whole, so delaying packets only adds latency.
    let _ = stream.set_nodelay(true);
    let reached = stream.local_addr().ok().map(|address| address.ip().to_canonical());
    let mut accepted = Accepted::from(client);
    accepted.has_tls = tls.is_some();
    accepted.is_confidential |= accepted.has_tls;
    let stream = DeadlineStream::new(stream, accepted.deadline.clone());
    let Some(tls) = tls else {
        return Box::pin(async move { handler.handle_accepted(stream, accepted, stop).await });
    };
    Box::pin(async move {
        // The stream is large, and each future that passes it on would keep room for a copy.
        let handshake = async move { records::accept(&tls, stream).await.map(Box::new) };
        let handshake = Box::pin(REACHED.scope(reached, handshake));
        match timeout(HANDSHAKE_TIME, handshake).await {
            Ok(Ok(stream)) => handler.handle_accepted(stream, accepted, stop).await,
            Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
            Err(_) => tracing::debug!("TLS handshake timed out"),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_without_tls_is_confidential_only_on_this_machine() {
        let is_confidential =
            |ip: &str| Accepted::from(Client::of(ip.parse().unwrap())).is_confidential;
        assert!(["127.0.0.1", "::1", "::ffff:127.0.0.1"].into_iter().all(is_confidential));
        assert!(!["192.168.1.7", "fe80::1", "0.0.0.0"].into_iter().any(is_confidential));
    }
}
