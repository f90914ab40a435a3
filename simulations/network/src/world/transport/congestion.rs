//! Congestion control of `weft-net`: Cubic (RFC 9438) that ignores random loss, behind a gate.
//!
//! A loss shrinks the window only if the round trip has grown or the rate of loss is high. The
//! window never exceeds the limit of `delay`, and grows only while it holds data back. The gate
//! applies the window to gossip and answers, and paces all data after a sign of a full link. Urgent
//! and lost data has some headroom above the window.

use super::{
    PACKET_BYTES,
    delay::{DelayLimit, Growth},
    pacer::{GatePacer, Pacer},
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
const LOSS_HORIZON_BYTES: u64 = 720_000;

/// Time for which the gate paces after the last sign of a full link.
const PACING_US: u64 = 30_000_000;

/// Part of the headroom that does not grow with the window.
const HEADROOM_BYTES: u64 = 6_000;

/// Smallest room that the gate hands out.
const ROOM_MIN_BYTES: u64 = 1_200;

/// Reason why no packet may be sent.
#[derive(Clone, Copy, Debug)]
pub(super) enum Blocked {
    Window,
    /// A pacer has no tokens until this time.
    Until(Micros),
}

/// The window of one sender.
#[derive(Debug)]
pub(super) struct Controller {
    cubic: Cubic,
    delay: DelayLimit,
    growth: Growth,
    /// Moving average of the lost share of bytes, per million.
    loss_ppm: u64,
    pacer: Pacer,
    gate_pacer: GatePacer,
}

impl Controller {
    pub(super) fn new(now: Micros, round_trip_us: u64) -> Self {
        Self {
            cubic: Cubic::new(),
            delay: DelayLimit::new(now, round_trip_us),
            growth: Growth::new(round_trip_us),
            loss_ppm: 0,
            pacer: Pacer::new(),
            gate_pacer: GatePacer::default(),
        }
    }

    pub(super) fn window(&self) -> u64 {
        self.cubic.window.min(self.delay.limit)
    }

    /// Whether a packet may be sent now. `is_bulk`: with new data of gossip or of an answer.
    pub(super) fn permit(
        &mut self,
        now: Micros,
        in_flight: u64,
        is_bulk: bool,
    ) -> Result<(), Blocked> {
        let window = self.window();
        let round_trip_us = self.growth.smoothed;
        let is_paced = self.is_paced(now);
        let gate = if is_paced { window + window / 4 } else { window };
        let outer = window + window / 2 + HEADROOM_BYTES;
        if in_flight + PACKET_BYTES > outer || (is_bulk && in_flight + ROOM_MIN_BYTES > gate) {
            return Err(Blocked::Window);
        }
        let gated = is_paced.then(|| self.gate_pacer.delay(now, window, round_trip_us)).flatten();
        let due = gated.or_else(|| self.pacer.delay(now, outer, round_trip_us));
        due.map_or(Ok(()), |due| Err(Blocked::Until(due)))
    }

    pub(super) fn handle_sent(&mut self, now: Micros, bytes: u64) {
        self.pacer.spend(bytes);
        if self.is_paced(now) {
            self.gate_pacer.spend(bytes, self.window(), self.growth.smoothed);
        }
    }

    /// `has_data`: the window or a pacer holds data back.
    pub(super) fn handle_ack(&mut self, ack: &Ack, has_data: bool, round_trip_us: u64) {
        self.growth.record(round_trip_us);
        self.loss_ppm -= self.loss_ppm * ack.bytes.min(LOSS_HORIZON_BYTES) / LOSS_HORIZON_BYTES;
        let grows = has_data && self.cubic.window < self.delay.limit;
        if grows && self.cubic.is_current(ack.newest_sent) {
            self.cubic.grow(ack, round_trip_us);
        }
        if ack.timeouts >= PERSISTENT_TIMEOUTS {
            self.reduce(ack.arrives);
            self.cubic.window = WINDOW_MIN;
        }
        self.delay.handle_ack(ack, has_data);
    }

    pub(super) fn handle_loss(&mut self, now: Micros, loss: &Loss) {
        self.loss_ppm += (1_000_000 - self.loss_ppm) * loss.bytes / LOSS_HORIZON_BYTES;
        let counts = self.growth.has_grown() || self.loss_ppm > LOSS_PPM_MAX;
        if counts && self.cubic.is_current(loss.sent) {
            self.reduce(now);
        }
    }

    fn reduce(&mut self, now: Micros) {
        self.cubic.shrink(now);
        self.growth.reset();
    }

    fn is_paced(&self, now: Micros) -> bool {
        self.cubic.reduced.max(self.delay.exceeded_at).is_some_and(|at| now < at.plus(PACING_US))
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
