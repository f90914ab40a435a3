//! Gossip over several topologies without faults.

use weft_sim_network::{Settings, World};

use crate::{posting, secs};

/// ```text
/// a - b      a full mesh of 4 to 10 nodes with load at each
/// | x |
/// c - d
/// ```
/// Initially every link carries all transactions; later only a tree does, and the other links carry
/// announcements.
#[test]
fn mesh_agrees_with_few_duplicates() {
    for count in [4, 7, 10] {
        let mut world = World::new(Settings::new(count as u64));
        let nodes = world.mesh(count);
        posting(&mut world, &nodes, 200, secs(30));
        world.run(secs(10)).unwrap();
        let before: Vec<_> = nodes
            .iter()
            .map(|node| (world.traffic(*node).total().bytes, world.node(*node).fetched()))
            .collect();
        world.run(secs(20)).unwrap();
        world.run_until_settled(secs(5)).unwrap();
        world.check_convergence().unwrap();
        assert!(world.acknowledged() > 140 * count as u64, "{} posts", world.acknowledged());
        for (node, (total, fetched)) in nodes.into_iter().zip(before) {
            let total = world.traffic(node).total().bytes - total;
            let bytes = total * 100 / (world.node(node).fetched() - fetched);
            println!("{count} {node} {bytes} all {}", world.bytes_per_new(node));
            assert!(bytes <= 130, "{count} nodes: {node} got {bytes} bytes per 100");
        }
    }
}

/// ```text
/// a - b - c - d - e - f - g - h      load at all nodes, no further connections
/// ```
#[test]
fn line_transfers_each_transaction_about_once() {
    let mut settings = Settings::new(8);
    settings.limits.peers_target = 0;
    let mut world = World::new(settings);
    let line = world.line(8);
    world.run(secs(1)).unwrap();
    posting(&mut world, &line, 200, secs(20));
    world.run(secs(20)).unwrap();
    world.run_until_settled(secs(2)).unwrap();
    world.check_convergence().unwrap();
    for node in line {
        let bytes = world.bytes_per_new(node);
        assert!(bytes <= 130, "{node} got {bytes} bytes per 100");
    }
}

/// One seed always gives the same run, another seed a different one.
#[test]
fn seed_determines_the_run() {
    let run = |seed| {
        let mut world = World::new(Settings::new(seed));
        let nodes = world.mesh(5);
        posting(&mut world, &nodes, 100, secs(10));
        world.chaos(secs(8));
        world.run(secs(10)).unwrap();
        world.run_until_settled(secs(60)).unwrap();
        (world.trace(), world.now())
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}
