//! A second application protocol, on the node's socket and on a separate endpoint.

use std::assert_matches;

use crate::world::*;
use weft_core::message::PeerAddress;
use weft_net::{AlpnConnection, AlpnEndpoint, CloseCode, HandshakeError, NetConfig, NetError};

const OTHER: &[u8] = b"test-alpn/1";

async fn endpoint(number: u8, alpn: &'static [u8]) -> (AlpnEndpoint, weft_net::AlpnListener) {
    AlpnEndpoint::open(config(), &identity(number), alpn).await.unwrap()
}

/// Panics unless a message of one end arrives at the other.
async fn talk(accepted: &AlpnConnection, dialled: &quinn::Connection) {
    let (mut sender, _receiver) = dialled.open_bi().await.unwrap();
    sender.write_all(b"hello").await.unwrap();
    sender.finish().unwrap();
    let (_sender, mut receiver) = soon("a stream", accepted.connection.accept_bi()).await.unwrap();
    assert_eq!(receiver.read_to_end(99).await.unwrap(), b"hello");
}

#[tokio::test]
async fn peers_and_a_second_protocol_share_a_socket() {
    let (mut one, mut two) = (Node::open(1).await, Node::open(2).await);
    let mut listener = one.net.accept_alpn(OTHER).unwrap();
    assert_matches!(one.net.accept_alpn(OTHER), Err(NetError::AlpnInUse));
    two.dial(&one);
    one.until_up(two.id).await;
    two.until_up(one.id).await;

    let (buyer, _none) = endpoint(3, OTHER).await;
    let dialled = buyer.dial(one.address()).await.unwrap();
    let accepted = soon("a connection", listener.accept()).await.unwrap();
    assert_eq!(accepted.id, buyer.id());
    talk(&accepted, &dialled).await;
    assert_eq!(one.net.peers().len(), 1, "the connection is not a peer");

    // Both ends derive the same secret from the connection.
    let secret = |connection: &quinn::Connection| {
        let mut secret = [0; 32];
        connection.export_keying_material(&mut secret, b"test", b"").unwrap();
        secret
    };
    assert_eq!(secret(&accepted.connection), secret(&dialled));
}

#[tokio::test]
async fn a_node_rejects_a_protocol_that_it_does_not_serve() {
    let node = Node::open(1).await;
    let (buyer, _none) = endpoint(3, OTHER).await;
    let refused = buyer.dial(node.address()).await;
    assert_matches!(refused, Err(HandshakeError::Lost(_)));
}

#[tokio::test]
async fn a_dial_reaches_only_the_requested_key() {
    let (seller, mut listener) = endpoint(1, OTHER).await;
    let (buyer, _none) = endpoint(2, OTHER).await;
    let address = seller.local_addr().unwrap();
    let wrong = buyer.dial(PeerAddress { id: identity(9).node_id(), address }).await;
    assert_matches!(wrong, Err(HandshakeError::WrongNode { .. }));
    let dialled = buyer.dial(PeerAddress { id: seller.id(), address }).await.unwrap();
    let accepted = soon("a connection", listener.accept()).await.unwrap();
    talk(&accepted, &dialled).await;
}

#[tokio::test]
async fn connections_are_closed_once_the_listener_is_dropped() {
    let node = Node::open(1).await;
    drop(node.net.accept_alpn(OTHER).unwrap());
    let (buyer, _none) = endpoint(2, OTHER).await;
    let dialled = buyer.dial(node.address()).await.unwrap();
    let quinn::ConnectionError::ApplicationClosed(close) = soon("the end", dialled.closed()).await
    else {
        panic!("closed on purpose")
    };
    assert_eq!(CloseCode::of(close.error_code.into_inner()), CloseCode::Full);
    assert!(String::from_utf8_lossy(&close.reason).contains("no service accepts"));
}

#[tokio::test]
async fn a_peer_that_speaks_only_weft_1_is_refused_and_named_as_outdated() {
    let (old, _listener) = endpoint(3, b"weft/1").await;
    let fixed = vec![PeerAddress { id: old.id(), address: old.local_addr().unwrap() }];
    let node = Node::with(1, NetConfig { fixed, ..config() }, hello()).await;
    until("a failed dial", || node.net.fixed()[0].error.is_some()).await;
    let error = node.net.fixed()[0].error.clone().unwrap();
    assert_matches!(*error, HandshakeError::Outdated, "{error}");

    assert_matches!(old.dial(node.address()).await, Err(HandshakeError::Lost(_)));
    assert!(node.net.peers().is_empty());
}
