//! Connections of a second application protocol (ALPN), accepted under the same limits as peers and
//! handed to the application.
//!
//! The remote end proves its key as peers do, by the key of its certificate. This package does not
//! interpret the protocol. Invariant: such connections take no place of a peer, and at most
//! [`ALPN_CONNECTIONS_MAX`] of them exist at once.
//!
//! Left out on purpose: streams and messages. The owner of an [`AlpnConnection`] handles them.

use std::{fmt, sync::Arc};

use quinn::Connection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use weft_core::digest::NodeId;

use crate::{
    close::{CloseCode, CloseFrame},
    endpoint,
    identity::node_id_of,
    limits::ConnectionPermit,
};

/// Maximum number of connections at once; a further one is closed with code `Full`. Each costs a
/// few KiB until it sends.
pub const ALPN_CONNECTIONS_MAX: usize = 4_096;

/// Maximum number of established connections that [`AlpnListener::accept`] has not returned yet; a
/// further one is closed with code `Full`.
const ALPN_PENDING_MAX: usize = 64;

/// One connection of the second protocol. Dropping it frees its place.
pub struct AlpnConnection {
    /// The connection.
    pub connection: Connection,
    /// The id of the key that the remote end proved to hold.
    pub id: NodeId,
    _place: OwnedSemaphorePermit,
    _permit: ConnectionPermit,
}

impl fmt::Debug for AlpnConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AlpnConnection").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Listener for connections of the second protocol. Once dropped, further connections are closed.
#[derive(Debug)]
pub struct AlpnListener(mpsc::Receiver<AlpnConnection>);

impl AlpnListener {
    /// The next connection; `None` once the network is closed.
    pub async fn accept(&mut self) -> Option<AlpnConnection> {
        self.0.recv().await
    }
}

/// Queue of established connections that have not been accepted yet.
#[derive(Debug)]
pub(crate) struct AlpnQueue {
    alpn: &'static [u8],
    places: Arc<Semaphore>,
    sender: mpsc::Sender<AlpnConnection>,
}

impl AlpnQueue {
    /// Creates a queue for connections that negotiate `alpn`.
    pub(crate) fn new(alpn: &'static [u8]) -> (Self, AlpnListener) {
        let (sender, receiver) = mpsc::channel(ALPN_PENDING_MAX);
        let places = Arc::new(Semaphore::new(ALPN_CONNECTIONS_MAX));
        (Self { alpn, places, sender }, AlpnListener(receiver))
    }

    /// Whether `connection` negotiated the queue's protocol.
    pub(crate) fn accepts(&self, connection: &Connection) -> bool {
        endpoint::negotiated(connection, self.alpn)
    }

    /// Queues a connection, or closes it if a limit is reached.
    pub(crate) fn push(&self, connection: Connection, mut permit: ConnectionPermit) {
        let full = |what: &str| {
            CloseFrame::new(CloseCode::Full, format!("{what}; retry in a moment"))
                .close(&connection);
        };
        let named = endpoint::certificate(&connection).and_then(|found| node_id_of(&found).ok());
        let Some(id) = named else {
            return CloseFrame::new(CloseCode::NoHello, "no certificate").close(&connection);
        };
        let Ok(place) = self.places.clone().try_acquire_owned() else {
            return full(&format!("at most {ALPN_CONNECTIONS_MAX} connections"));
        };
        permit.establish();
        let accepted =
            AlpnConnection { connection: connection.clone(), id, _place: place, _permit: permit };
        match self.sender.try_send(accepted) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => full("too many connections at once"),
            Err(mpsc::error::TrySendError::Closed(_)) => {
                full("no service accepts this protocol at present")
            }
        }
    }
}
