//! Disk faults: failed, full and slow disks, and power failures between any two effects of a step.

use weft_core::time::Span;
use weft_sim_network::{
    Posting, Settings, World,
    world::{disk::Boundary, faults::Fault},
};

use crate::secs;

/// Four validators under load for 20 seconds.
fn busy(settings: Settings) -> (World, Vec<usize>) {
    let mut world = World::new(Settings { validators: 4, clients: 2, copies: true, ..settings });
    let nodes = world.mesh(4);
    (0..2).for_each(|_| world.add_client(Span::from_millis(300), secs(20)));
    for node in &nodes {
        world.add_poster(*node, Posting::default(), secs(20));
    }
    (world, nodes)
}

/// The validator loses power repeatedly, each time at the same point of a step that syncs.
#[test]
#[ignore = "slow"]
fn slow_validator_never_equivocates_after_crashes_at_any_point() {
    let boundaries = [
        Boundary::BeforeWrite,
        Boundary::AfterWrite,
        Boundary::AfterMessages(0),
        Boundary::AfterMessages(1),
        Boundary::AfterMessages(3),
    ];
    for (seed, boundary) in (0..).zip(boundaries) {
        let (mut world, nodes) = busy(Settings::new(seed));
        for crash in 0..6 {
            world.plan_fault(secs(2 + 3 * crash), Fault::CrashAt(nodes[3], boundary, secs(3)));
        }
        world.run(secs(20)).unwrap();
        world.finish_and_check(secs(30)).unwrap();
        let lives = world.node(nodes[3]).lives();
        assert!(lives >= 6, "{boundary:?}: {lives} lives");
        assert!(world.node(0).events().convicted.is_empty());
    }
}

/// Written data survives the crash although no message about it was sent.
#[test]
fn written_step_without_messages_survives_a_crash() {
    let (mut world, nodes) = busy(Settings::new(20));
    world.run(secs(5)).unwrap();
    for (boundary, is_there) in [(Boundary::BeforeWrite, false), (Boundary::AfterWrite, true)] {
        let last = |world: &World| world.node(nodes[2]).disk_commits()[1];
        world.fault(&Fault::CrashAt(nodes[2], boundary, secs(3)));
        let (before, end) = (last(&world), world.now() + secs(3));
        let steps = world.node(nodes[2]).step_stats().steps;
        world.run_until(end, |world| !world.node(nodes[2]).is_live()).unwrap();
        assert!(!world.node(nodes[2]).is_live(), "{boundary:?}");
        assert!(world.node(nodes[2]).step_stats().steps > steps);
        assert_eq!(last(&world) > before, is_there, "{boundary:?}");
        world.run(secs(4)).unwrap();
        assert!(world.node(nodes[2]).is_live(), "the node restarts by itself");
    }
    world.run(secs(10)).unwrap();
    world.finish_and_check(secs(30)).unwrap();
}

#[test]
fn failed_sync_stops_a_node_until_its_restart() {
    let (mut world, nodes) = busy(Settings::new(21));
    world.plan_fault(secs(5), Fault::FailSync(nodes[1], secs(1)));
    world.run(secs(10)).unwrap();
    assert!(!world.node(nodes[1]).is_live(), "the node stays down");
    let others = world.node(nodes[0]).events().commits.len();
    assert!(others > 20, "the other nodes continue: {others}");
    world.fault(&Fault::Restart(nodes[1]));
    world.run(secs(10)).unwrap();
    assert!(world.node(nodes[1]).is_live());
    world.finish_and_check(secs(30)).unwrap();
}

#[test]
fn full_disk_stops_a_node_at_each_start_until_space_is_free() {
    let (mut world, nodes) = busy(Settings::new(22));
    world.plan_fault(secs(4), Fault::FillDisk(nodes[3]));
    for restart in 0..4 {
        world.plan_fault(secs(5 + 2 * restart), Fault::Restart(nodes[3]));
    }
    world.run(secs(13)).unwrap();
    assert!(!world.node(nodes[3]).is_live());
    assert_eq!(world.node(nodes[3]).lives(), 5);
    let written = world.node(nodes[3]).disk_commits();
    world.fault(&Fault::FreeDisk(nodes[3]));
    world.fault(&Fault::Restart(nodes[3]));
    world.run(secs(7)).unwrap();
    assert!(world.node(nodes[3]).disk_commits()[0] > written[0] + 20);
    world.finish_and_check(secs(30)).unwrap();
}

/// The machine is several steps ahead of its disk when power, a sync or a write fails.
#[test]
fn faults_with_unwritten_steps_lose_nothing_that_left_the_node() {
    let (mut world, nodes) = busy(Settings::new(24));
    let node = nodes[3];
    world.fault(&Fault::SlowDisk(node, Span::from_millis(120)));
    let faults = [Fault::Crash(node), Fault::FailSync(node, secs(1)), Fault::FillDisk(node)];
    for fault in faults.iter().cycle().take(9) {
        world.run(secs(1)).unwrap();
        let is_ahead = |world: &World| world.node(node).unwritten_steps() >= 4;
        world.run_until(world.now() + secs(5), is_ahead).unwrap();
        assert!(is_ahead(&world), "the machine continues during a sync");
        world.fault(fault);
        world.run(secs(1)).unwrap();
        assert!(!world.node(node).is_live(), "{fault:?}");
        world.check_safety().unwrap();
        world.fault(&Fault::FreeDisk(node));
        world.fault(&Fault::Restart(node));
    }
    world.run(secs(2)).unwrap();
    world.finish_and_check(secs(30)).unwrap();
    assert!(world.node(0).events().convicted.is_empty());
}

/// Each sync takes 80 ms longer on every disk: rounds get longer, and nothing fails.
#[test]
fn a_slow_disk_increases_the_commit_latency() {
    let latency = |slow_ms: u64| {
        let (mut world, nodes) = busy(Settings::new(23));
        for node in &nodes {
            world.fault(&Fault::SlowDisk(*node, Span::from_millis(slow_ms)));
        }
        let (from, to) = (world.now(), world.now() + secs(20));
        world.run(secs(20)).unwrap();
        world.finish_and_check(secs(30)).unwrap();
        world.summary(nodes[0], from, to).percentile_ms(50).unwrap()
    };
    let (fast, slow) = (latency(0), latency(80));
    println!("{fast} ms, and {slow} with slow disks");
    assert!(slow > fast + 160, "{fast} ms, and {slow} with slow disks");
}

/// One read fails after a number of successful ones, in a step or during the start of the node.
/// Decisions that depend on it are neither written nor sent, and the next start finds the old
/// state.
#[test]
fn failed_read_stops_a_node_without_data_loss() {
    let mut stops = 0;
    for (seed, good) in (30..).zip([0, 7, 40]) {
        let (mut world, nodes) = busy(Settings::new(seed));
        world.run(secs(3)).unwrap();
        for is_start in [false, true, false, true] {
            if is_start {
                world.fault(&Fault::Crash(nodes[3]));
            }
            world.fault(&Fault::FailRead(nodes[3], good, secs(2)));
            world.fault(&Fault::Restart(nodes[3]));
            world.run(secs(3)).unwrap();
            stops += usize::from(!world.node(nodes[3]).is_live());
            world.check_safety().unwrap();
            world.fault(&Fault::Restart(nodes[3]));
            assert!(world.node(nodes[3]).is_live(), "reads succeed again");
            world.run(secs(1)).unwrap();
        }
        world.finish_and_check(secs(30)).unwrap();
        assert!(world.node(nodes[0]).events().convicted.is_empty());
    }
    assert_eq!(stops, 12, "the node stopped each time");
}
