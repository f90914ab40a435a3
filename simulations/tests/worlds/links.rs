//! Link effects: distance, loss, bandwidth and link faults.

use weft_sim_network::{
    Links, Posting, Settings, World,
    world::{faults::Fault, links::Regions, load::Issuing, transport::Transport},
};

use crate::{ms, secs};

/// Median and 99th percentile of the latency, observed at another node, for `validators` on these
/// links.
fn latency(validators: u64, links: Links) -> [u64; 2] {
    let mut settings = Settings { validators, ..Settings::new(1) };
    settings.limits.rounds.leader_timeout = ms(600);
    settings.links = links;
    let mut world = World::new(settings);
    let nodes = world.mesh(usize::try_from(validators).unwrap());
    for node in &nodes[1..] {
        world.add_poster(*node, Posting::default(), secs(20));
    }
    let (from, to) = (world.now() + secs(5), world.now() + secs(20));
    world.run(secs(20)).unwrap();
    world.run_until_final(secs(20)).unwrap();
    world.check_final_state().unwrap();
    let summary = world.summary(nodes[0], from, to);
    assert_eq!(summary.submitted, summary.finals);
    [50, 99].map(|percent| summary.percentile_ms(percent).unwrap())
}

#[test]
fn distance_increases_the_latency() {
    let near = latency(4, Links { delay: [ms(1), ms(2)], jitter: ms(0), ..Links::default() });
    let regions = Some(Regions::ten());
    let far = latency(10, Links { regions, ..Links::default() });
    println!("near {near:?}, ten regions {far:?} ms");
    assert!(near[0] < 250 && far[0] > 350, "{near:?} {far:?}");
}

/// With 1 % loss the median hardly changes, and the tail grows by one or two round trips.
#[test]
fn packet_loss_increases_the_tail_latency() {
    let links = Links { delay: [ms(30), ms(30)], jitter: ms(1), ..Links::default() };
    let none = latency(4, links.clone());
    let some = latency(4, Links { loss_ppm: 10_000, ..links.clone() });
    let much = latency(4, Links { loss_ppm: 200_000, ..links });
    println!("no loss {none:?}, 1 % {some:?}, 20 % {much:?} ms");
    assert!(some[0] < none[0] + 60, "{none:?} {some:?}");
    assert!(much[0] > none[0] && much[1] > some[1], "{none:?} {some:?} {much:?}");
}

/// Bodies of 2 kB and an uplink of 100 kB/s, which carries the load to two neighbours and therefore
/// has a queue.
#[test]
fn limited_uplink_delays_transactions() {
    let run = |uplink_bytes_per_ms| {
        let mut settings = Settings::new(2);
        settings.links.uplink_bytes_per_ms = uplink_bytes_per_ms;
        settings.limits.peers_target = 0;
        let mut world = World::new(settings);
        let line = world.line(3);
        let plan = Posting { every: ms(100), bytes_max: 2_000, ..Posting::default() };
        world.add_poster(line[1], plan, secs(10));
        world.run(secs(10)).unwrap();
        world.run_until_settled(secs(20)).unwrap();
        world.check_convergence().unwrap();
        (world.now(), world.sent(line[1]).total().bytes)
    };
    let ((fast, sent), (slow, _)) = (run(None), run(Some(100)));
    assert!(sent > 500_000, "{sent} bytes");
    assert!(slow > fast, "{slow:?} after {fast:?}");
}

/// Two nodes, 50 ms apart on a link of 2 Mbit/s. The first gets 400 kB/s of readings for 3 s, and
/// admits all of them, because it is the only validator.
fn overloaded_pair(transport: &Transport) -> World {
    let mut settings = Settings { validators: 1, ..Settings::new(4) };
    settings.links = Links { delay: [ms(50); 2], bytes_per_ms: Some(250), ..Links::default() };
    settings.limits.peers_target = 0;
    let mut world = World::with_transport(settings, transport);
    let line = world.line(2);
    world.add_streams(1, Issuing { every: ms(20), bytes: 5_500, home: Some(line[0]) }, secs(3));
    world
}

#[test]
fn the_window_keeps_the_queue_of_an_overloaded_link_short() {
    let round_trip_ms = |window| {
        let transport = Transport { window, ..Transport::default() };
        let mut world = overloaded_pair(&transport);
        world.run(secs(3)).unwrap();
        let load = world.link_load(0, 1).unwrap();
        world.run_until_settled(secs(30)).unwrap();
        world.check_convergence().unwrap();
        load.round_trip_us / 1_000
    };
    let [with, without] = [true, false].map(round_trip_ms);
    assert!((120..250).contains(&with) && without > 500, "{with} and {without} ms");
}

#[test]
fn a_blocked_link_keeps_its_backlog_until_it_is_open_again() {
    let mut world = overloaded_pair(&Transport::default());
    world.run(secs(3)).unwrap();
    world.fault(&Fault::Block(0, 1));
    world.run(ms(500)).unwrap();
    let before = (world.traffic(1).total(), world.link_load(0, 1).unwrap().backlog_bytes);
    world.run(secs(1)).unwrap();
    assert!(before.1 > 100_000, "{before:?}");
    assert_eq!((world.traffic(1).total(), world.link_load(0, 1).unwrap().backlog_bytes), before);
    world.fault(&Fault::Unblock(0, 1));
    world.run(ms(300)).unwrap();
    assert!(world.link_load(0, 1).unwrap().backlog_bytes < before.1);
}

/// The number of bytes in flight to a slow peer is limited: the connection breaks first. The limit
/// is below the backlog at which admission would wait.
#[test]
fn a_slow_peer_is_disconnected() {
    let mut settings = Settings::new(3);
    settings.links.bytes_per_ms = Some(20);
    settings.links.backlog_bytes_max = 20_000;
    settings.limits.peers_target = 0;
    let mut world = World::new(settings);
    let line = world.line(2);
    let plan = Issuing { every: ms(20), bytes: 4_000, home: Some(line[0]) };
    world.add_streams(1, plan, secs(10));
    world.run(secs(2)).unwrap();
    let mut alone = 0;
    for _ in 0..80 {
        world.run(ms(100)).unwrap();
        alone += usize::from(world.node(line[0]).status().unwrap().peers.is_empty());
    }
    assert!(alone > 0, "the connection never broke");
    world.run_until_settled(secs(240)).unwrap();
    world.check_convergence().unwrap();
}

#[test]
fn network_recovers_from_blocked_and_flapping_links() {
    for seed in 0..3 {
        let mut world = World::new(Settings { validators: 4, clients: 2, ..Settings::new(seed) });
        let nodes = world.mesh(5);
        (0..2).for_each(|_| world.add_client(ms(300), secs(20)));
        world.add_poster(nodes[4], Posting::default(), secs(20));
        world.swizzle(&nodes[..2], [secs(2), secs(14)], seed);
        world.flap([nodes[3], nodes[4]], [secs(1), secs(18)], ms(700));
        world.run(secs(8)).unwrap();
        let before = world.node(nodes[4]).events().commits.len();
        world.run(secs(12)).unwrap();
        world.run_until_final(secs(20)).unwrap();
        world.check_safety().unwrap();
        world.check_final_state().unwrap();
        assert!(world.node(nodes[4]).events().commits.len() > before + 20);
    }
}
