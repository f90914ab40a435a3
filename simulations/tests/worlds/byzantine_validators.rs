//! Byzantine validators: up to f of them do no harm, and more are detected.

use weft_core::time::Span;
use weft_sim_network::{
    Posting, Settings, World,
    checkers::agreement,
    world::{byzantine_validator::Behaviour, faults::Fault},
};

use crate::secs;

fn world(seed: u64) -> (World, Vec<usize>) {
    let mut world =
        World::new(Settings { validators: 4, clients: 3, copies: true, ..Settings::new(seed) });
    let nodes = world.mesh(4);
    for _ in 0..3 {
        world.add_client(Span::from_millis(300), secs(20));
    }
    world.add_poster(nodes[1], Posting::default(), secs(20));
    (world, nodes)
}

/// ```text
/// a - b       d is Byzantine from the third second on
/// | x |
/// c - d
/// ```
#[test]
#[ignore = "slow"]
fn slow_one_byzantine_validator_of_four_does_not_stop_commits() {
    for (seed, behaviour) in (0..).zip([
        Behaviour::Silent,
        Behaviour::Withholding,
        Behaviour::Late(Span::from_millis(300)),
    ]) {
        let (mut world, nodes) = world(seed);
        world.plan_fault(secs(3), Fault::Corrupt(nodes[3], behaviour));
        world.run(secs(20)).unwrap();
        world.run_until_final(secs(10)).unwrap();
        world.run(secs(5)).unwrap();
        world.check_final_state().unwrap();
        println!("{behaviour:?} {}", world.node(0).events().commits.len());
        assert!(world.node(0).events().commits.len() > 100, "{behaviour:?}");
    }
}

/// ```text
/// a - d   d' - c      a and c are connected, and so detect that d equivocates
///  \__ b _/
/// ```
#[test]
fn twins_are_convicted() {
    let mut convicted = 0;
    for seed in 0..4 {
        let (mut world, nodes) = world(seed);
        world.plan_fault(secs(3), Fault::Twin(nodes[3], vec![nodes[1], nodes[2]]));
        world.run(secs(20)).unwrap();
        world.run_until_final(secs(10)).unwrap();
        world.run(secs(5)).unwrap();
        world.check_final_state().unwrap();
        convicted += (0..3).filter(|node| !world.node(*node).events().convicted.is_empty()).count();
        println!("{convicted} {}", world.node(0).events().commits.len());
    }
    assert!(convicted > 6, "{convicted} of 12 have proof");
}

/// Each round, d signs a different checkpoint for every other validator.
#[test]
fn equivocating_validator_is_convicted() {
    for seed in 4..7 {
        let (mut world, nodes) = world(seed);
        world.plan_fault(secs(3), Fault::Corrupt(nodes[3], Behaviour::Equivocating));
        world.run(secs(20)).unwrap();
        world.run_until_final(secs(20)).unwrap();
        world.run(secs(5)).unwrap();
        world.check_final_state().unwrap();
        for node in 0..3 {
            assert!(!world.node(node).events().convicted.is_empty(), "{node} has no proof");
        }
        println!("{} commits", world.node(0).events().commits.len());
        assert!(world.node(0).events().commits.len() > 60);
    }
}

/// ```text
/// a - c - d   |   b - c' - d'      two of four equivocate: each side has a quorum
/// ```
#[test]
fn more_than_f_equivocators_are_detected_as_a_fork() {
    let (mut world, nodes) = world(9);
    world.run(secs(3)).unwrap();
    let (b, c, d) = (nodes[1], nodes[2], nodes[3]);
    world.part(&[nodes[0]], true);
    let other = world.twin(c, &[b]);
    let last = world.twin(d, &[b, other]);
    for (a, b) in [(c, last), (d, other), (c, b), (d, b)] {
        world.fault(&Fault::Block(a, b));
        world.fault(&Fault::Block(b, a));
    }
    for mate in [c, d] {
        world.fault(&Fault::Unblock(nodes[0], mate));
        world.fault(&Fault::Unblock(mate, nodes[0]));
    }
    world.run(secs(15)).unwrap();
    for node in [nodes[0], b] {
        println!("{:?}", world.node(node).events().commits.last().map(|c| &c.record));
    }
    assert!(agreement::agreement(world.nodes()).is_err());
    assert!(world.check_finality().is_err());
}
