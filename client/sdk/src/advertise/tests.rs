//! Tests of the addresses for partners. They connect to nothing.

use std::cell::RefCell;

use weft_core::digest::NodeId;

use super::*;
use crate::Note;

const LOCAL: &str = "http://127.0.0.1:4811";

thread_local!(static NOTES: RefCell<String> = const { RefCell::new(String::new()) });

fn advertiser(host: Option<&str>, node: &str, kind: NetworkKind) -> Advertiser {
    fn keep(note: Note<'_>) {
        NOTES.with_borrow_mut(|notes| notes.push_str(note.text));
    }
    Advertiser::new(host, &NodeClient::new(node).unwrap(), kind, Notes::to(&keep)).unwrap()
}

#[test]
fn an_endpoint_that_partners_cannot_reach_warns_on_a_real_network() {
    use NetworkKind::{Public, Test};
    for (host, node, kind, listen, place, step) in [
        (None, LOCAL, Test, "127.0.0.1:7", "127.0.0.1:7", None),
        (None, LOCAL, Public, "127.0.0.1:7", "127.0.0.1:7", Some("--listen 0.0.0.0:7")),
        (None, "http://a.example", Test, "0.0.0.0:7", "127.0.0.1:7", Some("--advertise")),
        (None, LOCAL, Public, "192.0.2.1:7", "192.0.2.1:7", None),
        (Some("localhost"), LOCAL, Public, "[::]:7", "127.0.0.1:7", Some("--advertise")),
        (Some("A.example"), LOCAL, Test, "10.0.0.1:7", "a.example:7", None),
        (Some("a.example"), LOCAL, Test, "127.0.0.1:7", "a.example:7", Some("0.0.0.0:7")),
        (Some("fd00::1"), LOCAL, Test, "0.0.0.0:7", "[fd00::1]:7", Some("'[::]:7'")),
        (Some("fd00::1"), LOCAL, Public, "[::]:7", "[fd00::1]:7", None),
    ] {
        let socket = PeerAddress { id: NodeId([7; 32]), address: listen.parse().unwrap() };
        let endpoint = advertiser(host, node, kind).reader_endpoint(socket);
        assert_eq!(format!("{}:{}", endpoint.host, endpoint.port), place);
        let notes = NOTES.take();
        assert!(step.map_or(notes.is_empty(), |step| notes.contains(step)), "{listen}: {notes}");
    }
}

#[tokio::test]
async fn services_listen_in_the_family_of_the_host() {
    for (host, listen) in [
        (None, "127.0.0.1:4812"),
        (Some("192.0.2.1"), "0.0.0.0:4812"),
        (Some("fd00::1"), "[::]:4812"),
    ] {
        let advertiser = advertiser(host, LOCAL, NetworkKind::Public);
        assert_eq!(advertiser.listen(SELLER).await.to_string(), listen);
    }
}

#[tokio::test]
async fn an_offer_has_the_advertised_address_with_the_port_of_the_socket() {
    let bound = "0.0.0.0:7".parse().unwrap();
    let behind_nat = advertiser(Some("192.0.2.1"), LOCAL, NetworkKind::Public);
    assert_eq!(behind_nat.offer_addresses(bound).await.unwrap(), ["192.0.2.1:7".parse().unwrap()]);
    let without_ipv4 = advertiser(Some("fd00::1"), LOCAL, NetworkKind::Test);
    assert!(without_ipv4.offer_addresses(bound).await.is_err());
}

#[tokio::test]
async fn a_line_has_no_password_and_no_node_that_is_local_to_its_sender() {
    for (url, kind, line) in [
        ("https://u:secret@a.example/b@c", NetworkKind::Public, "x --node https://a.example/b@c"),
        ("http://[fd00::1]:7", NetworkKind::Public, "x --node 'http://[fd00::1]:7'"),
        ("http://127.0.0.1:7", NetworkKind::Test, "x --node http://127.0.0.1:7"),
        (LOCAL, NetworkKind::Test, "x"),
        ("http://[::1]:7", NetworkKind::Public, "x"),
    ] {
        let node = NodeClient::new(url).unwrap();
        assert_eq!(advertiser(None, url, kind).with_node(&node, "x").await, line);
    }
    assert!(NOTES.take().contains("partners cannot reach http://[::1]:7"));
}
