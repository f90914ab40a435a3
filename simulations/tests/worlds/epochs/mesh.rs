//! Gossip in a small committee with protocol 3.

use weft_sim_network::{World, world::faults::Fault};

use super::{conclude, local, round_time::upgraded};
use crate::{posting, secs};

/// Posts at all `nodes`. Returns the most deliveries at a node per 100 transactions.
fn deliveries(world: &mut World, nodes: &[usize]) -> u64 {
    let received = |world: &World, node: usize| world.traffic(node).of("transaction").bytes;
    let counts = |world: &World, node| (received(world, node), world.node(node).fetched());
    let before = Vec::from_iter(nodes.iter().map(|node| counts(world, *node)));
    posting(world, nodes, 400, secs(4));
    world.run(secs(5)).unwrap();
    let ratio = |(node, (received, new)): (&usize, (u64, u64))| {
        let after = counts(world, *node);
        (after.0 - received) * 100 / (after.1 - new)
    };
    nodes.iter().zip(before).map(ratio).max().unwrap()
}

#[test]
fn validators_receive_each_transaction_once_from_the_start() {
    let mut world = upgraded(local(50, 4), 4);
    let ratio = deliveries(&mut world, &[0, 1, 2, 3]);
    assert!(ratio <= 101, "{ratio} deliveries per 100 transactions");
    conclude(&mut world);
}

/// Each follower is connected to all validators, so its transactions first enter the mesh four
/// times.
#[test]
fn followers_keep_one_link_into_the_mesh() {
    let (mut world, nodes) = (upgraded(local(51, 4), 6), [0, 1, 2, 3, 4, 5]);
    deliveries(&mut world, &nodes);
    deliveries(&mut world, &nodes);
    let ratio = deliveries(&mut world, &nodes);
    assert!(ratio <= 110, "{ratio} deliveries per 100 transactions");
    conclude(&mut world);
}

#[test]
fn transactions_pass_a_cut_link_of_the_mesh() {
    let mut world = upgraded(local(52, 4), 4);
    world.fault(&Fault::Block(0, 1));
    world.fault(&Fault::Block(1, 0));
    let began = world.now();
    deliveries(&mut world, &[0, 1]);
    for node in [0, 1] {
        let summary = world.summary(node, began, world.now());
        assert_eq!(summary.finals, summary.submitted);
        assert!(summary.percentile_ms(100) < Some(1_000), "{summary:?}");
    }
}
