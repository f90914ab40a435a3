//! Network settings of a node, with the resolved addresses of its fixed peers.

use futures_util::future::join_all;
use tokio::net::lookup_host;
use weft_core::message::PeerAddress;
use weft_net::{NetConfig, preferred_address};

use super::queue_limits;
use crate::{Config, ops::config::FixedPeer};

pub(super) async fn net_config(config: &Config) -> NetConfig {
    let p2p = &config.p2p;
    let found = join_all(p2p.peers.iter().map(|peer| find(peer, config))).await;
    NetConfig {
        listen: p2p.listen,
        fixed: found.into_iter().flatten().collect(),
        peers_max: p2p.peers_max,
        send_queue_bytes: p2p.send_bytes,
        events_bytes: p2p.receive_bytes,
        events_max: queue_limits(config).events_max,
        ..NetConfig::default()
    }
}

/// Resolves the address of a fixed peer, if possible of the same IP version as the node's own
/// socket. The node starts without a peer that cannot be resolved.
async fn find(peer: &FixedPeer, config: &Config) -> Option<PeerAddress> {
    let found = match lookup_host(format!("{}:{}", peer.host, peer.port)).await {
        Ok(found) => found.collect::<Vec<_>>(),
        Err(error) => {
            tracing::warn!(%peer, %error, "cannot resolve fixed peer; skipped");
            return None;
        }
    };
    let listen = config.p2p.listen;
    // The socket of a site has both versions, although its peer may serve only IPv4.
    let reachable = if config.site.is_some() && listen.is_ipv6() {
        preferred_address(found.iter().copied())
    } else {
        found.iter().copied().find(|address| address.is_ipv4() == listen.is_ipv4())
    };
    let address = reachable.or(found.first().copied());
    if address.is_none() {
        tracing::warn!(%peer, "fixed peer has no address; skipped");
    }
    Some(PeerAddress { id: peer.id, address: address? })
}
