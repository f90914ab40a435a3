//! Gossip of one connection: one ordered sequence of frames per direction, over a chain of streams.
//!
//! A receiver widens its window by permitting further streams. The sender then ends a stream after
//! each segment and continues on the next one. The receiver reads the streams in order.
//!
//! Invariant: a sender ends no stream until the peer has permitted a second one. Earlier programs
//! never do, and take the end for a fault.

use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use quinn::{Connection, SendStream};
use weft_core::{machine::LinkWindow, message::StreamKind};

use crate::{
    gate::Priority,
    peer::{Peer, read_messages, write_batch},
    queue::{BATCH_BYTES, OneWay},
    shared::Shared,
    stream::{FrameReader, StreamError},
};

// A segment and its last batch need no further credit, which would take a round trip.
const _: () = assert!(
    LinkWindow::SEGMENT_BYTES + BATCH_BYTES as u64
        <= LinkWindow::base(LinkWindow::BASE_BYTES).stream_bytes()
);

/// Reads the gossip of a peer. A stream that ends before a whole segment is a fault.
pub(crate) async fn read(shared: Arc<Shared>, peer: Arc<Peer>) -> Result<(), StreamError> {
    loop {
        let stream = peer.connection.accept_uni().await?;
        let reader = FrameReader::new(stream).counted_by(peer.received.clone());
        let bytes = read_messages(&shared, &peer, StreamKind::Gossip, reader).await?;
        if bytes < LinkWindow::SEGMENT_BYTES {
            return Err(StreamError::Ended);
        }
    }
}

/// Writes the queued gossip for a peer.
pub(crate) async fn write(peer: Arc<Peer>) -> Result<(), StreamError> {
    let mut stream = peer.connection.open_uni().await?;
    write_segment(&peer, &mut stream).await?;
    let mut second = try_open(&peer.connection)?;
    while second.is_none() {
        write_batch(&peer, OneWay::Gossip, &mut stream).await?;
        second = try_open(&peer.connection)?;
    }
    let mut priority = Priority::Bulk as i32;
    loop {
        stream.finish()?;
        stream = match second.take() {
            Some(second) => second,
            None => peer.connection.open_uni().await?,
        };
        // quinn would interleave segments of equal priority, and so delay the first one.
        priority = priority.saturating_sub(1);
        stream.set_priority(priority)?;
        write_segment(&peer, &mut stream).await?;
    }
}

async fn write_segment(peer: &Peer, stream: &mut SendStream) -> Result<(), StreamError> {
    let mut bytes = 0;
    while bytes < LinkWindow::SEGMENT_BYTES {
        bytes += write_batch(peer, OneWay::Gossip, stream).await?;
    }
    Ok(())
}

/// Opens a stream if the peer permits one now.
fn try_open(connection: &Connection) -> Result<Option<SendStream>, StreamError> {
    match pin!(connection.open_uni()).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(opened) => Ok(Some(opened?)),
        Poll::Pending => Ok(None),
    }
}
