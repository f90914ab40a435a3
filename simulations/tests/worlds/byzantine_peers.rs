//! Byzantine peers do not stop honest nodes, which keep their limits and blame only the attacker.

use std::assert_matches;

use weft_core::{machine::Fault, params::ATTACHMENTS_MAX, time::Span};
use weft_sim_network::{
    Posting, Settings, World,
    world::byzantine_peer::{Answers, Attack, ByzantinePeer},
};

use crate::secs;

/// ```text
/// a - b        r attacks each node every 100 ms, under load at all nodes
/// | x |  = r
/// c - d
/// ```
fn against(attacks: &[Attack], answers: Answers) -> (World, Vec<usize>, usize) {
    against_in(Settings::new(7), attacks, answers)
}

fn against_in(
    settings: Settings,
    attacks: &[Attack],
    answers: Answers,
) -> (World, Vec<usize>, usize) {
    let (mut world, honest, byzantine) = attacked(settings, attacks, answers);
    assert_converges(&mut world);
    (world, honest, byzantine)
}

/// The world at the end of the honest load. The attacks continue.
fn attacked(
    settings: Settings,
    attacks: &[Attack],
    answers: Answers,
) -> (World, Vec<usize>, usize) {
    let mut world = World::new(settings);
    let honest = world.mesh(4);
    let every = Span::from_millis(100);
    let byzantine = world.add_byzantine_peer(|number, world| {
        ByzantinePeer::new(number, world, attacks, answers, every)
    });
    for node in &honest {
        world.connect(byzantine, *node);
        world.add_poster(*node, Posting::default(), secs(20));
    }
    world.run(secs(20)).unwrap();
    (world, honest, byzantine)
}

fn assert_converges(world: &mut World) {
    world.run_until_settled(secs(3)).unwrap();
    world.check_convergence().unwrap();
    assert!(world.acknowledged() > 350, "{} posts", world.acknowledged());
}

/// Number of faults that each node recorded for the Byzantine peer.
fn blamed(world: &World, honest: &[usize], byzantine: usize) -> Vec<usize> {
    let byzantine = world.id(byzantine);
    honest
        .iter()
        .map(|node| world.node(*node).events().blamed.get(&byzantine).map_or(0, Vec::len))
        .collect()
}

/// Whether all nodes banned the Byzantine peer.
fn banned(world: &World, honest: &[usize], byzantine: usize) -> bool {
    let byzantine = world.id(byzantine);
    let connected = |node: &usize| {
        let peers = &world.node(*node).status().unwrap().peers;
        peers.iter().any(|peer| peer.id == byzantine)
    };
    !honest.iter().any(connected)
}

#[test]
#[ignore = "slow"]
fn slow_invalid_messages_end_the_connection_at_once() {
    for attack in [Attack::ForgedSeal, Attack::Garbage, Attack::TooLittleWork, Attack::OtherNetwork]
    {
        let settings = Settings { work_bits: 8, ..Settings::new(7) };
        let (world, honest, byzantine) = against_in(settings, &[attack], Answers::Empty);
        assert!(banned(&world, &honest, byzantine), "{attack:?}");
        let byzantine = world.id(byzantine);
        for node in honest {
            let faults = &world.node(node).events().blamed[&byzantine];
            assert_matches!(faults[..], [Fault::Refused(_)], "{attack:?}: {faults:?}");
        }
    }
}

/// Announced parents, frontiers and keys that the peer cannot deliver.
#[test]
fn undeliverable_announcements_lead_to_a_ban() {
    for (attack, answers) in [
        (Attack::UnknownParents, Answers::Empty),
        (Attack::FalseFrontier, Answers::Empty),
        (Attack::FalseHave, Answers::Empty),
        (Attack::UnknownKeys, Answers::Empty),
        (Attack::UnknownKeys, Answers::WrongKey),
    ] {
        let (world, honest, byzantine) = against(&[attack], answers);
        assert!(banned(&world, &honest, byzantine), "{attack:?}, {answers:?}");
    }
}

/// Endless answers are scored. Silence is not, because an honest peer can stall. Neither delays
/// other requests.
#[test]
fn delayed_answers_do_not_block() {
    for (attack, answers) in [
        (Attack::UnknownParents, Answers::Silence),
        (Attack::UnknownParents, Answers::Endless),
        (Attack::FalseFrontier, Answers::Silence),
        (Attack::FalseFrontier, Answers::Endless),
        (Attack::UnknownKeys, Answers::Silence),
    ] {
        let (world, honest, byzantine) = against(&[attack], answers);
        let blamed = blamed(&world, &honest, byzantine);
        let is_scored = matches!(answers, Answers::Endless);
        assert!(
            blamed.iter().all(|times| (*times > 0) == is_scored),
            "{attack:?}, {answers:?}: {blamed:?}"
        );
    }
}

/// The peer is not banned, so it returns and loses its next connection too.
#[test]
fn too_many_requests_end_the_connection() {
    let mut world = World::new(Settings::new(7));
    let node = world.add_node();
    let byzantine = world.add_byzantine_peer(|number, world| {
        let every = Span::from_millis(100);
        ByzantinePeer::new(number, world, &[Attack::ManyRequests], Answers::Empty, every)
    });
    world.connect(byzantine, node);
    let mut ends = 0;
    for _ in 0..1_000 {
        let was_connected = world.link_load(node, byzantine).is_some();
        world.run(Span::from_millis(10)).unwrap();
        ends += usize::from(was_connected && world.link_load(node, byzantine).is_none());
    }
    assert!(ends >= 3 && blamed(&world, &[node], byzantine)[0] >= ends, "{ends} ends");

    let (world, honest, byzantine) = against(&[Attack::ManyRequests], Answers::Empty);
    let byzantine = world.id(byzantine);
    for node in honest {
        let faults = &world.node(node).events().blamed[&byzantine];
        assert_matches!(faults[..], [Fault::TooManyRequests { .. }, ..], "{faults:?}");
    }
}

/// Valid transactions are accepted regardless of size and timestamp; known ones count as
/// duplicates.
#[test]
#[ignore = "slow"]
fn slow_unusual_valid_transactions_are_accepted() {
    for attack in [Attack::Huge, Attack::StrangeTimes, Attack::Repeats] {
        let (mut world, honest, byzantine) = attacked(Settings::new(7), &[attack], Answers::Empty);
        // Otherwise a long transaction is in transit at any time.
        world.part(&[byzantine], true);
        assert_converges(&mut world);
        assert_eq!(blamed(&world, &honest, byzantine), [0; 4], "{attack:?}");
    }
}

/// Short requests with long answers: the upload rate per peer is limited.
#[test]
fn answers_keep_the_upload_rate_per_peer() {
    let mut settings = Settings::new(7);
    settings.limits.serve_bytes_per_s = 100_000;
    settings.limits.serve_bytes_burst = 200_000;
    let (world, honest, byzantine) = against_in(settings, &[Attack::Amplify], Answers::Empty);
    assert_eq!(blamed(&world, &honest, byzantine), [0; 4]);
    let kinds = world.traffic(byzantine);
    let served = kinds.of("transaction").bytes + kinds.of("attachment").bytes;
    println!(
        "{served} bytes of transactions for {} of questions",
        world.sent(byzantine).total().bytes
    );
    // Four nodes, 23 seconds, plus gossip.
    assert!(served > 4 * 2_000_000, "the attack must exceed the limit");
    assert!(served < 4 * (23 * 100_000 + 200_000) + 4_000_000, "{served}");
}

/// Cheap attacks that look like bad luck are not punished, but their cost is limited.
#[test]
#[ignore = "slow"]
fn slow_floods_have_a_limited_cost() {
    for attack in [Attack::FalseHave, Attack::FalseAddresses, Attack::Greed] {
        let (world, honest, _) = against(&[attack], Answers::Silence);
        for node in honest {
            let bytes = world.bytes_per_new(node);
            let flood =
                world.traffic(node).of("have").bytes + world.traffic(node).of("peers").bytes;
            let others = bytes - flood * 100 / world.node(node).fetched();
            assert!(others <= 150, "{attack:?}: {others} bytes per 100 beside the flood");
        }
    }
}

/// A body is attached 200 times at each attacked node. If that is one node, all keep its first four
/// attachments. Otherwise each attacked node can choose other ones, which later transactions need.
#[test]
fn repeated_attachments_of_a_body_are_limited() {
    for (seed, attacked) in [(7, 1), (12, 1), (7, 4), (12, 4)] {
        let mut settings = Settings::new(seed);
        settings.limits.peers_target = 0;
        let mut world = World::new(settings);
        let honest = world.mesh(4);
        let every = Span::from_millis(100);
        let byzantine = world.add_byzantine_peer(|number, world| {
            ByzantinePeer::new(number, world, &[Attack::ManyAttachments], Answers::Empty, every)
        });
        honest[..attacked].iter().for_each(|node| world.connect(byzantine, *node));
        honest.iter().for_each(|node| world.add_poster(*node, Posting::default(), secs(20)));
        world.run(secs(23)).unwrap();
        world.check_convergence().unwrap();
        let posts = world.acknowledged();
        assert!(posts > 350, "{posts} posts");
        for node in &honest {
            let kept = usize::try_from(world.node(*node).status().unwrap().next.0 - posts).unwrap();
            let allowed = ATTACHMENTS_MAX..=attacked * ATTACHMENTS_MAX;
            assert!(allowed.contains(&kept), "seed {seed}, {attacked} attacked: {kept} kept");
            // A node that lacks a parent asks the attacker, which answers nothing.
            let is_answer = |fault: &Fault| attacked > 1 && matches!(fault, Fault::EmptyAnswer);
            let mut faults = world.node(*node).events().blamed.values().flatten();
            assert!(faults.all(is_answer), "anyone may attach a body");
        }
    }
}

/// ```text
/// r r r r        four peers that delay their answers, and one honest node with 1,000 transactions
///  \ \|/
///   late - a
/// ```
#[test]
fn delayed_answers_do_not_prevent_a_joiner_from_syncing() {
    let mut world = World::new(Settings::new(11));
    let honest = world.add_node();
    let plan = Posting { every: Span::from_millis(20), ..Posting::default() };
    world.add_poster(honest, plan, secs(20));
    world.run(secs(20)).unwrap();
    let late = world.add_node();
    for answers in [Answers::Silence, Answers::Silence, Answers::Endless, Answers::Unsolid] {
        let attacks = [Attack::FalseFrontier, Attack::UnknownParents];
        let byzantine = world.add_byzantine_peer(|number, world| {
            ByzantinePeer::new(number, world, &attacks, answers, Span::from_millis(100))
        });
        world.connect(byzantine, late);
    }
    world.run(secs(3)).unwrap();
    world.connect(late, honest);
    world.run_until_settled(secs(30)).unwrap();
    world.check_convergence().unwrap();
}
