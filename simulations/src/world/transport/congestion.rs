//! Congestion control of `weft-net`: Cubic (RFC 9438) that ignores random loss, and quinn's pacer.
//!
//! A loss shrinks the window only if a queue stands on the path or the rate of loss is high. The
//! window never exceeds the limit of `delay`, and grows only while it holds data back.

use super::{
    PACKET_BYTES,
    delay::DelayLimit,
    recovery::{Ack, Loss},
};
use crate::world::costs::Micros;

/// First window, in bytes: ten packets of QUIC's minimum size.
pub(super) const WINDOW_FIRST: u64 = 12_000;

const WINDOW_MIN: u64 = 2 * PACKET_BYTES;

/// Number of probe timeouts in a row after which the window starts anew (RFC 9002 section 7.6).
const PERSISTENT_TIMEOUTS: u32 = 3;

/// Share of lost bytes above which each loss counts, per million.
const LOSS_PPM_MAX: u64 = 80_000;

/// Bytes over which that share is averaged.
const LOSS_HORIZON_BYTES: u64 = 360_000;

/// The window of one sender.
#[derive(Debug)]
pub(super) struct Controller {
    cubic: Cubic,
    delay: DelayLimit,
    /// Moving average of the lost share of the bytes sent since the last reduction, per million.
    loss_ppm: u64,
}

impl Controller {
    pub(super) const fn new(now: Micros, round_trip_us: u64) -> Self {
        Self { cubic: Cubic::new(), delay: DelayLimit::new(now, round_trip_us), loss_ppm: 0 }
    }

    pub(super) fn window(&self) -> u64 {
        self.cubic.window.min(self.delay.limit())
    }

    /// `is_limited`: the window or the pacer holds data back.
    pub(super) fn handle_ack(&mut self, ack: &Ack, is_limited: bool, round_trip_us: u64) {
        if self.cubic.is_current(ack.newest_sent) {
            self.loss_ppm -= self.loss_ppm * ack.bytes.min(LOSS_HORIZON_BYTES) / LOSS_HORIZON_BYTES;
            if is_limited && self.cubic.window < self.delay.limit() {
                self.cubic.grow(ack, round_trip_us);
            }
        }
        if ack.timeouts >= PERSISTENT_TIMEOUTS {
            self.cubic.shrink(ack.arrives);
            self.cubic.window = WINDOW_MIN;
            self.loss_ppm = 0;
        }
        self.delay.handle_ack(ack);
    }

    pub(super) fn handle_loss(&mut self, now: Micros, loss: &Loss) {
        if !self.cubic.is_current(loss.sent) {
            return;
        }
        self.loss_ppm += (1_000_000 - self.loss_ppm) * loss.bytes / LOSS_HORIZON_BYTES;
        if self.delay.has_queue() || self.loss_ppm > LOSS_PPM_MAX {
            self.cubic.shrink(now);
            self.loss_ppm = 0;
        }
    }
}

/// Cubic as quinn implements it, with C = 0.4 and beta = 0.7.
#[derive(Debug)]
struct Cubic {
    window: u64,
    /// End of the slow start.
    threshold: u64,
    /// Time of the last reduction.
    reduced: Option<Micros>,
    /// The window around which the cubic function is flat, and the time to reach it.
    plateau: u64,
    plateau_ms: u64,
    /// Growth that does not yet amount to a packet.
    growth: u64,
}

impl Cubic {
    const fn new() -> Self {
        Self {
            window: WINDOW_FIRST,
            threshold: u64::MAX,
            reduced: None,
            plateau: 0,
            plateau_ms: 0,
            growth: 0,
        }
    }

    /// Whether a packet was sent after the last reduction. Earlier ones do not change the window.
    fn is_current(&self, sent: Micros) -> bool {
        self.reduced.is_none_or(|reduced| sent > reduced)
    }

    fn grow(&mut self, ack: &Ack, round_trip_us: u64) {
        if self.window < self.threshold {
            self.window = (self.window + ack.bytes).min(self.threshold);
            return;
        }
        let elapsed_us = ack.arrives.0.saturating_sub(self.reduced.unwrap_or_default().0);
        let cubic = self.cubic_window((elapsed_us + round_trip_us) / 1_000);
        // The window of Reno grows by 3 (1 - beta) / (1 + beta) packets per round trip.
        let reno =
            self.plateau * 7 / 10 + PACKET_BYTES * elapsed_us * 9 / 17 / round_trip_us.max(1);
        for _ in 0..ack.packets {
            self.growth += if cubic < reno {
                reno.saturating_sub(self.window)
            } else {
                cubic.saturating_sub(self.window) * PACKET_BYTES / self.window
            };
            if self.growth >= PACKET_BYTES {
                self.window += PACKET_BYTES;
                self.growth = 0;
            }
        }
    }

    fn cubic_window(&self, elapsed_ms: u64) -> u64 {
        // After 100 s, the function is far above the flow control window.
        let distance_ms = elapsed_ms.abs_diff(self.plateau_ms).min(100_000);
        let bytes = distance_ms.pow(3) * (PACKET_BYTES * 4 / 10) / 1_000_000_000;
        if elapsed_ms < self.plateau_ms {
            self.plateau.saturating_sub(bytes)
        } else {
            self.plateau + bytes
        }
    }

    fn shrink(&mut self, now: Micros) {
        self.reduced = Some(now);
        // Fast convergence.
        self.plateau = if self.window < self.plateau { self.window * 17 / 20 } else { self.window };
        self.plateau_ms = cube_root(self.plateau * 750_000_000 / PACKET_BYTES);
        self.threshold = (self.window * 7 / 10).max(WINDOW_MIN);
        self.window = self.threshold;
        self.growth = self.growth * 7 / 10;
    }
}

/// The cube root, rounded down.
fn cube_root(value: u64) -> u64 {
    (0..21).rev().fold(0, |root: u64, bit| {
        let larger = root | 1 << bit;
        if larger.pow(3) <= value { larger } else { root }
    })
}

/// A token bucket that spreads a window over four fifths of a round trip.
#[derive(Debug)]
pub(super) struct Pacer {
    tokens: u64,
    filled: Micros,
}

impl Pacer {
    pub(super) const fn new() -> Self {
        Self { tokens: 10 * PACKET_BYTES, filled: Micros(0) }
    }

    /// The time to continue, if no packet may be sent now.
    pub(super) fn delay(&mut self, now: Micros, window: u64, round_trip_us: u64) -> Option<Micros> {
        if self.tokens >= PACKET_BYTES || round_trip_us == 0 {
            return None;
        }
        let burst = (window * 2_000 / round_trip_us).clamp(10 * PACKET_BYTES, 256 * PACKET_BYTES);
        let earned = window.saturating_mul(now.0 - self.filled.0) / round_trip_us / 4 * 5;
        self.tokens = (self.tokens + earned).min(burst);
        self.filled = now;
        let wait_us = (burst - self.tokens) * round_trip_us / window * 4 / 5;
        (self.tokens < PACKET_BYTES).then_some(now.plus(wait_us.max(1)))
    }

    pub(super) const fn spend(&mut self, bytes: u64) {
        self.tokens = self.tokens.saturating_sub(bytes);
    }
}
