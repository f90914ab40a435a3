//! Limit on the congestion window that keeps the queue of a full link short.
//!
//! A round lasts until a packet that was sent within it is acknowledged. The shortest round trip
//! of a round shows the standing queue, without jitter and bursts. The limit is the data that the
//! path delivers within a target round trip, plus a fixed allowance.
//!
//! The target lies somewhat above the shortest round trip. The target rises only for a delay that
//! is not the sender's own: a longer route, or the queue of another flow.

use std::time::{Duration, Instant};

/// Queueing delay that the target permits. On a long path, half the round trip applies instead.
const QUEUE_TARGET: Duration = Duration::from_millis(40);

/// Bytes that a connection may queue beyond the target. Connections that share a queue get equal
/// rates, because this allowance is the same for all.
const ALLOWANCE_BYTES: u64 = 16_000;

/// The limit before the first measurement.
const FIRST_LIMIT_BYTES: u64 = 64_000;

/// Time for which a foreign delay must last before the target rises.
const FOREIGN_DELAY_TIME: Duration = Duration::from_secs(2);

/// Growth of the round trip below which a path has no queue, as a divisor of the shortest one.
const EMPTY_QUEUE_DIVISOR: u32 = 16;

/// Measures rate and round trip, and limits the window.
#[derive(Clone, Debug)]
pub(super) struct DelayLimit {
    round: Round,
    /// Shortest round trip of all rounds.
    rtt_min: Duration,
    target: Duration,
    limit: u64,
    /// Highest rate of a round since the target last rose, in bytes per second.
    best_rate: u64,
    /// End of the last round that showed no foreign delay.
    undisturbed_at: Instant,
    /// End of the last round that exceeded the target.
    exceeded_at: Option<Instant>,
}

#[derive(Clone, Debug)]
struct Round {
    start: Instant,
    /// Send times of the newest acknowledged packet, before this round and so far.
    sent: (Instant, Instant),
    bytes: u64,
    /// Bytes that were acknowledged while no data waited.
    idle_bytes: u64,
    rtt_min: Duration,
}

impl Round {
    const fn new(start: Instant, sent: Instant) -> Self {
        Self { start, sent: (sent, sent), bytes: 0, idle_bytes: 0, rtt_min: Duration::MAX }
    }

    /// Bytes that the path delivers in `time`. Acknowledgements may arrive in a bunch, so the rate
    /// is at most that at which the packets were sent.
    fn delivered_in(&self, time: Duration, end: Instant) -> u64 {
        let elapsed = end.duration_since(self.start).max(self.sent.1.duration_since(self.sent.0));
        let bytes = u128::from(self.bytes) * time.as_nanos() / elapsed.as_nanos().max(1);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

impl DelayLimit {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            round: Round::new(now, now),
            rtt_min: Duration::MAX,
            target: Duration::MAX,
            limit: FIRST_LIMIT_BYTES,
            best_rate: 0,
            undisturbed_at: now,
            exceeded_at: None,
        }
    }

    /// Upper limit of the congestion window, in bytes.
    pub(super) const fn limit(&self) -> u64 {
        self.limit
    }

    /// Time at which the round trip last exceeded the target.
    pub(super) const fn exceeded_at(&self) -> Option<Instant> {
        self.exceeded_at
    }

    /// Records the acknowledgement of one packet, and whether more data waits.
    pub(super) fn record_ack(&mut self, now: Instant, sent: Instant, bytes: u64, has_data: bool) {
        let round = &mut self.round;
        round.bytes += bytes;
        round.idle_bytes += if has_data { 0 } else { bytes };
        round.rtt_min = round.rtt_min.min(now.duration_since(sent));
        round.sent.1 = round.sent.1.max(sent);
    }

    /// Evaluates the round if the packets of the last ACK frame have completed it.
    pub(super) fn end_batch(&mut self, now: Instant) {
        let newest = self.round.sent.1;
        if self.round.bytes == 0 || newest < self.round.start {
            return;
        }
        let round = std::mem::replace(&mut self.round, Round::new(now, newest));
        let rtt = round.rtt_min;
        self.rtt_min = self.rtt_min.min(rtt);
        self.target = self.target.min(rtt + QUEUE_TARGET.max(rtt / 2));
        let is_exceeded = rtt > self.target;
        let rate = round.delivered_in(Duration::from_secs(1), now);
        self.best_rate = self.best_rate.max(rate);
        // A sender that causes a queue has data, and keeps its rate.
        let is_idle = round.idle_bytes > round.bytes / 2;
        let is_foreign = is_idle || rate < self.best_rate / 2;
        if !(is_exceeded && is_foreign) {
            self.undisturbed_at = now;
        } else if now.duration_since(self.undisturbed_at) >= FOREIGN_DELAY_TIME {
            self.target = rtt;
            self.best_rate = rate;
            self.undisturbed_at = now;
        }
        // A rate shows two rounds after the limit that permitted it. With the target alone, a long
        // and empty path would gain only a fifth per round.
        let has_room = !is_idle && rtt <= self.rtt_min + self.rtt_min / EMPTY_QUEUE_DIVISOR;
        let time = if has_room { self.target + rtt } else { self.target };
        let limit = round.delivered_in(time, now).saturating_add(ALLOWANCE_BYTES);
        if is_exceeded {
            // The rate of an idle sender, or of one round in which an end stalled, is not that of
            // the path.
            let is_first = self.exceeded_at != Some(round.start);
            let is_doubtful = is_idle || (is_foreign && is_first);
            self.limit = if is_doubtful { limit.max(self.limit / 2) } else { limit };
            self.exceeded_at = Some(now);
        } else {
            // Below the target, a low rate only shows that the sender had little to send.
            self.limit = limit.max(self.limit);
        }
    }
}
