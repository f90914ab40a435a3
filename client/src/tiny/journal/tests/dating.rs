//! Times of a device without a clock, over drift, restarts and wraps of its counter.

use proptest::prelude::*;

use super::{super::*, world::*};

const HOUR_MS: u64 = 3_600_000;

/// A sensor with a counter of 32 bits, and the true times of its readings.
struct Sensor {
    world: World<1024, 4>,
    counter_ms: u64,
    /// The ms that the counter gains in a second.
    speed: u64,
    times_ms: Vec<u64>,
}

impl Sensor {
    fn new(counter_ms: u64, speed: u64) -> Self {
        Self { world: World::new(8), counter_ms, speed, times_ms: Vec::new() }
    }

    fn wait(&mut self, duration_ms: u64) {
        self.world.now_ms += duration_ms;
        self.counter_ms = (self.counter_ms + duration_ms * self.speed / 1_000) % (1 << 32);
    }

    fn record(&mut self, count: usize, period_ms: u64) {
        for _ in 0..count {
            self.wait(period_ms);
            let counter = Time::from_millis(self.counter_ms);
            self.world.start().record(&text("t", b"1"), counter).unwrap();
            self.times_ms.push(self.world.now_ms);
        }
    }

    fn restart(&mut self, off_ms: u64) {
        self.wait(off_ms);
        self.counter_ms = 0;
    }

    fn set_time(&mut self) {
        let now = Time::from_millis(self.world.now_ms);
        self.world.start().set_time(Span::from_millis(self.counter_ms), now).unwrap();
    }

    /// Delivers all readings, which must keep their order. Returns the largest error.
    fn error_ms(&mut self) -> u64 {
        self.world.drain();
        let rows = &self.world.network.rows["t"];
        assert_eq!(rows.len(), self.times_ms.len());
        assert!(rows.is_sorted_by(|a, b| a.0 < b.0), "{rows:?}");
        assert!(rows.iter().all(|row| row.0 <= self.world.now_ms));
        rows.iter().zip(&self.times_ms).map(|(row, ms)| row.0.abs_diff(*ms)).max().unwrap()
    }
}

#[test]
fn known_time_dates_later_readings_until_a_restart() {
    let mut sensor = Sensor::new((1 << 32) - 4 * HOUR_MS - 5, 1_000);
    sensor.set_time();
    for _ in 0..5 {
        sensor.record(3, HOUR_MS);
        assert_eq!(sensor.error_ms(), 0);
    }
    sensor.restart(HOUR_MS);
    for period_ms in [HOUR_MS, 30 * HOUR_MS] {
        sensor.record(1, period_ms);
        sensor.world.drain();
        assert_eq!(sensor.world.network.rows["t"].last().unwrap().0, sensor.counter_ms);
    }
}

#[test]
fn restart_changes_no_time_on_either_side() {
    // Without readings before the restart, the counter never shows a lower value.
    for before in [24, 0] {
        let mut sensor = Sensor::new(1_000, 1_000);
        sensor.set_time();
        sensor.record(before, HOUR_MS);
        sensor.restart(5 * HOUR_MS);
        sensor.record(24, HOUR_MS);
        sensor.set_time();
        assert_eq!(sensor.error_ms(), 0);
    }
}

#[test]
fn restart_shortly_before_a_wrap_is_no_wrap() {
    let mut sensor = Sensor::new((1 << 32) - 20 * HOUR_MS, 1_000);
    sensor.set_time();
    sensor.record(3, HOUR_MS);
    sensor.restart(HOUR_MS);
    sensor.record(3, HOUR_MS);
    sensor.set_time();
    assert_eq!(sensor.error_ms(), 0);
}

#[test]
fn value_out_of_order_is_no_restart() {
    let mut sensor = Sensor::new(1_000, 1_250);
    sensor.set_time();
    sensor.record(23, HOUR_MS);
    let earlier = Time::from_millis(sensor.counter_ms - 1);
    sensor.world.start().record(&text("other", b"1"), earlier).unwrap();
    sensor.record(1, HOUR_MS);
    sensor.set_time();
    assert!(sensor.error_ms() < 100);
}

#[test]
fn short_runs_with_similar_values_are_restarts() {
    let mut sensor = Sensor::new(1_000, 1_000);
    sensor.set_time();
    for uptime_ms in [5_002, 5_001, 5_000] {
        sensor.record(1, uptime_ms);
        sensor.restart(HOUR_MS);
    }
    sensor.set_time();
    assert!(sensor.error_ms() < 10_000);
}

#[test]
fn wraps_need_no_earlier_time() {
    for (days, error_ms) in [(30, 0), (200, 96 * HOUR_MS)] {
        let mut sensor = Sensor::new(3 << 30, 1_000);
        sensor.record(days, 24 * HOUR_MS);
        sensor.set_time();
        assert!(sensor.error_ms() <= error_ms, "{days} days");
    }
}

#[test]
fn time_that_the_journal_knows_is_not_written_again() {
    let mut sensor = Sensor::new(1_000, 1_000);
    sensor.set_time();
    let flash = sensor.world.chip.bytes.clone();
    sensor.wait(HOUR_MS);
    sensor.set_time();
    assert!(sensor.world.chip.bytes == flash);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..Default::default() })]

    #[test]
    fn week_of_drift_is_interpolated(speed in 950..1_060_u64, hours_to_wrap in 1..400_u64) {
        let mut sensor = Sensor::new((1 << 32) - hours_to_wrap * HOUR_MS + 1, speed);
        sensor.set_time();
        sensor.record(42, 4 * HOUR_MS);
        sensor.wait(HOUR_MS);
        sensor.set_time();
        prop_assert!(sensor.error_ms() < 100);
    }

    #[test]
    fn readings_keep_their_order_over_restarts(
        speed in 950..1_050_u64,
        runs in prop::collection::vec((2..20_usize, 0..3 * HOUR_MS), 1..6),
    ) {
        let mut sensor = Sensor::new(1_000, speed);
        sensor.set_time();
        let mut unknown_ms = 0;
        for (count, off_ms) in runs {
            sensor.record(count, HOUR_MS);
            sensor.restart(off_ms);
            unknown_ms += off_ms;
        }
        sensor.record(2, HOUR_MS);
        sensor.set_time();
        prop_assert!(sensor.error_ms() < unknown_ms + 5 * HOUR_MS);
    }
}
