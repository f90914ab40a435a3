//! Frame transport over the one QUIC stream of a session.
//!
//! Invariant: a receiver buffers less than one frame in addition to QUIC's own buffers. The send
//! queue is bounded: if it is full, [`Sender::send`] fails and the caller closes the session.

use bytes::Bytes;
use quinn::{ConnectionError, ReadError, RecvStream, SendStream, WriteError};
use tokio::{sync::mpsc, task::JoinHandle};
use weft_core::codec::{Decode, DecodeError, Reader};

use crate::frame::{FrameError, Splitter};

/// Maximum number of bytes per read.
const READ_BYTES: usize = 64 * 1024;

/// Maximum number of queued frames per session. One window of chunks with its keys needs far less.
const QUEUE_MAX: usize = 256;

/// Maximum number of frames per write.
const BATCH_MAX: usize = 64;

/// Failure of a session's stream.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The connection was lost.
    #[error("connection lost: {0}")]
    Lost(#[from] ConnectionError),
    /// The remote end closed the stream.
    #[error("the remote end closed the stream")]
    Ended,
    /// The remote end sent bytes that are no frame.
    #[error("the remote end sent an invalid frame: {0}")]
    Frame(#[from] FrameError),
    /// The remote end sent a frame with invalid content.
    #[error("the remote end sent a malformed frame: {0}")]
    Malformed(#[from] DecodeError),
}

impl From<ReadError> for LinkError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::ConnectionLost(error) => Self::Lost(error),
            _ => Self::Ended,
        }
    }
}

impl From<WriteError> for LinkError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::ConnectionLost(error) => Self::Lost(error),
            _ => Self::Ended,
        }
    }
}

/// A frame of one of two kinds with different tags.
pub enum EitherFrame<A, B> {
    /// A frame of the first kind.
    First(A),
    /// A frame of the second kind.
    Second(B),
}

impl<A: Decode, B: Decode> Decode for EitherFrame<A, B> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let bytes = reader.rest();
        A::from_bytes(bytes).map(Self::First).or_else(|_| B::from_bytes(bytes).map(Self::Second))
    }
}

/// Reads frames from a stream.
#[derive(Debug)]
pub struct Receiver {
    stream: RecvStream,
    splitter: Splitter,
    /// Bytes that the splitter has not consumed yet.
    input: Bytes,
}

impl Receiver {
    /// Reads from the start of `stream`.
    pub fn new(stream: RecvStream) -> Self {
        Self { stream, splitter: Splitter::new(), input: Bytes::new() }
    }

    /// Returns the next frame; `None` at the end of the stream. Dropping the future loses nothing.
    pub async fn next<F: Decode>(&mut self) -> Result<Option<F>, LinkError> {
        loop {
            if let Some(frame) = self.splitter.split(&mut self.input)? {
                return Ok(Some(F::from_bytes(&frame)?));
            }
            match self.stream.read_chunk(READ_BYTES, true).await? {
                Some(chunk) => self.input = chunk.bytes,
                None if self.splitter.is_between_frames() => return Ok(None),
                None => return Err(LinkError::Ended),
            }
        }
    }
}

/// The send queue is full or closed: the remote end does not read. Close the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendQueueFull;

/// Queues frames for the task that writes them.
#[derive(Clone, Debug)]
pub struct Sender(mpsc::Sender<Bytes>);

impl Sender {
    /// Starts the task that writes to `stream`. The task ends with the stream, or after all senders
    /// are dropped and the queue is empty.
    pub fn start(stream: SendStream) -> (Self, JoinHandle<Result<(), LinkError>>) {
        let (sender, queue) = mpsc::channel(QUEUE_MAX);
        (Self(sender), tokio::spawn(write(stream, queue)))
    }

    /// Queues the parts of one frame without waiting.
    pub fn send(&self, parts: impl IntoIterator<Item = Bytes>) -> Result<(), SendQueueFull> {
        parts.into_iter().try_for_each(|part| self.0.try_send(part).map_err(|_| SendQueueFull))
    }
}

async fn write(mut stream: SendStream, mut queue: mpsc::Receiver<Bytes>) -> Result<(), LinkError> {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, BATCH_MAX).await > 0 {
        stream.write_all_chunks(&mut batch).await?;
        batch.clear();
    }
    // An error means that the remote end has closed the stream already.
    let _ = stream.finish();
    let _ = stream.stopped().await;
    Ok(())
}
