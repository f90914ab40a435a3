//! Peer discovery: validators connect to each other in any initial topology.

use weft_core::time::Span;
use weft_sim_network::{Posting, Settings, World};

/// Nodes tell their neighbours about each other, and a validator dials every other validator that
/// it learns of. So votes and checkpoints travel directly between validators.
///
/// ```text
/// v0 - v1 - v2 - v3 - v4 - v5
/// ```
#[test]
fn validators_in_a_line_connect_to_each_other() {
    let mut world = World::new(Settings { validators: 6, ..Settings::new(61) });
    let nodes = world.line(6);
    world.add_poster(0, Posting::default(), Span::from_secs(20));
    world.run(Span::from_secs(40)).expect("no violation");
    world.check_safety().expect("no violation");
    for node in nodes {
        let status = world.node(node).status().expect("the node runs");
        assert_eq!((status.peers.len(), status.unordered), (5, 0), "node {node}");
        assert!(status.anchor.index.0 > 40, "node {node}");
    }
}
