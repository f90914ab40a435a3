//! Load gauge of one connection, which the congestion controller and the writers of streams share.
//!
//! Bookkeeping without I/O and without the lock of the connection. quinn reports the bytes in
//! flight with each acknowledgement; in between, and for unsent bytes, the gauge estimates.
//! Invariant: an error of the estimate ends with the first acknowledgement on an idle connection.

use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::pacer::Pacer;

/// Smallest room that the gate hands out, and smallest transmission that surely has data.
const PACKET_BYTES: u64 = 1_200;

/// Time constant of the moving averages in [`Usage`].
const RECENT: Duration = Duration::from_secs(10);

/// The gauge of one connection.
#[derive(Debug, Default)]
pub(crate) struct Gauge {
    state: Mutex<State>,
    /// Notified when the window has room for a waiting writer.
    pub(crate) room_opened: Notify,
}

#[derive(Debug, Default)]
struct State {
    budget: Budget,
    pacer: Pacer,
    in_flight: u64,
    /// Bytes that quinn has accepted and not yet sent.
    unsent: u64,
    /// Bytes that quinn has accepted since its last transmission.
    fresh: u64,
    /// Whether a writer has ever asked for room.
    is_gated: bool,
    /// Whether a bulk writer waits for room.
    bulk_waits: bool,
    /// Number of urgent writers that wait for the pacer.
    urgent_waits: usize,
    /// Start of the waiting time that `recent` lacks. `None` while no writer waits.
    waiting_since: Option<Instant>,
    recent: Recent,
}

/// Sums whose terms decay with the time constant [`RECENT`].
#[derive(Debug, Default)]
struct Recent {
    at: Option<Instant>,
    acknowledged_bytes: f64,
    /// The part of these bytes that was acknowledged while data waited.
    busy_bytes: f64,
    lost_bytes: f64,
    waited_seconds: f64,
}

/// Current load of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) rtt: Duration,
    pub(crate) window: u64,
    /// Bytes that quinn has accepted and the peer has not acknowledged.
    pub(crate) unacknowledged: u64,
}

/// Use of a connection over time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    /// Share of recent time in which data waited for the window or the pacer.
    pub(crate) waiting_share: f64,
    /// Lost share of the recent bytes.
    pub(crate) loss_rate: f64,
    /// Rate of delivery while data waited.
    pub(crate) bytes_per_second: f64,
}

/// State of the sender after an ACK frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acknowledged {
    pub(crate) bytes: u64,
    pub(crate) in_flight: u64,
    /// Whether quinn had nothing to send at its last attempt.
    pub(crate) app_limited: bool,
}

/// Output of the congestion controller.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Budget {
    pub(crate) window: u64,
    pub(crate) rtt: Duration,
    /// Bytes that the gate lets be unacknowledged.
    pub(crate) limit: u64,
    /// Bytes per second, if writes are paced.
    pub(crate) pacing_rate: Option<u64>,
}

/// Reason why a writer must wait.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Blocked {
    /// The window is full until [`Gauge::room_opened`].
    Window,
    /// The pacer has no tokens until this time.
    Until(Instant),
}

impl Gauge {
    /// Returns the bytes that a writer may hand to quinn now. After an error, the writer counts as
    /// waiting until it gets room or calls [`Self::end_wait`].
    pub(crate) fn request_room(&self, now: Instant) -> Result<u64, Blocked> {
        let mut state = self.state();
        state.is_gated = true;
        let room = state.room().ok_or(Blocked::Window);
        let room = room.and_then(|room| Ok(room.min(state.paced(now).map_err(Blocked::Until)?)));
        state.bulk_waits = room.is_err();
        state.count_wait(now);
        room
    }

    /// Returns the bytes that an urgent writer may hand to quinn now, or the time to ask again.
    pub(crate) fn request_urgent(&self, now: Instant) -> Result<u64, Instant> {
        self.state().paced(now)
    }

    /// Records that an urgent writer begins or ends a wait for the pacer.
    pub(crate) fn set_urgent_wait(&self, now: Instant, waits: bool) {
        let mut state = self.state();
        state.urgent_waits = state.urgent_waits.saturating_add_signed(if waits { 1 } else { -1 });
        state.count_wait(now);
    }

    /// Ends the wait of a writer that no longer needs room.
    pub(crate) fn end_wait(&self, now: Instant) {
        let mut state = self.state();
        state.bulk_waits = false;
        state.count_wait(now);
    }

    /// Whether writers ask for room at all, and whether one waits for room or for the pacer.
    pub(crate) fn gate_flags(&self) -> (bool, bool) {
        let state = self.state();
        (state.is_gated, state.waiting_since.is_some())
    }

    /// Counts bytes before they are offered to quinn, which may send them at once.
    pub(crate) fn record_offered(&self, bytes: u64) {
        let mut state = self.state();
        state.unsent += bytes;
        state.fresh += bytes;
    }

    /// Takes back offered bytes that quinn did not accept.
    pub(crate) fn record_refused(&self, bytes: u64) {
        let mut state = self.state();
        state.unsent = state.unsent.saturating_sub(bytes);
        state.fresh = state.fresh.saturating_sub(bytes);
        self.notify(state);
    }

    /// Records a transmission. A short one may be a pure acknowledgement, which is never in flight.
    pub(crate) fn record_sent(&self, bytes: u64) {
        let mut state = self.state();
        let data = bytes.min(state.unsent);
        state.unsent -= data;
        state.fresh = 0;
        if let Some(rate) = state.budget.pacing_rate {
            state.pacer.spend(bytes, rate);
        }
        state.in_flight += if bytes >= PACKET_BYTES { bytes } else { data };
    }

    pub(crate) fn record_ack(&self, now: Instant, ack: Acknowledged, budget: Budget) {
        let mut state = self.state();
        state.in_flight = ack.in_flight;
        if ack.app_limited {
            // Forgets the bytes of aborted streams.
            state.unsent = state.unsent.min(state.fresh);
        }
        state.budget = budget;
        let is_busy = state.waiting_since.is_some();
        let recent = state.recent.at(now);
        recent.acknowledged_bytes += ack.bytes as f64;
        recent.busy_bytes += if is_busy { ack.bytes as f64 } else { 0.0 };
        self.notify(state);
    }

    pub(crate) fn record_loss(&self, now: Instant, bytes: u64, budget: Budget) {
        let mut state = self.state();
        state.in_flight = state.in_flight.saturating_sub(bytes);
        state.budget = budget;
        state.recent.at(now).lost_bytes += bytes as f64;
        self.notify(state);
    }

    pub(crate) fn load(&self) -> Load {
        let state = self.state();
        let Budget { window, rtt, .. } = state.budget;
        Load { rtt, window, unacknowledged: state.in_flight + state.unsent }
    }

    pub(crate) fn usage(&self, now: Instant) -> Usage {
        let mut state = self.state();
        state.count_wait(now);
        let recent = state.recent.at(now);
        let bytes = recent.acknowledged_bytes + recent.lost_bytes;
        Usage {
            waiting_share: (recent.waited_seconds / RECENT.as_secs_f64()).min(1.0),
            loss_rate: recent.lost_bytes / bytes.max(PACKET_BYTES as f64),
            bytes_per_second: recent.busy_bytes / recent.waited_seconds.max(1.0),
        }
    }

    fn notify(&self, state: MutexGuard<'_, State>) {
        let wakes = state.bulk_waits && state.room().is_some();
        drop(state);
        if wakes {
            self.room_opened.notify_one();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn room(&self) -> Option<u64> {
        let room = self.budget.limit.saturating_sub(self.in_flight + self.unsent);
        (room >= PACKET_BYTES).then_some(room)
    }

    fn paced(&mut self, now: Instant) -> Result<u64, Instant> {
        let Some(rate) = self.budget.pacing_rate else { return Ok(u64::MAX) };
        self.pacer.allowance(now, rate, self.unsent)
    }

    /// Adds the waiting time until `now`. Call it after each change of the waiting writers.
    fn count_wait(&mut self, now: Instant) {
        let waits = self.bulk_waits || self.urgent_waits > 0;
        if let Some(since) = std::mem::replace(&mut self.waiting_since, waits.then_some(now)) {
            let time = now.saturating_duration_since(since);
            self.recent.at(now).waited_seconds += time.as_secs_f64();
        }
    }
}

impl Recent {
    /// Lets the sums decay until `now`.
    fn at(&mut self, now: Instant) -> &mut Self {
        let then = self.at.unwrap_or(now);
        let factor = (-now.saturating_duration_since(then).div_duration_f64(RECENT)).exp();
        self.at = Some(now.max(then));
        self.acknowledged_bytes *= factor;
        self.busy_bytes *= factor;
        self.lost_bytes *= factor;
        self.waited_seconds *= factor;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_of_urgent_and_bulk_writers_count_once() {
        let (gauge, start) = (Gauge::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        assert!(gauge.request_room(at(0)).is_err());
        gauge.set_urgent_wait(at(100), true);
        gauge.end_wait(at(100));
        gauge.set_urgent_wait(at(200), true);
        gauge.set_urgent_wait(at(300), false);
        assert_eq!(gauge.gate_flags(), (true, true), "the window must keep growing");
        gauge.set_urgent_wait(at(400), false);
        assert_eq!(gauge.gate_flags(), (true, false));
        let waited = RECENT.mul_f64(gauge.usage(at(500)).waiting_share);
        assert!((380..=400).contains(&waited.as_millis()), "{waited:?}");
    }
}
