//! Open-loop load: excess load is queued within limits and visible in the measurements.

use std::collections::BTreeSet;

use weft_core::ingest::QueueLimits;
use weft_research::substrate::fair::jain;
use weft_sim_network::{
    Posting, Settings, World,
    world::{costs::Costs, disk::Disks, load::Issuing, measure::Issuer, signer::Scheme},
};

use crate::{ms, secs};

/// A signature check takes 2 ms on one core, so 500 per second saturate a node.
fn slow_checks(seed: u64) -> Settings {
    let mut settings = Settings { validators: 4, ..Settings::new(seed) };
    settings.costs = Costs {
        verify_us: 2_000,
        hash_us: 10,
        handle_us: 20,
        store_us: 15,
        cores: 1,
        shuffles: true,
        ..Costs::default()
    };
    settings.disks = Disks { batch_us: 50, sync_us: 1_000 };
    settings
}

#[test]
fn nodes_agree_when_checks_finish_in_random_order() {
    for seed in 0..3 {
        let mut settings = slow_checks(seed);
        settings.clients = 2;
        settings.costs.work_us = 30_000;
        let mut world = World::new(settings);
        let nodes = world.mesh(4);
        (0..2).for_each(|_| world.add_client(ms(300), secs(15)));
        for node in &nodes {
            let plan = Posting { every: ms(100), roams: 20, ..Posting::default() };
            world.add_poster(*node, plan, secs(15));
        }
        world.run(secs(15)).unwrap();
        world.finish_and_check(secs(30)).unwrap();
    }
}

/// 600 bodies per second at four nodes that verify 500 each: queues grow to their limits,
/// submissions are rejected, peers are paused, and afterwards all nodes agree.
#[test]
fn queues_keep_their_limits_under_overload() {
    let mut settings = slow_checks(4);
    settings.queues = QueueLimits {
        events_max: 400,
        inputs_max: 100,
        submissions_max: 8,
        batch_max: 32,
        ..QueueLimits::default()
    };
    let mut world = World::new(settings);
    let nodes = world.mesh(4);
    let plan = Issuing { every: ms(50), bytes: 100, home: None };
    world.add_streams(30, plan, secs(8));
    world.run(secs(8)).unwrap();
    let metrics = world.node_metrics(nodes[0]);
    println!("{:?}, {} rejected", metrics.queues_peak, world.rejected());
    assert!(metrics.queues_peak.events >= 100, "{:?}", metrics.queues_peak);
    // One batch may exceed the limit of received items and that of checked items.
    assert!(metrics.queues_peak.events <= 400 + 100, "{:?}", metrics.queues_peak);
    assert!(metrics.queues_peak.inputs <= 100 + 32, "{:?}", metrics.queues_peak);
    assert!(world.rejected() > 100, "{} rejected", world.rejected());
    world.run(secs(20)).unwrap();
    world.run_until_final(secs(60)).unwrap();
    world.check_safety().unwrap();
    world.check_final_state().unwrap();
}

/// Ten issuers with a low rate, and ten with twenty times that rate.
#[test]
fn summary_counts_final_bodies_by_issuer() {
    let mut world = World::new(Settings { validators: 4, ..Settings::new(5) });
    let nodes = world.mesh(4);
    let (calm, loud) = (ms(1_000), ms(50));
    let issuing = |every| Issuing { every, bytes: 50, home: None };
    let honest: BTreeSet<Issuer> =
        world.add_streams(10, issuing(calm), secs(20)).into_iter().collect();
    let spam: BTreeSet<Issuer> =
        world.add_streams(10, issuing(loud), secs(20)).into_iter().collect();
    let (from, to) = (world.now() + secs(2), world.now() + secs(20));
    world.run(secs(20)).unwrap();
    world.run_until_final(secs(20)).unwrap();
    let summary = world.summary(nodes[3], from, to);
    println!("{} of {} final", summary.finals, summary.submitted);
    assert_eq!(summary.submitted, summary.finals);
    assert!((3_400..4_200).contains(&summary.finals), "{}", summary.finals);
    assert!((190_000..230_000).contains(&summary.per_1000_s()));
    let share = summary.share_ppm(&honest);
    assert!((38_000..58_000).contains(&share), "one of 21, not {share} ppm");
    assert!(share + summary.share_ppm(&spam) >= 999_999);
    let jain_of = |issuers: &BTreeSet<Issuer>| {
        let shares = issuers.iter().map(|issuer| summary.by_issuer.get(issuer).map_or(0, |n| *n));
        jain(&shares.map(|count| count as f64).collect::<Vec<_>>())
    };
    assert!(jain_of(&spam) > 0.98);
    let index = jain_of(&honest.union(&spam).copied().collect());
    // Jain's index of n issuers with 1 and n with 20: 21^2 / (2 * 401).
    assert!((0.53..0.57).contains(&index), "0.55, not {index}");
    // Each body of about 4 kB reaches three other nodes about once, plus protocol messages.
    assert!((7_000..30_000).contains(&summary.bytes_per_final), "{}", summary.bytes_per_final);
    let timings = world.timings(nodes[3]);
    assert!(timings.values().all(|timing| {
        timing.attached.is_some_and(|at| {
            timing.submitted <= at && timing.committed.is_some_and(|(final_at, _)| at <= final_at)
        })
    }));
}

#[test]
fn seed_determines_the_run_with_processing_costs() {
    let run = |seed| {
        let mut world = World::new(slow_checks(seed));
        let nodes = world.mesh(4);
        world.add_streams(5, Issuing { every: ms(100), bytes: 100, home: None }, secs(5));
        world.chaos(secs(4));
        world.run(secs(6)).unwrap();
        let speed = world.speed();
        println!("{speed}");
        assert!(speed.events > 1_000 && speed.machine_percent() <= 100);
        (world.trace(), world.node_metrics(nodes[1]), world.summary(0, world.now(), world.now()))
    };
    assert_eq!(run(6), run(6));
    assert_ne!(run(6).0, run(7).0);
}

/// Prints the speed of a world: ten nodes, seven of them validators, and 100 bodies per second.
#[test]
fn world_reports_its_simulation_speed() {
    let mut world = World::new(Settings { validators: 7, ..Settings::new(9) });
    let nodes = world.mesh(10);
    world.add_streams(20, Issuing { every: ms(200), bytes: 100, home: None }, secs(5));
    world.run(secs(6)).unwrap();
    let speed = world.speed();
    println!("{} nodes: {speed}", nodes.len());
    assert_eq!(speed.virtual_ms, 6_000);
    assert!(speed.events_per_s() > 0 && speed.machine_us <= speed.wall_us);
    assert!(speed.events > 20_000, "{speed}");
}

/// ML-DSA-44 instead of simulated signatures: the results do not depend on the scheme.
#[test]
fn bodies_with_ml_dsa_signatures_become_final() {
    let mut world = World::new(Settings {
        validators: 4,
        clients: 2,
        scheme: Scheme::MlDsa44,
        ..Settings::new(8)
    });
    let nodes = world.mesh(4);
    (0..2).for_each(|_| world.add_client(ms(500), secs(5)));
    world.add_poster(nodes[1], Posting::default(), secs(5));
    world.run(secs(5)).unwrap();
    world.run_until_final(secs(10)).unwrap();
    world.check_safety().unwrap();
    world.check_final_state().unwrap();
    assert!(world.node(0).events().commits.len() > 20);
}
