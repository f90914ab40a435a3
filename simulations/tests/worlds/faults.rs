//! Single faults: crashes, partitions, late joiners and broken links.

use weft_core::time::Span;
use weft_sim_network::{Node, Settings, World, world::faults::Fault};

use crate::{posting, secs};

fn held(node: &Node) -> u64 {
    node.status().unwrap().next.0
}

/// ```text
/// a - b - c   x   e - f - g      d crashes; its neighbours know each other's addresses
/// ```
#[test]
fn line_reconnects_after_a_crash_in_the_middle() {
    for seed in 0..3 {
        let mut settings = Settings::new(seed);
        settings.limits.peers_target = 2;
        let mut world = World::new(settings);
        let line = world.line(7);
        world.run(secs(15)).unwrap();
        world.fault(&Fault::Crash(line[3]));
        let others = [&line[..3], &line[4..]].concat();
        posting(&mut world, &others, 200, secs(20));
        world.run(secs(20)).unwrap();
        world.run_until_settled(secs(5)).unwrap();
        world.check_convergence().unwrap();
        assert!(world.acknowledged() > 500, "{} posts", world.acknowledged());
    }
}

/// ```text
/// a - b       e joins when there are 3,000 transactions
/// | x |
/// c - d - e
/// ```
#[test]
fn late_joiner_receives_each_transaction_once() {
    let mut world = World::new(Settings::new(3));
    let mesh = world.mesh(4);
    posting(&mut world, &mesh, 20, secs(17));
    world.run(secs(17)).unwrap();
    world.run_until_settled(secs(5)).unwrap();
    assert!(held(world.node(0)) > 3_000);
    let late = world.add_node();
    world.connect(late, mesh[3]);
    world.run_until_settled(secs(10)).unwrap();
    world.run(secs(10)).unwrap();
    world.check_convergence().unwrap();
    let bytes = world.bytes_per_new(late);
    assert!(bytes <= 110, "{bytes} bytes per 100");
}

/// Most transactions have no child here, because tips expire at once. No request or frontier names
/// them all, so the new node gets them from the plain log.
#[test]
fn late_joiner_receives_transactions_without_children() {
    let mut settings = Settings::new(13);
    settings.limits.tip_age_max = Span::from_millis(1);
    settings.limits.ancestors_bytes = 256 << 10;
    let mut world = World::new(settings);
    let mesh = world.mesh(4);
    posting(&mut world, &mesh, 20, secs(17));
    world.run(secs(17)).unwrap();
    world.run_until_settled(secs(5)).unwrap();
    let late = world.add_node();
    world.connect(late, mesh[3]);
    // 9 MB take 4 s at one answer per round trip, and slow start takes 2 s.
    world.run(secs(7)).unwrap();
    assert_eq!(held(world.node(late)), held(world.node(0)));
    world.check_convergence().unwrap();
}

/// Submissions continue, and short pages and walks force the new node to read the plain log in many
/// answers.
#[test]
#[ignore = "slow"]
fn slow_late_joiner_catches_up_under_load() {
    let mut settings = Settings::new(4);
    settings.limits.ancestors_bytes = 64 << 10;
    settings.limits.ancestors_walk_max = 200;
    let mut world = World::new(settings);
    let mesh = world.mesh(4);
    posting(&mut world, &mesh, 40, secs(30));
    world.run(secs(15)).unwrap();
    let late = world.add_node();
    world.connect(late, mesh[3]);
    world.run(secs(15)).unwrap();
    let (ahead, behind) = (held(world.node(0)), held(world.node(late)));
    assert!(ahead - behind < 100, "{behind} of {ahead} under load");
    world.run_until_settled(secs(5)).unwrap();
    world.check_convergence().unwrap();
    let bytes = world.bytes_per_new(late);
    assert!(bytes <= 200, "{bytes} bytes per 100");
}

/// ```text
/// a - b - c | d - e - f      two separate networks for 30 seconds
/// ```
#[test]
fn partitioned_nodes_agree_after_reconnection() {
    let mut world = World::new(Settings::new(5));
    let mesh = world.mesh(6);
    posting(&mut world, &mesh, 100, secs(60));
    world.run(secs(15)).unwrap();
    world.part(&mesh[..3], true);
    world.run(secs(30)).unwrap();
    let lacking = world.acknowledged() - held(world.node(0));
    assert!(lacking > 500, "the sides differ by {lacking}");
    world.part(&mesh[..3], false);
    world.run(secs(15)).unwrap();
    world.run_until_settled(secs(5)).unwrap();
    world.check_convergence().unwrap();
    for node in mesh {
        let bytes = world.bytes_per_new(node);
        assert!(bytes <= 175, "{node} got {bytes} bytes per 100");
    }
}

/// No node has configured peers, and 12 nodes are split until each side has enough connections.
/// Afterwards, both sides must reconnect although no node lacks peers.
#[test]
#[ignore = "slow"]
fn slow_separate_networks_merge_after_a_long_partition() {
    let mut settings = Settings::new(6);
    settings.limits.peers_target = 3;
    let mut world = World::new(settings);
    let line = world.line(12);
    world.run(secs(30)).unwrap();
    for pair in line.windows(2) {
        world.disconnect(pair[0], pair[1]);
    }
    let odd: Vec<usize> = line.iter().copied().filter(|node| node % 2 == 1).collect();
    world.part(&odd, true);
    world.run(secs(60)).unwrap();
    posting(&mut world, &line, 1_000, secs(10));
    world.run(secs(10)).unwrap();
    world.part(&odd, false);
    world.run_until_settled(secs(200)).unwrap();
    world.check_convergence().unwrap();
}

/// ```text
/// a - b      c loses power and unsynced data under load, and restarts later
/// | x |
/// c - d
/// ```
#[test]
fn crashed_node_restarts_with_all_acknowledged_transactions() {
    for seed in 0..3 {
        let mut world = World::new(Settings::new(seed));
        let mesh = world.mesh(4);
        posting(&mut world, &mesh, 50, secs(30));
        for crash in 1..4 {
            world.plan_fault(secs(6 * crash), Fault::Crash(mesh[2]));
            world.plan_fault(secs(6 * crash + 3), Fault::Restart(mesh[2]));
        }
        world.run(secs(30)).unwrap();
        world.run_until_settled(secs(10)).unwrap();
        world.check_convergence().unwrap();
        assert_eq!(world.node(mesh[2]).lives(), 4);
        assert!(world.node(mesh[2]).events().acknowledged.len() > 200);
    }
}

/// ```text
/// a - b - c      c had b as configured peer and learned of a; b crashes for good and c restarts
/// ```
#[test]
fn restarted_node_reconnects_by_its_address_book() {
    let mut world = World::new(Settings::new(9));
    let line = world.line(3);
    world.run(secs(5)).unwrap();
    world.fault(&Fault::Crash(line[2]));
    world.fault(&Fault::Crash(line[1]));
    world.run(secs(5)).unwrap();
    posting(&mut world, &line[..1], 500, secs(5));
    world.run(secs(5)).unwrap();
    world.fault(&Fault::Restart(line[2]));
    world.run_until_settled(secs(20)).unwrap();
    world.check_convergence().unwrap();
    assert!(held(world.node(line[2])) > 5);
}

/// ```text
/// a -> b    but not    a <- b      a half-open link times out and is opened again
/// ```
#[test]
fn half_open_link_is_closed_and_opened_again() {
    let mut settings = Settings::new(10);
    settings.limits.peers_target = 0;
    let mut world = World::new(settings);
    let line = world.line(3);
    posting(&mut world, &line, 200, secs(20));
    world.plan_fault(secs(5), Fault::Block(line[1], line[0]));
    world.plan_fault(secs(15), Fault::Unblock(line[1], line[0]));
    world.run(secs(12)).unwrap();
    let peers = |world: &World, node: usize| world.node(node).status().unwrap().peers.len();
    assert_eq!([peers(&world, 0), peers(&world, 1)], [0, 1]);
    world.run(secs(8)).unwrap();
    world.run_until_settled(secs(10)).unwrap();
    world.check_convergence().unwrap();
    assert_eq!([peers(&world, 0), peers(&world, 1)], [1, 2]);
}
