//! Send-only peer: gossips transactions to one node over QUIC.
//!
//! The node announces transactions of others to this peer, but sends none, because the peer asks
//! for pruned links. So the traffic between nodes can be connected from the traffic of the load
//! generator.
//!
//! Left out on purpose: a limit for the send queue. The caller limits the load by the node's
//! progress or by [`GossipPeer::queued_bytes`].

use std::{net::Ipv4Addr, time::Duration};

use tokio::{sync::watch, time::timeout};
use weft_core::{
    digest::NodeId,
    genesis::Genesis,
    machine::ToNet,
    message::{Hello, Message, PeerAddress},
};
use weft_net::{Events, FromNet, Identity, Net, NetConfig};

use weft_cli::failure::Failure;

/// Timeout for the connection.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A connected peer.
pub(super) struct GossipPeer {
    net: Net,
    to: NodeId,
    /// Whether the peer is connected.
    up: watch::Receiver<bool>,
}

impl GossipPeer {
    /// Connects to the node at `to`. Peers of a network need different names.
    pub(super) async fn connect(
        genesis: &Genesis,
        to: PeerAddress,
        name: [u8; 2],
    ) -> Result<Self, Failure> {
        let config = NetConfig {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            send_queue_bytes: 256 << 20,
            send_queue_messages: 1 << 20,
            ..NetConfig::default()
        };
        let hello =
            Hello { genesis: genesis.id(), parameters: genesis.parameter_hash(), listening: None };
        let mut seed = [0xfe; 32];
        seed.iter_mut().zip(name).for_each(|(byte, named)| *byte = named);
        let identity = Identity::from_seed(seed).map_err(Failure::failed)?;
        let opened = Net::open(config, identity, hello, None).await;
        let (net, events) = opened.map_err(Failure::failed)?;
        net.send(ToNet::Dial(to));
        let (connected, mut up) = watch::channel(false);
        // Ends when `net` is dropped.
        tokio::spawn(listen(events, connected));
        let stands = timeout(TIMEOUT, up.wait_for(|up| *up)).await;
        if !stands.is_ok_and(|stands| stands.is_ok()) {
            return Err(Failure::failed("the node refused the connection of the load generator"));
        }
        let peer = Self { net, to: to.id, up };
        peer.send(Message::Prune);
        Ok(peer)
    }

    /// Queues a message. Drops it if the peer is disconnected.
    pub(super) fn send(&self, message: Message) {
        self.net.send(ToNet::Send { to: self.to, message });
    }

    /// Bytes in the send queue.
    pub(super) fn queued_bytes(&self) -> usize {
        self.net.peers().first().map_or(0, |peer| peer.waiting)
    }

    pub(super) fn is_connected(&self) -> bool {
        *self.up.borrow()
    }
}

/// Reads all events of the node, so that the connection is never paused, and tracks whether it is
/// open.
async fn listen(mut events: Events, up: watch::Sender<bool>) {
    while let Some(event) = events.recv().await {
        match event {
            FromNet::PeerUp { .. } => up.send_replace(true),
            FromNet::PeerDown { .. } => up.send_replace(false),
            _ => continue,
        };
    }
}
