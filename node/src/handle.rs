//! Handle for a site, which serves the API of its node and decides about the peers.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock, Weak},
};

use axum::Router;
use weft_core::digest::NodeId;
use weft_net::Net;

/// Access to a running node that does not keep its store or its socket open.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    /// Set when the API starts. The server owns the router.
    pub(crate) router: Arc<OnceLock<Weak<Router>>>,
    pub(crate) net: Weak<Net>,
}

impl NodeHandle {
    /// The routes of the API, which need a `weft_tls::Client` in each request. `None` after the
    /// node has stopped.
    pub fn router(&self) -> Option<Router> {
        self.router.get()?.upgrade().map(|router| Router::clone(&router))
    }

    /// Admits only these nodes as peers, and disconnects all others.
    pub fn admit_only(&self, nodes: BTreeSet<NodeId>) {
        if let Some(net) = self.net.upgrade() {
            net.admit_only(nodes);
        }
    }
}
