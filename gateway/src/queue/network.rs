//! Network binding: ties a queue to the network of the first node that the gateway uses.
//!
//! Invariant: a gateway does not acknowledge messages for long if its nodes are known to be of
//! another network. An unreachable node proves nothing, because a gateway must start without one.

use std::time::Duration;

use weft_api::NodeClient;
use weft_core::digest::GenesisId;

use crate::upload::delivery_key;

/// Time for which the check waits for a node.
const PROBE_TIME: Duration = Duration::from_secs(2);

/// Network of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkBinding {
    pub(crate) genesis: GenesisId,
    /// Digest of the URL at which the last start found the network; a URL may contain a password.
    /// `None` in queues of older versions.
    pub(crate) node: Option<[u8; 32]>,
}

impl NetworkBinding {
    pub(crate) fn new(genesis: GenesisId, url: &str) -> Self {
        Self { genesis, node: Some(digest(url)) }
    }

    /// Returns cause and next step if waiting is futile: no node is of this network, and either all
    /// nodes or the one of the last start are of another network.
    pub(crate) async fn mismatch(&self, nodes: &NodeClient) -> Option<String> {
        let answers = nodes.genesis_of_each(PROBE_TIME).await;
        if answers.iter().any(|(_, genesis)| *genesis == Some(self.genesis)) {
            return None;
        }
        let all_answered = answers.iter().all(|(_, genesis)| genesis.is_some());
        let (url, found) =
            answers.iter().find(|(url, _)| all_answered || self.node == Some(digest(url)))?;
        Some(format!(
            "network mismatch: the queue belongs to genesis {}, but the node at {url} has genesis \
             {}; select a node of the queue's network with --node, or a new queue with --data-dir",
            self.genesis,
            (*found)?,
        ))
    }
}

fn digest(url: &str) -> [u8; 32] {
    delivery_key(&[url.as_bytes()])
}
