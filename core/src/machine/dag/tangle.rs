//! Live DAG: the newest transactions, each with its parents.
//!
//! In: transactions whose ancestors are attached, parents first. Out: the frontier, and the
//! ancestors of some transactions without those of others.
//!
//! Invariant: positions have no gap, and the position of a parent is below that of its child. So a
//! walk from high positions to low ones visits every child before its parents.
//!
//! Bytes and count are limited. The oldest transactions are evicted once they are in the store, so
//! the limits are exceeded by at most one group of inputs. Ordered transactions stay live until
//! then, because new ones still approve them, and answers to peers are walks over them.
//!
//! The frontier is the ids that a node shows of its DAG, so that both sides find missing
//! transactions. It has at most [`IDS_MAX`] ids, whatever the size of the live DAG.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::id_map::{IdHasher, IdMap};
use crate::admit::Verified;
use crate::digest::{BodyId, TxId};
use crate::machine::interface::{Limits, LogEntry, Reads};
use crate::params::IDS_MAX;
use crate::units::{Position, Round};

#[derive(Debug)]
struct Vertex {
    position: Position,
    parents: [TxId; 2],
    body: BodyId,
    bytes: u32,
    anchor: Round,
    order: Order,
}

/// The facts of a transaction that the commit rule depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Orderable {
    /// Its parents; zero for none.
    pub(crate) parents: [TxId; 2],
    /// The leader round of its anchor.
    pub(crate) anchor_round: Round,
    /// Whether an earlier leader ordered it.
    pub(crate) ordered: bool,
}

/// Whether a transaction can still be ordered.
#[derive(Clone, Debug)]
pub(crate) enum Order {
    /// Not ordered yet, with its cached payload. `None` if the payload is only in the store.
    Open(Option<Arc<Verified>>),
    /// Ordered, or can never be ordered.
    Closed,
}

/// The live DAG.
#[derive(Debug)]
pub(crate) struct Tangle {
    vertices: IdMap<TxId, Vertex>,
    /// Ids by position; the first is at `next - len`.
    order: VecDeque<TxId>,
    next: Position,
    bodies: IdMap<BodyId, Vec<TxId>>,
    /// Transactions without a child, live or evicted. Peers learn from these alone that they lack
    /// something.
    childless: BTreeMap<Position, TxId>,
    /// The evicted ones of `childless`.
    evicted_childless: BTreeMap<TxId, Position>,
    /// Rejected attachments, oldest first. A redundant one has its body, which has enough others.
    redundant: VecDeque<(TxId, Option<BodyId>)>,
    /// Transactions that are neither ordered nor stale, live or evicted.
    unordered: BTreeSet<Position>,
    /// `bodies` lists every attachment at or above this position. A void attachment below it is
    /// missing.
    bodies_complete_from: Position,
    bytes: u64,
    bytes_max: u64,
    count_max: usize,
    /// Cached payloads of live transactions (id, size in bytes), oldest first.
    payload_cache: VecDeque<(TxId, u64)>,
    payload_cache_bytes: u64,
    payload_cache_bytes_max: u64,
}

/// Evicted transactions without a child that are remembered. The oldest is forgotten first.
const EVICTED_CHILDLESS_MAX: usize = 4 * IDS_MAX;

/// Redundant attachments that are remembered. Frontiers of peers name them again.
const REDUNDANT_MAX: usize = 512;

/// A transaction that a walk over ancestors visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ancestor {
    pub(crate) position: Position,
    pub(crate) id: TxId,
    pub(crate) bytes: u32,
    parents: [TxId; 2],
}

/// Cost of visiting a transaction that is only in the store, compared with a live one.
const STORED_COST: u64 = 16;

impl Tangle {
    pub(crate) fn new(limits: &Limits, hasher: IdHasher, next: Position) -> Self {
        Self {
            vertices: IdMap::new(hasher),
            order: VecDeque::new(),
            next,
            bodies: IdMap::new(hasher),
            childless: BTreeMap::new(),
            evicted_childless: BTreeMap::new(),
            redundant: VecDeque::new(),
            unordered: BTreeSet::new(),
            bodies_complete_from: Position::ZERO,
            bytes: 0,
            bytes_max: limits.live_bytes_max,
            count_max: limits.live_count_max,
            payload_cache: VecDeque::new(),
            payload_cache_bytes: 0,
            payload_cache_bytes_max: limits.payload_cache_bytes_max,
        }
    }

    /// The hash function of the maps by id.
    pub(crate) fn hasher(&self) -> IdHasher {
        self.vertices.hasher()
    }

    /// The position of the next transaction.
    pub(crate) const fn next(&self) -> Position {
        self.next
    }

    pub(crate) fn count(&self) -> usize {
        self.order.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn position(&self, id: &TxId) -> Option<Position> {
        self.vertices.get(id).map(|vertex| vertex.position)
    }

    /// The round of an attached transaction's anchor, live or evicted.
    pub(crate) fn anchor_of(&self, id: &TxId, reads: &dyn Reads) -> Option<Round> {
        let stored = || reads.entry(id).map(|entry| entry.attachment.anchor.round);
        self.vertices.get(id).map(|vertex| vertex.anchor).or_else(stored)
    }

    /// The facts of a live transaction that the commit rule depends on.
    pub(crate) fn orderable(&self, id: &TxId) -> Option<Orderable> {
        let Vertex { parents, anchor, order, .. } = self.vertices.get(id)?;
        let ordered = matches!(order, Order::Closed);
        Some(Orderable { parents: *parents, anchor_round: *anchor, ordered })
    }

    /// A live, unordered transaction, if its payload is cached.
    pub(crate) fn transaction(&self, id: &TxId) -> Option<&Arc<Verified>> {
        match &self.vertices.get(id)?.order {
            Order::Open(tx) => tx.as_ref(),
            Order::Closed => None,
        }
    }

    /// Marks a transaction as ordered, or as one that can never be ordered.
    pub(crate) fn close(&mut self, id: &TxId, reads: &dyn Reads) {
        let position = if let Some(vertex) = self.vertices.get_mut(id) {
            vertex.order = Order::Closed;
            vertex.position
        } else {
            let Some(entry) = reads.entry(id) else { return };
            entry.position
        };
        self.unordered.remove(&position);
    }

    /// Marks an attachment as void: its body may be attached again in its place, also by an
    /// attachment that was redundant. The node that has that one waits for its outcome.
    pub(crate) fn mark_void(&mut self, id: &TxId) {
        if let Some(body) = self.vertices.get(id).map(|vertex| vertex.body) {
            self.remove_attachment(&body, id);
            self.redundant.retain(|(_, of)| *of != Some(body));
            self.bodies_complete_from = self.next;
        }
    }

    /// Whether the live DAG holds every attachment at or above `position`, with its body.
    pub(crate) fn holds_all_from(&self, position: Position) -> bool {
        position >= self.bodies_complete_from && position.0 + self.order.len() as u64 >= self.next.0
    }

    /// Stops tracking an unordered transaction whose anchor is far ahead. If a leader orders it
    /// after all, it is found in the live DAG or in the store.
    pub(crate) fn untrack(&mut self, id: &TxId, reads: &dyn Reads) {
        let stored = || reads.entry(id).map(|entry| entry.position);
        if let Some(position) = self.position(id).or_else(stored) {
            self.unordered.remove(&position);
        }
    }

    /// Every transaction below this position is ordered, can never be ordered, or has an anchor far
    /// ahead.
    pub(crate) fn unordered_from(&self) -> Position {
        self.unordered.first().copied().unwrap_or(self.next)
    }

    /// Adds an evicted transaction that is not ordered yet.
    pub(crate) fn add_unordered(&mut self, position: Position) {
        self.unordered.insert(position);
    }

    /// The live attachments of a body without void ones, oldest first.
    pub(crate) fn attachments(&self, body: &BodyId) -> &[TxId] {
        self.bodies.get(body).map_or(&[], Vec::as_slice)
    }

    /// Remembers a rejected attachment, so that it is not requested without need. With its `body`,
    /// the attachment is forgotten when that body has room again.
    pub(crate) fn mark_redundant(&mut self, id: TxId, body: Option<BodyId>) {
        if self.redundant.len() == REDUNDANT_MAX {
            self.redundant.pop_front();
        }
        self.redundant.push_back((id, body));
    }

    /// Whether an attachment was recently rejected as redundant.
    pub(crate) fn is_redundant(&self, id: &TxId) -> bool {
        self.redundant.iter().any(|(rejected, _)| rejected == id)
    }

    /// Attaches the transaction of the next position.
    pub(crate) fn attach(&mut self, entry: &LogEntry, order: Order) {
        assert_eq!(entry.position, self.next, "positions are without a gap");
        for parent in entry.attachment.transactions() {
            if let Some(vertex) = self.vertices.get(&parent) {
                assert!(vertex.position < entry.position, "parents come first");
                self.childless.remove(&vertex.position);
            } else if let Some(position) = self.evicted_childless.remove(&parent) {
                self.childless.remove(&position);
            }
        }
        if matches!(order, Order::Open(_)) {
            self.unordered.insert(entry.position);
        }
        if matches!(order, Order::Open(Some(_))) {
            self.payload_cache.push_back((entry.id, entry.bytes.into()));
            self.payload_cache_bytes += u64::from(entry.bytes);
        }
        let vertex = Vertex {
            position: entry.position,
            parents: entry.attachment.parents,
            body: entry.body,
            bytes: entry.bytes,
            anchor: entry.attachment.anchor.round,
            order,
        };
        let previous = self.vertices.insert(entry.id, vertex);
        assert!(previous.is_none(), "a transaction is attached once");
        self.order.push_back(entry.id);
        self.bodies.or_default(entry.body).push(entry.id);
        self.childless.insert(entry.position, entry.id);
        self.bytes += u64::from(entry.bytes);
        self.next = Position(self.next.0 + 1);
    }

    /// Evicts the oldest transactions and cached payloads until the limits hold. Every attached
    /// transaction must be in the store, because an evicted one is nowhere else.
    pub(crate) fn enforce_limits(&mut self) {
        while self.bytes > self.bytes_max || self.order.len() > self.count_max {
            self.evict_oldest();
        }
        while self.payload_cache_bytes > self.payload_cache_bytes_max
            && let Some((id, bytes)) = self.payload_cache.pop_front()
        {
            self.payload_cache_bytes -= bytes;
            if let Some(Vertex { order: order @ Order::Open(_), .. }) = self.vertices.get_mut(&id) {
                *order = Order::Open(None);
            }
        }
    }

    /// Removes the transactions below `position`, which are deleted from the store.
    pub(crate) fn drop_below(&mut self, position: Position) {
        while self.next.0 - (self.order.len() as u64) < position.0 && !self.order.is_empty() {
            self.evict_oldest();
        }
        self.childless = self.childless.split_off(&position);
        self.evicted_childless.retain(|_, at| *at >= position);
        self.unordered = self.unordered.split_off(&position);
    }

    /// Removes transactions with an anchor below `oldest` from the frontier, since no node accepts
    /// them any more. An archive node has many of these.
    pub(crate) fn prune_frontier(&mut self, oldest: Round, reads: &dyn Reads) {
        while let Some((position, id)) = self.childless.first_key_value().map(|(p, id)| (*p, *id))
            && self.anchor_of(&id, reads).is_none_or(|anchor| anchor.is_older(0, oldest))
        {
            self.childless.remove(&position);
            self.evicted_childless.remove(&id);
        }
    }

    fn evict_oldest(&mut self) {
        let Some(id) = self.order.pop_front() else {
            return;
        };
        let vertex = self.vertices.remove(&id).expect("order and vertices hold the same ids");
        self.bytes -= u64::from(vertex.bytes);
        if self.childless.contains_key(&vertex.position) {
            self.evicted_childless.insert(id, vertex.position);
        }
        if self.evicted_childless.len() > EVICTED_CHILDLESS_MAX
            && let Some((_, oldest)) = self.childless.pop_first()
        {
            self.evicted_childless.remove(&oldest);
        }
        self.remove_attachment(&vertex.body, &id);
    }

    fn remove_attachment(&mut self, body: &BodyId, id: &TxId) {
        if let Some(attachments) = self.bodies.get_mut(body) {
            attachments.retain(|attachment| attachment != id);
            if attachments.is_empty() {
                self.bodies.remove(body);
            }
        }
    }

    /// The ancestors of `want`, itself included, without the ancestors of `have`, parents first.
    /// `stored` finds evicted transactions. Unknown ids are skipped. Also returns the cost of the
    /// walk, which grows with the distance to the common ancestors. If it exceeds `cost_max`, the
    /// ancestors are `None`.
    ///
    /// The walk visits the highest position first. All children of a vertex come before it, so when
    /// it is visited, it is decided whether the requester has it.
    pub(crate) fn ancestors(
        &self,
        want: &[TxId],
        have: &[TxId],
        cost_max: u64,
        stored: &dyn Fn(&TxId) -> Option<LogEntry>,
    ) -> (Option<Vec<Ancestor>>, u64) {
        let mut pending: BTreeMap<Position, (Ancestor, bool)> = BTreeMap::new();
        for (ids, is_known) in [(want, false), (have, true)] {
            for (ancestor, _) in ids.iter().filter_map(|id| self.find_ancestor(id, stored)) {
                pending.insert(ancestor.position, (ancestor, is_known));
            }
        }
        let mut remaining = pending.values().filter(|(_, is_known)| !is_known).count();
        let mut ancestors = Vec::new();
        let mut cost = 0;
        while remaining > 0 {
            let Some((_, (ancestor, is_known))) = pending.pop_last() else { break };
            if !is_known {
                remaining -= 1;
                ancestors.push(ancestor);
            }
            for parent in ancestor.parents.iter().filter(|parent| !parent.is_zero()) {
                let Some((parent, parent_cost)) = self.find_ancestor(parent, stored) else {
                    continue;
                };
                cost += parent_cost;
                if let Some((_, parent_is_known)) = pending.get_mut(&parent.position) {
                    if is_known && !*parent_is_known {
                        *parent_is_known = true;
                        remaining -= 1;
                    }
                } else {
                    pending.insert(parent.position, (parent, is_known));
                    remaining += usize::from(!is_known);
                }
            }
            if cost > cost_max {
                return (None, cost);
            }
        }
        ancestors.reverse();
        (Some(ancestors), cost)
    }

    /// Transactions without a child, at most [`IDS_MAX`]: the newest ones, and a part of the older
    /// ones that changes with `number`.
    pub(crate) fn frontier(&self, number: u64) -> Vec<TxId> {
        let newest = self.childless.values().rev().take(IDS_MAX / 2);
        let older = self.childless.len().saturating_sub(IDS_MAX / 2);
        let parts = older.div_ceil(IDS_MAX / 2).max(1) as u64;
        let skip = usize::try_from(number % parts).unwrap_or(0) * (IDS_MAX / 2);
        let part = self.childless.values().take(older).skip(skip).take(IDS_MAX / 2);
        newest.chain(part).copied().collect()
    }

    /// Ids that tell a peer what this node has, so that the peer sends the rest: the frontier, and
    /// older transactions at distances that grow by a quarter. If the peer does not know the
    /// frontier, it finds the point of divergence among these, to a quarter of its distance.
    pub(crate) fn known_ids(&self, number: u64) -> Vec<TxId> {
        let mut ids = self.frontier(number);
        let count = self.order.len();
        let mut distance = 1;
        let mut older: Vec<TxId> = Vec::new();
        while distance < count {
            older.extend(self.order.get(count - 1 - distance));
            distance += 1 + distance / 4;
        }
        ids.truncate(IDS_MAX - older.len().min(IDS_MAX));
        ids.extend(older);
        ids
    }

    fn find_ancestor(
        &self,
        id: &TxId,
        stored: &dyn Fn(&TxId) -> Option<LogEntry>,
    ) -> Option<(Ancestor, u64)> {
        if let Some(Vertex { position, parents, bytes, .. }) = self.vertices.get(id) {
            let ancestor =
                Ancestor { position: *position, id: *id, bytes: *bytes, parents: *parents };
            return Some((ancestor, 1));
        }
        let LogEntry { position, id, attachment, bytes, .. } = stored(id)?;
        Some((Ancestor { position, id, bytes, parents: attachment.parents }, STORED_COST))
    }
}
