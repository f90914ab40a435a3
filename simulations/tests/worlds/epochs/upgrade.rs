//! Protocol upgrades with nodes whose programs are too old.

use weft_sim_network::{
    World,
    world::{faults::Fault, operators::Change},
};

use super::{change, conclude, epoch, local, params, propose, started, status};
use crate::secs;

/// Four validators, of which the first supports `protocol` at most.
fn with_old_program(seed: u64, protocol: u16) -> World {
    let mut world = started(local(seed, 4), 4, secs(2));
    world.fault(&Fault::Install(0, protocol));
    world.run(secs(2)).unwrap();
    world
}

fn upgrade(world: &mut World) {
    world.fault(&Fault::Install(0, 3));
    world.run_until_changed(secs(10)).unwrap();
    assert_eq!(epoch(world, 0), 1);
    conclude(world);
}

fn has_stopped(world: &World) -> bool {
    !world.node(0).is_live() && world.node(0).events().unsupported == Some(3)
}

#[test]
fn old_node_stops_after_the_deadline_and_continues_after_its_upgrade() {
    let mut world = with_old_program(30, 2);
    propose(&mut world, secs(3), &[Change::Protocol(3)]);
    world.run(secs(3)).unwrap();
    assert!(epoch(&world, 1) == 0 && status(&world, 1).epoch.pending.is_some());
    world.reach("the stop", secs(3), has_stopped).unwrap();
    world.fault(&Fault::Restart(0));
    world.reach("the next stop", secs(1), has_stopped).unwrap();
    assert_eq!(world.node(0).events().epochs, []);
    upgrade(&mut world);
}

#[test]
fn old_program_stops_on_the_data_of_a_newer_protocol() {
    let mut world = started(local(31, 1), 1, secs(1));
    change(&mut world, &[Change::Protocol(3)]);
    let commits = world.node(0).events().commits.len();
    world.fault(&Fault::Install(0, 2));
    world.reach("the stop", secs(1), has_stopped).unwrap();
    assert_eq!(world.node(0).events().commits.len(), commits);
    upgrade(&mut world);
}

#[test]
fn upgrade_waits_for_an_old_validator_that_the_new_quorum_needs() {
    let mut world = with_old_program(32, 2);
    propose(&mut world, secs(0), &[Change::Protocol(3), Change::Weight(3, 0)]);
    world.run(secs(5)).unwrap();
    assert!(epoch(&world, 1) == 0 && status(&world, 1).epoch.pending.is_some());
    upgrade(&mut world);
}

#[test]
fn the_first_change_waits_for_a_validator_with_protocol_1_like_any_upgrade() {
    let mut world = with_old_program(33, 1);
    propose(&mut world, secs(600), &[params(0)]);
    world.run(secs(5)).unwrap();
    assert!(epoch(&world, 1) == 0 && status(&world, 1).epoch.pending.is_some());
    upgrade(&mut world);
}
