//! Faults between the first readiness signal and the first commit of the next epoch.

use weft_core::machine::{Phase, Signing};
use weft_sim_network::{
    Links, Settings, World,
    world::{
        byzantine_validator::Behaviour, disk::Boundary, faults::Fault, operators::Change,
        transition::Transition,
    },
};

use super::{DISTANT, change, conclude, epoch, local, params, propose, started, status};
use crate::{ms, secs};

/// Three validators tolerate no fault, so the network needs the one that crashes.
#[test]
fn crash_in_each_transition_keeps_the_signing_memory() {
    let mut world = started(local(10, 3), 3, secs(10));
    for transition in Transition::ALL {
        for boundary in [Boundary::BeforeWrite, Boundary::AfterWrite, Boundary::AfterMessages(1)] {
            let lives = world.node(0).lives();
            world.fault(&Fault::CrashIn(0, transition, boundary));
            change(&mut world, &[params(0)]);
            assert_eq!(world.node(0).lives(), lives + 1, "{transition:?} {boundary:?}");
            assert_eq!(status(&world, 0).signing, Signing::Active);
        }
    }
    conclude(&mut world);
}

/// One of the four leads the round of the ambush.
#[test]
fn ambush_on_the_last_leader_does_not_stop_the_change() {
    let mut convicted = 0;
    for node in 0..4 {
        let mut world = started(local(11, 4), 5, secs(2));
        world.corrupt(node, Behaviour::Ambush(1, ms(130)));
        change(&mut world, &[Change::Replace(node, 4)]);
        conclude(&mut world);
        convicted += world.nodes().filter(|other| !other.events().convicted.is_empty()).count();
    }
    assert!(convicted > 0, "no node saw both versions");
}

/// Each change waits for a validator that was paused. On uneven links, only some nodes have
/// accepted its readiness signal when they commit a leader.
#[test]
fn nodes_with_different_views_choose_one_last_leader() {
    let links = Links { delay: [ms(1), ms(80)], jitter: ms(60), ..Links::default() };
    let mut world = started(Settings { links, ..local(15, 4) }, 4, secs(2));
    for (number, bits) in (1..=20).zip((0..2).cycle()) {
        world.run(secs(2)).unwrap();
        world.fault(&Fault::Pause(3));
        propose(&mut world, DISTANT, &[params(bits)]);
        let is_pending = |world: &World| status(world, 0).epoch.pending.is_some();
        world.reach("the approval", secs(60), is_pending).unwrap();
        world.run(secs(1)).unwrap();
        world.fault(&Fault::Resume(3));
        let has_changed = |world: &World| (0..4).all(|node| epoch(world, node) == number);
        world.reach("the next epoch", secs(20), has_changed).unwrap();
        world.run_until_changed(secs(10)).unwrap();
    }
    conclude(&mut world);
}

/// The second proposal of each pair is executed while validators signal readiness for the first.
#[test]
fn replaced_pending_config_never_starts() {
    let links = Links { delay: [ms(1), ms(80)], jitter: ms(60), ..Links::default() };
    let mut world = started(Settings { links, ..local(12, 4) }, 4, secs(2));
    change(&mut world, &[Change::Governors(1, vec![0])]);
    for _ in 0..12 {
        (0..2).for_each(|bits| propose(&mut world, secs(0), &[params(bits)]));
        world.run_until_changed(secs(10)).unwrap();
    }
    assert_eq!(epoch(&world, 0), 25);
    assert!(world.handovers().len() < 25, "no pending config was replaced");
    conclude(&mut world);
}

/// The removed validator is the only node with the handover when it switches.
#[test]
fn removed_validator_stops_after_the_first_certified_commit() {
    let mut world = started(local(13, 1), 2, secs(1));
    world.fault(&Fault::Retire(0));
    propose(&mut world, secs(0), &[Change::Replace(0, 1)]);
    let is_closing = |world: &World| status(world, 0).epoch.phase == Phase::Closing;
    world.reach("the closing phase", secs(5), is_closing).unwrap();
    world.part(&[0], true);
    world.run(secs(5)).unwrap();
    assert_eq!((world.handovers().len(), epoch(&world, 1)), (1, 0));
    world.part(&[0], false);
    world.run_until_changed(secs(10)).unwrap();
    conclude(&mut world);
    assert!(!world.node(0).is_live());
}
