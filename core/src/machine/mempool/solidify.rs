//! Solidifier: holds verified transactions until all their parents are attached or queued.
//!
//! In: transactions with a missing parent. Out: transactions whose last missing parent arrived,
//! parents first.
//!
//! Invariant: a transaction held here is not visible to the DAG, to tips or to gossip. Bytes per
//! peer, bytes in all and age are limited; the oldest transaction leaves first.
//!
//! Left out on purpose: requests for missing parents (`network::requests`), checks of signatures
//! (`admit`).

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};

use super::scheduler::ReadyTx;
use crate::{
    admit::Verified,
    digest::{NodeId, TxId},
    machine::interface::{Limits, Source},
    time::{Span, Time},
};

#[derive(Debug)]
struct BlockedTx {
    tx: Arc<Verified>,
    source: Source,
    missing: usize,
    since: Time,
}

impl BlockedTx {
    fn into_ready(self) -> ReadyTx {
        ReadyTx::new(self.tx, self.source, self.since)
    }
}

/// Descendants that [`Solidifier::has_descendant`] visits.
const DESCENDANTS_MAX: usize = 64;

/// Transactions with missing parents.
#[derive(Debug)]
pub(crate) struct Solidifier {
    blocked: BTreeMap<TxId, BlockedTx>,
    /// Transactions that wait for a missing parent, by that parent.
    children: BTreeMap<TxId, Vec<TxId>>,
    by_age: BTreeSet<(Time, TxId)>,
    bytes: u64,
    bytes_by_peer: BTreeMap<NodeId, u64>,
    bytes_max: u64,
    bytes_per_peer: u64,
    age_max: Span,
}

impl Solidifier {
    pub(crate) const fn new(limits: &Limits) -> Self {
        Self {
            blocked: BTreeMap::new(),
            children: BTreeMap::new(),
            by_age: BTreeSet::new(),
            bytes: 0,
            bytes_by_peer: BTreeMap::new(),
            bytes_max: limits.waiting_bytes_max,
            bytes_per_peer: limits.waiting_bytes_per_peer,
            age_max: limits.waiting_age_max,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.blocked.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn contains(&self, id: &TxId) -> bool {
        self.blocked.contains_key(id)
    }

    /// Whether a transaction here waits for `id`.
    pub(crate) fn awaits(&self, id: &TxId) -> bool {
        self.children.contains_key(id)
    }

    /// Holds `tx` until all `missing` parents have arrived. Returns the transactions that were
    /// evicted although others here wait for them, each with the peer that sent it, and the time at
    /// which `tx` expires.
    pub(crate) fn add(
        &mut self,
        now: Time,
        tx: Arc<Verified>,
        source: Source,
        missing: &[TxId],
    ) -> (Vec<(TxId, NodeId)>, Time) {
        assert!(!missing.is_empty(), "only a transaction with missing parents is blocked");
        let id = tx.id();
        let bytes = tx.bytes().len() as u64;
        for parent in missing {
            self.children.entry(*parent).or_default().push(id);
        }
        self.bytes += bytes;
        if let Some(peer) = source.peer() {
            *self.bytes_by_peer.entry(peer).or_default() += bytes;
        }
        self.by_age.insert((now, id));
        self.blocked.insert(id, BlockedTx { tx, source, missing: missing.len(), since: now });
        (self.enforce_limits(source), now + self.age_max)
    }

    fn enforce_limits(&mut self, source: Source) -> Vec<(TxId, NodeId)> {
        let mut awaited = Vec::new();
        let used = |solidifier: &Self| {
            source.peer().and_then(|peer| solidifier.bytes_by_peer.get(&peer)).copied().unwrap_or(0)
        };
        while used(self) > self.bytes_per_peer {
            let oldest = self.by_age.iter().find(|(_, id)| {
                self.blocked.get(id).is_some_and(|blocked| blocked.source.peer() == source.peer())
            });
            let Some((_, id)) = oldest.copied() else {
                break;
            };
            awaited.extend(self.evict(&id));
        }
        while self.bytes > self.bytes_max {
            let Some((_, id)) = self.by_age.first().copied() else {
                break;
            };
            awaited.extend(self.evict(&id));
        }
        awaited
    }

    /// Evicts `id`. Returns it with the peer that sent it if a transaction here waits for it.
    fn evict(&mut self, id: &TxId) -> Option<(TxId, NodeId)> {
        let peer = self.remove(id)?.source.peer()?;
        self.awaits(id).then_some((*id, peer))
    }

    fn remove(&mut self, id: &TxId) -> Option<BlockedTx> {
        let blocked = self.blocked.remove(id)?;
        let bytes = blocked.tx.bytes().len() as u64;
        self.by_age.remove(&(blocked.since, *id));
        self.bytes -= bytes;
        if let Some(peer) = blocked.source.peer() {
            let peer_bytes = self.bytes_by_peer.entry(peer).or_default();
            *peer_bytes -= bytes;
            if *peer_bytes == 0 {
                self.bytes_by_peer.remove(&peer);
            }
        }
        for parent in blocked.tx.transaction().attachment.transactions() {
            if let Some(children) = self.children.get_mut(&parent) {
                children.retain(|child| child != id);
                if children.is_empty() {
                    self.children.remove(&parent);
                }
            }
        }
        Some(blocked)
    }

    /// Whether a transaction that waits for `id`, directly or through others, satisfies `is_match`.
    /// Visits at most [`DESCENDANTS_MAX`] of them.
    pub(crate) fn has_descendant(&self, id: &TxId, is_match: &dyn Fn(&TxId) -> bool) -> bool {
        let mut stack: Vec<TxId> = self.children.get(id).cloned().unwrap_or_default();
        for _ in 0..DESCENDANTS_MAX {
            let Some(child) = stack.pop() else { return false };
            if is_match(&child) {
                return true;
            }
            stack.extend(self.children.get(&child).into_iter().flatten());
        }
        false
    }

    /// Returns the transactions for which `parent` was the last missing parent.
    pub(crate) fn resolve(&mut self, parent: &TxId) -> Vec<ReadyTx> {
        let children = self.children.remove(parent).unwrap_or_default();
        let mut ready = Vec::new();
        for child in children {
            let Some(blocked) = self.blocked.get_mut(&child) else {
                continue;
            };
            blocked.missing -= 1;
            if blocked.missing == 0 {
                ready.extend(self.remove(&child).map(BlockedTx::into_ready));
            }
        }
        ready
    }

    /// Evicts expired transactions. Returns those for which others here wait, each with the peer
    /// that sent it, and the time at which the next one expires.
    pub(crate) fn expire(&mut self, now: Time) -> (Vec<(TxId, NodeId)>, Option<Time>) {
        let mut awaited = Vec::new();
        while let Some((since, id)) = self.by_age.first().copied() {
            if since + self.age_max > now {
                return (awaited, Some(since + self.age_max));
            }
            awaited.extend(self.evict(&id));
        }
        (awaited, None)
    }
}
