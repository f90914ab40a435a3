//! Uncited tips: chooses the ones to cite, oldest first, or by fair queueing if there is no room
//! for all.
//!
//! Invariant: each tip is listed once, under its issuer.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use super::{CitationTracker, TipKey};
use crate::{
    address::Address,
    digest::TxId,
    machine::fair_queue::{FairQueue, Flow},
    units::Round,
};

/// Uncited tips that are assigned to this validator, or to others.
#[derive(Debug)]
pub(super) struct UncitedTips {
    all: BTreeSet<TipKey>,
    by_issuer: BTreeMap<Address, BTreeSet<TipKey>>,
}

impl UncitedTips {
    pub(super) const fn new() -> Self {
        Self { all: BTreeSet::new(), by_issuer: BTreeMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn insert(&mut self, key: TipKey, issuer: Address) {
        self.all.insert(key);
        self.by_issuer.entry(issuer).or_default().insert(key);
    }

    pub(super) fn remove(&mut self, key: &TipKey, issuer: &Address) {
        self.all.remove(key);
        if let Some(keys) = self.by_issuer.get_mut(issuer) {
            keys.remove(key);
            if keys.is_empty() {
                self.by_issuer.remove(issuer);
            }
        }
    }

    /// Whether a tip has been uncited since a round below `below`.
    pub(super) fn has_before(&self, below: Round) -> bool {
        self.before(below).next().is_some()
    }

    /// The tips that have been uncited since a round below `below`, oldest first.
    pub(super) fn before(&self, below: Round) -> impl Iterator<Item = TxId> {
        before(&self.all, below)
    }

    /// The tips of [`Self::before`] by issuer, newest first. The issuer of the oldest tip comes
    /// first.
    fn by_issuer_before(&self, below: Round) -> Vec<(Address, Vec<TxId>)> {
        let mut queues: Vec<_> = self
            .by_issuer
            .iter()
            .filter_map(|(issuer, keys)| Some((*keys.first()?, *issuer, keys)))
            .filter(|((since, _, _), _, _)| *since < below)
            .collect();
        queues.sort_unstable_by_key(|(oldest, issuer, _)| (*oldest, *issuer));
        let queue = |(_, issuer, keys)| {
            let mut queue: Vec<TxId> = before(keys, below).collect();
            queue.reverse();
            (issuer, queue)
        };
        queues.into_iter().map(queue).collect()
    }
}

fn before(keys: &BTreeSet<TipKey>, below: Round) -> impl Iterator<Item = TxId> {
    keys.range(..(below, 0, TxId::ZERO)).map(|(_, _, id)| *id)
}

impl CitationTracker {
    /// At most `max` of `tips` that have been uncited since a round below `below`.
    pub(super) fn choose(
        &self,
        tips: &UncitedTips,
        below: Round,
        max: usize,
        weigh: &dyn Fn(&Address) -> u64,
    ) -> Vec<TxId> {
        let oldest: Vec<TxId> = tips.before(below).take(max.saturating_add(1)).collect();
        if oldest.len() <= max {
            return oldest;
        }
        let mut fair_queue = FairQueue::new();
        let mut queues: BTreeMap<Flow, Vec<TxId>> = BTreeMap::new();
        for (issuer, queue) in tips.by_issuer_before(below) {
            let weight = weigh(&issuer);
            let flow = Flow::new(issuer, weight, None);
            fair_queue.enqueue(&flow, weight, queue.len() as u64);
            queues.insert(flow, queue);
        }
        let mut chosen = Vec::new();
        let mut cited = BTreeSet::new();
        while chosen.len() < max {
            let Some(flow) = fair_queue.next(|flow| queues.contains_key(flow)) else { break };
            let Some(id) = queues.get_mut(&flow).and_then(Vec::pop) else { break };
            for (payer, cost) in self.newly_cited(id, &mut cited) {
                let payer = if payer == flow.issuer() { flow } else { self.flow(payer, weigh) };
                fair_queue.charge(&payer, cost);
            }
            fair_queue.dequeue(&flow, 1);
            chosen.push(id);
        }
        chosen
    }

    fn flow(&self, issuer: Address, weigh: &dyn Fn(&Address) -> u64) -> Flow {
        Flow::new(issuer, weigh(&issuer), None)
    }

    /// The bytes that a citation of `id` adds to those already `cited`, by issuer.
    fn newly_cited(&self, id: TxId, cited: &mut BTreeSet<TxId>) -> BTreeMap<Address, u64> {
        let mut bytes: BTreeMap<Address, u64> = BTreeMap::new();
        let mut stack: Vec<TxId> = [id].into();
        while let Some(id) = stack.pop() {
            let Some(entry) = self.entries.get(&id).filter(|entry| entry.cited_in.is_none()) else {
                continue;
            };
            if cited.insert(id) {
                *bytes.entry(entry.issuer).or_default() += u64::from(entry.bytes);
                stack.extend(entry.parents);
            }
        }
        bytes
    }
}
