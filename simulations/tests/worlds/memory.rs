//! Validators with a lost or outdated disk resume signing by themselves, and never sign two
//! checkpoints of a round (docs/spec/consensus.md).

use weft_core::{
    machine::Signing,
    time::{Span, Time},
};
use weft_sim_kernel::random::Seed;
use weft_sim_network::{
    Links, Posting, Settings, World,
    world::{byzantine_validator::Behaviour, disk::Boundary, faults::Fault},
};

use crate::{ms, secs};

/// Time of more than 65 rounds under load, at about thirty per second.
const JUMP: Span = secs(8);

/// Validators under load; returns the time at which the load ends.
fn busy(seed: u64, validators: u64, load: Span) -> (World, Vec<usize>, Time) {
    let mut settings = Settings { validators, clients: 3, copies: true, ..Settings::new(seed) };
    settings.limits.rounds.min = ms(20);
    settings.links = Links { delay: [ms(1), ms(5)], jitter: ms(1), ..Links::default() };
    let mut world = World::new(settings);
    let nodes = world.mesh(usize::try_from(validators).unwrap());
    (0..3).for_each(|_| world.add_client(ms(400), load));
    for node in &nodes {
        world.add_poster(*node, Posting { every: ms(300), ..Posting::default() }, load);
    }
    let until = world.now() + load;
    (world, nodes, until)
}

fn signing(world: &World, node: usize) -> Option<Signing> {
    Some(world.node(node).status()?.signing)
}

fn signs(world: &World, node: usize) -> bool {
    signing(world, node) == Some(Signing::Active)
}

/// Runs until a validator signs.
fn signs_again(world: &mut World, node: usize, patience: Span) {
    let end = world.now() + patience;
    world.run_until(end, |world| signs(world, node)).unwrap();
    assert!(signs(world, node), "{node} after {patience:?}: {:?}", signing(world, node));
}

/// Checks that no honest validator equivocated or was convicted.
fn check_signing(world: &World) {
    for node in world.nodes() {
        let (twice, author) = (node.signed().twice, node.id());
        assert_eq!(twice, None, "{author:?}");
        assert!(
            world.nodes().all(|other| !other.events().convicted.contains(&author)),
            "{author:?}"
        );
    }
}

/// Checks that everything becomes final after the load.
fn conclude(world: &mut World, until: Time) {
    world.run(until.since(world.now())).unwrap();
    check_signing(world);
    world.finish_and_check(secs(20)).unwrap();
}

/// One after the other, each as soon as the previous one signs again.
#[test]
fn all_disks_can_be_replaced_one_after_the_other() {
    let (mut world, nodes, until) = busy(1, 4, secs(40));
    for node in &nodes {
        world.run(secs(1)).unwrap();
        world.fault(&Fault::Rollback(*node));
        world.run(ms(500)).unwrap();
        assert!(!signs(&world, *node), "{node}: {:?}", signing(&world, *node));
        signs_again(&mut world, *node, JUMP);
    }
    conclude(&mut world, until);
}

#[test]
fn outdated_copy_of_a_disk_counts_as_lost() {
    for age in [ms(300), secs(4)] {
        let (mut world, nodes, until) = busy(2, 4, secs(20));
        world.run(secs(1)).unwrap();
        world.fault(&Fault::Backup(nodes[3]));
        world.run(age).unwrap();
        let signed = world.node(nodes[3]).signed().rounds();
        world.fault(&Fault::Rollback(nodes[3]));
        world.run(ms(500)).unwrap();
        assert_eq!(world.node(nodes[3]).signed().rounds(), signed);
        signs_again(&mut world, nodes[3], JUMP);
        conclude(&mut world, until);
    }
}

/// With one round per second, the wait takes a minute. Restarts do not start it from the beginning.
#[test]
fn restarts_do_not_reset_the_wait() {
    let (mut world, nodes, until) = busy(3, 4, secs(2));
    world.run(secs(8)).unwrap();
    world.fault(&Fault::Rollback(nodes[1]));
    for _ in 0..6 {
        world.run(secs(10)).unwrap();
        assert!(!signs(&world, nodes[1]));
        world.fault(&Fault::Crash(nodes[1]));
        world.fault(&Fault::Restart(nodes[1]));
    }
    signs_again(&mut world, nodes[1], secs(20));
    conclude(&mut world, until);
}

/// ```text
/// b and c lose power; 0.5 s later a and d do, and d loses its disk; a stays down
/// ```
#[test]
fn spreading_power_failure_causes_no_equivocation() {
    for seed in 10..14 {
        let (mut world, nodes, until) = busy(seed, 4, secs(30));
        world.run(secs(2)).unwrap();
        [nodes[1], nodes[2]].iter().for_each(|node| world.fault(&Fault::Crash(*node)));
        world.run(ms(500)).unwrap();
        world.fault(&Fault::Crash(nodes[0]));
        world.fault(&Fault::Rollback(nodes[3]));
        [nodes[1], nodes[2]].iter().for_each(|node| world.fault(&Fault::Restart(*node)));
        for _ in 0..2 {
            world.run(secs(3)).unwrap();
            assert!(!signs(&world, nodes[3]), "its last checkpoint may be known to a only");
            world.fault(&Fault::Crash(nodes[3]));
            world.fault(&Fault::Restart(nodes[3]));
        }
        world.fault(&Fault::Restart(nodes[0]));
        signs_again(&mut world, nodes[3], JUMP);
        conclude(&mut world, until);
    }
}

/// With more than f lost disks, no validator could wait for later rounds.
#[test]
fn committee_with_more_than_f_lost_disks_continues_when_all_are_online() {
    for (validators, lost) in [(2, 1), (3, 1), (4, 2)] {
        let (mut world, nodes, _) = busy(20 + validators, validators, secs(60));
        world.run(secs(3)).unwrap();
        nodes.iter().take(lost).for_each(|node| world.fault(&Fault::Rollback(*node)));
        world.run(secs(20)).unwrap();
        assert!(!signs(&world, nodes[0]));
        signs_again(&mut world, nodes[0], secs(20));
        let before = world.node(nodes[nodes.len() - 1]).events().commits.len();
        world.run(secs(5)).unwrap();
        let after = world.node(nodes[nodes.len() - 1]).events().commits.len();
        assert!(after > before + 20, "{validators}: {before} and {after} commits");
        check_signing(&world);
    }
}

/// Seven validators tolerate one equivocator and one lost disk.
#[test]
fn equivocator_does_not_prevent_resumed_signing() {
    let (mut world, nodes, until) = busy(30, 7, secs(20));
    world.plan_fault(secs(1), Fault::Corrupt(nodes[6], Behaviour::Equivocating));
    world.run(secs(2)).unwrap();
    world.fault(&Fault::Rollback(nodes[0]));
    signs_again(&mut world, nodes[0], secs(12));
    conclude(&mut world, until);
}

/// ```text
/// a - b - d      c is down for more than 64 rounds; d equivocates, and stops when c returns
/// ```
#[test]
fn equivocator_and_a_late_validator_do_not_stop_commits() {
    for seed in 40..44 {
        let (mut world, nodes, _) = busy(seed, 4, secs(20));
        world.run(secs(1)).unwrap();
        world.fault(&Fault::Crash(nodes[2]));
        world.run(secs(6)).unwrap();
        world.fault(&Fault::Corrupt(nodes[3], Behaviour::Equivocating));
        world.run(ms(50 * (seed - 39))).unwrap();
        world.fault(&Fault::Restart(nodes[2]));
        world.run(ms(100)).unwrap();
        world.fault(&Fault::Crash(nodes[3]));
        let before = world.node(nodes[0]).events().commits.len();
        world.run(secs(8)).unwrap();
        let after = world.node(nodes[0]).events().commits.len();
        assert!(after > before + 20, "seed {seed}: {before} and {after} commits");
        check_signing(&world);
    }
}

/// At any time, one of four validators is down or without its signing memory, in random ways.
#[test]
#[ignore = "slow"]
fn slow_no_equivocation_with_one_faulty_validator_at_a_time() {
    for seed in 100..108 {
        let (mut world, nodes, until) = busy(seed, 4, secs(40));
        let mut dice = Seed::new(seed).dice("memory", 0);
        world.run(secs(1)).unwrap();
        for _ in 0..2 {
            let node = nodes[dice.index(nodes.len())];
            if dice.chance(60) {
                world.fault(&Fault::Backup(node));
                world.run(dice.span(ms(200), secs(2))).unwrap();
            }
            for _ in 0..dice.between(1, 4) {
                match dice.below(4) {
                    0 => world.fault(&Fault::Rollback(node)),
                    1 => {
                        let boundary = [Boundary::AfterWrite, Boundary::AfterMessages(1)];
                        let boundary = *dice.pick(&boundary).unwrap();
                        world.fault(&Fault::CrashAt(node, boundary, secs(1)));
                    }
                    _ => world.fault(&Fault::Crash(node)),
                }
                world.run(dice.span(ms(1), ms(1_500))).unwrap();
                world.fault(&Fault::Restart(node));
                world.run(dice.span(ms(1), secs(3))).unwrap();
            }
            world.run(secs(2)).unwrap();
            signs_again(&mut world, node, secs(10));
        }
        conclude(&mut world, until);
    }
}
