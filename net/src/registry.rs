//! Peer registry: keeps exactly one connection per peer.
//!
//! Both ends apply the same rule for duplicate connections. A connection from a new run of the peer
//! replaces the old one, whose other end is dead. If both ends of one run dialled, the connection
//! dialled by the smaller id stays. If the same end dialled twice, the later connection stays,
//! since that end has abandoned the earlier one.
//!
//! Invariant: a connection is announced only after the connection that it replaces has ended
//! completely.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering},
};

use parking_lot::{Mutex, MutexGuard};
use weft_core::digest::NodeId;

use crate::{handshake::HandshakeError, peer::Peer};

/// All connected peers, by id.
#[derive(Debug)]
pub(crate) struct Registry {
    own: NodeId,
    limit: usize,
    peers: Mutex<HashMap<NodeId, Arc<Peer>>>,
}

impl Registry {
    pub(crate) fn new(own: NodeId, limit: usize) -> Self {
        Self { own, limit, peers: Mutex::default() }
    }

    /// Registers a connection. Returns the connection that it replaces; the caller closes that one
    /// and waits for its end.
    pub(crate) fn admit(&self, new: &Arc<Peer>) -> Result<Option<Arc<Peer>>, HandshakeError> {
        let mut peers = self.peers();
        match peers.get(&new.id) {
            Some(old) if !old.is_closing() => {
                let same_run = old.certificate == new.certificate;
                if !keeps_later(self.own, new.id, same_run, old.inbound, new.inbound) {
                    return Err(HandshakeError::Duplicate);
                }
            }
            _ if new.fixed => {}
            _ => {
                let limit = self.limit;
                let others = peers.values().filter(|peer| !peer.is_closing()).count();
                if others >= limit {
                    return Err(HandshakeError::Full { limit });
                }
            }
        }
        Ok(peers.insert(new.id, new.clone()))
    }

    /// Removes an ended connection. Returns whether a dial was skipped because of it.
    pub(crate) fn remove(&self, gone: &Arc<Peer>) -> bool {
        let mut peers = self.peers();
        if peers.get(&gone.id).is_some_and(|found| Arc::ptr_eq(found, gone)) {
            peers.remove(&gone.id);
        }
        gone.dial_skipped.load(Ordering::Relaxed)
    }

    pub(crate) fn find(&self, id: &NodeId) -> Option<Arc<Peer>> {
        self.peers().get(id).cloned()
    }

    /// Whether the peer is connected or about to be.
    pub(crate) fn is_connected(&self, id: &NodeId) -> bool {
        self.peers().get(id).is_some_and(|peer| !peer.is_closing())
    }

    /// Like [`Self::is_connected`]. If true, the machine is guaranteed a `PeerUp` or a
    /// `DialFailed`.
    pub(crate) fn expect_up(&self, id: &NodeId) -> bool {
        let peers = self.peers();
        let Some(peer) = peers.get(id).filter(|peer| !peer.is_closing()) else { return false };
        peer.dial_skipped.store(true, Ordering::Relaxed);
        true
    }

    pub(crate) fn all(&self) -> Vec<Arc<Peer>> {
        self.peers().values().cloned().collect()
    }

    fn peers(&self) -> MutexGuard<'_, HashMap<NodeId, Arc<Peer>>> {
        self.peers.lock()
    }
}

/// Whether the later of two live connections to `peer` stays.
fn keeps_later(
    own: NodeId,
    peer: NodeId,
    same_run: bool,
    earlier_inbound: bool,
    later_inbound: bool,
) -> bool {
    let dialled_by_smaller = later_inbound == (peer < own);
    !same_run || earlier_inbound == later_inbound || dialled_by_smaller
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: NodeId = NodeId([1; 32]);
    const LARGE: NodeId = NodeId([2; 32]);

    #[test]
    fn both_ends_keep_the_same_connection_in_any_order() {
        for small_dialled_later in [true, false] {
            let at_small =
                keeps_later(SMALL, LARGE, true, small_dialled_later, !small_dialled_later);
            let at_large =
                keeps_later(LARGE, SMALL, true, !small_dialled_later, small_dialled_later);
            assert_eq!(at_small, small_dialled_later);
            assert_eq!(at_large, small_dialled_later);
        }
    }

    #[test]
    fn a_second_dial_by_the_same_end_replaces_the_first() {
        assert!(keeps_later(SMALL, LARGE, true, true, true));
        assert!(keeps_later(SMALL, LARGE, true, false, false));
    }

    #[test]
    fn a_restarted_peer_replaces_any_connection() {
        for (earlier, later) in [(true, true), (true, false), (false, true), (false, false)] {
            assert!(keeps_later(SMALL, LARGE, false, earlier, later));
            assert!(keeps_later(LARGE, SMALL, false, earlier, later));
        }
    }
}
