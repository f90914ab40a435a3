//! Queues that meet other nodes, another network or another key.

use weft_gateway::Clock;

use crate::support::{TestNetwork, open, post, post_final, readings, texts, unreachable_node};

#[tokio::test(flavor = "multi_thread")]
async fn a_new_key_delivers_the_queue_of_a_lost_key() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let (node, api) = network.node().await;
    let gateway = network.gateway(api.url()).await;
    post_final(&gateway, "a/t", &token, b"1").await;
    gateway.shutdown().await;
    let gateway = network.gateway(&unreachable_node()).await;
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "2").await.0, 201);
    gateway.shutdown().await;

    let gateway = open(network.config(api.url()), 7, &Clock::default()).await;
    post_final(&gateway, "a/t", &token, b"3").await;
    let found = readings(&api, "a/t", 3).await;
    assert_eq!(texts(&found), ["1", "2", "3"]);
    assert_ne!(found[0].issuer, found[1].issuer);
    gateway.shutdown().await;
    node.shutdown().await;
}
