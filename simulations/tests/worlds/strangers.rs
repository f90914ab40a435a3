//! A stranger leaves nothing behind for ever: far anchors, open bodies and unused keys.

use std::sync::Arc;

use weft_core::{
    admit::Candidate,
    digest::{KeyId, TxId},
    keys::Sign as _,
    machine::{Archive, Attached, Batch, History, Reads as _},
    outcome::Outcome,
    time::{Span, Time},
    tx::{CommitRef, KeyRotate, Payload, SealedBody},
    units::{CommitIndex, Round, Sequence},
};
use weft_sim_network::{
    Settings, World,
    world::{
        device::{Device, attach_to, bytes_of, reading},
        faults::Fault,
    },
};
use weft_storage::Store as _;

use crate::{ms, posting, secs};

/// One validator that keeps one second of history, with rounds of this length.
fn world(seed: u64, round: Span) -> World {
    let mut settings = Settings { validators: 1, ..Settings::new(seed) };
    (settings.limits.rounds.min, settings.limits.rounds.idle) = (ms(5), round);
    settings.limits.history = History::For(secs(1));
    let mut world = World::new(settings);
    world.add_node();
    world.run(secs(1)).unwrap();
    world
}

fn device(world: &World, seed: u8) -> Device {
    Device::of(world.settings().scheme.key(&[seed; 32]), world.genesis().network())
}

fn key_id(device: &Device) -> KeyId {
    device.key().public_key().id()
}

fn submit(world: &mut World, sealed: &SealedBody) -> TxId {
    let anchor = world.node(0).status().unwrap().anchor;
    let tx = attach_to(sealed, [TxId::ZERO; 2], anchor, world.rules(), 0);
    world.submit_transaction(0, &tx);
    tx.id()
}

fn apply(world: &mut World, sealed: &SealedBody) -> Outcome {
    let id = submit(world, sealed);
    let verdict = |world: &World| Archive::new(world.node(0).store()).verdict(&id);
    world.reach("an outcome", secs(10), |world| verdict(world).is_some()).unwrap();
    verdict(world).unwrap().outcome
}

fn restart(world: &mut World) {
    world.fault(&Fault::Crash(0));
    world.fault(&Fault::Restart(0));
}

/// Stores a transaction with a far anchor, as earlier programs did.
fn store_far(world: &mut World, seed: u8, parent: TxId, round: u64) -> TxId {
    let mut stranger = device(world, seed);
    let anchor = CommitRef { index: CommitIndex(1), round: Round(round), tag: [7; 16] };
    let sealed = stranger.body(vec![1], Time::ZERO);
    let tx = attach_to(&sealed, [TxId::ZERO, parent], anchor, world.rules(), 0);
    let candidate = Candidate::parse(bytes_of(&tx), world.rules()).unwrap();
    let verified = candidate.verify(stranger.key().public_key(), &world.node(0).verifier());
    world.fault(&Fault::Crash(0));
    let store = world.node(0).store();
    let (position, tx) = (store.next_position(), Arc::new(verified.unwrap()));
    let id = tx.id();
    let attached = vec![Attached { position, first_of_body: true, is_own: false, tx }];
    store.commit(&Batch { attached, ..Batch::default() }, true).unwrap();
    world.fault(&Fault::Restart(0));
    id
}

#[test]
#[ignore = "slow"]
fn slow_pruning_passes_stored_far_anchors_and_keeps_a_parent_as_long_as_its_child() {
    let mut world = world(1, ms(5));
    posting(&mut world, &[0], 200, secs(22));
    let parent = store_far(&mut world, 1, TxId::ZERO, 6_000);
    store_far(&mut world, 2, TxId::ZERO, 1 << 36);
    world.run(secs(4)).unwrap();
    let child = store_far(&mut world, 3, parent, 6_000);
    let has = |world: &World, id| world.node(0).store().entry(id).is_some();
    world.reach("the parent to leave", secs(18), |world| !has(world, &parent)).unwrap();
    assert!(!has(&world, &child));
    // A checkpoint that cited a dropped transaction would stop the rounds here.
    let has_passed = |world: &World| world.node(0).status().unwrap().anchor.round > Round(6_100);
    world.reach("the round of the anchor", secs(30), has_passed).unwrap();
    let registration = device(&world, 4).body(vec![1], Time::ZERO);
    assert_eq!(apply(&mut world, &registration), Outcome::Applied);
    world.finish_and_check(secs(10)).unwrap();
}

#[test]
fn the_checker_reports_an_anchor_that_stops_the_floor() {
    let mut world = world(4, ms(50));
    store_far(&mut world, 1, TxId::ZERO, 1 << 36);
    let broken = world.finish_and_check(secs(1)).unwrap_err();
    assert!(broken.what.contains("cannot pass position 0"), "{broken}");
}

#[test]
#[ignore = "slow"]
fn slow_bodies_without_an_account_have_a_limit_and_end_after_an_hour() {
    let mut world = world(2, secs(5));
    let mut stranger = device(&world, 1);
    apply(&mut world, &stranger.body(vec![1], Time::ZERO));
    let flood = |world: &mut World, sequences: std::ops::Range<u64>| {
        for sequence in sequences {
            let nobody = device(world, 100 + u8::try_from(sequence % 3).unwrap()).address();
            let forger = stranger.naming(nobody);
            submit(world, &forger.say(Sequence(sequence), reading(vec![2]), Time::ZERO));
            if sequence % 256 == 0 {
                world.run(ms(10)).unwrap();
            }
        }
        world.run(secs(15)).unwrap();
        world.node(0).open_bodies()
    };
    assert_eq!(flood(&mut world, 1..4_300), 4_096);
    restart(&mut world);
    assert_eq!(flood(&mut world, 5_000..5_010), 4_096);
    assert_eq!(apply(&mut world, &stranger.body(vec![3], Time::ZERO)), Outcome::Applied);
    let registration = device(&world, 2).body(vec![3], Time::ZERO);
    assert_eq!(apply(&mut world, &registration), Outcome::Applied);

    world.run(secs(3_400)).unwrap();
    restart(&mut world);
    world.run(secs(10)).unwrap();
    assert_eq!(world.node(0).open_bodies(), 4_096);
    world.reach("their end", secs(400), |world| world.node(0).open_bodies() == 0).unwrap();
    restart(&mut world);
    world.run(secs(10)).unwrap();
    assert_eq!(world.node(0).open_bodies(), 0);
}

#[test]
#[ignore = "slow"]
fn slow_a_key_stays_while_the_ledger_or_a_stored_transaction_needs_it() {
    let mut world = world(3, ms(5));
    posting(&mut world, &[0], 200, secs(40));
    let [mut owner, in_force, refused, used] = [1, 2, 3, 4].map(|seed| device(&world, seed));
    let first = key_id(&owner);
    apply(&mut world, &owner.body(vec![1], Time::ZERO));
    apply(&mut world, &owner.body(vec![1], Time::ZERO));
    let (network, issuer) = (world.genesis().network(), owner.address());
    let rotation = |sequence, to: &Device| {
        let rotation = KeyRotate::new(network, &issuer, Sequence(sequence), to.key()).unwrap();
        owner.say(Sequence(sequence), Payload::KeyRotate(rotation), Time::ZERO)
    };
    assert_eq!(apply(&mut world, &rotation(1, &refused)), Outcome::SeqUsed);
    assert_eq!(apply(&mut world, &rotation(1, &used)), Outcome::SeqUsed);
    assert_eq!(apply(&mut world, &rotation(2, &in_force)), Outcome::Applied);
    world.run(secs(5)).unwrap();
    let foreign = used.naming(issuer).say(Sequence(9), reading(vec![2]), Time::ZERO);
    assert_eq!(apply(&mut world, &foreign), Outcome::BadKey);
    restart(&mut world);

    let has = |world: &World, id| world.node(0).store().key(&id).is_some();
    world.reach("a deletion", secs(15), |world| !has(world, key_id(&refused))).unwrap();
    world.reach("the next one", secs(15), |world| !has(world, key_id(&used))).unwrap();
    assert!(!world.node(0).store().has_body(&foreign.body.id()));
    assert!(has(&world, first) && has(&world, key_id(&in_force)));
    owner.sign_with(refused.key().clone());
    let again = KeyRotate::new(network, &issuer, Sequence(3), refused.key()).unwrap();
    let again = in_force.naming(issuer).say(Sequence(3), Payload::KeyRotate(again), Time::ZERO);
    assert_eq!(apply(&mut world, &again), Outcome::Applied);
    let next = owner.say(Sequence(4), reading(vec![3]), Time::ZERO);
    assert_eq!(apply(&mut world, &next), Outcome::Applied);
}
