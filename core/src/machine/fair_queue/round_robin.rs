//! Deficit round robin over one set of keys: the order of service, and the credit of each key.
//!
//! Service is charged after it is given: a key without debt is served one item, and owes its cost.
//! So a seldom active key is served in its first round. A key that empties in debt still has that
//! debt when it returns.
//!
//! Invariant: a key is present while it is backlogged, or while it has debt and others are
//! backlogged. Its credit never exceeds one quantum, so no key saves up. Its debt is bounded, so no
//! key is shut out.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::params::TRANSACTION_BYTES_MAX;

/// Bytes per round for a weight of one. Much less than a transaction: a key of low weight pays over
/// many rounds, and in return each round is short.
pub(super) const QUANTUM: u64 = 128;

/// Largest debt beyond one quantum: twice the longest transaction.
#[expect(clippy::cast_possible_wrap, reason = "64 KiB")]
const DEBT_MAX: i64 = 2 * TRANSACTION_BYTES_MAX as i64;

/// Keys without backlog whose debt is remembered. Beyond, a key is forgotten with its debt as soon
/// as it empties.
const DEBTORS_MAX: usize = 16_384;

#[derive(Clone, Debug)]
struct Entry {
    weight: u64,
    credit: i64,
    /// Backlog in bytes.
    bytes: u64,
    /// Position in the order of service.
    rank: u64,
}

impl Entry {
    const fn quantum(&self) -> i64 {
        (QUANTUM * self.weight).cast_signed()
    }

    /// Backlog per weight.
    const fn normalized_backlog(&self) -> u64 {
        self.bytes.saturating_mul(1 << 10) / self.weight
    }
}

/// Keys that share a capacity in proportion to their weights.
#[derive(Clone, Debug)]
pub(super) struct RoundRobin<K> {
    entries: BTreeMap<K, Entry>,
    /// By rank. The first key is current.
    order: BTreeMap<u64, K>,
    by_backlog: BTreeSet<(u64, K)>,
    last_rank: u64,
    /// Total weight of backlogged keys.
    active_weight: u64,
    active_count: usize,
}

impl<K: Copy + Ord> RoundRobin<K> {
    pub(super) const fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
            order: BTreeMap::new(),
            by_backlog: BTreeSet::new(),
            last_rank: 0,
            active_weight: 0,
            active_count: 0,
        }
    }

    /// Whether no key is backlogged.
    pub(super) const fn is_empty(&self) -> bool {
        self.active_count == 0
    }

    /// Whether a key has no debt.
    pub(super) fn has_no_debt(&self, key: &K) -> bool {
        self.entries.get(key).is_none_or(|entry| entry.credit >= 0)
    }

    /// Backlog of a key, in bytes.
    pub(super) fn bytes(&self, key: &K) -> u64 {
        self.entries.get(key).map_or(0, |entry| entry.bytes)
    }

    /// All keys with their backlogs in bytes.
    pub(super) fn backlogs(&self) -> impl Iterator<Item = (K, u64)> {
        self.entries.iter().map(|(key, entry)| (*key, entry.bytes))
    }

    /// Weight of a key, and total weight of the backlogged keys.
    pub(super) fn weight_and_total(&self, key: &K) -> [u64; 2] {
        [self.entries.get(key).map_or(1, |entry| entry.weight), self.active_weight.max(1)]
    }

    /// Adds to the backlog of a key. A new key is served after all others.
    pub(super) fn enqueue(&mut self, key: K, weight: u64, bytes: u64) {
        let weight = weight.max(1);
        if !self.entries.contains_key(&key) {
            self.last_rank += 1;
            self.order.insert(self.last_rank, key);
            self.entries.insert(key, Entry { weight, credit: 0, bytes: 0, rank: self.last_rank });
        }
        let Some(entry) = self.entries.get_mut(&key) else { return };
        if entry.bytes > 0 {
            self.by_backlog.remove(&(entry.normalized_backlog(), key));
            self.active_weight -= entry.weight;
        } else {
            self.active_count += 1;
        }
        self.active_weight += weight;
        entry.weight = weight;
        entry.bytes += bytes;
        self.by_backlog.insert((entry.normalized_backlog(), key));
    }

    /// Removes from the backlog of a key.
    pub(super) fn dequeue(&mut self, key: &K, bytes: u64) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        self.by_backlog.remove(&(entry.normalized_backlog(), *key));
        entry.bytes = entry.bytes.checked_sub(bytes).expect("only queued bytes are dequeued");
        if entry.bytes > 0 {
            self.by_backlog.insert((entry.normalized_backlog(), *key));
            return;
        }
        self.active_count -= 1;
        self.active_weight -= entry.weight;
        if self.active_count == 0 {
            // No backlogged key is left that a debt could have delayed.
            self.entries.clear();
            self.order.clear();
        } else if entry.credit >= 0 || self.entries.len() > DEBTORS_MAX {
            self.remove_entry(key);
        }
    }

    fn remove_entry(&mut self, key: &K) {
        if let Some(entry) = self.entries.remove(key) {
            self.order.remove(&entry.rank);
        }
    }

    /// Charges a key for service, whether or not it was current.
    pub(super) fn charge(&mut self, key: &K, cost: u64) {
        if let Some(entry) = self.entries.get_mut(key) {
            let cost = i64::try_from(cost).unwrap_or(i64::MAX);
            entry.credit = entry.credit.saturating_sub(cost).max(-entry.quantum() - DEBT_MAX);
        }
    }

    /// The current key.
    pub(super) fn current(&self) -> Option<K> {
        self.order.first_key_value().map(|(_, key)| *key)
    }

    /// Advances to the next backlogged key without debt that is eligible, and returns it. Returns
    /// the same key until something changes.
    pub(super) fn next(&mut self, mut is_eligible: impl FnMut(&K) -> bool) -> Option<K> {
        let mut blocked = 0;
        while blocked < self.active_count {
            let (rank, key) = self.order.first_key_value().map(|(rank, key)| (*rank, *key))?;
            let entry = self.entries.get_mut(&key)?;
            if entry.bytes > 0 && entry.credit >= 0 {
                if is_eligible(&key) {
                    return Some(key);
                }
                blocked += 1;
            }
            if entry.bytes == 0 && entry.credit >= 0 {
                self.remove_entry(&key);
            } else {
                self.last_rank += 1;
                entry.rank = self.last_rank;
                self.order.remove(&rank);
                self.order.insert(self.last_rank, key);
            }
            self.grant_quantum();
        }
        None
    }

    /// Adds one quantum to the credit of the current key.
    fn grant_quantum(&mut self) {
        if let Some(entry) = self.current().and_then(|key| self.entries.get_mut(&key)) {
            entry.credit = (entry.credit + entry.quantum()).min(entry.quantum());
        }
    }

    /// The key with the largest backlog for its weight.
    pub(super) fn most_backlogged(&self) -> Option<K> {
        self.by_backlog.last().map(|(_, key)| *key)
    }
}
