//! Invalid and excessive attachments do not stop other transactions.

use weft_core::{
    digest::TxId,
    machine::Reads as _,
    outcome::Outcome,
    params::ATTACHMENTS_MAX,
    time::Time,
    tx::{CommitRef, SealedBody, Transaction},
    units::{CommitIndex, Round, Sequence},
};
use weft_sim_network::{
    Posting, Settings, World,
    world::{
        device::{Device, attach_to, reading},
        faults::Fault,
    },
};

use crate::{ms, secs};

const VALIDATOR: usize = 0;
const FOLLOWER: usize = 1;

fn world(seed: u64) -> World {
    World::new(Settings { validators: 4, clients: 3, copies: true, ..Settings::new(seed) })
}

/// Four validators with three clients and two sensors, for ten seconds.
fn busy(seed: u64) -> (World, Vec<usize>) {
    let mut world = world(seed);
    let nodes = world.mesh(4);
    (0..3).for_each(|_| world.add_client(ms(400), secs(10)));
    for node in nodes.iter().take(2) {
        world.add_poster(*node, Posting { roams: 10, ..Posting::default() }, secs(10));
    }
    (world, nodes)
}

fn anchored(world: &World, sealed: &SealedBody, parent: TxId, anchor: CommitRef) -> Transaction {
    attach_to(sealed, [TxId::ZERO, parent], anchor, world.rules(), 0)
}

/// ```text
/// 0 (registers, invalid anchor: BadAnchor) <- 1 (so the account is missing: NoAccount)
/// the nodes attach both again: Applied
/// ```
#[test]
fn body_with_invalid_anchor_can_be_attached_again() {
    let mut world = world(31);
    let nodes = world.mesh(4);
    world.run(secs(3)).unwrap();
    let device = Device::new(&[9; 32], world.genesis().network());
    let [first, second] =
        [0, 1].map(|number| device.say(Sequence(number.into()), reading(vec![number]), Time::ZERO));
    let invalid = CommitRef { index: CommitIndex(1), round: Round(1), tag: [7; 16] };
    let anchor = |world: &World| world.node(0).status().unwrap().anchor;
    let bad = anchored(&world, &first, TxId::ZERO, invalid);
    world.submit_transaction(nodes[0], &bad);
    world.run(ms(100)).unwrap();
    let early = anchored(&world, &second, bad.id(), anchor(&world));
    world.submit_transaction(nodes[1], &early);
    world.run(secs(8)).unwrap();
    let outcomes = |world: &World| {
        [&first, &second].map(|sealed| {
            let leaves = world.finals().bodies.get(&sealed.body.id()).cloned().unwrap_or_default();
            leaves.iter().map(|leaf| leaf.outcome).collect::<Vec<_>>()
        })
    };
    let [first, second] = outcomes(&world);
    assert_eq!(first, [Outcome::BadAnchor, Outcome::Applied]);
    assert_eq!(second, [Outcome::NoAccount, Outcome::Applied]);
    world.finish_and_check(secs(10)).unwrap();
}

/// Void attachments do not count against the limit of a body, also after a restart.
#[test]
fn body_with_many_void_attachments_can_be_attached_after_a_restart() {
    let mut world = World::new(Settings { validators: 1, ..Settings::new(34) });
    let node = world.add_node();
    world.run(secs(3)).unwrap();
    let device = Device::new(&[9; 32], world.genesis().network());
    let [first, second] =
        [0, 1].map(|number| device.say(Sequence(number.into()), reading(vec![number]), Time::ZERO));
    let valid = world.node(node).status().unwrap().anchor;
    for nonce in 0..ATTACHMENTS_MAX as u64 {
        for (sealed, anchor) in [(&first, CommitRef { tag: [7; 16], ..valid }), (&second, valid)] {
            world.submit_transaction(
                node,
                &attach_to(sealed, [TxId::ZERO; 2], anchor, world.rules(), nonce << 32),
            );
            world.run(ms(5)).unwrap();
        }
    }
    let is_void =
        |world: &World| world.finals().bodies.values().flatten().count() == 2 * ATTACHMENTS_MAX;
    world.reach("void outcomes", secs(3), is_void).unwrap();
    world.fault(&Fault::Crash(node));
    world.fault(&Fault::Restart(node));
    world.run(secs(8)).unwrap();
    for (sealed, void) in [(&first, Outcome::BadAnchor), (&second, Outcome::NoAccount)] {
        let outcomes = world.finals().bodies[&sealed.body.id()].iter().map(|leaf| leaf.outcome);
        let expected = [void; ATTACHMENTS_MAX].into_iter().chain([Outcome::Applied]);
        assert_eq!(Vec::from_iter(outcomes), Vec::from_iter(expected));
    }
}

/// A stale attachment has no stored outcome, so a restarted node identifies it by its anchor.
#[test]
fn body_with_many_stale_attachments_can_be_attached_after_a_restart() {
    let mut settings = Settings { validators: 1, ..Settings::new(35) };
    (settings.limits.rounds.min, settings.limits.rounds.idle) = (ms(5), ms(5));
    let mut world = World::new(settings);
    let node = world.add_node();
    world.run(secs(1)).unwrap();
    let anchor = |world: &World| world.node(node).status().unwrap().anchor;
    let stale = anchor(&world);
    world.run(secs(4)).unwrap();
    let sealed = Device::new(&[9; 32], world.genesis().network()).body(vec![1], Time::ZERO);
    for nonce in 0..ATTACHMENTS_MAX as u64 {
        let tx = attach_to(&sealed, [TxId::ZERO; 2], stale, world.rules(), nonce << 32);
        world.submit_transaction(node, &tx);
    }
    let is_stale = |world: &World| world.node(node).events().stale.len() == ATTACHMENTS_MAX;
    world.reach("stale attachments", secs(1), is_stale).unwrap();
    world.fault(&Fault::Crash(node));
    world.fault(&Fault::Restart(node));

    world.run(secs(2)).unwrap();
    let leaves = world.finals().bodies.get(&sealed.body.id()).into_iter().flatten();
    assert_eq!(Vec::from_iter(leaves.map(|leaf| leaf.outcome)), [Outcome::Applied]);
}

/// A leader can order an attachment only if its ancestors are ordered or too old. So nodes reject
/// an attachment that is anchored before its parent.
#[test]
fn anchor_before_that_of_a_parent_is_rejected() {
    let mut world = world(33);
    let nodes = world.mesh(4);
    world.run(secs(10)).unwrap();
    let mut device = Device::new(&[9; 32], world.genesis().network());
    let [first, second, third] = [1, 2, 3].map(|number| device.body(vec![number], Time::ZERO));
    let now = world.node(0).status().unwrap().anchor;
    assert!(now.round > world.genesis().commit().round);
    let parent = anchored(&world, &first, TxId::ZERO, now);
    world.submit_transaction(nodes[0], &parent);
    world.run(secs(1)).unwrap();
    let early = anchored(&world, &second, parent.id(), world.genesis().commit());
    let fine = anchored(&world, &third, parent.id(), now);
    world.submit_transaction(nodes[0], &early);
    world.submit_transaction(nodes[0], &fine);
    world.run(secs(2)).unwrap();
    for node in nodes {
        let has = |tx: &Transaction| world.node(node).store().entry(&tx.id()).is_some();
        assert_eq!([&parent, &fine, &early].map(has), [true, true, false], "at node {node}");
    }
    world.finish_and_check(secs(10)).unwrap();
}

/// Sixteen attachments of one body, four at each of four validators at once. Each validator keeps
/// its own four, and additionally accepts those that checkpoints of others cite.
#[test]
fn excess_attachments_do_not_block_checkpoints() {
    let (mut world, nodes) = busy(32);
    world.run(secs(3)).unwrap();
    let mut device = Device::new(&[9; 32], world.genesis().network());
    for _ in 0..5 {
        let sealed = device.body(vec![1], Time::ZERO);
        if sealed.body.sequence.registers() {
            let anchor = world.node(0).status().unwrap().anchor;
            let tx = anchored(&world, &sealed, TxId::ZERO, anchor);
            world.submit_transaction(nodes[0], &tx);
            world.run(secs(2)).unwrap();
            continue;
        }
        for (nonce, node) in (0..16).zip(nodes.iter().cycle()) {
            let anchor = world.node(*node).status().unwrap().anchor;
            let parents = [TxId::ZERO; 2];
            let tx = attach_to(&sealed, parents, anchor, world.rules(), nonce << 32);
            world.submit_transaction(*node, &tx);
        }
        world.run(ms(500)).unwrap();
    }
    world.finish_and_check(secs(10)).unwrap();
}

/// A follower attaches a body before it learns that its validator has enough attachments of it,
/// whose anchors are invalid if `are_void`. Returns the world, and the follower's attachment.
fn with_redundant_attachment(are_void: bool) -> (World, Transaction) {
    let mut settings = Settings { validators: 1, ..Settings::new(36) };
    settings.limits.rounds.min = ms(400);
    settings.limits.rounds.idle = ms(400);
    let mut world = World::new(settings);
    world.mesh(2);
    world.run(secs(2)).unwrap();
    let sealed = Device::new(&[9; 32], world.genesis().network()).body(vec![1], Time::ZERO);
    let valid = world.node(FOLLOWER).status().unwrap().anchor;
    let anchor = if are_void { CommitRef { tag: [7; 16], ..valid } } else { valid };
    for nonce in 1..=ATTACHMENTS_MAX as u64 {
        let tx = attach_to(&sealed, [TxId::ZERO; 2], anchor, world.rules(), nonce << 32);
        world.submit_transaction(VALIDATOR, &tx);
    }
    let redundant = anchored(&world, &sealed, TxId::ZERO, valid);
    world.submit_transaction(FOLLOWER, &redundant);
    world.run(secs(15)).unwrap();
    (world, redundant)
}

#[test]
fn redundant_attachment_of_a_follower_becomes_stale() {
    let (mut world, redundant) = with_redundant_attachment(false);
    assert_eq!(world.finals().outcome(&redundant.body.id()), Some(Outcome::Applied));
    assert_eq!(world.node(FOLLOWER).status().unwrap().unordered, 1);
    world.finish_and_check(secs(1)).unwrap();
    assert_eq!(world.node(FOLLOWER).events().stale, [redundant.id()]);
    assert!(world.node(VALIDATOR).store().entry(&redundant.id()).is_none());
}

#[test]
fn redundant_attachment_takes_the_place_of_a_void_one() {
    let (mut world, redundant) = with_redundant_attachment(true);
    let leaves = &world.finals().bodies[&redundant.body.id()];
    assert!(leaves.iter().any(|leaf| leaf.tx == redundant.id()), "{leaves:?}");
    world.finish_and_check(secs(1)).unwrap();
}
