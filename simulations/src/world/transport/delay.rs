//! Standing queue of a path, and the limit on the window that keeps it short.
//!
//! The rule and its constants are those of `net/src/congestion/delay.rs`, in virtual time. A round
//! lasts until a packet that was sent within it is acknowledged. Times are in microseconds.

use super::recovery::Ack;
use crate::world::costs::Micros;

/// Standing queue from which a loss counts as congestion.
const QUEUE_MIN_US: u64 = 20_000;

/// Standing queue above which the limit falls. On a long path, half the base round trip applies.
const QUEUE_TARGET_US: u64 = 50_000;

/// Bytes that a connection may queue beyond the target.
const ALLOWANCE_BYTES: u64 = 12_000;

/// The limit before the first measurement.
const FIRST_LIMIT_BYTES: u64 = 64_000;

/// Time for which a queue may stand before a drain, which measures the base round trip anew.
const DRAIN_AFTER_US: u64 = 10_000_000;

/// Duration of a drain.
const DRAIN_ROUNDS: u8 = 3;

/// Lowest limit during a drain.
const DRAIN_LIMIT_MIN_BYTES: u64 = 6_000;

/// Measures the standing queue and limits the window.
#[derive(Debug)]
pub(super) struct DelayLimit {
    round: Round,
    /// Shortest round trip since the last drain.
    base: u64,
    /// Standing queue of the last complete round.
    queue: u64,
    /// End of the last round without a standing queue.
    empty_at: Micros,
    limit: u64,
    drain: Option<Drain>,
}

#[derive(Debug)]
struct Round {
    start: Micros,
    bytes: u64,
    shortest: u64,
}

#[derive(Debug)]
struct Drain {
    limit: u64,
    rounds_left: u8,
    shortest: u64,
}

impl Round {
    const fn new(start: Micros) -> Self {
        Self { start, bytes: 0, shortest: u64::MAX }
    }

    /// Bytes that the path delivers in `us`, at the rate of this round.
    fn delivered_in(&self, us: u64, end: Micros) -> u64 {
        self.bytes.saturating_mul(us) / (end.0 - self.start.0).max(1)
    }
}

impl DelayLimit {
    pub(super) const fn new(now: Micros, base: u64) -> Self {
        let round = Round::new(now);
        Self { round, base, queue: 0, empty_at: now, limit: FIRST_LIMIT_BYTES, drain: None }
    }

    /// Upper limit of the congestion window, in bytes.
    pub(super) fn limit(&self) -> u64 {
        self.drain.as_ref().map_or(self.limit, |drain| drain.limit)
    }

    pub(super) const fn has_queue(&self) -> bool {
        self.queue >= QUEUE_MIN_US
    }

    pub(super) fn handle_ack(&mut self, ack: &Ack) {
        let now = ack.arrives;
        self.round.bytes += ack.bytes;
        self.round.shortest = self.round.shortest.min(now.0 - ack.newest_sent.0);
        if ack.newest_sent < self.round.start {
            return;
        }
        let round = std::mem::replace(&mut self.round, Round::new(now));
        self.base = self.base.min(round.shortest);
        self.queue = round.shortest - self.base;
        if let Some(drain) = &mut self.drain {
            drain.shortest = drain.shortest.min(round.shortest);
            drain.rounds_left -= 1;
            if drain.rounds_left == 0 {
                self.base = drain.shortest;
                self.queue = round.shortest - self.base;
                self.empty_at = now;
                self.drain = None;
            }
            return;
        }
        let target = QUEUE_TARGET_US.max(self.base / 2);
        let limit = round.delivered_in(self.base + target, now) + ALLOWANCE_BYTES;
        self.limit = if self.queue > target { limit } else { limit.max(self.limit) };
        if self.queue < QUEUE_MIN_US / 2 {
            self.empty_at = now;
        } else if now >= self.empty_at.plus(DRAIN_AFTER_US) {
            let limit = round.delivered_in(self.base * 3 / 4, now).max(DRAIN_LIMIT_MIN_BYTES);
            self.drain = Some(Drain { limit, rounds_left: DRAIN_ROUNDS, shortest: u64::MAX });
        }
    }
}
