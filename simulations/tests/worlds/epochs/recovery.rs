//! Lost disks and keys: the resume rule in a later epoch, and recoveries of a stopped network.

use std::assert_matches;

use weft_core::{
    commit::CommitRecord,
    epoch::Handover,
    machine::{Phase, Recovery, RecoveryRefusal, Signing},
    params::JUMP_MIN,
    time::Span,
};
use weft_sim_network::{
    World,
    world::{disk::Boundary, faults::Fault, operators::Change, transition::Transition},
};

use super::{change, conclude, epoch, local, params, propose, started, status};
use crate::{ms, secs};

/// Time for the standstill, and for the question whether a recovery was missed.
const STANDSTILL: Span = Span::from_secs(16);

/// A network without finality: validator 0 is down, and validator 1 lost its disk.
fn stopped(seed: u64) -> World {
    let mut world = started(local(seed, 4), 4, secs(1));
    world.run(secs(1)).unwrap();
    world.fault(&Fault::Crash(0));
    world.run(secs(3)).unwrap();
    world.fault(&Fault::Rollback(1));
    world.run(STANDSTILL).unwrap();
    assert_eq!(status(&world, 1).signing, Signing::Observer);
    world
}

fn result(world: &mut World, node: usize) -> Result<(), RecoveryRefusal> {
    let before = world.node(node).events().recoveries.len();
    world.run(ms(10)).unwrap();
    world.node(node).events().recoveries[before].clone()
}

fn sign(world: &mut World, node: usize, without: &[usize]) -> Result<(), RecoveryRefusal> {
    world.sign_recovery(node, without);
    result(world, node)
}

fn last_commit(world: &World, node: usize) -> CommitRecord {
    CommitRecord::clone(&world.node(node).events().commits.last().unwrap().record)
}

#[test]
fn two_disks_are_replaced_one_after_the_other() {
    let mut world = started(local(40, 4), 5, secs(2));
    change(&mut world, &[Change::Replace(0, 4)]);
    world.run(secs(1)).unwrap();
    for node in [4, 1] {
        let lost = status(&world, 2).round;
        world.fault(&Fault::Rollback(node));
        let signs = |world: &World| status(world, node).signing == Signing::Active;
        world.reach("signing", secs(80), signs).unwrap();
        assert!(lost.is_older(JUMP_MIN - 1, status(&world, node).round), "{node} signs early");
    }
    conclude(&mut world);
}

#[test]
fn recovery_survives_a_crash_at_each_step() {
    let boundaries = [Boundary::BeforeWrite, Boundary::AfterWrite, Boundary::AfterMessages(1)];
    for (node, boundary) in [1, 2].into_iter().flat_map(|node| boundaries.map(|one| (node, one))) {
        let mut world = stopped(41);
        let (last, lives) = (last_commit(&world, 2), world.node(node).lives());
        for transition in [Transition::Close, Transition::Switch, Transition::FirstCheckpoint] {
            world.fault(&Fault::CrashIn(node, transition, boundary));
        }
        world.fault(&Fault::Recover(vec![0]));
        world.run_until_changed(secs(40)).unwrap();
        assert_eq!(world.node(node).lives(), lives + 3, "{node} {boundary:?}");
        assert_eq!(world.handovers()[0].last, last);
        world.fault(&Fault::Restart(0));
        world.run_until_switched().unwrap();
        conclude(&mut world);
    }
}

/// The validators with empty disks start from a snapshot of the epoch before, during the
/// standstill.
#[test]
fn recovery_after_three_lost_disks_keeps_a_long_history() {
    let mut settings = local(50, 1);
    (settings.limits.rounds.min, settings.limits.rounds.idle) = (ms(20), ms(20));
    settings.snapshot_every = 256;
    let mut world = started(settings, 1, secs(1));
    world.run(secs(30)).unwrap();
    let new = world.mesh(3);
    new.iter().for_each(|node| world.connect(*node, 0));
    change(&mut world, &[1, 2, 3].map(|node| Change::Add(node, 1)));
    new.iter().for_each(|node| world.fault(&Fault::Rollback(*node)));
    world.fault(&Fault::Recover(Vec::new()));
    world.run_until_changed(secs(20)).unwrap();
    conclude(&mut world);
    assert!(epoch(&world, 1) == 2 && status(&world, 1).lowest.0 > 1);
}

#[test]
fn recovery_completes_a_closing_phase() {
    let mut world = started(local(51, 3), 3, secs(1));
    propose(&mut world, secs(0), &[params(1)]);
    let is_closing = |world: &World| status(world, 0).epoch.phase == Phase::Closing;
    world.reach("the closing phase", secs(5), is_closing).unwrap();
    world.fault(&Fault::Rollback(1));
    world.fault(&Fault::Recover(Vec::new()));
    world.run_until_changed(secs(20)).unwrap();
    conclude(&mut world);
    assert!(world.node(1).events().recoveries.contains(&Ok(())));
    assert_eq!((epoch(&world, 1), status(&world, 1).epoch.current.config.params.work_bits), (1, 1));
}

#[test]
fn recovery_needs_a_standstill_and_one_commit_on_a_quorum() {
    let mut world = stopped(42);
    assert_eq!(sign(&mut world, 2, &[]), Err(RecoveryRefusal::Missing(world.id(0))));
    assert_eq!(
        sign(&mut world, 2, &[0, 1]),
        Err(RecoveryRefusal::NoQuorum { expected: 3, actual: 2 })
    );
    // Without timers the node answers, but requests no checkpoints.
    world.fault(&Fault::Rollback(1));
    world.fault(&Fault::FreezeClock(1));
    world.run(secs(10)).unwrap();
    assert_matches!(sign(&mut world, 1, &[0]), Err(RecoveryRefusal::TooEarly { .. }));
    let (node, actual) = (world.id(1), status(&world, 1).anchor.index);
    assert_eq!(sign(&mut world, 2, &[0]), Err(RecoveryRefusal::OtherCommit { node, actual }));
}

/// Validators 0 and 1 cannot sign until 0 returns. One operator has signed by then.
#[test]
fn recovery_is_abandoned_if_the_others_continue() {
    let mut world = started(local(43, 4), 4, secs(1));
    world.run(secs(1)).unwrap();
    world.fault(&Fault::Crash(0));
    world.fault(&Fault::FreezeClock(1));
    world.run(STANDSTILL).unwrap();
    sign(&mut world, 2, &[0]).unwrap();
    world.fault(&Fault::Install(2, 3));
    assert_eq!(status(&world, 2).epoch.phase, Phase::Recovering { signed: 1 });
    world.fault(&Fault::Restart(0));
    world.fault(&Fault::ThawClock(1));
    world.run_until_changed(secs(20)).unwrap();
    world.fault(&Fault::Crash(3));
    conclude(&mut world);
    assert_eq!(epoch(&world, 2), 0);
}

/// The checkpoints of the excluded validator decide a further leader after two of three votes.
#[test]
fn returning_validator_does_not_split_a_recovery() {
    for seed in 44..48 {
        let mut world = stopped(seed);
        [2, 3].into_iter().for_each(|node| sign(&mut world, node, &[0]).unwrap());
        world.plan_fault(secs(2), Fault::Restart(0));
        world.run(secs(12)).unwrap();
        sign(&mut world, 1, &[0]).unwrap();
        world.fault(&Fault::Rollback(0));
        world.run_until_changed(secs(10)).unwrap();
        conclude(&mut world);
        assert_eq!(epoch(&world, 0), 1);
    }
}

#[test]
fn recovery_file_replaces_lost_keys_on_each_node_that_gets_it() {
    let mut world = started(local(49, 4), 6, secs(1));
    world.run(ms(1_500)).unwrap();
    [0, 1].into_iter().for_each(|node| world.fault(&Fault::Crash(node)));
    world.run(secs(6)).unwrap();
    let changes = [Change::Replace(0, 4), Change::Replace(1, 5)].map(|one| one.resolve(&world));
    let config = status(&world, 2).epoch.current.config.changed(None, &changes).unwrap();
    let trust = |world: &mut World, node, last: &CommitRecord| {
        let file = Handover { config: config.clone(), last: last.clone(), signers: Vec::new() };
        world.command(node, Recovery::Trust(Box::new(file)));
        result(world, node)
    };
    let (first, last) = (world.node(2).events().commits[0].record.clone(), last_commit(&world, 2));
    assert_matches!(trust(&mut world, 2, &first), Err(RecoveryRefusal::OtherCommit { .. }));
    (2..6).for_each(|node| trust(&mut world, node, &last).unwrap());
    change(&mut world, &[params(0)]);

    let late = world.add_node();
    world.connect(late, 2);
    world.run(secs(5)).unwrap();
    assert_eq!((epoch(&world, late), status(&world, late).epoch.needs_recovery_file), (0, Some(1)));
    trust(&mut world, late, &last).unwrap();
    world.run_until_switched().unwrap();
    conclude(&mut world);
}
