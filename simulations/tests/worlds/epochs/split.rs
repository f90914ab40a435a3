//! Splits: validators that return after a recovery, and a validator that invents one.

use weft_core::{
    commit::CommitRecord,
    epoch::Handover,
    machine::{Recovery, Signing, SplitStatus},
};
use weft_sim_network::{
    World,
    world::{byzantine_validator::Behaviour, faults::Fault, operators::Change},
};

use super::{conclude, epoch, local, started, status};
use crate::{ms, secs};

fn split(world: &World, node: usize) -> SplitStatus {
    world.node(node).split_status().unwrap()
}

/// Whether the node commits within the next seconds.
fn commits(world: &mut World, node: usize) -> bool {
    let before = status(world, node).anchor.index;
    world.run(secs(4)).unwrap();
    status(world, node).anchor.index > before
}

#[test]
fn invented_recovery_stops_nothing_also_after_an_outage_of_all() {
    let mut world = started(local(60, 4), 4, secs(1));
    world.corrupt(3, Behaviour::Forging);
    // A short standstill makes the validators request reports.
    [1, 2].into_iter().for_each(|node| world.fault(&Fault::Pause(node)));
    world.run(ms(4_500)).unwrap();
    [1, 2].into_iter().for_each(|node| world.fault(&Fault::Resume(node)));
    assert!(commits(&mut world, 0));
    let warned = split(&world, 0);
    assert!(warned.reports[0].reporter == world.id(3) && !warned.awaits_operator(), "{warned:?}");

    let restart_all = |world: &mut World| {
        (0..4).for_each(|node| world.fault(&Fault::Crash(node)));
        world.run(secs(6)).unwrap();
        (0..4).for_each(|node| world.fault(&Fault::Restart(node)));
    };
    restart_all(&mut world);
    assert!(commits(&mut world, 0));
    assert!((0..3).all(|node| split(&world, node).awaits_operator()));
    world.dismiss_reports(0, &[3]);
    world.run(ms(100)).unwrap();
    for node in [0, 1] {
        world.fault(&Fault::Crash(node));
        world.fault(&Fault::Restart(node));
        assert_eq!(split(&world, node).awaits_operator(), node == 1, "a restart keeps the state");
        world.run(secs(1)).unwrap();
    }
    conclude(&mut world);
}

#[test]
fn returning_validator_waits_a_limited_time_for_a_silent_one() {
    let mut world = started(local(61, 4), 4, secs(1));
    (0..4).for_each(|node| world.fault(&Fault::Crash(node)));
    world.run(secs(6)).unwrap();
    (0..3).for_each(|node| world.fault(&Fault::Restart(node)));
    assert!(!commits(&mut world, 0) && split(&world, 0).is_asking);
    assert!(commits(&mut world, 0));
    assert_eq!(split(&world, 0), SplitStatus::default());
    conclude(&mut world);
}

/// The validators are down or cut off during the recovery, and return when it is complete.
#[test]
fn replaced_validators_learn_of_the_recovery_before_they_sign() {
    for (lost, is_cut_off) in [(vec![0, 1], false), (vec![0, 1], true), (vec![0, 1, 2], false)] {
        let mut world = started(local(62, 4), 7, secs(1));
        world.run(ms(1_500)).unwrap();
        match is_cut_off {
            true => world.part(&lost, true),
            false => lost.iter().for_each(|node| world.fault(&Fault::Crash(*node))),
        }
        world.run(secs(7)).unwrap();
        let changes = lost.iter().map(|node| Change::Replace(*node, node + 4).resolve(&world));
        let changes = Vec::from_iter(changes);
        let config = status(&world, 3).epoch.current.config.changed(None, &changes).unwrap();
        let last = CommitRecord::clone(&world.node(3).events().commits.last().unwrap().record);
        let file = Box::new(Handover { config, last, signers: Vec::new() });
        (lost.len()..7).for_each(|node| world.command(node, Recovery::Trust(file.clone())));
        world.run(secs(1)).unwrap();
        assert!((lost.len()..7).all(|node| split(&world, node).reports.is_empty()));
        world.part(&lost, false);
        lost.iter().for_each(|node| world.fault(&Fault::Restart(*node)));
        let is_told = |world: &World| split(world, 0).reports.len() == 7 - lost.len();
        world.reach("the reports", secs(30), is_told).unwrap();
        let told = split(&world, 0);
        assert!(told.awaits_operator() && told.reports[0].file == file.vote().id.0, "{told:?}");
        assert_eq!(told.has_stopped, lost.len() == 2, "one reporter of four can be faulty");
        if told.has_stopped {
            assert_ne!(status(&world, 0).signing, Signing::Active);
            lost.iter().for_each(|node| world.command(*node, Recovery::Trust(file.clone())));
            world.run_until_switched().unwrap();
            assert_eq!((epoch(&world, 0), split(&world, 0).reports), (1, Vec::new()));
            conclude(&mut world);
        }
    }
}
