//! Signs of a queue on a path: a limit on the window that keeps the queue short, and the growth of
//! the round trip.
//!
//! Rules and constants are those of `net/src/congestion/`, with times in microseconds.

use super::recovery::Ack;
use crate::world::costs::Micros;

/// Queueing delay that the target permits. On a long path, half the round trip applies instead.
const QUEUE_TARGET_US: u64 = 40_000;

/// Bytes that a connection may queue beyond the target.
const ALLOWANCE_BYTES: u64 = 16_000;

/// The limit before the first measurement.
const FIRST_LIMIT_BYTES: u64 = 64_000;

/// Time for which a delay that is not the sender's own must last before the target rises.
const FOREIGN_DELAY_US: u64 = 2_000_000;

/// Growth of the round trip below which a path has no queue, as a divisor of the shortest one.
const EMPTY_QUEUE_DIVISOR: u64 = 16;

/// Growth of the round trip that counts on a path without jitter.
const GROWTH_MIN_US: u64 = 2_000;

/// Limits the window to the bytes that the path delivers within a target round trip.
#[derive(Debug)]
pub(super) struct DelayLimit {
    round: Round,
    /// Shortest round trip of all rounds.
    shortest: u64,
    target: u64,
    pub(super) limit: u64,
    /// Highest rate of a round since the target last rose, in bytes per second.
    best_rate: u64,
    /// End of the last round that showed no foreign delay.
    undisturbed_at: Micros,
    /// End of the last round that exceeded the target.
    pub(super) exceeded_at: Option<Micros>,
}

/// A round lasts until a packet that was sent within it is acknowledged.
#[derive(Debug)]
struct Round {
    start: Micros,
    /// Send time of the newest packet that was acknowledged before this round.
    sent_before: Micros,
    bytes: u64,
    /// Bytes that were acknowledged while no data waited.
    idle_bytes: u64,
    shortest: u64,
}

impl Round {
    const fn new(start: Micros, sent_before: Micros) -> Self {
        Self { start, sent_before, bytes: 0, idle_bytes: 0, shortest: u64::MAX }
    }
}

impl DelayLimit {
    pub(super) fn new(now: Micros, round_trip_us: u64) -> Self {
        Self {
            round: Round::new(now, now),
            shortest: round_trip_us,
            target: target_above(round_trip_us),
            limit: FIRST_LIMIT_BYTES,
            best_rate: 0,
            undisturbed_at: now,
            exceeded_at: None,
        }
    }

    pub(super) fn handle_ack(&mut self, ack: &Ack, has_data: bool) {
        let now = ack.arrives;
        self.round.bytes += ack.bytes;
        self.round.idle_bytes += if has_data { 0 } else { ack.bytes };
        self.round.shortest = self.round.shortest.min(now.0 - ack.newest_sent.0);
        if ack.newest_sent < self.round.start {
            return;
        }
        let round = std::mem::replace(&mut self.round, Round::new(now, ack.newest_sent));
        let elapsed = (now.0 - round.start.0).max(ack.newest_sent.0 - round.sent_before.0).max(1);
        self.shortest = self.shortest.min(round.shortest);
        self.target = self.target.min(target_above(round.shortest));
        let is_exceeded = round.shortest > self.target;
        let rate = round.bytes * 1_000_000 / elapsed;
        self.best_rate = self.best_rate.max(rate);
        let is_idle = round.idle_bytes > round.bytes / 2;
        let is_foreign = is_idle || rate < self.best_rate / 2;
        if !(is_exceeded && is_foreign) {
            self.undisturbed_at = now;
        } else if now >= self.undisturbed_at.plus(FOREIGN_DELAY_US) {
            self.target = round.shortest;
            self.best_rate = rate;
            self.undisturbed_at = now;
        }
        let has_room =
            !is_idle && round.shortest <= self.shortest + self.shortest / EMPTY_QUEUE_DIVISOR;
        let time = if has_room { self.target + round.shortest } else { self.target };
        let limit = round.bytes * time / elapsed + ALLOWANCE_BYTES;
        let is_first = self.exceeded_at != Some(round.start);
        let is_doubtful = is_idle || (is_foreign && is_first);
        self.limit = match (is_exceeded, is_doubtful) {
            (true, true) => limit.max(self.limit / 2),
            (true, false) => limit,
            (false, _) => limit.max(self.limit),
        };
        self.exceeded_at = is_exceeded.then_some(now).or(self.exceeded_at);
    }
}

fn target_above(round_trip_us: u64) -> u64 {
    round_trip_us + QUEUE_TARGET_US.max(round_trip_us / 2)
}

/// Tells a loss at a full queue from a random loss.
#[derive(Debug)]
pub(super) struct Growth {
    pub(super) smoothed: u64,
    /// Lowest smoothed round trip since the last reduction of the window.
    lowest: u64,
    /// Mean deviation of the samples from the smoothed round trip.
    jitter: u64,
}

impl Growth {
    pub(super) const fn new(smoothed: u64) -> Self {
        Self { smoothed, lowest: smoothed, jitter: 0 }
    }

    pub(super) fn record(&mut self, smoothed: u64) {
        self.jitter = (31 * self.jitter + 8 * smoothed.abs_diff(self.smoothed)) / 32;
        self.smoothed = smoothed;
        self.lowest = self.lowest.min(smoothed);
    }

    /// Whether the round trip has grown by more than jitter explains.
    pub(super) const fn has_grown(&self) -> bool {
        self.smoothed > self.lowest + GROWTH_MIN_US + self.jitter * 3 / 2
    }

    pub(super) const fn reset(&mut self) {
        self.lowest = self.smoothed;
    }
}
