//! Fairness at ten times the capacity: issuers within their share keep their latency, and the
//! others get shares by weight (docs/spec/network.md).

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    machine::Limits,
    time::{Span, Time},
    units::Amount,
};
use weft_research::substrate::fair::jain;
use weft_sim_network::{
    Settings, World,
    world::{costs::Costs, disk::Disks, load::Issuing, measure::Issuer},
};

use crate::{ms, secs};

/// Duration of the load.
const SPAN: Span = secs(14);

/// Initial part of the load that is not measured.
const WARM_UP: Span = secs(4);

/// Capacity of the network, in bodies per second.
const KNEE: u64 = 100;

/// Approximate size of a body, in bytes.
const BYTES: u64 = 2_700;

/// Four validators with an admission rate of 100 bodies per second, which is less than they can
/// verify.
fn narrow(seed: u64, stream_funds: Vec<Amount>) -> Settings {
    let mut settings = Settings { validators: 4, stream_funds, ..Settings::new(seed) };
    settings.costs = Costs {
        verify_us: 100,
        hash_us: 10,
        handle_us: 20,
        store_us: 100,
        cores: 2,
        shuffles: true,
        ..Costs::default()
    };
    settings.disks = Disks { batch_us: 50, sync_us: 1_000 };
    settings.limits = Limits {
        take_bytes_per_s: KNEE * BYTES,
        take_bytes_burst: 20_000,
        queue_bytes_max: 1_000_000,
        ..settings.limits
    };
    settings
}

/// Adds `count` issuers that together submit `per_s` bodies per second, at any node.
fn streams(world: &mut World, count: u64, per_s: u64) -> BTreeSet<Issuer> {
    let plan = Issuing { every: ms(count * 1_000 / per_s), bytes: 64, home: None };
    world.add_streams(usize::try_from(count).unwrap(), plan, SPAN).into_iter().collect()
}

/// Number of bodies that `issuers` submitted after the warm-up, and the sorted latencies of the
/// final ones.
fn latencies(world: &World, issuers: &BTreeSet<Issuer>, from: Time, to: Time) -> (usize, Vec<u64>) {
    let timings = world.timings(0);
    let counted = timings.values().filter(|timing| {
        issuers.contains(&timing.issuer) && (from..to).contains(&timing.submitted)
    });
    let latencies = counted.clone().filter_map(|timing| timing.latency());
    let mut latencies: Vec<u64> = latencies.map(Span::as_millis).collect();
    latencies.sort_unstable();
    (counted.count(), latencies)
}

/// The 99th percentile of the latency of ten funded issuers, which together submit an eighth of the
/// capacity. `spammers` submit ten times the capacity; the first `funded` of them have the same
/// balance as the honest issuers.
fn honest_p99(seed: u64, spammers: u64, funded: usize) -> u64 {
    let mut world = World::new(narrow(seed, vec![Amount(10_000); 10 + funded]));
    world.mesh(4);
    let honest = streams(&mut world, 10, KNEE / 8);
    if spammers > 0 {
        streams(&mut world, spammers, 10 * KNEE);
    }
    let (from, to) = (world.now() + WARM_UP, world.now() + SPAN);
    world.run(SPAN).unwrap();
    world.run(secs(5)).unwrap();
    world.check_safety().unwrap();
    let (count, latencies) = latencies(&world, &honest, from, to);
    assert_eq!(latencies.len(), count, "all honest bodies become final");
    let p99 = latencies[(latencies.len() - 1) * 99 / 100];
    let lines = world.node(0).status().map(|status| (status.queued_count, status.rejected_count));
    println!(
        "{spammers} spammers, {funded} funded: {count} honest, p50 {} p99 {p99} ms; {} \
         rejected; queued and rejected at node 0: {lines:?}",
        latencies[latencies.len() / 2],
        world.rejected(),
    );
    p99
}

fn assert_latency_is_kept(spammers: u64, funded: usize) {
    let unloaded = honest_p99(1, 0, 0);
    let loaded = honest_p99(1, spammers, funded);
    assert!(loaded <= 2 * unloaded, "{loaded} ms beside {spammers}, {unloaded} ms alone");
}

#[test]
fn latency_is_kept_beside_one_funded_spammer() {
    assert_latency_is_kept(1, 1);
}

#[test]
#[ignore = "slow"]
fn slow_latency_is_kept_beside_ten_funded_spammers() {
    assert_latency_is_kept(10, 10);
}

#[test]
#[ignore = "slow"]
fn slow_latency_is_kept_beside_ten_unfunded_spammers() {
    assert_latency_is_kept(10, 0);
}

#[test]
#[ignore = "slow"]
fn slow_latency_is_kept_beside_a_thousand_unfunded_spammers() {
    assert_latency_is_kept(1_000, 0);
}

/// All demand more than the capacity: four issuers with weights from 1 to 8, and a thousand
/// identities without funds.
#[test]
#[ignore = "slow"]
fn slow_shares_follow_the_weights_under_overload() {
    let weights = [1_u64, 2, 4, 8];
    let funds = weights.map(|weight| Amount(weight * 1_000)).into();
    let mut world = World::new(narrow(3, funds));
    world.mesh(4);
    let funded = streams(&mut world, 4, 8 * KNEE);
    let others = streams(&mut world, 1_000, 4 * KNEE);
    let (from, to) = (world.now() + WARM_UP, world.now() + SPAN);
    world.run(SPAN).unwrap();
    world.check_safety().unwrap();
    let mut counts = BTreeMap::new();
    for timing in world.timings(0).values() {
        if timing.committed.is_some_and(|(at, _)| (from..to).contains(&at)) {
            *counts.entry(timing.issuer).or_insert(0_u64) += 1;
        }
    }
    let of = |issuer: &Issuer| counts.get(issuer).copied().unwrap_or(0);
    let shares: Vec<f64> = funded
        .iter()
        .zip(weights)
        .map(|(issuer, weight)| of(issuer) as f64 / weight as f64)
        .collect();
    let index = jain(&shares);
    let (funded, others): (u64, u64) = (funded.iter().map(of).sum(), others.iter().map(of).sum());
    println!("share per weight {shares:?}, jain {index}; funded {funded}, others {others}");
    assert!(index >= 0.95, "{index}: {shares:?}");
    assert!(funded >= 3 * others, "{funded} of the funded, {others} of a thousand");
    let most = KNEE * (SPAN.as_millis() - WARM_UP.as_millis()) / 1_000;
    assert!(funded + others <= most * 5 / 4, "{} where {most} are taken", funded + others);
}

#[test]
fn foreign_bodies_take_nothing_from_the_share_of_the_named_account() {
    let mut world = World::new(narrow(9, vec![Amount(10_000)]));
    world.mesh(4);
    let victim = streams(&mut world, 1, KNEE / 8);
    for forger in streams(&mut world, 2, 5 * KNEE) {
        world.impersonate(forger, *victim.first().unwrap());
    }
    let (from, to) = (world.now() + WARM_UP, world.now() + SPAN);
    world.run(SPAN).unwrap();
    world.run(secs(5)).unwrap();
    let (submitted, latencies) = latencies(&world, &victim, from, to);
    assert_eq!(latencies.len(), submitted);
    assert!(*latencies.last().unwrap() < 2_000, "{latencies:?}");
}
