//! One direction of a modelled link: random loss, a bottleneck with a queue, delay and jitter.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

/// Properties of a link, the same in both directions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) delay_ms: u64,
    /// Upper end of a uniform extra delay. Packets keep their order.
    pub(super) jitter_ms: u64,
    pub(super) loss: f64,
    pub(super) mbit: f64,
    /// A packet that would wait longer at the bottleneck is dropped.
    pub(super) queue_ms: u64,
}

impl Shape {
    /// A round trip of 100 ms, and nothing else.
    pub(super) const CLEAN: Self =
        Self { delay_ms: 50, jitter_ms: 0, loss: 0.0, mbit: f64::INFINITY, queue_ms: 50 };

    pub(super) fn bytes_per_second(&self) -> f64 {
        self.mbit * 125_000.0
    }
}

/// Counts of the bottleneck.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts {
    pub(super) passed_bytes: usize,
    pub(super) dropped_bytes: usize,
    /// Time that each passed packet waited.
    pub(super) waits: Vec<Duration>,
}

pub(super) struct Link {
    pub(super) shape: Shape,
    pub(super) counts: Counts,
    random: StdRng,
    free_at: Instant,
    /// Arrival time, flow and bytes of each packet in flight.
    packets: VecDeque<(Instant, usize, BytesMut)>,
}

impl Link {
    pub(super) fn new(shape: Shape, seed: u64, now: Instant) -> Self {
        let random = StdRng::seed_from_u64(seed);
        Self { shape, counts: Counts::default(), random, free_at: now, packets: VecDeque::new() }
    }

    pub(super) fn send(&mut self, now: Instant, flow: usize, packet: &[u8]) {
        let Shape { delay_ms, jitter_ms, loss, queue_ms, .. } = self.shape;
        if loss > 0.0 && self.random.random_bool(loss) {
            return;
        }
        let wait = self.free_at.saturating_duration_since(now);
        if wait > Duration::from_millis(queue_ms) {
            self.counts.dropped_bytes += packet.len();
            return;
        }
        self.counts.passed_bytes += packet.len();
        self.counts.waits.push(wait);
        let on_wire = Duration::from_secs_f64(packet.len() as f64 / self.shape.bytes_per_second());
        self.free_at = now + wait + on_wire;
        let mut arrival = self.free_at + Duration::from_millis(delay_ms);
        if jitter_ms > 0 {
            arrival += Duration::from_millis(jitter_ms).mul_f64(self.random.random());
        }
        let arrival = self.packets.back().map_or(arrival, |last| last.0.max(arrival));
        self.packets.push_back((arrival, flow, packet.into()));
    }

    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.packets.front().map(|packet| packet.0)
    }

    pub(super) fn receive(&mut self, now: Instant) -> Option<(usize, BytesMut)> {
        let (_, flow, packet) = self.packets.pop_front_if(|packet| packet.0 <= now)?;
        Some((flow, packet))
    }
}
