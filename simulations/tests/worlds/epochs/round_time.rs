//! Round time of protocol 3: short rounds, and limits that last as long as with long rounds.

use weft_core::{
    digest::TxId,
    machine::{Archive, History},
    time::Time,
    tx::CommitRef,
};
use weft_sim_network::{
    Settings, World,
    world::{
        device::{Device, attach_to},
        faults::Fault,
        operators::Change,
    },
};

use super::{change, conclude, local, status};
use crate::{ms, posting, secs};

/// A mesh of `nodes` with protocol 3, without load.
pub(super) fn upgraded(mut settings: Settings, nodes: usize) -> World {
    (settings.links.delay, settings.links.jitter) = ([ms(1), ms(1)], ms(0));
    let mut world = World::new(settings);
    world.mesh(nodes);
    world.run(secs(2)).unwrap();
    change(&mut world, &[Change::Protocol(3)]);
    world
}

/// Settings whose rounds have no idle pause.
fn restless(seed: u64, validators: u64) -> Settings {
    let mut settings = local(seed, validators);
    settings.limits.rounds.idle = ms(5);
    settings
}

fn round(world: &World, node: usize) -> u64 {
    status(world, node).round.count()
}

/// Submits the first reading of a new device.
fn submit(world: &mut World, device: u8, parent: TxId, anchor: CommitRef) -> TxId {
    let sealed = Device::new(&[device; 32], world.genesis().network()).body(vec![1], Time::ZERO);
    let tx = attach_to(&sealed, [TxId::ZERO, parent], anchor, world.rules(), 0);
    world.submit_transaction(0, &tx);
    world.run(ms(500)).unwrap();
    tx.id()
}

fn is_ordered(world: &World, id: &TxId) -> bool {
    Archive::new(world.node(0).store()).place(id).is_some()
}

#[test]
fn rounds_last_the_round_time_under_load_and_pause_without_load() {
    let mut world = upgraded(local(40, 4), 4);
    for (millis, pause) in [(0, 5), (20, 20)] {
        change(&mut world, &[Change::RoundMs(millis)]);
        let (began, before) = (world.now(), round(&world, 0));
        posting(&mut world, &[0, 1, 2, 3], 20, secs(1));
        world.run(secs(1)).unwrap();
        let rounds = round(&world, 0) - before;
        assert!((400 / pause..=1_000 / pause + 1).contains(&rounds), "{rounds} rounds");
        world.run(secs(1)).unwrap();
        let median = world.summary(0, began, world.now()).percentile_ms(50).unwrap();
        assert!(median <= 4 * pause + 25, "{median} ms to final with a pause of {pause} ms");
        let before = round(&world, 0);
        world.run(secs(10)).unwrap();
        assert!(round(&world, 0) - before <= 11, "idle rounds are short");
    }
    conclude(&mut world);
}

/// The checkpoint that the validator signed last is still above the gc round when it returns.
#[test]
fn validator_that_stops_for_3_s_loses_no_checkpoint() {
    let mut settings = restless(41, 4);
    // The slots of the stopped validator then delay the others little.
    settings.limits.rounds.leader_timeout = ms(10);
    // The idle timeout of a real connection.
    settings.idle = secs(6);
    let mut world = upgraded(settings, 4);
    posting(&mut world, &[0, 3], 100, secs(4));
    world.run(ms(500)).unwrap();
    let (stopped, commits) = (round(&world, 3), world.node(3).events().commits.len());
    world.fault(&Fault::Pause(3));
    world.run(secs(3)).unwrap();
    let missed = round(&world, 0) - stopped;
    assert!((300..600).contains(&missed), "{missed} rounds");
    world.fault(&Fault::Resume(3));
    let (target, signed) = (round(&world, 0), world.node(3).signed().rounds());
    world
        .reach("the return", secs(1), |world| {
            assert_eq!(status(world, 3).sync, None, "the validator needs state sync");
            round(world, 3) > target && world.node(3).signed().rounds() > signed
        })
        .unwrap();
    assert!(world.node(3).events().commits.len() > commits + 32);
    conclude(&mut world);
}

/// Validators cite a transaction for 25 s after its anchor, as with rounds of 50 ms.
#[test]
fn anchor_lasts_25_s_and_a_stale_anchor_stays_stale() {
    let mut settings = restless(42, 1);
    settings.limits.rounds.min = ms(5);
    let mut world = World::new(settings);
    world.mesh(1);
    world.run(secs(1)).unwrap();
    let stale = status(&world, 0).anchor;
    world.run(secs(4)).unwrap();
    change(&mut world, &[Change::Protocol(3)]);
    let id = submit(&mut world, 1, TxId::ZERO, stale);
    assert!(!is_ordered(&world, &id), "a stale anchor counts again");

    let anchor = status(&world, 0).anchor;
    let parent = submit(&mut world, 2, TxId::ZERO, anchor);
    world.run(secs(23)).unwrap();
    assert!(round(&world, 0) > anchor.round.count() + 4_600);
    world.fault(&Fault::Install(0, 3));
    world.run(ms(100)).unwrap();
    let newest = status(&world, 0).anchor;
    for (device, anchor) in [(3, anchor), (4, newest)] {
        let id = submit(&mut world, device, parent, anchor);
        assert!(is_ordered(&world, &id), "device {device}");
    }
    assert!(world.finals().bodies.values().flatten().all(|leaf| leaf.outcome.consumes_sequence()));
    world.run(secs(6)).unwrap();
    let id = submit(&mut world, 5, TxId::ZERO, anchor);
    assert!(!is_ordered(&world, &id), "an anchor lasts too long");
}

/// Commit records with a window root prove that restarted and synced nodes know the same leaders.
#[test]
fn nodes_restart_and_join_by_snapshot_while_the_round_time_changes() {
    let mut settings = restless(43, 1);
    (settings.snapshot_every, settings.limits.history) = (32, History::For(secs(1)));
    settings.limits.rounds.min = ms(5);
    settings.links.delay = [ms(1), ms(1)];
    let mut world = World::new(settings);
    world.mesh(2);
    world.run(secs(9)).unwrap();
    for one in [Change::Protocol(3), Change::RoundMs(50), Change::RoundMs(10)] {
        change(&mut world, &[one]);
        posting(&mut world, &[1], 200, secs(1));
        world.run(secs(2)).unwrap();
        world.fault(&Fault::Install(1, 3));
        let joined = world.add_node();
        world.connect(joined, 0);
        world.run_until_switched().unwrap();
        world.run(secs(2)).unwrap();
        assert!(status(&world, joined).lowest.0 > 1, "the node used no snapshot");
    }
    conclude(&mut world);
}
