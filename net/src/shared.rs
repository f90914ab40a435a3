//! State shared by all tasks of one network: settings, registry, socket, event queue.
//!
//! Invariant: no method here blocks, because the machine's thread calls them.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
};

use parking_lot::{Mutex, MutexGuard};
use quinn::{Connection, Endpoint, ServerConfig};
use tokio::{runtime::Handle, sync::watch};
use weft_core::{
    digest::NodeId,
    machine::Ticket,
    message::{Hello, Message, StreamKind},
};

use crate::{
    alpn::AlpnQueue,
    clock::Clock,
    close::CloseFrame,
    config::NetConfig,
    dialer::{Fixed, PendingDials},
    endpoint,
    events::{EventSender, FromNet},
    frame::encode_frame,
    gate::Gate,
    gauge::Gauge,
    handshake::{Control, HandshakeError, listen_address},
    identity::node_id_of,
    limits::{ConnectionLimiter, ConnectionPermit},
    peer::{self, Peer, pending_answers},
    queue::{OneWay, PushError, QueuedRequest, SendQueue},
    registry::Registry,
    tls::Tls,
    windows::Windows,
};

/// State shared by all tasks of a network.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: NetConfig,
    pub(crate) own: NodeId,
    pub(crate) hello: Hello,
    pub(crate) tls: Tls,
    pub(crate) endpoint: Endpoint,
    pub(crate) clock: Clock,
    /// The settings of the endpoint, of which each inbound connection gets a copy.
    pub(crate) server: Mutex<ServerConfig>,
    pub(crate) registry: Registry,
    pub(crate) windows: Windows,
    pub(crate) limiter: Arc<ConnectionLimiter>,
    pub(crate) pending_dials: PendingDials,
    pub(crate) fixed: HashMap<NodeId, Fixed>,
    /// The only nodes that may be peers; `None` admits all. Locked while a peer is registered.
    pub(crate) admitted: Mutex<Option<Admitted>>,
    pub(crate) events: EventSender,
    /// Accepts connections of another protocol, once one is registered.
    pub(crate) alpn_queue: OnceLock<AlpnQueue>,
    pub(crate) runtime: Handle,
    pub(crate) tickets: AtomicU64,
}

/// The nodes that a site or an operator admits.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) nodes: BTreeSet<NodeId>,
    /// The nodes that count as fixed peers, which no limit and no ban keeps out.
    pub(crate) fixed: BTreeSet<NodeId>,
}

impl Shared {
    pub(crate) fn server(&self) -> MutexGuard<'_, ServerConfig> {
        self.server.lock()
    }

    pub(crate) fn admitted(&self) -> MutexGuard<'_, Option<Admitted>> {
        self.admitted.lock()
    }

    pub(crate) fn admits(&self, node: &NodeId) -> bool {
        self.admitted().as_ref().is_none_or(|admitted| admitted.nodes.contains(node))
    }

    pub(crate) fn send(&self, to: &NodeId, message: &Message) {
        let kind = match message {
            Message::Hello(_) => return self.log_invalid(message),
            _ if message.belongs_on(StreamKind::Gossip) => OneWay::Gossip,
            _ if message.belongs_on(StreamKind::Control) => OneWay::Control,
            _ => return self.log_invalid(message),
        };
        let Some(peer) = self.registry.find(to) else { return };
        let Ok(frame) = encode_frame(message) else { return self.log_invalid(message) };
        if let Err(PushError::Full { waiting }) = peer.queue.push(kind, frame) {
            peer.close(CloseFrame::too_slow(waiting));
        }
    }

    pub(crate) fn request(&self, to: NodeId, ticket: Ticket, message: &Message) {
        let peer = self.registry.find(&to);
        let frame = encode_frame(message).ok().filter(|_| message.belongs_on(StreamKind::Request));
        let Some(frame) = frame else {
            self.log_invalid(message);
            return self.emit(FromNet::Answered { from: to, ticket, end: None });
        };
        let queued =
            peer.as_ref().map(|peer| peer.queue.push_request(QueuedRequest { ticket, frame }));
        if let (Some(peer), Some(Err(PushError::Full { waiting }))) = (&peer, queued) {
            peer.close(CloseFrame::too_slow(waiting));
        }
        if queued != Some(Ok(())) {
            self.emit(FromNet::Answered { from: to, ticket, end: None });
        }
    }

    /// Answers a request of a peer. Ignored if the peer is disconnected or has aborted the request.
    pub(crate) fn answer(&self, to: &NodeId, ticket: Ticket, mut parts: Vec<Message>) {
        if let Some(wrong) = parts.iter().find(|part| !part.belongs_on(StreamKind::Answer)) {
            self.log_invalid(wrong);
            parts.clear();
        }
        let Some(peer) = self.registry.find(to) else { return };
        let pending = pending_answers(&peer).remove(&ticket);
        if let Some(pending) = pending {
            // An error means that the peer has just aborted the request.
            let _ = pending.send(parts);
        }
    }

    fn log_invalid(&self, message: &Message) {
        tracing::error!(
            message = message.name(),
            "own message does not belong on this stream or exceeds a limit"
        );
    }

    /// Sends an event to the node without blocking. The number of spawned tasks is bounded by the
    /// machine's open requests and dials.
    pub(crate) fn emit(&self, event: FromNet) {
        if let Some(event) = self.events.try_send(event) {
            let events = self.events.clone();
            // An error means that the node has stopped.
            self.runtime.spawn(async move { events.send(event, 0).await });
        }
    }

    pub(crate) fn next_ticket(&self) -> Ticket {
        Ticket(self.tickets.fetch_add(1, Ordering::Relaxed))
    }

    /// Registers a connection after the exchange of Hello and starts to serve it. `permit` belongs
    /// to an inbound connection.
    pub(crate) fn register(
        self: &Arc<Self>,
        connection: Connection,
        gauge: Arc<Gauge>,
        control: Control,
        mut permit: Option<ConnectionPermit>,
    ) -> Result<(), HandshakeError> {
        let no_certificate = || rustls::Error::NoCertificatesPresented;
        let certificate = endpoint::certificate(&connection).ok_or_else(no_certificate)?;
        let id = node_id_of(&certificate)?;
        let admitted = self.admitted();
        if admitted.as_ref().is_some_and(|admitted| !admitted.nodes.contains(&id)) {
            CloseFrame::not_admitted().close(&connection);
            return Err(HandshakeError::Refused(CloseFrame::not_admitted()));
        }
        let remote = endpoint::remote(&connection);
        let inbound = permit.is_some();
        if let Some(permit) = &mut permit {
            permit.establish();
        }
        let peer = Arc::new(Peer {
            id,
            certificate,
            inbound,
            fixed: self.fixed.contains_key(&id)
                || admitted.as_ref().is_some_and(|admitted| admitted.fixed.contains(&id)),
            address: if inbound { listen_address(&control.theirs, remote) } else { Some(remote) },
            remote,
            queue: SendQueue::new(self.config.send_queue_bytes, self.config.send_queue_messages),
            gate: Gate::new(gauge, self.clock.clone()),
            window_bytes: AtomicU64::new(self.config.receive_window_bytes.into()),
            unwritten: AtomicUsize::new(0),
            answers: Mutex::default(),
            sent: AtomicU64::new(0),
            received: Arc::default(),
            up: AtomicBool::new(false),
            paused: watch::Sender::new(false),
            dial_skipped: AtomicBool::new(false),
            close_frame: OnceLock::new(),
            ended: watch::Sender::new(false),
            _permit: permit,
            connection,
        });
        let replaced = self.registry.admit(&peer)?;
        if let Some(replaced) = &replaced {
            replaced.close(CloseFrame::duplicate());
        }
        tokio::spawn(peer::run(self.clone(), peer, replaced, control));
        Ok(())
    }
}
