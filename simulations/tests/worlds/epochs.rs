//! Epochs: changes of committee, parameters and protocol in a running network.

mod boundary;
mod late_nodes;
mod mesh;
mod recovery;
mod round_time;
mod split;
mod upgrade;

use std::sync::Arc;

use weft_core::{
    epoch::NetworkConfig,
    machine::{Archive, Status},
    time::Span,
};
use weft_sim_network::{
    Links, Settings, World,
    world::{
        faults::Fault,
        operators::{Change, NOBODY, Proposal},
    },
};

use crate::{ms, posting, secs};

/// A deadline that no test reaches.
const DISTANT: Span = secs(3_600);

/// A local network.
fn local(seed: u64, validators: u64) -> Settings {
    let mut settings = Settings { validators, clients: 1, copies: true, ..Settings::new(seed) };
    settings.links = Links { delay: [ms(1), ms(5)], jitter: ms(1), ..Links::default() };
    settings.limits.protocol_max = 3;
    settings.limits.recovery_after = secs(5);
    settings
}

/// A mesh of `nodes` after the first second of a load that lasts for `span`.
fn started(settings: Settings, nodes: usize, span: Span) -> World {
    let mut world = World::new(settings);
    world.mesh(nodes);
    world.add_client(ms(500), span);
    posting(&mut world, &[nodes - 1], 150, span);
    world.run(secs(1)).unwrap();
    world
}

fn status(world: &World, node: usize) -> &Status {
    world.node(node).status().unwrap()
}

fn epoch(world: &World, node: usize) -> u32 {
    status(world, node).epoch.current.number()
}

const fn params(work_bits: u8) -> Change {
    Change::Params { work_bits, dust: 5_000, snapshot_every: 32 }
}

fn propose(world: &mut World, deadline: Span, changes: &[Change]) {
    let changes = changes.to_vec();
    world.fault(&Fault::Propose(Proposal { changes, deadline, ..Proposal::default() }));
}

/// Runs one epoch change, and returns the new config.
#[track_caller]
fn change(world: &mut World, changes: &[Change]) -> Arc<NetworkConfig> {
    let config =
        |world: &World| world.live().next().unwrap().status().unwrap().epoch.current.config.clone();
    let before = config(world).number;
    propose(world, secs(0), changes);
    world.run_until_changed(secs(10)).unwrap();
    assert!(config(world).number > before, "{changes:?} started no epoch");
    config(world)
}

/// Checks that new readings become final, and all invariants.
#[track_caller]
fn conclude(world: &mut World) {
    posting(world, &[world.honest_numbers()[0]], 100, ms(500));
    world.run(ms(500)).unwrap();
    world.finish_and_check(secs(30)).unwrap();
    for node in world.nodes() {
        assert_eq!(node.signed().twice, None, "{} signed twice", node.address());
        assert_eq!(node.events().stale, [], "an attachment was not ordered");
    }
}

#[test]
fn each_kind_of_change_takes_effect() {
    let mut world = started(local(1, 4), 6, secs(9));
    let ids: Vec<_> = (0..6).map(|node| world.id(node)).collect();
    let mut changed = |one| change(&mut world, &[one]);
    assert_eq!(changed(Change::Add(4, 1)).committee.nodes(), &ids[..5]);
    assert_eq!(changed(Change::Replace(1, 5)).committee.nodes(), [0, 5, 2, 3, 4].map(|n| ids[n]));
    assert_eq!(changed(Change::Weight(0, 0)).committee.nodes(), [4, 5, 2, 3].map(|n| ids[n]));
    assert_eq!(changed(Change::Weight(2, 3)).committee.total(), 6);
    assert_eq!(changed(params(5)).params.work_bits, 5);
    assert_eq!(changed(Change::Governors(2, vec![0, 1, 2])).required_weight(), 2);
    assert_eq!(changed(Change::Protocol(3)).protocol, 3);
    conclude(&mut world);
    for pair in world.node(2).events().commits.windows(2) {
        let [old, new] = [0, 1].map(|at| pair[at].record.leader.round.epoch());
        let pause = pair[1].at.since(pair[0].at);
        assert!(old == new || pause <= ms(500), "{pause:?} before epoch {new}");
    }
}

#[test]
fn committee_grows_from_one_validator_and_shrinks_to_one() {
    let mut world = started(local(2, 1), 4, secs(4));
    assert_eq!(change(&mut world, &[Change::Replace(0, 1)]).committee.nodes(), [world.id(1)]);
    assert_eq!(change(&mut world, &[0, 2, 3].map(|node| Change::Add(node, 1))).committee.len(), 4);
    let config = change(&mut world, &[0, 1, 2].map(|node| Change::Weight(node, 0)));
    assert_eq!(config.committee.nodes(), [world.id(3)]);
    conclude(&mut world);
}

#[test]
fn new_validators_need_one_configured_peer() {
    let mut settings = local(5, 2);
    settings.limits.peers_target = 0;
    let mut world = started(settings, 2, secs(1));
    let new = [world.add_node(), world.add_node()];
    new.iter().for_each(|node| world.connect(*node, 0));
    change(&mut world, &[Change::Replace(0, new[0]), Change::Add(new[1], 1)]);
    world.fault(&Fault::Crash(0));
    conclude(&mut world);
}

/// A config without a connected quorum stays pending, and the opposite proposal cancels it.
#[test]
fn to_nobody() {
    let mut world = started(local(3, 4), 4, secs(2));
    propose(&mut world, secs(0), &[Change::Add(NOBODY, 10)]);
    world.run(secs(15)).unwrap();
    assert!(epoch(&world, 0) == 0 && status(&world, 0).epoch.pending.is_some());
    let config = change(&mut world, &[Change::Weight(NOBODY, 0)]);
    assert_eq!((config.number, &config.committee), (2, &world.genesis().committee));
    conclude(&mut world);
}

/// The restart of another validator does not change the window in which the stopped one counts.
#[test]
fn stopped_validator_delays_a_change_until_it_leaves_the_window() {
    let mut world = started(local(4, 4), 4, secs(2));
    let stopped = status(&world, 0).round.count();
    world.fault(&Fault::Crash(0));
    propose(&mut world, DISTANT, &[params(0)]);
    world.plan_fault(secs(4), Fault::Install(1, 3));
    world.run_until_changed(secs(20)).unwrap();
    let waited = status(&world, 1).epoch.current.start.count() - stopped;
    assert!((63..70).contains(&waited), "{waited} rounds");
    world.fault(&Fault::Restart(0));
    conclude(&mut world);
}

#[test]
fn restart_without_a_quorum_keeps_the_newest_certificate() {
    let mut world = started(local(14, 4), 4, secs(10));
    for changes in [&[][..], &[Change::Protocol(3)], &[Change::Weight(1, 2)]] {
        if !changes.is_empty() {
            change(&mut world, changes);
        }
        world.run(secs(1)).unwrap();
        let certified = status(&world, 0).certified;
        // Later checkpoints sync the votes to the disk.
        world.run(ms(200)).unwrap();
        (0..4).for_each(|node| world.fault(&Fault::Crash(node)));
        world.fault(&Fault::Restart(0));
        world.run(ms(100)).unwrap();
        let restored = status(&world, 0).certified;
        assert!(restored >= certified, "{changes:?}: {restored} after {certified}");
        assert!(Archive::new(world.node(0).store()).certificate(restored).is_some());
        (1..4).for_each(|node| world.fault(&Fault::Restart(node)));
        world.run(secs(1)).unwrap();
    }
    conclude(&mut world);
}
