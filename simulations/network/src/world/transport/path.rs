//! Path of a packet: the uplink of its sender, random loss, and the bottleneck of its link.

use weft_core::time::Span;

use super::Transport;
use crate::{
    kernel::random::Dice,
    world::costs::{Micros, micros},
};

const MILLION: u64 = 1_000_000;

/// A tail-drop queue in front of a line with a limited rate.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bottleneck {
    /// Time at which the queue is empty, in nanoseconds.
    free_ns: u64,
}

impl Bottleneck {
    /// Time for which a packet that arrives at `at` waits.
    pub(crate) const fn wait_us(self, at: Micros) -> u64 {
        (self.free_ns / 1_000).saturating_sub(at.0)
    }

    /// Queues `bytes`, and returns the time at which they have passed.
    fn pass(&mut self, at: Micros, bytes: u64, bytes_per_ms: Option<u64>) -> Micros {
        let Some(rate) = bytes_per_ms else { return at };
        self.free_ns = self.free_ns.max(at.0 * 1_000) + bytes * MILLION / rate.max(1);
        Micros(self.free_ns / 1_000)
    }
}

/// State of one direction of a link.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Line {
    pub(crate) bottleneck: Bottleneck,
    /// Whether the last packet was lost at random.
    is_in_burst: bool,
}

/// Properties and random streams that all paths share.
#[derive(Debug)]
pub(crate) struct Medium {
    uplink_bytes_per_ms: Option<u64>,
    line_bytes_per_ms: Option<u64>,
    queue_us: u64,
    /// Probability of a loss after a delivered packet and after a lost one (Gilbert model).
    loss_ppm: [u64; 2],
    jitter_us: u64,
    losses: Dice,
    jitters: Dice,
}

impl Medium {
    /// A medium with the rates of uplink and line, and random streams for losses and for jitter.
    pub(crate) fn new(
        [uplink_bytes_per_ms, line_bytes_per_ms]: [Option<u64>; 2],
        loss_ppm: u64,
        jitter: Span,
        transport: &Transport,
        [losses, jitters]: [Dice; 2],
    ) -> Self {
        let loss_ppm = loss_ppm.min(MILLION - 1);
        let burst = transport.loss_burst_permille.max(1_000);
        let ends = (1_000 * MILLION / burst).clamp(1, MILLION - loss_ppm);
        // As many bursts begin as end.
        let begins = (loss_ppm * ends).div_ceil(MILLION - loss_ppm);
        Self {
            uplink_bytes_per_ms,
            line_bytes_per_ms,
            queue_us: transport.queue.map_or(u64::MAX, micros),
            loss_ppm: [begins, MILLION - ends],
            jitter_us: micros(jitter),
            losses,
            jitters,
        }
    }

    /// The path over `uplink` and `line`. An acknowledgement waits `reverse_wait_us` in the queues
    /// of the other direction.
    pub(crate) const fn path<'a>(
        &'a mut self,
        uplink: &'a mut Bottleneck,
        line: &'a mut Line,
        delay_us: u64,
        reverse_wait_us: u64,
    ) -> Path<'a> {
        Path { medium: self, uplink, line, delay_us, reverse_wait_us }
    }
}

/// The path from a sender to its receiver, at one time.
#[derive(Debug)]
pub(crate) struct Path<'a> {
    medium: &'a mut Medium,
    uplink: &'a mut Bottleneck,
    line: &'a mut Line,
    delay_us: u64,
    reverse_wait_us: u64,
}

impl Path<'_> {
    /// Sends a packet. Returns the time at which it has passed all queues, unless it is lost.
    pub(super) fn send(&mut self, now: Micros, bytes: u64) -> Option<Micros> {
        let medium = &mut *self.medium;
        if self.uplink.wait_us(now) > medium.queue_us {
            return None;
        }
        let left = self.uplink.pass(now, bytes, medium.uplink_bytes_per_ms);
        let [begins, continues] = medium.loss_ppm;
        let ppm = if self.line.is_in_burst { continues } else { begins };
        self.line.is_in_burst = ppm > 0 && medium.losses.rarely(ppm);
        if self.line.is_in_burst || self.line.bottleneck.wait_us(left) > medium.queue_us {
            return None;
        }
        Some(self.line.bottleneck.pass(left, bytes, medium.line_bytes_per_ms))
    }

    /// Adds bytes to the last packet, which was not lost. Returns the time at which they have
    /// passed all queues.
    pub(super) fn extend(&mut self, now: Micros, bytes: u64) -> Micros {
        let left = self.uplink.pass(now, bytes, self.medium.uplink_bytes_per_ms);
        self.line.bottleneck.pass(left, bytes, self.medium.line_bytes_per_ms)
    }

    /// Round trip of a packet that has passed the queues, with the jitter of both directions.
    pub(super) fn round_trip_us(&mut self) -> u64 {
        let Medium { jitter_us, jitters, .. } = &mut *self.medium;
        let jitter = jitters.below(*jitter_us + 1) + jitters.below(*jitter_us + 1);
        2 * self.delay_us + self.reverse_wait_us + jitter
    }
}
