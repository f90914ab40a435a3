//! Congestion control: quinn's Cubic, changed to ignore random loss and to keep queues short.
//!
//! Cubic sets the window. Three rules surround it:
//!
//! - A loss reaches Cubic only if the round trip has grown ([`RttGrowth`]) or the rate of loss is
//!   high. Persistent congestion and ECN marks always reach Cubic.
//! - The window never exceeds the limit that [`DelayLimit`] derives from rate and round trip.
//! - After either sign of a full link, the gate of a peer connection paces its writes.
//!
//! Reasons and measurements: `docs/decisions/network.md`.

mod delay;
mod growth;
#[cfg(test)]
mod tests;

use std::{
    any::Any,
    sync::Arc,
    time::{Duration, Instant},
};

use quinn::congestion::{Controller, ControllerFactory, Cubic};
use quinn_proto::RttEstimator;

use self::{delay::DelayLimit, growth::RttGrowth};
use crate::gauge::{Acknowledged, Budget, Gauge};

/// Share of lost bytes above which loss counts as congestion at a steady round trip: the queue of
/// the bottleneck is too short to measure, or a policer drops packets.
const LOSS_RATE_MAX: f64 = 0.08;

/// Bytes over which the rate of loss is averaged: some 500 packets.
const LOSS_HORIZON_BYTES: f64 = 720_000.0;

/// Time for which the gate paces after the last sign of a full link.
const PACING_TIME: Duration = Duration::from_secs(30);

/// Part of the headroom above a gated window that does not grow with the window: four packets.
const HEADROOM_BYTES: u64 = 6_000;

/// Builds the controllers of one connection, which report to `gauge`. A connection gets a new
/// controller when its path changes. Without a gauge, the factory serves any number of connections.
#[derive(Debug)]
pub(crate) struct Factory {
    pub(crate) gauge: Option<Arc<Gauge>>,
}

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(LossTolerantCubic {
            cubic: Cubic::new(Arc::default(), now, mtu),
            delay: DelayLimit::new(now),
            growth: RttGrowth::default(),
            loss_rate: 0.0,
            reduced_at: None,
            batch_bytes: 0,
            is_gated: false,
            writer_waits: false,
            gauge: self.gauge.clone().unwrap_or_default(),
        })
    }
}

#[derive(Clone, Debug)]
struct LossTolerantCubic {
    cubic: Cubic,
    delay: DelayLimit,
    growth: RttGrowth,
    /// Moving average of the lost share of bytes.
    loss_rate: f64,
    /// Time at which Cubic last reduced its window.
    reduced_at: Option<Instant>,
    /// Bytes that the current ACK frame has acknowledged so far.
    batch_bytes: u64,
    /// Copies of the gauge's flags, renewed once per ACK frame.
    is_gated: bool,
    writer_waits: bool,
    gauge: Arc<Gauge>,
}

impl LossTolerantCubic {
    fn congestion_window(&self) -> u64 {
        self.cubic.window().min(self.delay.limit())
    }

    fn budget(&self, now: Instant) -> Budget {
        let window = self.congestion_window();
        let rtt = self.growth.rtt();
        let full_at = self.reduced_at.max(self.delay.exceeded_at());
        if full_at.is_none_or(|at| now.duration_since(at) >= PACING_TIME) {
            return Budget { window, rtt, limit: window, pacing_rate: None };
        }
        let rate = u128::from(window) * 1_000_000 / rtt.as_micros().max(1);
        let pacing_rate = Some(u64::try_from(rate).unwrap_or(u64::MAX));
        // The pacer enforces the window. The extra quarter covers delayed acknowledgements.
        Budget { window, rtt, limit: window + window / 4, pacing_rate }
    }

    fn record_outcome(&mut self, bytes: u64, is_lost: bool) {
        let weight = (bytes as f64 / LOSS_HORIZON_BYTES).min(1.0);
        self.loss_rate += weight * (f64::from(is_lost) - self.loss_rate);
    }
}

impl Controller for LossTolerantCubic {
    fn on_sent(&mut self, _now: Instant, bytes: u64, _last_packet_number: u64) {
        self.gauge.record_sent(bytes);
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        if self.batch_bytes == 0 {
            (self.is_gated, self.writer_waits) = self.gauge.gate_flags();
            self.growth.record(rtt.get());
        }
        self.batch_bytes += bytes;
        self.record_outcome(bytes, false);
        let has_data = !app_limited || self.writer_waits;
        self.delay.record_ack(now, sent, bytes, has_data);
        // Cubic grows only while its window is the limit.
        let grows = has_data && self.cubic.window() < self.delay.limit();
        self.cubic.on_ack(now, sent, bytes, !grows, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, last: Option<u64>) {
        self.cubic.on_end_acks(now, in_flight, app_limited, last);
        self.delay.end_batch(now);
        let bytes = std::mem::take(&mut self.batch_bytes);
        let ack = Acknowledged { bytes, in_flight, app_limited };
        self.gauge.record_ack(now, ack, self.budget(now));
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, persistent: bool, lost: u64) {
        self.record_outcome(lost, true);
        let is_ecn_mark = lost == 0;
        if persistent || is_ecn_mark || self.growth.has_grown() || self.loss_rate > LOSS_RATE_MAX {
            self.cubic.on_congestion_event(now, sent, persistent, lost);
            // Cubic reduces once for all packets that were in flight together.
            if Some(sent) > self.reduced_at {
                self.reduced_at = Some(now);
                self.growth.reset();
            }
        }
        self.gauge.record_loss(now, lost, self.budget(now));
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    /// quinn sends no acknowledgement while data waits for this window. So where the gate enforces
    /// the congestion window, quinn gets headroom for retransmissions and urgent messages.
    fn window(&self) -> u64 {
        let window = self.congestion_window();
        if self.is_gated { window + window / 2 + HEADROOM_BYTES } else { window }
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
