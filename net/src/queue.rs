//! Send queue of one peer: gossip, control messages and requests under one limit.
//!
//! Pushing never blocks; one task per stream takes frames out. Bytes count until they are handed to
//! QUIC, whose own buffer is bounded by the gate. Invariant: a push after [`close`] is
//! rejected, and every request pushed before it is taken, so no request ends without an answer.
//!
//! [`close`]: SendQueue::close

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use weft_core::machine::Ticket;

/// Maximum number of bytes handed to QUIC in one call, except for a single longer message.
pub(crate) const BATCH_BYTES: usize = 64 * 1024;

/// Maximum number of messages handed to QUIC in one call.
const BATCH_MESSAGES: usize = 256;

/// Reason why a push was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PushError {
    /// The queue is full: the peer reads too slowly.
    Full {
        /// Queued bytes.
        waiting: usize,
    },
    /// The connection is not up.
    Closed,
}

/// A request that has not been sent yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueuedRequest {
    pub(crate) ticket: Ticket,
    pub(crate) frame: Bytes,
}

/// Streams whose messages need no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OneWay {
    Gossip,
    Control,
}

/// The queue of one connection.
#[derive(Debug)]
pub(crate) struct SendQueue {
    state: Mutex<State>,
    gossip: Notify,
    control: Notify,
    requests: Notify,
    bytes_max: usize,
    messages_max: usize,
}

#[derive(Debug, Default)]
struct State {
    gossip: VecDeque<Bytes>,
    control: VecDeque<Bytes>,
    requests: VecDeque<QueuedRequest>,
    bytes: usize,
    messages: usize,
    /// Bytes beyond `bytes_max` that a wider window permits.
    extra_bytes: usize,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    New,
    Open,
    Closed,
}

impl SendQueue {
    /// Creates a queue that rejects pushes until [`Self::open`].
    pub(crate) fn new(bytes_max: usize, messages_max: usize) -> Self {
        Self {
            state: Mutex::default(),
            gossip: Notify::new(),
            control: Notify::new(),
            requests: Notify::new(),
            bytes_max,
            messages_max,
        }
    }

    pub(crate) fn open(&self) {
        let mut state = self.state();
        if state.phase == Phase::New {
            state.phase = Phase::Open;
        }
    }

    pub(crate) fn set_extra_bytes(&self, bytes: u64) {
        self.state().extra_bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    }

    /// Rejects all further pushes and discards everything but the requests.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.phase = Phase::Closed;
        state.gossip.clear();
        state.control.clear();
        drop(state);
        self.requests.notify_one();
    }

    pub(crate) fn push(&self, kind: OneWay, frame: Bytes) -> Result<(), PushError> {
        let mut state = self.reserve(frame.len())?;
        let (queue, notify) = match kind {
            OneWay::Gossip => (&mut state.gossip, &self.gossip),
            OneWay::Control => (&mut state.control, &self.control),
        };
        queue.push_back(frame);
        drop(state);
        notify.notify_one();
        Ok(())
    }

    pub(crate) fn push_request(&self, request: QueuedRequest) -> Result<(), PushError> {
        self.reserve(request.frame.len())?.requests.push_back(request);
        self.requests.notify_one();
        Ok(())
    }

    fn reserve(&self, bytes: usize) -> Result<MutexGuard<'_, State>, PushError> {
        let mut state = self.state();
        if state.phase != Phase::Open {
            return Err(PushError::Closed);
        }
        let after = state.bytes.saturating_add(bytes);
        if after > self.bytes_max.saturating_add(state.extra_bytes)
            || state.messages >= self.messages_max
        {
            return Err(PushError::Full { waiting: state.bytes });
        }
        state.bytes = after;
        state.messages = state.messages.saturating_add(1);
        Ok(state)
    }

    /// Waits for frames and moves a batch of them into `batch`. The frames count as queued until
    /// [`Self::sent`].
    pub(crate) async fn take(&self, kind: OneWay, batch: &mut Vec<Bytes>) {
        let notify = match kind {
            OneWay::Gossip => &self.gossip,
            OneWay::Control => &self.control,
        };
        loop {
            {
                let mut state = self.state();
                let queue = match kind {
                    OneWay::Gossip => &mut state.gossip,
                    OneWay::Control => &mut state.control,
                };
                let mut bytes = 0;
                while let Some(frame) = queue.front()
                    && batch.len() < BATCH_MESSAGES
                    && (batch.is_empty() || bytes + frame.len() <= BATCH_BYTES)
                {
                    bytes += frame.len();
                    batch.extend(queue.pop_front());
                }
            }
            if !batch.is_empty() {
                return;
            }
            notify.notified().await;
        }
    }

    /// Waits for a request. Returns `None` once the queue is closed and drained.
    pub(crate) async fn next_request(&self) -> Option<QueuedRequest> {
        loop {
            {
                let mut state = self.state();
                if let Some(request) = state.requests.pop_front() {
                    state.release(1, request.frame.len());
                    return Some(request);
                }
                if state.phase == Phase::Closed {
                    return None;
                }
            }
            self.requests.notified().await;
        }
    }

    /// Releases the space of frames that [`Self::take`] returned.
    pub(crate) fn sent(&self, messages: usize, bytes: usize) {
        self.state().release(messages, bytes);
    }

    /// Queued bytes.
    pub(crate) fn waiting(&self) -> usize {
        self.state().bytes
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn release(&mut self, messages: usize, bytes: usize) {
        self.messages = self.messages.saturating_sub(messages);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(bytes: usize) -> Bytes {
        vec![0; bytes].into()
    }

    fn open(bytes_max: usize, messages_max: usize) -> SendQueue {
        let queue = SendQueue::new(bytes_max, messages_max);
        queue.open();
        queue
    }

    #[tokio::test]
    async fn bytes_count_until_they_are_sent() {
        let queue = open(100, 9);
        queue.push(OneWay::Gossip, frame(60)).unwrap();
        let mut batch = Vec::new();
        queue.take(OneWay::Gossip, &mut batch).await;
        assert_eq!(queue.push(OneWay::Control, frame(60)), Err(PushError::Full { waiting: 60 }));
        queue.sent(batch.len(), 60);
        assert_eq!(queue.push(OneWay::Control, frame(60)), Ok(()));
        assert_eq!(queue.waiting(), 60);
    }

    #[test]
    fn the_number_of_messages_is_bounded() {
        let queue = open(100, 2);
        queue.push(OneWay::Gossip, frame(1)).unwrap();
        queue.push_request(QueuedRequest { ticket: Ticket(1), frame: frame(1) }).unwrap();
        assert_eq!(queue.push(OneWay::Gossip, frame(1)), Err(PushError::Full { waiting: 2 }));
    }

    #[tokio::test]
    async fn small_frames_are_batched_in_order() {
        let queue = open(1 << 20, 1_000);
        for number in 0..300_usize {
            queue.push(OneWay::Gossip, frame(number)).unwrap();
        }
        let mut batch = Vec::new();
        queue.take(OneWay::Gossip, &mut batch).await;
        assert_eq!(batch.len(), BATCH_MESSAGES);
        assert!(batch.iter().enumerate().all(|(number, frame)| frame.len() == number));
    }

    #[tokio::test]
    async fn requests_outlive_the_close_and_later_pushes_fail() {
        let queue = open(100, 9);
        let request = QueuedRequest { ticket: Ticket(1), frame: frame(1) };
        queue.push_request(request.clone()).unwrap();
        queue.close();
        queue.open();
        assert_eq!(queue.push_request(request.clone()), Err(PushError::Closed));
        assert_eq!(queue.next_request().await, Some(request));
        assert_eq!(queue.next_request().await, None);
    }

    #[test]
    fn rejects_pushes_before_the_peer_is_up() {
        let queue = SendQueue::new(100, 9);
        assert_eq!(queue.push(OneWay::Gossip, frame(1)), Err(PushError::Closed));
    }
}
