//! Peer connection: the tasks that read and write its streams, from `PeerUp` to `PeerDown`.
//!
//! One task per stream; the first failure ends all of them. Own requests are not aborted but fail
//! on the closed connection, so that each yields its one `Answered` before `PeerDown`.
//!
//! Streams: control (bidirectional, opened by the dialler), `gossip` in each direction, and one per
//! request (`requests`). A peer that reads too slowly is disconnected when its send queue is full.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
};

use parking_lot::{Mutex, MutexGuard};
use quinn::{Connection, SendStream};
use rustls::pki_types::CertificateDer;
use tokio::{
    sync::{oneshot, watch},
    task::JoinSet,
    time::timeout,
};
use weft_core::{
    digest::NodeId,
    machine::Ticket,
    message::{Message, StreamKind},
};

use crate::{
    close::{CloseCode, CloseFrame},
    events::FromNet,
    frame::FRAME_HEADER_BYTES,
    gate::{Gate, Priority},
    gossip,
    handshake::{self, Control, HandshakeError},
    limits::ConnectionPermit,
    queue::{OneWay, SendQueue},
    requests,
    shared::Shared,
    stream::{FrameReader, StreamError},
};

/// Overhead charged per event, so that tiny messages are bounded in memory too.
pub(crate) const EVENT_OVERHEAD_BYTES: usize = 128;

/// One connection and its state.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) id: NodeId,
    pub(crate) connection: Connection,
    /// Identifies the run of the peer (see `identity`).
    pub(crate) certificate: CertificateDer<'static>,
    pub(crate) inbound: bool,
    pub(crate) fixed: bool,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) remote: SocketAddr,
    pub(crate) queue: SendQueue,
    pub(crate) gate: Gate,
    /// Receive window that this end grants to the connection, in bytes.
    pub(crate) window_bytes: AtomicU64,
    /// Bytes of requests and answers that are being written and that quinn has not accepted yet.
    pub(crate) unwritten: AtomicUsize,
    /// Requests of the peer that are pending at the machine.
    pub(crate) answers: Mutex<HashMap<Ticket, oneshot::Sender<Vec<Message>>>>,
    /// Bytes of frames sent and received.
    pub(crate) sent: AtomicU64,
    pub(crate) received: Arc<AtomicU64>,
    /// Whether reading gossip from this peer is paused (backpressure).
    pub(crate) paused: watch::Sender<bool>,
    /// Whether `PeerUp` has been emitted or is about to be.
    pub(crate) up: AtomicBool,
    /// Whether a dial was skipped because this connection was about to come up.
    pub(crate) dial_skipped: AtomicBool,
    /// The close frame of this end, if this end closed the connection.
    pub(crate) close_frame: OnceLock<CloseFrame>,
    /// Set once no further event of this connection will follow.
    pub(crate) ended: watch::Sender<bool>,
    /// Counts an inbound connection in the limits.
    pub(crate) _permit: Option<ConnectionPermit>,
}

impl Peer {
    /// Closes the connection. Returns whether this was the first call.
    pub(crate) fn close(&self, frame: CloseFrame) -> bool {
        let is_first = self.close_frame.set(frame.clone()).is_ok();
        if is_first {
            frame.close(&self.connection);
        }
        is_first
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.connection.close_reason().is_some()
    }

    /// Waits until no further event of this connection will follow.
    async fn wait_ended(&self) {
        // Cannot fail: `self` holds the sender.
        let _ = self.ended.subscribe().wait_for(|ended| *ended).await;
    }

    /// Reason for the end, for the log.
    fn close_text(&self) -> String {
        if let Some(frame) = self.close_frame.get() {
            return frame.reason.clone();
        }
        match self.connection.close_reason() {
            Some(error) => HandshakeError::of_loss(error).to_string(),
            None => "unknown".into(),
        }
    }

    /// Closes the connection after an error on one of its streams. A fault is reported once.
    pub(crate) async fn end(&self, shared: &Shared, error: StreamError) {
        match error {
            StreamError::Fault(fault) => {
                if self.close(CloseFrame::fault(&fault)) {
                    let event = FromNet::Misbehaved { from: self.id, fault };
                    // An error means that the node has stopped; the other tasks detect that too.
                    let _ = shared.events.send(event, EVENT_OVERHEAD_BYTES).await;
                }
            }
            StreamError::Ended => {
                let reason = "a permanent stream was ended";
                self.close(CloseFrame::new(CloseCode::Fault, reason));
            }
            StreamError::EventsClosed => {
                self.close(CloseFrame::shutdown());
            }
            // The connection is closed already.
            StreamError::Lost(_) => {}
        }
    }

    pub(crate) fn count_sent(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

/// Runs a registered connection to its end. `replaced` is the connection that it replaces.
pub(crate) async fn run(
    shared: Arc<Shared>,
    peer: Arc<Peer>,
    replaced: Option<Arc<Peer>>,
    mut control: Control,
) {
    if peer.inbound {
        let sent_hello =
            handshake::send_hello(&mut control.sender, &peer.connection, &shared.hello);
        if !matches!(timeout(shared.config.handshake_time, sent_hello).await, Ok(Ok(()))) {
            peer.close(CloseFrame::new(CloseCode::NoHello, "hello was not sent in time"));
        }
    }
    if let Some(replaced) = replaced {
        replaced.wait_ended().await;
    }
    let announced = !peer.is_closing() && announce(&shared, &peer).await;
    if announced {
        serve(&shared, &peer, control).await;
        let event = FromNet::PeerDown { peer: peer.id };
        // An error means that the node has stopped.
        let _ = shared.events.send(event, 0).await;
        let reason = peer.close_text();
        tracing::info!(peer = %peer.id, remote = %peer.remote, %reason, "peer down");
    }
    let dial_skipped = shared.registry.remove(&peer);
    if dial_skipped && !announced {
        let _ = shared.events.send(FromNet::DialFailed { peer: peer.id }, 0).await;
    }
    peer.ended.send_replace(true);
    if let Some(fixed) = shared.fixed.get(&peer.id) {
        fixed.lost.notify_one();
    }
}

async fn announce(shared: &Shared, peer: &Arc<Peer>) -> bool {
    shared.windows.apply(peer);
    // Must precede the event, since the node may address the peer at once.
    peer.queue.open();
    peer.up.store(true, Ordering::Relaxed);
    let Peer { id, address, remote, fixed, inbound, .. } = **peer;
    let event = FromNet::PeerUp { peer: id, address, remote, fixed, inbound };
    if shared.events.send(event, 0).await.is_err() {
        peer.close(CloseFrame::shutdown());
        return false;
    }
    tracing::info!(peer = %id, %remote, inbound, fixed, "peer up");
    true
}

/// Serves all streams until the connection has ended and every own request has its answer.
async fn serve(shared: &Arc<Shared>, peer: &Arc<Peer>, control: Control) {
    let requests_task = tokio::spawn(requests::send_all(shared.clone(), peer.clone()));
    let mut streams = JoinSet::new();
    let reader = control.reader.counted_by(peer.received.clone());
    streams.spawn(read_control(shared.clone(), peer.clone(), reader));
    streams.spawn(gossip::read(shared.clone(), peer.clone()));
    streams.spawn(write_control(peer.clone(), control.sender));
    streams.spawn(gossip::write(peer.clone()));
    let mut answers = tokio::spawn(requests::serve_all(shared.clone(), peer.clone()));
    let mut answers_over = false;

    let ended = tokio::select! {
        ended = streams.join_next() => ended,
        ended = &mut answers => { answers_over = true; Some(ended) }
    };
    // No stream task ends without an error; a panic was reported by the runtime.
    let ended = ended.and_then(Result::ok).and_then(Result::err).unwrap_or(StreamError::Ended);
    peer.end(shared, ended).await;
    peer.queue.close();
    streams.shutdown().await;
    if !answers_over {
        // Ends now that the connection is closed; its error repeats the cause.
        let _ = answers.await;
    }
    if let Err(error) = requests_task.await {
        tracing::error!(peer = %peer.id, %error, "requests lost without an answer");
    }
}

/// Reads a stream of messages that need no answer. Returns the length of the stream at its end.
pub(crate) async fn read_messages(
    shared: &Shared,
    peer: &Peer,
    stream: StreamKind,
    mut reader: FrameReader,
) -> Result<u64, StreamError> {
    let mut paused = (stream == StreamKind::Gossip).then(|| peer.paused.subscribe());
    let mut length = 0;
    loop {
        if let Some(paused) = &mut paused {
            // Cannot fail: `peer` holds the sender.
            let _ = paused.wait_for(|paused| !paused).await;
        }
        let Some((message, bytes)) = reader.message(stream).await? else { return Ok(length) };
        length += (FRAME_HEADER_BYTES + bytes) as u64;
        let event = FromNet::Message { from: peer.id, stream, message };
        shared.events.send(event, bytes.saturating_add(EVENT_OVERHEAD_BYTES)).await?;
    }
}

/// Waits for queued frames, and writes one batch of them. Returns the number of bytes.
pub(crate) async fn write_batch(
    peer: &Peer,
    kind: OneWay,
    stream: &mut SendStream,
) -> Result<u64, StreamError> {
    let priority = match kind {
        OneWay::Gossip => Priority::Bulk,
        OneWay::Control => Priority::Control,
    };
    let mut batch = Vec::new();
    peer.queue.take(kind, &mut batch).await;
    let messages = batch.len();
    let mut written = 0;
    let progress = |bytes| {
        peer.queue.sent(0, bytes);
        peer.count_sent(bytes);
        written += bytes as u64;
    };
    peer.gate.write(stream, priority, batch, progress).await?;
    peer.queue.sent(messages, 0);
    Ok(written)
}

async fn read_control(
    shared: Arc<Shared>,
    peer: Arc<Peer>,
    reader: FrameReader,
) -> Result<(), StreamError> {
    read_messages(&shared, &peer, StreamKind::Control, reader).await?;
    Err(StreamError::Ended)
}

async fn write_control(peer: Arc<Peer>, mut stream: SendStream) -> Result<(), StreamError> {
    Priority::Control.apply(&stream);
    loop {
        write_batch(&peer, OneWay::Control, &mut stream).await?;
    }
}

/// Locks the pending answers of a peer. Hold the lock for a few lines only.
pub(crate) fn pending_answers(
    peer: &Peer,
) -> MutexGuard<'_, HashMap<Ticket, oneshot::Sender<Vec<Message>>>> {
    peer.answers.lock()
}
