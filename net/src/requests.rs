//! Requests and answers: each request uses its own bidirectional stream, one frame out and the
//! answer back.
//!
//! Own requests: at most `requests_max` in flight per peer, the others stay in the send queue. Each
//! ends in exactly one `Answered`. Requests of the peer: twice as many are accepted, since the
//! notice of an aborted request may still be in flight; more is a fault. Answers are written at the
//! speed at which the peer reads.
//!
//! Invariant: an aborted stream is reset, never ended in the middle of a frame.

use std::sync::{Arc, atomic::Ordering};

use bytes::Bytes;
use quinn::{RecvStream, SendStream, VarInt, WriteError};
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{sleep, timeout},
};
use weft_core::{
    machine::{Fault, Ticket},
    message::{End, Message, StreamKind},
};

use crate::{
    events::FromNet,
    frame::encode_frame,
    gate::Priority,
    peer::{EVENT_OVERHEAD_BYTES, Peer, pending_answers},
    queue::QueuedRequest,
    shared::Shared,
    stream::{FrameReader, StreamError},
};

/// Total time limit of a request, in multiples of the idle time that aborts it.
const ANSWER_TIME_FACTOR: u32 = 6;

/// Time limit for the machine to produce an answer, in the same multiples.
const PROCESSING_TIME_FACTOR: u32 = 3;

/// Error code of an aborted stream. Peers ignore the value.
const ABORTED: VarInt = VarInt::from_u32(1);

/// Sends queued requests until the queue is closed and every request has ended.
pub(crate) async fn send_all(shared: Arc<Shared>, peer: Arc<Peer>) {
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = open.join_next() => {}
            next = peer.queue.next_request(), if open.len() < shared.config.requests_max => {
                let Some(request) = next else { break };
                open.spawn(send_one(shared.clone(), peer.clone(), request));
            }
        }
    }
    while open.join_next().await.is_some() {}
}

async fn send_one(shared: Arc<Shared>, peer: Arc<Peer>, request: QueuedRequest) {
    let ticket = request.ticket;
    let limit = shared.config.answer_silence.saturating_mul(ANSWER_TIME_FACTOR);
    let end = match timeout(limit, exchange(&shared, &peer, request)).await {
        Ok(Ok(end)) => end,
        Ok(Err(StreamError::Fault(fault))) => {
            peer.end(&shared, StreamError::Fault(fault)).await;
            None
        }
        Ok(Err(_)) | Err(_) => None,
    };
    let event = FromNet::Answered { from: peer.id, ticket, end };
    // An error means that the node has stopped.
    let _ = shared.events.send(event, 0).await;
}

/// Sends one request and forwards the parts of the answer. Returns `None` if the peer stays silent
/// or aborts the answer.
async fn exchange(
    shared: &Shared,
    peer: &Peer,
    request: QueuedRequest,
) -> Result<Option<End>, StreamError> {
    let silence = shared.config.answer_silence;
    let Ok(opened) = timeout(silence, peer.connection.open_bi()).await else { return Ok(None) };
    let (mut sender, receiver) = opened?;
    let write = write_frames(peer, &mut sender, Priority::Request, vec![request.frame]);
    match timeout(silence, write).await {
        Ok(written) => written?,
        Err(_) => {
            abort(&mut sender);
            return Ok(None);
        }
    }
    finish(&mut sender);

    let mut reader = FrameReader::new(receiver).counted_by(peer.received.clone());
    let mut left = shared.config.answer_bytes_max;
    loop {
        let Ok(read) = timeout(silence, reader.message(StreamKind::Answer)).await else {
            return Ok(None);
        };
        let Some((message, bytes)) = read? else { return Ok(None) };
        if let Message::End(end) = message {
            return Ok(Some(end));
        }
        let Some(rest) = left.checked_sub(bytes) else { return Ok(None) };
        left = rest;
        let event = FromNet::Part { from: peer.id, ticket: request.ticket, message };
        shared.events.send(event, bytes.saturating_add(EVENT_OVERHEAD_BYTES)).await?;
    }
}

/// Serves requests until the connection ends or the peer exceeds its limit. Emits no event after
/// that.
pub(crate) async fn serve_all(shared: Arc<Shared>, peer: Arc<Peer>) -> Result<(), StreamError> {
    let limit = requests_accepted(shared.config.requests_max);
    let mut open: JoinSet<Result<(), StreamError>> = JoinSet::new();
    let error = loop {
        tokio::select! {
            biased;
            Some(done) = open.join_next() => {
                if let Err(error) = done.unwrap_or(Err(StreamError::Ended)) {
                    break error;
                }
            }
            stream = peer.connection.accept_bi() => match stream {
                Ok(_) if open.len() >= limit => break Fault::TooManyRequests { limit }.into(),
                Ok((sender, receiver)) => {
                    open.spawn(serve_one(shared.clone(), peer.clone(), sender, receiver));
                }
                Err(error) => break error.into(),
            },
        }
    };
    open.shutdown().await;
    Err(error)
}

/// Maximum number of requests accepted from one peer at once, given the limit on `own` requests.
pub(crate) const fn requests_accepted(own: usize) -> usize {
    own.saturating_mul(2)
}

async fn serve_one(
    shared: Arc<Shared>,
    peer: Arc<Peer>,
    mut sender: SendStream,
    receiver: RecvStream,
) -> Result<(), StreamError> {
    let silence = shared.config.answer_silence;
    let mut reader = FrameReader::new(receiver).counted_by(peer.received.clone());
    let (message, bytes) = match timeout(silence, reader.message(StreamKind::Request)).await {
        Ok(Ok(Some(request))) => request,
        // The peer aborted the request.
        Ok(Ok(None) | Err(StreamError::Ended)) | Err(_) => {
            abort(&mut sender);
            return Ok(());
        }
        Ok(Err(error)) => return Err(error),
    };

    let (pending, answer) = PendingAnswer::new(&shared, &peer);
    let event = FromNet::Request { from: peer.id, ticket: pending.ticket, message };
    shared.events.send(event, bytes.saturating_add(EVENT_OVERHEAD_BYTES)).await?;
    let parts = tokio::select! {
        parts = answer => parts.unwrap_or_default(),
        _ = sender.stopped() => Vec::new(),
        () = sleep(silence.saturating_mul(PROCESSING_TIME_FACTOR)) => Vec::new(),
    };
    drop(pending);
    let limit = silence.saturating_mul(ANSWER_TIME_FACTOR);
    match timeout(limit, write_parts(&peer, &mut sender, parts)).await {
        Ok(Ok(true)) => finish(&mut sender),
        _ => abort(&mut sender),
    }
    Ok(())
}

/// Writes an answer. Returns whether the answer was complete.
async fn write_parts(
    peer: &Peer,
    sender: &mut SendStream,
    parts: Vec<Message>,
) -> Result<bool, StreamError> {
    let whole = matches!(parts.last(), Some(Message::End(_)));
    let mut frames = Vec::with_capacity(parts.len());
    for part in parts {
        let Ok(frame) = encode_frame(&part) else {
            tracing::error!(peer = %peer.id, part = part.name(), "own answer exceeds a limit");
            return Ok(false);
        };
        frames.push(frame);
    }
    write_frames(peer, sender, Priority::Bulk, frames).await?;
    Ok(whole)
}

/// Writes a request or an answer, which counts in the backlog of the peer meanwhile.
async fn write_frames(
    peer: &Peer,
    sender: &mut SendStream,
    priority: Priority,
    frames: Vec<Bytes>,
) -> Result<(), WriteError> {
    priority.apply(sender);
    let mut unwritten = Unwritten { peer, bytes: frames.iter().map(Bytes::len).sum() };
    peer.unwritten.fetch_add(unwritten.bytes, Ordering::Relaxed);
    let progress = |bytes| {
        unwritten.release(bytes);
        peer.count_sent(bytes);
    };
    peer.gate.write(sender, priority, frames, progress).await
}

/// A share of [`Peer::unwritten`], which an aborted write releases too.
struct Unwritten<'a> {
    peer: &'a Peer,
    bytes: usize,
}

impl Unwritten<'_> {
    fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.peer.unwritten.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Unwritten<'_> {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

/// A request that is pending at the machine. Dropping it removes the entry from the peer.
struct PendingAnswer {
    peer: Arc<Peer>,
    ticket: Ticket,
}

impl PendingAnswer {
    fn new(shared: &Shared, peer: &Arc<Peer>) -> (Self, oneshot::Receiver<Vec<Message>>) {
        let (answer, answered) = oneshot::channel();
        let ticket = shared.next_ticket();
        pending_answers(peer).insert(ticket, answer);
        (Self { peer: peer.clone(), ticket }, answered)
    }
}

impl Drop for PendingAnswer {
    fn drop(&mut self) {
        pending_answers(&self.peer).remove(&self.ticket);
    }
}

fn finish(sender: &mut SendStream) {
    // Fails only if the other end has stopped the stream, which then needs no end.
    let _ = sender.finish();
}

fn abort(sender: &mut SendStream) {
    // Fails only if the stream has ended already.
    let _ = sender.reset(ABORTED);
}
