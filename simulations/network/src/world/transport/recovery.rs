//! Acknowledgements and loss detection (RFC 9002), with the acknowledgement policy of `weft-net`.
//!
//! The receiver acknowledges after eleven packets, two packets after a gap, or 25 ms after the
//! oldest unacknowledged packet. The sender finds a loss by the acknowledgement of a later packet.
//! If no later packet gets through, the sender probes after a timeout.

use std::collections::VecDeque;

use super::{path::Path, streams::Piece};
use crate::world::costs::Micros;

/// Number of packets that the receiver acknowledges at once.
const ACK_PACKETS: u64 = 11;

/// Longest delay of an acknowledgement.
pub(super) const ACK_DELAY_US: u64 = 25_000;

/// Distance from a missing packet at which the receiver acknowledges at once.
const GAP_PACKETS: u64 = 2;

/// Distance from an acknowledged packet at which an earlier one is lost (RFC 9002 section 6.1.1).
const LOSS_PACKETS: u64 = 3;

/// Resolution of the loss timers.
const GRANULARITY_US: u64 = 1_000;

/// Maximum number of doublings of the probe timeout.
const BACKOFF_MAX: u32 = 16;

/// Estimate of the round trip (RFC 9002 section 5), in microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct RoundTrip {
    latest: u64,
    pub(super) smoothed: u64,
    variation: u64,
}

impl RoundTrip {
    fn update(&mut self, sample: u64) {
        self.latest = sample;
        self.variation = (3 * self.variation + self.smoothed.abs_diff(sample)) / 4;
        self.smoothed = (7 * self.smoothed + sample) / 8;
    }
}

/// An acknowledgement that has not reached the sender. Times are those at which it would arrive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) arrives: Micros,
    /// Round trip of the newest packet without its queues and the delay of the acknowledgement.
    round_trip_us: u64,
    /// Arrival, if the receiver had acknowledged the newest packet at once.
    earliest: Micros,
    /// Whether later packets can no longer join.
    is_closed: bool,
    newest: u64,
    pub(super) newest_sent: Micros,
    pub(super) packets: u64,
    pub(super) bytes: u64,
    pieces: usize,
    /// Number of probe timeouts since the acknowledgement before.
    pub(super) timeouts: u32,
}

/// The bytes of one piece or probe in a lost packet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Loss {
    number: u64,
    pub(super) sent: Micros,
    pub(super) bytes: u64,
    pub(super) piece: Option<Piece>,
}

/// News that reaches the sender.
#[derive(Clone, Copy, Debug)]
pub(super) enum Feedback {
    Ack(Ack),
    /// A loss, and the time of its detection.
    Loss(Loss, Micros),
}

/// The packets in flight.
#[derive(Debug)]
pub(super) struct Recovery {
    pub(super) round_trip: RoundTrip,
    pub(super) in_flight: u64,
    acks: VecDeque<Ack>,
    /// The pieces of `acks`, in order.
    delivered: VecDeque<Piece>,
    losses: VecDeque<Loss>,
    /// Number of the last packet; the first has the number 1.
    number: u64,
    last_sent: Micros,
    /// The oldest missing packet that the receiver has not reported.
    gap: Option<u64>,
    /// The newest acknowledged packet, and the arrival of its acknowledgement.
    acknowledged: (u64, Micros),
    timeouts: u32,
}

impl Recovery {
    /// The state after a handshake, which has measured the round trip.
    pub(super) const fn new(round_trip_us: u64) -> Self {
        Self {
            round_trip: RoundTrip {
                latest: round_trip_us,
                smoothed: round_trip_us,
                variation: round_trip_us / 4,
            },
            in_flight: 0,
            acks: VecDeque::new(),
            delivered: VecDeque::new(),
            losses: VecDeque::new(),
            number: 0,
            last_sent: Micros(0),
            gap: None,
            acknowledged: (0, Micros(0)),
            timeouts: 0,
        }
    }

    /// Records a new packet that passes all queues at `left`, or is lost.
    pub(super) fn begin_packet(
        &mut self,
        now: Micros,
        left: Option<Micros>,
        is_probe: bool,
        path: &mut Path<'_>,
    ) {
        self.number += 1;
        self.last_sent = now;
        let Some(left) = left else {
            self.gap.get_or_insert(self.number);
            return;
        };
        let joins = |ack: &Ack| !ack.is_closed && left.plus(ack.round_trip_us) < ack.arrives;
        if !self.acks.back().is_some_and(joins) {
            let round_trip_us = path.round_trip_us();
            self.acks.push_back(Ack {
                arrives: left.plus(round_trip_us + ACK_DELAY_US),
                round_trip_us,
                earliest: left,
                is_closed: false,
                newest: 0,
                newest_sent: now,
                packets: 0,
                bytes: 0,
                pieces: 0,
                timeouts: 0,
            });
        }
        let Some(ack) = self.acks.back_mut() else { return };
        ack.earliest = left.plus(ack.round_trip_us);
        ack.newest = self.number;
        ack.newest_sent = now;
        ack.packets += 1;
        let shows_gap = self.gap.take_if(|gap| self.number - *gap >= GAP_PACKETS).is_some();
        if is_probe || shows_gap || ack.packets >= ACK_PACKETS {
            ack.is_closed = true;
            ack.arrives = ack.earliest;
        }
    }

    /// Records `bytes` of the last packet, which carry `piece`.
    pub(super) fn add(&mut self, bytes: u64, piece: Option<Piece>) {
        self.in_flight += bytes;
        match self.acks.back_mut().filter(|ack| ack.newest == self.number) {
            Some(ack) => {
                ack.bytes += bytes;
                ack.pieces += usize::from(piece.is_some());
                self.delivered.extend(piece);
            }
            None => {
                let number = self.number;
                let sent = self.last_sent;
                self.losses.push_back(Loss { number, sent, bytes, piece });
            }
        }
    }

    /// Removes the next feedback up to `now`, and passes acknowledged pieces to `acknowledge`.
    pub(super) fn feedback(
        &mut self,
        now: Micros,
        acknowledge: impl FnMut(Piece),
    ) -> Option<Feedback> {
        let loss_due = self.loss_due().filter(|due| *due <= now);
        let is_due = |ack: &mut Ack| ack.arrives <= loss_due.unwrap_or(now);
        if let Some(mut ack) = self.acks.pop_front_if(is_due) {
            ack.arrives = ack.arrives.max(self.acknowledged.1);
            self.acknowledged = (ack.newest, ack.arrives);
            self.in_flight -= ack.bytes;
            self.round_trip.update(ack.earliest.0 - ack.newest_sent.0);
            self.delivered.drain(..ack.pieces).for_each(acknowledge);
            ack.timeouts = std::mem::take(&mut self.timeouts);
            return Some(Feedback::Ack(ack));
        }
        let due = loss_due?;
        let loss = self.losses.pop_front()?;
        self.in_flight -= loss.bytes;
        Some(Feedback::Loss(loss, due))
    }

    /// Time at which the oldest lost packet is detected, if a later one is acknowledged.
    fn loss_due(&self) -> Option<Micros> {
        let (newest, at) = self.acknowledged;
        let loss = self.losses.front().filter(|loss| loss.number < newest)?;
        if newest - loss.number >= LOSS_PACKETS {
            return Some(at);
        }
        let RoundTrip { latest, smoothed, .. } = self.round_trip;
        Some(loss.sent.plus((latest.max(smoothed) * 9 / 8).max(GRANULARITY_US)).max(at))
    }

    /// Time of the probe timeout, if a loss is undetected.
    fn probe_due(&self) -> Option<Micros> {
        self.losses.front().filter(|loss| loss.number > self.acknowledged.0)?;
        let RoundTrip { smoothed, variation, .. } = self.round_trip;
        let timeout = smoothed + (4 * variation).max(GRANULARITY_US) + ACK_DELAY_US;
        Some(self.last_sent.plus(timeout << self.timeouts.min(BACKOFF_MAX)))
    }

    /// Whether the probe timeout has expired. If so, the next one is twice as long.
    pub(super) fn take_timeout(&mut self, now: Micros) -> bool {
        let is_due = self.probe_due().is_some_and(|due| due <= now);
        self.timeouts += u32::from(is_due);
        is_due
    }

    /// Arrival of the next acknowledgement.
    pub(super) fn next_ack(&self) -> Option<Micros> {
        self.acks.front().map(|ack| ack.arrives)
    }

    /// The next time at which the sender can learn of a loss, if there is one.
    pub(super) fn deadline(&self) -> Option<Micros> {
        self.losses.front()?;
        [self.loss_due(), self.probe_due(), self.next_ack()].into_iter().flatten().min()
    }
}
