//! Reads frames and messages from a QUIC stream.

use std::{
    array,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use quinn::{ClosedStream, ConnectionError, ReadError, RecvStream, WriteError};
use weft_core::{
    codec::{Decode as _, DecodeError},
    machine::Fault,
    message::{Message, StreamKind},
};

use crate::{
    events::EventsClosed,
    frame::{FRAME_HEADER_BYTES, FrameDecoder, FrameTooLong},
};

/// Chunks read from a stream in one call: one lock per thirty packets instead of one each.
const CHUNKS: usize = 32;

/// Reason why a stream is unusable.
#[derive(Debug)]
pub(crate) enum StreamError {
    /// A protocol violation of the peer.
    Fault(Fault),
    /// The connection has ended.
    Lost(ConnectionError),
    /// The peer aborted the stream.
    Ended,
    /// The node has stopped taking events.
    EventsClosed,
}

impl From<ReadError> for StreamError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::ConnectionLost(error) => Self::Lost(error),
            _ => Self::Ended,
        }
    }
}

impl From<Fault> for StreamError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<DecodeError> for StreamError {
    fn from(error: DecodeError) -> Self {
        Self::Fault(error.into())
    }
}

impl From<FrameTooLong> for StreamError {
    fn from(error: FrameTooLong) -> Self {
        Self::Fault(error.into())
    }
}

impl From<EventsClosed> for StreamError {
    fn from(_: EventsClosed) -> Self {
        Self::EventsClosed
    }
}

impl From<WriteError> for StreamError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::ConnectionLost(error) => Self::Lost(error),
            _ => Self::Ended,
        }
    }
}

impl From<ClosedStream> for StreamError {
    fn from(_: ClosedStream) -> Self {
        Self::Ended
    }
}

impl From<ConnectionError> for StreamError {
    fn from(error: ConnectionError) -> Self {
        Self::Lost(error)
    }
}

/// Reads frames from one stream. Dropping it tells the sender to stop.
#[derive(Debug)]
pub(crate) struct FrameReader {
    stream: RecvStream,
    decoder: FrameDecoder,
    chunks: [Bytes; CHUNKS],
    /// The part of `chunks` that is not decoded yet.
    undecoded: std::ops::Range<usize>,
    counter: Option<Arc<AtomicU64>>,
}

impl FrameReader {
    pub(crate) fn new(stream: RecvStream) -> Self {
        Self {
            stream,
            decoder: FrameDecoder::new(),
            chunks: array::from_fn(|_| Bytes::new()),
            undecoded: 0..0,
            counter: None,
        }
    }

    /// Adds the bytes of all further frames to `counter`.
    pub(crate) fn counted_by(mut self, counter: Arc<AtomicU64>) -> Self {
        self.counter = Some(counter);
        self
    }

    /// The next frame; `None` at the end of the stream. Cancel-safe: dropping the future loses
    /// nothing.
    pub(crate) async fn frame(&mut self) -> Result<Option<Bytes>, StreamError> {
        loop {
            while let Some(chunk) = self.chunks.get_mut(self.undecoded.start)
                && !self.undecoded.is_empty()
            {
                if let Some(frame) = self.decoder.decode(chunk)? {
                    self.count(&frame);
                    return Ok(Some(frame));
                }
                self.undecoded.start += 1;
            }
            match self.stream.read_chunks(&mut self.chunks).await? {
                Some(count) => self.undecoded = 0..count,
                None if self.decoder.is_between_frames() => return Ok(None),
                None => {
                    let field = "frame";
                    let expected = 1;
                    let actual = 0;
                    return Err(DecodeError::CutShort { field, expected, actual }.into());
                }
            }
        }
    }

    /// The next message and its length in bytes. A message that does not belong on `stream` is a
    /// fault.
    pub(crate) async fn message(
        &mut self,
        kind: StreamKind,
    ) -> Result<Option<(Message, usize)>, StreamError> {
        let Some(frame) = self.frame().await? else { return Ok(None) };
        let message = Message::from_shared(&frame)?;
        // Hello belongs on the control stream, but only as its first message, which `handshake`
        // reads.
        if !message.belongs_on(kind) || matches!(message, Message::Hello(_)) {
            return Err(Fault::Misplaced { name: message.name() }.into());
        }
        Ok(Some((message, frame.len())))
    }

    fn count(&self, frame: &Bytes) {
        if let Some(counter) = &self.counter {
            let bytes = frame.len().saturating_add(FRAME_HEADER_BYTES);
            counter.fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }
}
