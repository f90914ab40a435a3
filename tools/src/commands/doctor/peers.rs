//! Checks of configured peers for `weft doctor`: DNS names and connections.

use std::net::ToSocketAddrs as _;

use tokio::task::spawn_blocking;
use weft_api::NodeClient;
use weft_node::config::FixedPeer;
use weft_text::ids::short;

use super::Finding;
use crate::failure::Failure;

/// Checks the configured peers of a stopped node.
pub(super) async fn named(peers: &[FixedPeer], own: Option<&str>) -> Vec<Finding> {
    if peers.is_empty() {
        return vec![Finding::fine(
            "peers",
            "none configured: the node waits for incoming connections",
        )];
    }
    let mut findings = Vec::new();
    for peer in peers {
        let id = peer.id.to_string();
        if Some(id.as_str()) == own {
            let next = "remove it from p2p.peers, or create another key for this node";
            findings.push(Finding::wrong("peers", format!("{peer} is this node itself"), next));
        } else if let Err(error) = resolved(peer).await {
            let detail = format!("cannot resolve {}: {error}", peer.host);
            let next =
                "correct the host name in p2p.peers, or check the DNS settings of this machine";
            findings.push(Finding::wrong("peers", detail, next));
        }
    }
    if findings.is_empty() {
        let detail = format!("{} configured; start the node to check the connections", peers.len());
        findings.push(Finding::fine("peers", detail));
    }
    findings
}

async fn resolved(peer: &FixedPeer) -> std::io::Result<()> {
    let host = peer.host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let port = peer.port;
    // Uses the resolver of the system, as the node does.
    let found = spawn_blocking(move || (host.as_str(), port).to_socket_addrs().map(drop)).await;
    found.map_err(std::io::Error::other)?
}

/// Checks which configured peers a running node is not connected to.
pub(super) async fn missing(node: &NodeClient, peers: &[FixedPeer]) -> Vec<Finding> {
    if peers.is_empty() {
        return Vec::new();
    }
    let connected = match node.peers().await {
        Ok(connected) => connected,
        Err(error) => return vec![Finding::failure("named", &Failure::from(error))],
    };
    let is_here = |peer: &&FixedPeer| connected.iter().any(|one| one.id == peer.id);
    let missing: Vec<_> = peers.iter().filter(|peer| !is_here(peer)).collect();
    if missing.is_empty() {
        let detail = format!("connected to all {} configured peers", peers.len());
        return vec![Finding::fine("named", detail)];
    }
    missing.into_iter().map(apart).collect()
}

fn apart(peer: &FixedPeer) -> Finding {
    let FixedPeer { id, host, port } = peer;
    let id = id.to_string();
    let detail = format!("{} at {host}:{port} is not connected", short(&id));
    let next = format!(
        "check that the peer is running (`weft doctor`), that it has the same genesis and the id \
         {}, and that firewalls allow UDP port {port}; this node keeps trying to connect",
        short(&id)
    );
    Finding::wrong("named", detail, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_unresolvable_peers_and_the_node_itself() {
        let own = "ab".repeat(32);
        let peer = |id: &str, host: &str| format!("{id}@{host}:4810").parse::<FixedPeer>().unwrap();
        let other = peer(&"cd".repeat(32), "127.0.0.1");
        let fine = named(std::slice::from_ref(&other), Some(&own)).await;
        assert!(fine.iter().all(|finding| finding.ok));
        let wrong = [other, peer(&own, "127.0.0.1"), peer(&"cd".repeat(32), "no..such.host")];
        let found = named(&wrong, Some(&own)).await;
        assert_eq!(found.iter().filter(|finding| !finding.ok).count(), 2, "{found:?}");
        assert!(named(&[], None).await.iter().all(|finding| finding.ok));
    }
}
