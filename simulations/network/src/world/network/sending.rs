//! Sending side of connections: hands frames to the transport, and schedules what follows.

use std::collections::VecDeque;

use weft_core::{machine::LinkWindow, time::Time};

use super::{Conn, ConnId, Frame, Network, direction_mut};
use crate::world::{
    WorldEvent,
    costs::Micros,
    transport::{Line, LinkLoad, Sender, Stream},
};

/// Too many bytes wait for the peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TooSlow;

/// One direction of a connection.
#[derive(Debug)]
pub(super) struct Direction {
    /// The sender of frames, each with its travel time in microseconds.
    pub(super) sender: Sender<(Frame, u64)>,
    line: Line,
    /// Time of the scheduled next transmission.
    planned: Option<Time>,
    /// Frames that arrived and are not read yet.
    pub(super) unread: VecDeque<Frame>,
    /// Gossip frames that arrived while reading of gossip is paused; `None` if it is not.
    pub(super) paused: Option<VecDeque<Frame>>,
}

impl Direction {
    pub(super) fn new(sender: Sender<(Frame, u64)>) -> Self {
        Self { sender, line: Line::default(), planned: None, unread: VecDeque::new(), paused: None }
    }
}

impl Network {
    /// Hands a frame of `from` to the transport; [`Self::transmit`] sends it. The frame waits while
    /// its direction is blocked, and is lost if the connection is broken.
    pub(crate) fn write(&mut self, now: Time, from: usize, frame: Frame) -> Result<(), TooSlow> {
        let Frame { conn: id, to, stream, .. } = frame;
        let travels_us = self.links.travels_us(from, to);
        let Some(Conn { ends: [first, _], directions: Some(directions), stalled, .. }) =
            self.conns.get_mut(&id)
        else {
            return Ok(());
        };
        let [direction, _] = towards(directions, to == *first);
        let bytes = frame.stream_bytes();
        let blocked = stalled.iter().filter(|other| other.to == to).map(Frame::stream_bytes);
        let waiting = direction.sender.queued(Micros::of(now)) + blocked.sum::<u64>();
        let is_answer = matches!(stream, Stream::Answer(_));
        if !is_answer && waiting + bytes > self.links.backlog_bytes_max() as u64 {
            return Err(TooSlow);
        }
        if self.blocked.contains(&[from, to]) {
            stalled.push(frame);
        } else {
            direction.sender.write(stream, bytes, (frame, travels_us));
        }
        Ok(())
    }

    /// Sends packets to `to`, unless that direction is blocked. Passes the arrivals of frames and
    /// the next transmission to `put`.
    pub(crate) fn transmit(
        &mut self,
        now: Time,
        conn: ConnId,
        to: usize,
        mut put: impl FnMut(Time, WorldEvent),
    ) {
        let Some(Conn { ends: [first, second], directions: Some(directions), latest, .. }) =
            self.conns.get_mut(&conn)
        else {
            return;
        };
        let from = if to == *first { *second } else { *first };
        let [direction, reverse] = towards(directions, to == *first);
        direction.planned.take_if(|planned| *planned <= now);
        let usage = self.usage.entry([from, to]).or_default();
        if self.blocked.contains(&[from, to]) {
            usage.set_wait(now, None);
            return;
        }
        let sent_before = direction.sender.sent_bytes();
        let start = Micros::of(now);
        let mut path = self.links.path(start, [from, to], &mut direction.line, reverse.line);
        let next = direction.sender.transmit(start, &mut path, |left, (frame, travels_us)| {
            let latest = latest.entry((to, frame.stream)).or_default();
            *latest = left.plus(travels_us).max(*latest);
            put(latest.rounded().max(now), WorldEvent::Arrives(frame));
        });
        usage.sent_bytes += direction.sender.sent_bytes() - sent_before;
        usage.set_wait(now, direction.sender.wait());
        let Some(next) = next.map(|next| Time::from_millis(next.0.div_ceil(1_000))) else { return };
        if direction.planned.is_none_or(|planned| planned > next) {
            direction.planned = Some(next);
            put(next, WorldEvent::Transmit { conn, to });
        }
    }

    /// Memory that each node has for wider windows.
    pub(crate) const fn window_budget_bytes(&self) -> u64 {
        self.links.window_budget_bytes
    }

    /// Sets the windows that `to` grants on a connection.
    pub(crate) fn set_window(&mut self, conn: ConnId, to: usize, window: LinkWindow) {
        if let Some(direction) = direction_mut(&mut self.conns, conn, to) {
            direction.sender.set_window(window);
        }
    }

    /// The load of the direction towards `to`, if the connection is unbroken.
    pub(crate) fn load(&mut self, now: Time, conn: ConnId, to: usize) -> Option<LinkLoad> {
        Some(direction_mut(&mut self.conns, conn, to)?.sender.load(Micros::of(now)))
    }
}

/// The direction towards an end, and its reverse.
const fn towards([first, second]: &mut [Direction; 2], is_first: bool) -> [&mut Direction; 2] {
    if is_first { [first, second] } else { [second, first] }
}
