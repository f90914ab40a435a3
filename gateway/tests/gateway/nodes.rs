//! Queues that meet other nodes, another network or another key.

use std::sync::Arc;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    time::timeout,
};
use weft_api::NodeClient;
use weft_core::keys::{HostKey, Scheme};
use weft_gateway::{Clock, Gateway, hosted::Host};
use weft_node::Clock as NodeClock;

use crate::support::{
    DEADLINE, TestNetwork, open, post, post_final, readings, texts, unreachable_node,
};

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

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_uses_only_nodes_of_its_network() {
    let (network, mut other) = (TestNetwork::new(), TestNetwork::new());
    other.genesis.params.work_bits += 1;
    let token = network.device("a");
    let address = weft_testing::reserve_address();
    let starting = network.node_with(NodeClock::start(), |it| it.api.listen = address);
    let ((node, own), (other_node, foreign)) = tokio::join!(starting, other.node());
    let (own, foreign, down) = (own.url(), foreign.url(), unreachable_node());
    for nodes in [format!("{down},{own}"), format!("{foreign},{own}")] {
        let gateway = network.gateway(&nodes).await;
        post_final(&gateway, "a/t", &token, b"1").await;
        gateway.shutdown().await;
    }
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap());
    let error = Gateway::open(network.config(foreign), Host::default(), key, Clock::default())
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(error.contains("network mismatch") && error.contains(foreign), "{error}");

    // The gateway waits for its own node, until another network appears at that address.
    node.shutdown().await;
    let gateway = network.gateway(&format!("{foreign},{own},{down}")).await;
    other_node.shutdown().await;
    let (other_node, _) = other.node_with(NodeClock::start(), |it| it.api.listen = address).await;
    let cause = timeout(DEADLINE, gateway.failed()).await.unwrap();
    assert!(cause.contains("network mismatch") && cause.contains(own), "{cause}");
    gateway.shutdown().await;
    other_node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_page_of_a_proxy_gives_a_reading_no_new_sequence() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let address = weft_testing::reserve_address();
    let start = || network.node_with(NodeClock::start(), |it| it.api.listen = address);
    let (node, api) = start().await;
    let gateway = network.gateway(api.url()).await;
    post_final(&gateway, "a/t", &token, b"1").await;
    node.shutdown().await;

    let proxy = TcpListener::bind(address).await.unwrap();
    post(&gateway, "/up/a/t", &token, &[], "2").await;
    let mut request = vec![0; 8_192];
    while !request.starts_with(b"POST") && !request.starts_with(b"GET /v1/tips") {
        #[expect(clippy::disallowed_methods, reason = "a mock needs no limits")]
        let (mut socket, _) = timeout(DEADLINE, proxy.accept()).await.unwrap().unwrap();
        let page = b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        if socket.read(&mut request).await.unwrap() > 0 {
            socket.write_all(page).await.unwrap();
        }
    }
    drop(proxy);

    let (node, api) = start().await;
    let found = readings(&api, "a/t", 2).await;
    assert_eq!(found[1].sequence, found[0].sequence + 1);
    gateway.shutdown().await;
    node.shutdown().await;
}

/// A listener that accepts nothing stands for a suspended process.
#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_node_is_left_without_waiting_for_a_timeout() {
    let network = TestNetwork::new();
    let (node, api) = network.node().await;
    let hanging = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nodes = format!("http://{},{}", hanging.local_addr().unwrap(), api.url());
    let client = NodeClient::new(&nodes).unwrap();
    // A client without a second node ends at the timeout.
    let alone = NodeClient::new(client.url()).unwrap();
    tokio::select! {
    biased;
    _ = alone.status() => panic!("the timeout came first"),
    status = client.status() => drop(status.unwrap()),
    }
    node.shutdown().await;
}
