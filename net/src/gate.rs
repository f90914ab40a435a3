//! Gate between the writers of a peer connection and quinn: priorities and backpressure.
//!
//! Gossip and answers enter quinn only while the congestion window has room. Unsent bytes in quinn
//! would use up the flow-control credit that checkpoints need, and quinn sends no acknowledgement
//! while data waits for its window. Control messages and requests need no room. On a full link they
//! follow the pacer too, because a burst of checkpoints overflows a short queue.
//!
//! Invariants: bulk writers take turns, and a stream that the peer does not read blocks no other.
//! No bulk writer takes credit while an urgent writer waits for credit or for the pacer.

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, Bytes};
use quinn::{SendStream, WriteError};
use tokio::{
    sync::{Mutex, watch},
    time::{sleep_until, timeout_at},
};

use crate::{
    clock::Clock,
    gauge::{Blocked, Gauge},
};

/// Precedence of a stream. quinn sends the data of higher values first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// Gossip and answers.
    Bulk = 0,
    Request = 1,
    Control = 2,
}

impl Priority {
    /// Tells quinn the precedence of `stream`, before the first write.
    pub(crate) fn apply(self, stream: &SendStream) {
        // Fails only for an ended stream, and then the next write fails too.
        let _ = stream.set_priority(self as i32);
    }
}

/// The gate of one connection.
#[derive(Debug)]
pub(crate) struct Gate {
    pub(crate) gauge: Arc<Gauge>,
    /// The clock of all times in the gauge.
    pub(crate) clock: Clock,
    /// Held by the bulk writer that gets the next room. The lock is fair.
    turn: Mutex<()>,
    /// Number of urgent writers that wait for flow-control credit or for the pacer.
    urgent: watch::Sender<usize>,
}

impl Gate {
    pub(crate) fn new(gauge: Arc<Gauge>, clock: Clock) -> Self {
        Self { gauge, clock, turn: Mutex::new(()), urgent: watch::Sender::new(0) }
    }

    /// Writes all `frames`, and reports each number of bytes that quinn accepts to `progress`.
    pub(crate) async fn write(
        &self,
        stream: &mut SendStream,
        priority: Priority,
        frames: Vec<Bytes>,
        mut progress: impl FnMut(usize),
    ) -> Result<(), WriteError> {
        let mut frames = VecDeque::from(frames);
        let mut urgent = None;
        while !frames.is_empty() {
            let written = if priority == Priority::Bulk {
                self.write_bulk(stream, &mut frames).await?
            } else {
                self.write_urgent(stream, &mut frames, &mut urgent).await?
            };
            progress(written);
        }
        Ok(())
    }

    /// Writes as much as credit and pacer permit. Begins the `wait` if some of `frames` are left.
    async fn write_urgent<'a>(
        &'a self,
        stream: &mut SendStream,
        frames: &mut VecDeque<Bytes>,
        wait: &mut Option<UrgentWait<'a>>,
    ) -> Result<usize, WriteError> {
        let limit = loop {
            match self.gauge.request_urgent(self.clock.now()) {
                Ok(limit) => break usize::try_from(limit).unwrap_or(usize::MAX),
                Err(due) => {
                    wait.get_or_insert_with(|| UrgentWait::begin(self));
                    let _paced = PacerWait::begin(self);
                    sleep_until(self.clock.deadline(due)).await;
                }
            }
        };
        poll_fn(|cx| {
            let poll = self.poll_write(cx, stream, frames, limit);
            if !frames.is_empty() {
                wait.get_or_insert_with(|| UrgentWait::begin(self));
            }
            poll
        })
        .await
    }

    /// Takes one turn. A writer without credit gives up the turn and returns 0 when quinn wakes it.
    async fn write_bulk(
        &self,
        stream: &mut SendStream,
        frames: &mut VecDeque<Bytes>,
    ) -> Result<usize, WriteError> {
        let mut turn = Some(self.turn.lock().await);
        let room = self.room().await;
        poll_fn(|cx| match turn.take() {
            Some(_turn) => self.poll_write(cx, stream, frames, room),
            None => Poll::Ready(Ok(0)),
        })
        .await
    }

    /// Waits until a bulk writer may write, and returns the number of bytes.
    async fn room(&self) -> usize {
        let mut wait = None;
        loop {
            if *self.urgent.borrow() > 0 {
                wait = None;
                // Cannot fail: `self` holds the sender.
                let _ = self.urgent.subscribe().wait_for(|count| *count == 0).await;
            }
            let blocked = match self.gauge.request_room(self.clock.now()) {
                Ok(room) => return usize::try_from(room).unwrap_or(usize::MAX),
                Err(blocked) => blocked,
            };
            wait.get_or_insert_with(|| RoomWait(self));
            let opened = self.gauge.room_opened.notified();
            match blocked {
                Blocked::Window => opened.await,
                // An acknowledgement may raise the rate before the time.
                Blocked::Until(due) => {
                    timeout_at(self.clock.deadline(due), opened).await.unwrap_or_default();
                }
            }
        }
    }

    /// Offers at most `limit` bytes to quinn, and removes the accepted ones from `frames`.
    fn poll_write(
        &self,
        cx: &mut Context<'_>,
        stream: &mut SendStream,
        frames: &mut VecDeque<Bytes>,
        limit: usize,
    ) -> Poll<Result<usize, WriteError>> {
        let mut offer = Vec::new();
        let mut offered = 0;
        for frame in frames.iter() {
            let bytes = frame.len().min(limit - offered);
            offer.push(frame.slice(..bytes));
            offered += bytes;
            if offered == limit {
                break;
            }
        }
        self.gauge.record_offered(offered as u64);
        let poll = pin!(stream.write_chunks(&mut offer)).poll(cx).map_ok(|written| written.bytes);
        let accepted = if let Poll::Ready(Ok(bytes)) = poll { bytes } else { 0 };
        if accepted < offered {
            self.gauge.record_refused((offered - accepted) as u64);
        }
        let mut left = ready!(poll)?;
        while let Some(frame) = frames.pop_front_if(|frame| frame.len() <= left) {
            left -= frame.len();
        }
        if let Some(frame) = frames.front_mut() {
            frame.advance(left);
        }
        Poll::Ready(Ok(accepted))
    }
}

/// Holds the bulk writers back until it is dropped.
struct UrgentWait<'a>(&'a Gate);

impl<'a> UrgentWait<'a> {
    fn begin(gate: &'a Gate) -> Self {
        gate.urgent.send_modify(|count| *count += 1);
        Self(gate)
    }
}

impl Drop for UrgentWait<'_> {
    fn drop(&mut self) {
        self.0.urgent.send_modify(|count| *count -= 1);
    }
}

/// Ends the gauge's record of a wait, also if the writer is cancelled.
struct RoomWait<'a>(&'a Gate);

impl Drop for RoomWait<'_> {
    fn drop(&mut self) {
        self.0.gauge.end_wait(self.0.clock.now());
    }
}

/// Counts an urgent writer as waiting for the link until it is dropped.
struct PacerWait<'a>(&'a Gate);

impl<'a> PacerWait<'a> {
    fn begin(gate: &'a Gate) -> Self {
        gate.gauge.set_urgent_wait(gate.clock.now(), true);
        Self(gate)
    }
}

impl Drop for PacerWait<'_> {
    fn drop(&mut self) {
        self.0.gauge.set_urgent_wait(self.0.clock.now(), false);
    }
}
