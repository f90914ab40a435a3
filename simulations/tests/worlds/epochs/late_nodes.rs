//! Nodes that miss epoch changes, or that join after them.

use weft_core::machine::{self, DropReason, History};
use weft_sim_network::{
    World,
    world::{byzantine_validator::Behaviour, faults::Fault, operators::Change},
};

use super::{change, conclude, epoch, local, params, started, status};
use crate::{ms, secs};

/// The last epoch needs more work than the transactions of most epochs before have.
#[test]
fn archive_snapshot_and_live_node_agree_after_50_epochs() {
    let mut settings = local(20, 1);
    (settings.limits.rounds.min, settings.limits.rounds.idle) = (ms(20), ms(30));
    settings.limits.history = History::For(secs(1));
    let mut world = started(settings, 2, secs(5));
    let [archive, returning] = [world.add_archive(), world.add_node()];
    [archive, returning].iter().for_each(|node| world.connect(*node, 0));
    world.plan_fault(secs(2), Fault::Crash(returning));
    for number in 0..50 {
        let old = usize::from(number % 2);
        change(&mut world, &[Change::Replace(old, 1 - old), params(number % 5)]);
        world.run(ms(500)).unwrap();
    }
    let joined = [world.add_archive(), world.add_node(), returning];
    world.connect(joined[0], archive);
    world.connect(joined[1], 0);
    world.fault(&Fault::Restart(returning));
    world.run_until_switched().unwrap();
    conclude(&mut world);
    assert_eq!(joined.map(|node| epoch(&world, node)), [50; 3]);
    assert_eq!(joined.map(|node| status(&world, node).lowest.0 > 1), [false, true, true]);
    assert!(status(&world, 0).lowest.0 > 1, "the validators pruned nothing");
    let root = |node: usize| {
        world.node(node).events().commits.iter().rev().find_map(|one| one.record.state_root)
    };
    assert_eq!(joined.map(root), [root(0); 3]);
}

/// The last committee cannot commit without the late validator.
#[test]
fn validator_that_missed_300_commits_switches() {
    let mut settings = local(21, 4);
    (settings.limits.rounds.idle, settings.limits.rounds.leader_timeout) = (ms(50), ms(50));
    let mut world = started(settings, 5, secs(5));
    let stopped = status(&world, 0).anchor.index.0;
    world.fault(&Fault::Crash(0));
    change(&mut world, &[Change::Replace(1, 4)]);
    world.fault(&Fault::Crash(1));
    let is_far = |world: &World| status(world, 2).anchor.index.0 > stopped + 300;
    world.reach("300 commits", secs(40), is_far).unwrap();
    change(&mut world, &[params(2)]);
    world.fault(&Fault::Crash(3));
    world.fault(&Fault::Restart(0));
    world.run_until_switched().unwrap();
    conclude(&mut world);
    assert_eq!(epoch(&world, 0), 2);
}

#[test]
fn forged_handover_is_rejected_and_its_sender_is_banned() {
    let mut world = started(local(22, 1), 2, secs(1));
    change(&mut world, &[params(0)]);
    world.corrupt(1, Behaviour::Forging);
    let late = world.add_node();
    world.connect(late, 1);
    let has_dropped = |world: &World| !world.node(late).events().dropped.is_empty();
    world.reach("a ban", secs(3), has_dropped).unwrap();
    let reason = DropReason::Misbehaved(machine::Fault::BadAnswer);
    assert_eq!(world.node(late).events().dropped, [(world.id(1), reason)]);
    assert_eq!(machine::Archive::new(world.node(late).store()).handover(1), None);
    world.connect(late, 0);
    world.run_until_switched().unwrap();
    conclude(&mut world);
}
