//! Properties of the controller over a grid of links, with a round trip of 100 ms unless stated.

mod link;
mod world;

use std::time::Duration;

use self::{
    link::Shape,
    world::{
        Kind,
        Traffic::{self, Bulk, Frames, Idle},
        World,
    },
};
use crate::status::LinkLimit;

/// One flow after `warm_up` seconds, with the counts of the next `seconds`.
fn measure(shape: Shape, kind: Kind, traffic: [Traffic; 2], warm_up: u32, seconds: u32) -> World {
    let mut world = World::new(shape, &[kind], 1);
    world.offer(traffic);
    world.run(warm_up);
    world.run(seconds);
    world
}

/// Returns `u128::MAX` without samples.
fn percentile_ms(times: &[Duration], percent: usize) -> u128 {
    let mut times = times.to_vec();
    times.sort_unstable();
    times.get(times.len() * percent / 100).map_or(u128::MAX, Duration::as_millis)
}

/// Stream bytes per second from one end of a flow.
fn rate(world: &World, flow: usize, side: usize, seconds: u32) -> f64 {
    world.flows[flow][side].delivered as f64 / f64::from(seconds)
}

fn limit(world: &World) -> Option<LinkLimit> {
    LinkLimit::of(&world.flows[0][0].gauge.usage(world.now))
}

/// Whether the link counts as no limit, and three of four frames arrive within the time of one
/// retransmission: one way, one round trip, and the time to notice the loss.
fn carries_frames(kind: Kind, shape: Shape) -> bool {
    let world = measure(shape, kind, [Frames; 2], 2, 8);
    let end = &world.flows[0][0];
    let [p50, p75] = [50, 75].map(|percent| percentile_ms(&end.latencies, percent));
    println!("{kind:?}, {shape:?}: p50 {p50} ms, p75 {p75} ms");
    p75 <= u128::from(3 * (shape.delay_ms + shape.jitter_ms) + 50) && limit(&world).is_none()
}

#[test]
fn random_loss_delays_frames_by_a_retransmission_only_and_stalls_plain_cubic() {
    for loss in [0.01, 0.02, 0.05] {
        for (mbit, jitter_ms) in [(f64::INFINITY, 0), (f64::INFINITY, 30), (2.0, 0), (10.0, 10)] {
            let shape = Shape { jitter_ms, loss, mbit, ..Shape::CLEAN };
            assert!(carries_frames(Kind::Peer, shape), "{shape:?}");
        }
    }
    // At 1 %, plain Cubic carries just about this load; the next test shows its limit.
    for loss in [0.02, 0.05] {
        assert!(!carries_frames(Kind::Cubic, Shape { loss, ..Shape::CLEAN }), "{loss}");
    }
}

#[test]
fn a_new_bulk_transfer_uses_half_of_a_lossy_link_unlike_plain_cubic() {
    for (kind, loss) in [(Kind::Peer, 0.05), (Kind::Stream, 0.02), (Kind::Cubic, 0.01)] {
        let shape = Shape { loss, mbit: 10.0, ..Shape::CLEAN };
        let world = measure(shape, kind, [Bulk, Idle], 0, 12);
        let used = rate(&world, 0, 0, 12) / shape.bytes_per_second();
        println!("{kind:?}, {shape:?}: used {used:.2}");
        assert_eq!(used > 0.5, kind != Kind::Cubic, "{kind:?}, {shape:?}");
    }
}

#[test]
fn a_link_that_is_overloaded_in_both_directions_is_used_with_few_drops_and_a_short_queue() {
    for (mbit, seconds) in [(2.0, 12), (10.0, 4)] {
        for queue_ms in [10, 50, 1_000] {
            let shape = Shape { mbit, queue_ms, ..Shape::CLEAN };
            let world = measure(shape, Kind::Peer, [Bulk; 2], 4, seconds);
            for (side, link) in world.links.iter().enumerate() {
                let used = rate(&world, 0, side, seconds) / shape.bytes_per_second();
                let (passed, dropped) = (link.counts.passed_bytes, link.counts.dropped_bytes);
                let dropped = dropped as f64 / (passed + dropped) as f64;
                let queue = percentile_ms(&link.counts.waits, 90);
                println!("{shape:?}: used {used:.2}, dropped {dropped:.3}, queue {queue} ms");
                assert!(used >= 0.8 && dropped <= 0.05 && queue <= 120, "{shape:?}");
            }
            assert_eq!(limit(&world), Some(LinkLimit::Bandwidth), "{shape:?}");
        }
    }
}

#[test]
fn shares_a_link_with_plain_cubic() {
    for queue_ms in [50, 200, 500] {
        let shape = Shape { mbit: 2.0, queue_ms, ..Shape::CLEAN };
        let mut world = World::new(shape, &[Kind::Peer, Kind::Cubic], 1);
        world.offer([Bulk, Idle]);
        world.run(10);
        world.run(20);
        let shares = [0, 1].map(|flow| rate(&world, flow, 0, 20) / shape.bytes_per_second());
        println!("{shape:?}: shares {shares:.2?}");
        assert!(shares.iter().all(|share| *share > 0.2), "{shape:?}");
    }
}

#[test]
fn a_longer_route_does_no_lasting_harm() {
    let shape = Shape { delay_ms: 10, mbit: 4.0, queue_ms: 500, ..Shape::CLEAN };
    for before in [Frames, Bulk] {
        let mut world = measure(shape, Kind::Peer, [before, Idle], 0, 2);
        world.reshape(Shape { delay_ms: 100, ..shape });
        world.run(3);
        world.offer([Bulk, Idle]);
        world.run(8);
        world.run(3);
        let used = rate(&world, 0, 0, 3) / shape.bytes_per_second();
        assert!(used >= 0.8, "after {before:?}: {used}");
    }
}

#[test]
fn a_long_empty_path_fills_the_window_of_a_stream_within_ten_round_trips() {
    let shape = Shape { delay_ms: 200, ..Shape::CLEAN };
    let world = measure(shape, Kind::Peer, [Bulk, Idle], 0, 4);
    let window = world.flows[0][0].gauge.load().window;
    println!("window {window}");
    assert!(window >= 320 << 10, "{window}");
}

#[test]
fn a_short_stall_of_an_idle_path_keeps_a_part_of_the_window() {
    let shape = Shape { delay_ms: 200, ..Shape::CLEAN };
    let mut world = measure(shape, Kind::Peer, [Bulk, Idle], 0, 6);
    world.offer([Frames, Idle]);
    world.run(2);
    let before = world.flows[0][0].gauge.load().window;
    world.reshape(Shape { delay_ms: 500, ..shape });
    world.run(2);
    world.reshape(shape);
    world.run(1);
    let after = world.flows[0][0].gauge.load().window;
    println!("window {before}, then {after}");
    assert!(after >= before / 4, "{before}, then {after}");
}

#[test]
fn a_short_clean_path_is_as_fast_as_with_plain_cubic() {
    let shape = Shape { delay_ms: 1, mbit: 50.0, ..Shape::CLEAN };
    let [own, cubic] = [Kind::Peer, Kind::Cubic]
        .map(|kind| rate(&measure(shape, kind, [Bulk, Idle], 0, 1), 0, 0, 1));
    assert!(own >= 0.98 * cubic, "{own} B/s, plain Cubic {cubic} B/s");
}

#[test]
fn heavy_loss_reduces_the_window_and_is_named_as_the_limit() {
    let world = measure(Shape { loss: 0.2, ..Shape::CLEAN }, Kind::Peer, [Bulk, Idle], 5, 10);
    let window = world.flows[0][0].gauge.load().window;
    assert!(window < 12_000, "{window}");
    assert_eq!(limit(&world), Some(LinkLimit::Loss));
}

#[test]
fn the_gauge_reports_a_full_link_and_returns_to_zero() {
    let shape = Shape { loss: 0.01, mbit: 2.0, ..Shape::CLEAN };
    let mut world = measure(shape, Kind::Peer, [Bulk; 2], 0, 10);
    let gauge = world.flows[0][0].gauge.clone();
    let (load, usage) = (gauge.load(), gauge.usage(world.now));
    assert!((load.window / 2..load.window * 2).contains(&load.unacknowledged), "{load:?}");
    assert!((100..200).contains(&load.rtt.as_millis()), "{load:?}");
    let used = usage.bytes_per_second / shape.bytes_per_second();
    assert!((0.7..=1.0).contains(&used), "{usage:?}");

    // Bytes of an aborted stream, which quinn never sends, and then a pure receiver.
    world.offer([Idle, Bulk]);
    world.run(2);
    gauge.record_offered(100_000);
    world.run(10);
    world.offer([Idle; 2]);
    world.run(5);
    assert_eq!((gauge.load().unacknowledged, limit(&world)), (0, None));
}
