//! Finality: all nodes commit one order with low latency, under crashes and partitions.

use std::sync::Arc;

use weft_core::{
    digest::NodeId,
    keys::DeviceVerifier,
    machine::{Input, Limits, Machine, Outbox, Setup, ToNet},
    message::Message,
    time::Span,
};
use weft_sim_network::{Links, Posting, Settings, World, world::faults::Fault};

use crate::{ms, secs};

fn world(seed: u64, validators: u64) -> World {
    World::new(Settings { validators, clients: 3, copies: true, ..Settings::new(seed) })
}

/// A full mesh of `validators` with three clients and two sensors, for `span`.
fn busy(seed: u64, validators: u64, span: Span) -> (World, Vec<usize>) {
    let mut world = world(seed, validators);
    let nodes = world.mesh(usize::try_from(validators).unwrap());
    for _ in 0..3 {
        world.add_client(ms(400), span);
    }
    for node in nodes.iter().take(2) {
        world.add_poster(*node, Posting { roams: 10, ..Posting::default() }, span);
    }
    (world, nodes)
}

fn commits(world: &World, node: usize) -> usize {
    world.node(node).events().commits.len()
}

#[test]
#[ignore = "slow"]
fn slow_committees_of_all_sizes_agree_on_the_order() {
    for validators in [1, 2, 3, 4, 7] {
        let (mut world, nodes) = busy(validators, validators, secs(10));
        world.run(secs(10)).unwrap();
        world.finish_and_check(secs(3)).unwrap();
        let all = world.node(nodes[0]).status().unwrap().next.0;
        let leaves = world.node(0).events().commits.iter().map(|commit| commit.leaves.len());
        assert_eq!(leaves.sum::<usize>() as u64, all);
    }
}

/// Time from submission to the commit on the same node, in ms: median, 99th percentile and maximum.
/// Four validators with link delays of 1 to 5 ms, and a sensor at each.
fn latency(every: Span, span: Span) -> [u64; 3] {
    let mut settings = Settings { validators: 4, ..Settings::new(7) };
    settings.links = Links { delay: [ms(1), ms(5)], jitter: ms(1), ..Links::default() };
    settings.busy = ms(1);
    let mut world = World::new(settings);
    for node in world.mesh(4) {
        world.add_poster(node, Posting { every, ..Posting::default() }, span);
    }
    world.run(span).unwrap();
    world.finish_and_check(secs(3)).unwrap();
    let mut taken: Vec<u64> = Vec::new();
    for (id, (since, at)) in &world.finals().submitted {
        let mut commits = world.node(*at).events().commits.iter();
        let commit = commits.find(|commit| commit.leaves.iter().any(|leaf| leaf.tx == *id));
        taken.extend(commit.map(|commit| commit.at.since(*since).as_millis()));
    }
    taken.sort_unstable();
    [50, 99, 100].map(|percent| taken[(taken.len() - 1) * percent / 100])
}

/// The latency model gives 141 and 210 ms (docs/spec/consensus.md).
#[test]
fn finality_in_a_local_network_takes_three_rounds() {
    let [p50, p99, most] = latency(ms(50), secs(20));
    println!("busy: p50 {p50} p99 {p99} most {most} ms");
    assert!(p50 <= 150 && p99 <= 220, "p50 {p50}, p99 {p99}");
    let [p50, p99, most] = latency(secs(12), secs(300));
    println!("idle: p50 {p50} p99 {p99} most {most} ms");
    assert!(p50 <= 250 && p99 <= 400, "p50 {p50}, p99 {p99}");
}

/// ```text
/// a - b
/// | x |    f gets checkpoints only from its gossip source, which crashes in an idle network
/// c - d
///  \ /
///   f
/// ```
#[test]
fn follower_replaces_a_crashed_gossip_source_in_an_idle_network() {
    let mut died = 0;
    for seed in 51..57 {
        let mut settings = Settings { validators: 4, clients: 3, ..Settings::new(seed) };
        settings.limits.peers_target = 0;
        let mut world = World::new(settings);
        let nodes = world.mesh(4);
        let follower = world.add_node();
        world.connect(follower, nodes[2]);
        world.connect(follower, nodes[3]);
        (0..3).for_each(|_| world.add_client(ms(200), secs(15)));
        world.run(secs(15)).unwrap();
        world.finish_and_check(secs(5)).unwrap();
        let [Some(source), None] = sources(&world, follower) else { continue };
        died += 1;
        world.fault(&Fault::Crash(source));
        world.run(secs(40)).unwrap();
        let lag = commits(&world, 0) - commits(&world, follower);
        assert!(lag < 5, "seed {seed}: {lag} commits behind");
    }
    assert!(died > 0, "no follower had a single source");
}

/// The gossip sources among the two peers of a follower.
fn sources(world: &World, follower: usize) -> [Option<usize>; 2] {
    let id = world.id(follower);
    let is_source = |node: &usize| {
        let status = world.node(*node).status().unwrap();
        status.peers.iter().any(|peer| peer.id == id && peer.eager)
    };
    let mut found = [2, 3].into_iter().filter(is_source);
    [found.next(), found.next()]
}

/// ```text
/// a - b  |  c - d      neither side has a quorum for ten seconds
/// ```
#[test]
fn split_committee_stops_and_continues_after_reconnection() {
    let (mut world, nodes) = busy(11, 4, secs(25));
    world.run(secs(5)).unwrap();
    world.part(&nodes[..2], true);
    world.run(secs(2)).unwrap();
    let before: Vec<usize> = nodes.iter().map(|node| commits(&world, *node)).collect();
    world.run(secs(8)).unwrap();
    let after: Vec<usize> = nodes.iter().map(|node| commits(&world, *node)).collect();
    assert_eq!(before, after);
    world.part(&nodes[..2], false);
    world.run(secs(10)).unwrap();
    assert!(commits(&world, 0) > after[0] + 20);
    world.finish_and_check(secs(5)).unwrap();
}

/// ```text
/// a - b - c   x        d crashes: its slots cost a timeout each, until it is no longer a leader
/// ```
#[test]
fn three_of_four_validators_continue() {
    let (mut world, nodes) = busy(12, 4, secs(20));
    world.run(secs(5)).unwrap();
    world.fault(&Fault::Crash(nodes[3]));
    let before = commits(&world, 0);
    world.run(secs(15)).unwrap();
    assert!(commits(&world, 0) > before + 60, "{} commits", commits(&world, 0) - before);
    world.finish_and_check(secs(5)).unwrap();
}

/// ```text
/// a - b   x   x        c and d crash; a and b accept and gossip; c restarts
/// ```
#[test]
fn transactions_become_final_when_a_third_validator_returns() {
    let (mut world, nodes) = busy(13, 4, secs(20));
    world.run(secs(5)).unwrap();
    world.fault(&Fault::Crash(nodes[2]));
    world.fault(&Fault::Crash(nodes[3]));
    world.run(secs(1)).unwrap();
    let (before, held) = (commits(&world, 0), world.acknowledged());
    world.run(secs(10)).unwrap();
    assert_eq!(commits(&world, 0), before);
    assert!(world.acknowledged() > held + 20, "{}", world.acknowledged());
    world.fault(&Fault::Restart(nodes[2]));
    world.run(secs(5)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
}

#[test]
fn committee_continues_after_a_power_failure_of_all() {
    for seed in 14..18 {
        let (mut world, nodes) = busy(seed, 4, secs(15));
        world.run(secs(5)).unwrap();
        nodes.iter().for_each(|node| world.fault(&Fault::Crash(*node)));
        let before = commits(&world, 0);
        nodes.iter().for_each(|node| world.plan_fault(secs(1), Fault::Restart(*node)));
        world.run(secs(10)).unwrap();
        assert!(commits(&world, 0) > before + 20, "{} commits", commits(&world, 0) - before);
        world.finish_and_check(secs(10)).unwrap();
    }
}

/// ```text
/// a - b
/// | x |
/// c - d - e - f - g      late: joins at g after the end of the load
/// ```
#[test]
fn followers_in_a_line_and_late_joiners_get_every_commit() {
    let mut settings = Settings { validators: 4, clients: 3, ..Settings::new(20) };
    settings.limits.peers_target = 0;
    let mut world = World::new(settings);
    let nodes = world.mesh(4);
    let row: Vec<usize> = (0..3).map(|_| world.add_node()).collect();
    for (by, to) in [(row[0], nodes[3]), (row[1], row[0]), (row[2], row[1])] {
        world.connect(by, to);
    }
    (0..3).for_each(|_| world.add_client(ms(300), secs(20)));
    world.run(secs(20)).unwrap();
    world.finish_and_check(secs(5)).unwrap();
    assert!(commits(&world, row[2]) + 5 > commits(&world, 0));
    let late = world.add_node();
    world.connect(late, row[2]);
    world.run(secs(15)).unwrap();
    world.finish_and_check(secs(5)).unwrap();
    assert!(commits(&world, late) + 5 > commits(&world, 0));
}

/// ```text
/// d crashes; 64 leaders later it is no longer a leader; a restarts before, at and after that time
/// ```
#[test]
#[ignore = "slow"]
fn slow_restart_around_a_schedule_change_keeps_agreement() {
    for (seed, leaders) in (21..).zip([62, 63, 64, 65, 127, 128, 130]) {
        let (mut world, nodes) = busy(seed, 4, secs(40));
        world.plan_fault(secs(2), Fault::Crash(nodes[3]));
        let end = world.now() + secs(30);
        world.run_until(end, |world| commits(world, 0) >= leaders).unwrap();
        world.fault(&Fault::Crash(nodes[0]));
        world.fault(&Fault::Restart(nodes[0]));
        world.run(secs(10)).unwrap();
        assert!(commits(&world, 0) > leaders + 20, "{} of {leaders}", commits(&world, 0));
        world.fault(&Fault::Restart(nodes[3]));
        world.run(secs(10)).unwrap();
        world.check_finality().unwrap();
    }
}

#[test]
fn idle_network_runs_one_round_per_second() {
    let mut world = world(30, 4);
    let nodes = world.mesh(4);
    world.run(secs(5)).unwrap();
    let before = world.node(nodes[0]).signed().rounds();
    let wire = world.traffic(nodes[0]).total().bytes;
    world.run(secs(60)).unwrap();
    let rounds = world.node(nodes[0]).signed().rounds() - before;
    let wire = (world.traffic(nodes[0]).total().bytes - wire) / 60;
    println!("{rounds} rounds and {wire} bytes a second");
    assert!((50..=61).contains(&rounds), "{rounds} rounds in a minute");
}

/// ```text
/// a - b - c  |  d      d accepts transactions alone, until its anchors are 600 rounds old
/// ```
#[test]
fn stale_transactions_are_attached_again() {
    for seed in 40..43 {
        let mut settings =
            Settings { validators: 4, clients: 3, copies: true, ..Settings::new(seed) };
        settings.limits.rounds.min = ms(20);
        settings.links.delay = [ms(1), ms(5)];
        settings.links.jitter = ms(1);
        let mut world = World::new(settings);
        let nodes = world.mesh(4);
        (0..3).for_each(|_| world.add_client(ms(150), secs(50)));
        for node in [nodes[0], nodes[3]] {
            world.add_poster(node, Posting::default(), secs(40));
        }
        world.run(secs(3)).unwrap();
        world.part(&nodes[3..], true);
        world.run(secs(30)).unwrap();
        world.part(&nodes[3..], false);
        world.run(secs(20)).unwrap();
        world.finish_and_check(secs(30)).unwrap();
        let stale = world.node(nodes[3]).events().stale.len();
        assert!(stale > 10, "{stale} stale, {} commits", commits(&world, 0));
    }
}

/// The two newest tips never expire, but their anchors do.
#[test]
fn submission_succeeds_after_eleven_idle_minutes() {
    let (mut world, _) = busy(50, 4, secs(5));
    world.run(secs(5)).unwrap();
    world.finish_and_check(secs(5)).unwrap();
    world.run(secs(660)).unwrap();
    world.add_poster(0, Posting::default(), secs(5));
    world.run(secs(5)).unwrap();
    assert!(world.acknowledged() > 70, "{} acknowledged", world.acknowledged());
    world.finish_and_check(secs(5)).unwrap();
}

/// A follower of protocol 1 requests no reports, so only this checkpoint shows that it is behind.
#[test]
fn follower_outside_the_tree_is_sent_the_newest_checkpoint() {
    let mut world = World::new(Settings { validators: 1, ..Settings::new(57) });
    let node = world.add_node();
    world.run(secs(5)).unwrap();
    let (store, now, peer) = (world.node(node).store(), world.now(), NodeId([9; 32]));
    let (limits, verify) = (Limits::default(), Arc::new(DeviceVerifier));
    let due = now + limits.frontier_every;
    let setup = Setup {
        genesis: world.genesis(),
        limits,
        own: NodeId::ZERO,
        key: None,
        verify,
        seed: [0; 32],
    };
    let (mut machine, mut out) = (Machine::restore(setup, now, store), Outbox::default());
    machine.handle(now, Input::PeerUp { peer, address: None, fixed: true }, store, &mut out);
    out.messages.clear();
    machine.handle(due, Input::Tick, store, &mut out);
    assert!(
        out.messages
            .iter()
            .any(|one| matches!(one, ToNet::Send { message: Message::Checkpoint(_), .. }))
    );
}
