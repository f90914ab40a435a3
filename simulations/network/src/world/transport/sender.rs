//! Sender of one direction of a connection: turns frames into packets, and reacts to feedback.

use weft_core::machine::LinkWindow;

use super::{
    LinkLoad, PACKET_BYTES,
    congestion::{Blocked, Controller},
    path::Path,
    recovery::{Feedback, Recovery},
    streams::{Piece, Stream, Streams},
};
use crate::world::costs::Micros;

/// QUIC's bytes in a packet: short header, connection id, one stream header and the AEAD tag.
const HEADER_BYTES: u64 = 36;

/// Headers of UDP and IPv4, which use bandwidth but no window.
const DATAGRAM_HEADER_BYTES: u64 = 28;

/// Stream data in a full packet.
pub(super) const PAYLOAD_BYTES: u64 = PACKET_BYTES - HEADER_BYTES;

/// The window that is reported if the model has none.
const WINDOW_UNLIMITED: u64 = 1 << 32;

/// The last packet, which takes further data of the same instant.
#[derive(Clone, Copy, Debug, Default)]
struct OpenPacket {
    sent: Micros,
    room: u64,
    is_lost: bool,
}

/// The reason for which a sender holds data back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The receive window is full.
    FlowControl,
    /// The congestion window or its pacer allows no packet.
    Congestion,
}

/// A sender of frames of the type `T`.
#[derive(Debug)]
pub(crate) struct Sender<T> {
    streams: Streams<T>,
    recovery: Recovery,
    /// None, if the model has no window.
    controller: Option<Controller>,
    open: OpenPacket,
    /// Whether the window or a pacer holds data back.
    is_limited: bool,
    sent_bytes: u64,
    lost_bytes: u64,
}

impl<T> Sender<T> {
    pub(crate) fn new(now: Micros, round_trip_us: u64, has_window: bool) -> Self {
        Self {
            streams: Streams::new(has_window),
            recovery: Recovery::new(round_trip_us),
            controller: has_window.then(|| Controller::new(now, round_trip_us)),
            open: OpenPacket::default(),
            is_limited: false,
            sent_bytes: 0,
            lost_bytes: 0,
        }
    }

    /// Sets the windows that the receiver grants, if the model has flow control.
    pub(crate) const fn set_window(&mut self, granted: LinkWindow) {
        if let Some(window) = &mut self.streams.window {
            *window = granted;
        }
    }

    /// Appends a frame of `bytes` to a stream; [`Self::transmit`] sends it.
    pub(crate) fn write(&mut self, stream: Stream, bytes: u64, frame: T) {
        self.streams.write(stream, bytes, frame);
    }

    /// Records that a frame waits for the receiver, or that it no longer does.
    pub(crate) fn set_unread(&mut self, stream: Stream, bytes: u64, is_unread: bool) {
        self.streams.set_unread(stream, bytes, is_unread);
    }

    /// Bytes that count against the limit for a slow peer.
    pub(crate) fn queued(&mut self, now: Micros) -> u64 {
        self.handle_feedback(now);
        self.streams.queued()
    }

    /// The load at `now`. Asking does not change what the sender does.
    pub(crate) fn load(&mut self, now: Micros) -> LinkLoad {
        self.handle_feedback(now);
        LinkLoad {
            round_trip_us: self.recovery.round_trip.smoothed,
            window_bytes: self.controller.as_ref().map_or(WINDOW_UNLIMITED, Controller::window),
            receive_window_bytes: self
                .streams
                .window
                .map_or(WINDOW_UNLIMITED, LinkWindow::connection_bytes),
            backlog_bytes: self.streams.backlog(),
            sent_bytes: self.sent_bytes,
            lost_bytes: self.lost_bytes,
        }
    }

    /// Sends what may be sent at `now`. Passes each complete frame to `leave`, with the time at
    /// which it has passed all queues. Returns the time of the next call, if one is needed.
    pub(crate) fn transmit(
        &mut self,
        now: Micros,
        path: &mut Path<'_>,
        mut leave: impl FnMut(Micros, T),
    ) -> Option<Micros> {
        self.handle_feedback(now);
        if self.recovery.take_timeout(now) {
            // quinn sends two probes.
            self.send_packet(now, None, path);
            self.send_packet(now, None, path);
        }
        self.is_limited = false;
        let resumes = loop {
            let Some(mut piece) = self.streams.next() else {
                // Flow control: the receiver reports what it has read about once per round trip.
                let update = now.plus(self.recovery.round_trip.smoothed.max(1_000));
                let update = self.recovery.next_ack().unwrap_or(update);
                break self.streams.has_unsent().then_some(update);
            };
            let room = if self.open.sent == now { self.open.room } else { 0 };
            let left = if room >= if piece.is_repeat { piece.bytes } else { 1 } {
                piece.bytes = piece.bytes.min(room);
                self.extend_packet(now, piece, path)
            } else if let Err(resumes) = self.permit_packet(now, piece) {
                self.is_limited = true;
                break resumes;
            } else {
                piece.bytes = piece.bytes.min(PAYLOAD_BYTES);
                self.send_packet(now, Some(piece), path)
            };
            self.streams.sent(piece, left.is_none(), |frame| leave(left.unwrap_or(now), frame));
        };
        [resumes, self.recovery.deadline()].into_iter().flatten().min()
    }

    /// Why the last [`Self::transmit`] left data unsent, if it did.
    pub(crate) fn wait(&self) -> Option<Wait> {
        if self.is_limited {
            return Some(Wait::Congestion);
        }
        self.streams.has_unsent().then_some(Wait::FlowControl)
    }

    /// Bytes of all packets so far.
    pub(crate) const fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }

    fn handle_feedback(&mut self, now: Micros) {
        while let Some(feedback) = self.recovery.feedback(now, |it| self.streams.acknowledge(it)) {
            // No data can join a packet that may be acknowledged already.
            self.open.room = 0;
            match feedback {
                Feedback::Ack(ack) => {
                    if let Some(controller) = &mut self.controller {
                        let round_trip_us = self.recovery.round_trip.smoothed;
                        controller.handle_ack(&ack, self.is_limited, round_trip_us);
                    }
                }
                Feedback::Loss(loss, at) => {
                    self.lost_bytes += loss.bytes;
                    if let Some(piece) = loss.piece {
                        self.streams.repeat(piece);
                    }
                    if let Some(controller) = &mut self.controller {
                        controller.handle_loss(at, &loss);
                    }
                }
            }
        }
    }

    /// Fails if no packet may be sent now, with the time at which that can change.
    fn permit_packet(&mut self, now: Micros, piece: Piece) -> Result<(), Option<Micros>> {
        let Some(controller) = &mut self.controller else { return Ok(()) };
        let next_ack = self.recovery.next_ack();
        match controller.permit(now, self.recovery.in_flight, piece.is_bulk()) {
            Ok(()) => Ok(()),
            Err(Blocked::Window) => Err(next_ack),
            // An acknowledgement can widen the window, and with it the rate of a pacer.
            Err(Blocked::Until(due)) => Err(Some(next_ack.unwrap_or(due).min(due))),
        }
    }

    /// Sends a packet with `piece`, or a probe. Returns its departure, unless it is lost.
    fn send_packet(
        &mut self,
        now: Micros,
        piece: Option<Piece>,
        path: &mut Path<'_>,
    ) -> Option<Micros> {
        let bytes = HEADER_BYTES + piece.map_or(0, |piece| piece.bytes);
        let left = path.send(now, DATAGRAM_HEADER_BYTES + bytes);
        self.open = OpenPacket { sent: now, room: PACKET_BYTES - bytes, is_lost: left.is_none() };
        self.recovery.begin_packet(now, left, piece.is_none(), path);
        self.count(now, bytes, piece);
        left
    }

    /// Adds `piece` to the open packet. Returns its departure, unless the packet is lost.
    fn extend_packet(&mut self, now: Micros, piece: Piece, path: &mut Path<'_>) -> Option<Micros> {
        self.open.room -= piece.bytes;
        self.count(now, piece.bytes, Some(piece));
        (!self.open.is_lost).then(|| path.extend(now, piece.bytes))
    }

    fn count(&mut self, now: Micros, bytes: u64, piece: Option<Piece>) {
        self.recovery.add(bytes, piece);
        if let Some(controller) = &mut self.controller {
            controller.handle_sent(now, bytes);
        }
        self.sent_bytes += bytes;
    }
}
