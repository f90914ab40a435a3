//! Pool of transactions that arrived before the key that verifies them.
//!
//! Invariant: the pool is bounded in bytes, per peer and in total; the oldest transactions of the
//! peer that exceeds its limit are evicted first. Released transactions count until they are taken.
//!
//! Left out on purpose: the request for the key, which the machine makes on `Input::KeyMissing`,
//! and a timeout: transactions whose key never arrives are evicted by later ones.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};

use super::HeldLimits;
use crate::{
    digest::{KeyId, NodeId},
    machine::Source,
};
use bytes::Bytes;

/// A transaction whose signing key is unknown.
#[derive(Clone, Debug)]
pub struct Held {
    /// The peer that sent it.
    pub source: Source,
    /// Its bytes.
    pub bytes: Bytes,
}

/// Pool of transactions that wait for their signing key.
#[derive(Debug)]
pub struct HeldPool {
    /// Transactions by order of arrival.
    held: BTreeMap<u64, (KeyId, Held)>,
    by_key: BTreeMap<KeyId, Vec<u64>>,
    by_peer: BTreeMap<NodeId, (u64, VecDeque<u64>)>,
    ready: VecDeque<u64>,
    next: u64,
    bytes: u64,
    limits: HeldLimits,
}

impl HeldPool {
    /// Creates an empty pool.
    pub fn new(limits: HeldLimits) -> Self {
        Self {
            held: BTreeMap::new(),
            by_key: BTreeMap::new(),
            by_peer: BTreeMap::new(),
            ready: VecDeque::new(),
            next: 0,
            bytes: 0,
            limits,
        }
    }

    /// Holds a transaction until `key` is released. Evicts the oldest of a peer, or of all, that
    /// exceeds its limit.
    pub fn insert(&mut self, key: KeyId, held: Held) {
        let number = self.next;
        let size = held.bytes.len() as u64;
        self.next += 1;
        self.bytes += size;
        if let Some(peer) = held.source.peer() {
            let (bytes, numbers) = self.by_peer.entry(peer).or_default();
            *bytes += size;
            numbers.push_back(number);
        }
        let peer = held.source.peer();
        self.by_key.entry(key).or_default().push(number);
        self.held.insert(number, (key, held));
        while let Some(oldest) = peer.and_then(|peer| self.oldest_over(&peer)) {
            self.remove(oldest);
        }
        while self.bytes > self.limits.bytes_max {
            let Some((oldest, _)) = self.held.first_key_value() else { break };
            self.remove(*oldest);
        }
    }

    /// Releases the transactions that wait for `key`. Returns whether there were any.
    pub fn release(&mut self, key: &KeyId) -> bool {
        let released = self.by_key.remove(key).unwrap_or_default();
        self.ready.extend(&released);
        !released.is_empty()
    }

    /// Takes at most `max` released transactions, oldest release first. Returns whether more are
    /// left.
    pub fn take(&mut self, max: usize) -> (Vec<Held>, bool) {
        let mut taken = Vec::new();
        while taken.len() < max {
            let Some(number) = self.ready.pop_front() else { break };
            taken.extend(self.remove(number));
        }
        (taken, !self.ready.is_empty())
    }

    /// Number of transactions, and their size in bytes.
    pub fn size(&self) -> (usize, u64) {
        (self.held.len(), self.bytes)
    }

    /// Size of the transactions of the peer that has most, in bytes.
    pub fn largest_share(&self) -> u64 {
        self.by_peer.values().map(|(bytes, _)| *bytes).max().unwrap_or(0)
    }

    fn oldest_over(&self, peer: &NodeId) -> Option<u64> {
        let (bytes, numbers) = self.by_peer.get(peer)?;
        if *bytes > self.limits.bytes_per_peer { numbers.front().copied() } else { None }
    }

    fn remove(&mut self, number: u64) -> Option<Held> {
        let (key, held) = self.held.remove(&number)?;
        let size = held.bytes.len() as u64;
        self.bytes -= size;
        if let Some(peer) = held.source.peer()
            && let Some((bytes, numbers)) = self.by_peer.get_mut(&peer)
        {
            *bytes -= size;
            numbers.retain(|other| *other != number);
            if numbers.is_empty() {
                self.by_peer.remove(&peer);
            }
        }
        if let Some(numbers) = self.by_key.get_mut(&key) {
            numbers.retain(|other| *other != number);
            if numbers.is_empty() {
                self.by_key.remove(&key);
            }
        }
        Some(held)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    fn pool(bytes_max: u64, bytes_per_peer: u64) -> HeldPool {
        HeldPool::new(HeldLimits { bytes_max, bytes_per_peer })
    }

    fn from(peer: u8, size: usize) -> Held {
        let source = Source::Gossip(NodeId([peer; 32]));
        Held { source, bytes: vec![peer; size].into() }
    }

    fn key(name: u8) -> KeyId {
        KeyId([name; 32])
    }

    #[test]
    fn released_transactions_leave_in_order() {
        let mut pool = pool(1_000, 1_000);
        pool.insert(key(1), from(1, 10));
        pool.insert(key(2), from(2, 20));
        pool.insert(key(1), from(3, 30));
        let take = |pool: &mut HeldPool, max| {
            let (held, more) = pool.take(max);
            (held.iter().map(|held| held.bytes.len()).collect::<Vec<_>>(), more)
        };
        assert_eq!(take(&mut pool, 10), ([].into(), false));
        assert!(pool.release(&key(1)));
        assert!(!pool.release(&key(7)));
        assert_eq!(take(&mut pool, 1), ([10].into(), true));
        assert_eq!(take(&mut pool, 10), ([30].into(), false));
        assert_eq!(pool.size(), (1, 20));
        pool.release(&key(2));
        assert_eq!(take(&mut pool, 10), ([20].into(), false));
        assert_eq!(pool.size(), (0, 0));
        assert!(pool.by_key.is_empty() && pool.by_peer.is_empty() && pool.ready.is_empty());
    }

    #[test]
    fn a_peer_evicts_only_its_own_transactions() {
        let mut pool = pool(1_000, 100);
        pool.insert(key(9), from(9, 50));
        for _ in 0..10 {
            pool.insert(key(1), from(1, 40));
        }
        assert_eq!(pool.size(), (3, 130));
        pool.release(&key(9));
        assert_eq!(pool.take(10).0.len(), 1);
    }

    #[test]
    fn the_oldest_are_evicted_when_the_pool_is_full() {
        let mut pool = pool(100, 100);
        for peer in 0..20 {
            pool.insert(key(peer), from(peer, 30));
        }
        assert_eq!(pool.size(), (3, 90));
        for peer in 0..20 {
            pool.release(&key(peer));
        }
        let held: Vec<u8> = pool.take(20).0.iter().map(|held| held.bytes[0]).collect();
        assert_eq!(held, [17, 18, 19]);
    }
}
