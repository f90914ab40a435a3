//! Pacers: quinn's own, and the finer one of `weft-net` for a full link.

use super::PACKET_BYTES;
use crate::world::costs::Micros;

/// Unit in which the pacer of the gate hands out bytes.
const UNIT_BYTES: u64 = 1_380;

/// The bucket of the gate holds two units, or the bytes of this time.
const BURST_NS: u64 = 4_000_000;

/// quinn's token bucket, which spreads a window over four fifths of a round trip.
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

/// The token bucket of the gate, which spreads a window over a round trip.
#[derive(Debug, Default)]
pub(super) struct GatePacer {
    /// Time at which the bucket was empty, or will be after a debt.
    empty_ns: u64,
}

impl GatePacer {
    /// The time to continue, if no packet may be sent now.
    pub(super) fn delay(&mut self, now: Micros, window: u64, round_trip_us: u64) -> Option<Micros> {
        let unit_ns = UNIT_BYTES * round_trip_us * 1_000 / window;
        let full_ns = (now.0 * 1_000).saturating_sub(BURST_NS.max(2 * unit_ns));
        self.empty_ns = self.empty_ns.max(full_ns);
        Some(Micros((self.empty_ns + unit_ns) / 1_000)).filter(|due| *due > now)
    }

    pub(super) const fn spend(&mut self, bytes: u64, window: u64, round_trip_us: u64) {
        self.empty_ns += bytes * round_trip_us * 1_000 / window;
    }
}
