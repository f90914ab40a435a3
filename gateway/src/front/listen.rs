//! TCP listener: accepts connections within limits, with or without TLS, for any protocol.
//!
//! Invariant: a connection is accepted only while a slot is free, and occupies the slot until it
//! ends. A handshake that times out releases its slot.

use std::{sync::Arc, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;

use super::clients::ClientLimiter;

/// Timeout of a TLS handshake.
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);

/// Delay after a failed accept, which usually means that file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Time for connections to end at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Protocol implementation for accepted connections.
pub(crate) trait ConnectionHandler: Send + Sync + 'static {
    /// Serves a connection until it ends or `stop` is set. `is_local`: the client has a loopback
    /// address.
    fn handle_connection<Io>(
        &self,
        io: Io,
        is_local: bool,
        stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + Send
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static;
}

/// Waits until a flag is set. The guard of `wait_for` must not be held across an await point.
pub(crate) async fn wait_until_set(word: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped.
    let _ = word.wait_for(|word| *word).await;
}

/// Connection slots of one protocol, shared by its listeners.
#[derive(Clone)]
pub(crate) struct ConnectionSlots {
    free: Arc<Semaphore>,
    all: u32,
}

impl ConnectionSlots {
    /// Creates `all` slots; the configuration allows at most 2^20.
    pub(crate) fn new(all: usize) -> Self {
        let all = u32::try_from(all).unwrap_or(u32::MAX).min(1 << 20);
        Self { free: Arc::new(Semaphore::new(all as usize)), all }
    }

    /// Takes a slot; `None` if all are occupied.
    pub(crate) fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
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

/// Connection limits of a listener.
#[derive(Clone)]
pub(crate) struct Limits {
    /// Slots; further connections wait to be accepted.
    pub(crate) slots: ConnectionSlots,
    /// Maximum connections per client address; further ones are closed.
    pub(crate) per_client: usize,
}

/// Serves `listener` until `stop` is set.
pub(crate) async fn listen<S: ConnectionHandler>(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    handler: Arc<S>,
    limits: Limits,
    mut stop: watch::Receiver<bool>,
) {
    let (slots, clients) = (limits.slots, ClientLimiter::new(limits.per_client));
    let mut connections = JoinSet::new();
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
        let (stream, client) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // Another listener may have taken the slot meanwhile.
        let slot = tokio::select! {
            () = wait_until_set(&mut stop) => break,
            slot = slots.free.clone().acquire_owned() => slot,
        };
        let Some(permit) = clients.acquire(client.ip()) else {
            tracing::debug!(%client, "closed a connection: client limit reached");
            continue;
        };
        // Responses are small and written at once.
        let _ = stream.set_nodelay(true);
        let (tls, handler, stop) = (tls.clone(), handler.clone(), stop.clone());
        let is_local = client.ip().to_canonical().is_loopback();
        connections.spawn(async move {
            match tls {
                None => handler.handle_connection(stream, is_local, stop).await,
                Some(tls) => match timeout(HANDSHAKE_TIME, tls.accept(stream)).await {
                    Ok(Ok(stream)) => handler.handle_connection(stream, is_local, stop).await,
                    Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
                    Err(_) => tracing::debug!("TLS handshake timed out"),
                },
            }
            drop((permit, slot));
        });
    }
    drop(listener);
    let all = async {
        while connections.join_next().await.is_some() {}
        // Includes connections that arrived through another listener, such as WebSocket.
        slots.wait_all_free().await;
    };
    if timeout(SHUTDOWN_TIMEOUT, all).await.is_err() {
        connections.shutdown().await;
    }
}
