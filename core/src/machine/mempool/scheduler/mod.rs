//! Scheduler: the admission queue. Transactions wait here while the admission `window` or
//! [`Limits::take_bytes_per_s`] is exhausted.
//!
//! ```text
//! ready --queue is empty, and the window has room--------> attached
//!       --otherwise--> queue of its issuer --fair queueing--> attached
//!                      beyond the limits, the longest queue for its weight loses its end
//! ```
//!
//! Invariant: a queued transaction is no parent, no tip, and is not relayed. Its ancestors are
//! attached or queued, and are admitted before it. The cost of an ancestor is charged to its issuer
//! if that issuer is funded and without debt, otherwise to the issuer that is being served: so no
//! issuer has ancestors admitted at the cost of others. Count and bytes are limited; a peer that
//! overfills the queue is paused before the limit is reached.
//!
//! Local submissions are queued behind relayed transactions of the same issuer, and cost a quarter
//! more. So transactions that one node admitted find room at the next ones. An issuer that submits
//! to every node gets no more than one that submits to a single node, and queues form where load
//! enters the network instead of at each hop.
//!
//! Left out on purpose: shares and the order of service (`fair_queue`), the weight of a balance
//! (the caller). Transactions that a checkpoint cites are admitted at once with their ancestors,
//! and charged afterwards ([`Scheduler::take_with_ancestors`]).

mod ready_tx;
#[cfg(test)]
mod tests;
mod token_bucket;
mod window;

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::mem;

pub(crate) use self::ready_tx::ReadyTx;

use self::{
    token_bucket::TokenBucket,
    window::{Admission, AdmissionWindow},
};
use crate::{
    digest::{NodeId, TxId},
    machine::{
        fair_queue::{FairQueue, Flow},
        interface::{Limits, Source},
    },
    time::{Span, Time},
};

/// Depth to which the ancestors of the next transaction are searched for one that can be admitted.
/// Beyond, other flows are served first.
const DEPTH_MAX: usize = 64;

/// The part of the queue that one peer may fill with transactions of unfunded issuers. Beyond, the
/// peer is paused until half of that is left. Much less than the whole queue, so that transactions
/// that would find no room are not even verified; more than a node attaches between two commits, so
/// that a peer that relays attached transactions is seldom paused.
const PAUSE_PART: u64 = 8;

/// Rejected transactions that are remembered.
const REJECTED_MAX: usize = 4_096;

/// A transaction that the full queue rejected.
#[derive(Debug)]
pub(crate) struct Rejected {
    pub(crate) id: TxId,
    pub(crate) source: Source,
    /// Estimated time until the backlog of the issuer is admitted.
    pub(crate) retry_after: Span,
}

#[derive(Debug)]
struct Queued {
    ready: ReadyTx,
    flow: Flow,
    key: QueueKey,
}

/// Order within the queue of an issuer: relayed transactions before local submissions, then by
/// arrival.
type QueueKey = (bool, u64);

/// The admission queue.
#[derive(Debug)]
pub(crate) struct Scheduler {
    queued: BTreeMap<TxId, Queued>,
    queues: BTreeMap<Flow, BTreeMap<QueueKey, TxId>>,
    fair_queue: FairQueue,
    bucket: TokenBucket,
    window: AdmissionWindow,
    /// Arrival number of the last queued transaction.
    last_number: u64,
    bytes: u64,
    count_max: usize,
    bytes_max: u64,
    bytes_per_s: u64,
    /// Paused peers.
    paused: BTreeSet<NodeId>,
    /// The last rejected transactions, oldest first.
    rejected: VecDeque<TxId>,
    rejected_ids: BTreeSet<TxId>,
    rejected_count: u64,
}

impl Scheduler {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            queued: BTreeMap::new(),
            queues: BTreeMap::new(),
            fair_queue: FairQueue::new(),
            bucket: TokenBucket::new(
                limits.take_bytes_per_s,
                limits.take_bytes_burst,
                limits.take_bytes_burst,
            ),
            window: AdmissionWindow::default(),
            last_number: 0,
            bytes: 0,
            count_max: limits.queue_count_max,
            bytes_max: limits.queue_bytes_max,
            bytes_per_s: limits.take_bytes_per_s,
            paused: BTreeSet::new(),
            rejected: VecDeque::new(),
            rejected_ids: BTreeSet::new(),
            rejected_count: 0,
        }
    }

    /// Whether the queue is empty.
    pub(crate) fn is_idle(&self) -> bool {
        self.queued.is_empty()
    }

    /// Whether queued transactions wait for the configured rate, and not for a commit.
    pub(crate) fn waits_for_rate(&self) -> bool {
        !self.queued.is_empty() && self.bucket.is_empty()
    }

    pub(crate) fn count(&self) -> usize {
        self.queued.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Number of transactions rejected since the start.
    pub(crate) const fn rejected_count(&self) -> u64 {
        self.rejected_count
    }

    pub(crate) fn contains(&self, id: &TxId) -> bool {
        self.queued.contains_key(id)
    }

    /// Whether a transaction was rejected recently. Peers need not send it again at once.
    pub(crate) fn has_rejected(&self, id: &TxId) -> bool {
        self.rejected_ids.contains(id)
    }

    /// Marks a queued transaction as submitted locally, so that its outcome is reported.
    pub(crate) fn mark_local(&mut self, id: &TxId) {
        if let Some(queued) = self.queued.get_mut(id) {
            queued.ready.source = Source::Local;
        }
    }

    /// Records a transaction that was attached and can be ordered.
    pub(crate) fn handle_attached(&mut self, now: Time, id: TxId) {
        self.window.handle_attached(now, id);
    }

    /// Records a commit that ordered `ids`.
    pub(crate) fn handle_commit(&mut self, now: Time, ids: impl ExactSizeIterator<Item = TxId>) {
        self.window.handle_commit(now, ids);
    }

    /// Removes the limit of the window until the next recorded commit.
    pub(crate) fn reset_window(&mut self) {
        self.window = AdmissionWindow::default();
    }

    /// Admits a transaction directly if the queue is empty and the window has room, with
    /// `in_flight` transactions attached and not ordered. Returns whether it was admitted, and
    /// charges for it.
    pub(crate) fn try_admit(&mut self, now: Time, in_flight: usize, ready: &ReadyTx) -> bool {
        let has_room =
            self.window.admission(now, in_flight) == Admission::All && self.bucket.has_tokens(now);
        let is_admitted = self.queued.is_empty() && has_room;
        if is_admitted {
            self.bucket.spend(ready.cost());
            self.window.record_admission();
        }
        is_admitted
    }

    /// Charges for a transaction that is admitted regardless of the queue and the window.
    pub(crate) fn charge_urgent(&mut self, ready: &ReadyTx) {
        let cost = ready.cost();
        self.bucket.spend(cost);
        self.window.record_admission();
        // The weight of the issuer is unknown here. Its flow is the one with queued transactions,
        // if there is one.
        let issuer = ready.tx.transaction().body.issuer;
        let funded = Flow::new(issuer, 1, None);
        if self.fair_queue.is_idle(&funded) {
            self.fair_queue.charge(&Flow::new(issuer, 0, ready.source.peer()), cost);
        } else {
            self.fair_queue.charge(&funded, cost);
        }
    }

    /// Adds a transaction to the queue, with the weight of its issuer; 0 for an unfunded one.
    /// Returns the transactions that were rejected for it, which may include itself.
    pub(crate) fn enqueue(&mut self, ready: ReadyTx, weight: u64) -> Vec<Rejected> {
        let (id, bytes) = (ready.tx.id(), ready.tx.bytes().len() as u64);
        let flow = Flow::new(ready.tx.transaction().body.issuer, weight, ready.source.peer());
        let is_offered = flow.is_funded() && self.fair_queue.is_idle(&flow);
        let ready = ReadyTx { is_offered, was_queued: true, ..ready };
        self.last_number += 1;
        self.fair_queue.enqueue(&flow, weight, bytes);
        self.bytes += bytes;
        let key = (ready.source == Source::Local, self.last_number);
        self.queues.entry(flow).or_default().insert(key, id);
        let previous = self.queued.insert(id, Queued { ready, flow, key });
        assert!(previous.is_none(), "a transaction is queued once");
        let mut rejected = Vec::new();
        while (self.bytes > self.bytes_max || self.queued.len() > self.count_max)
            && let Some(one) = self.reject_last()
        {
            rejected.push(one);
        }
        rejected
    }

    /// Rejects the last transaction of the longest queue for its weight.
    fn reject_last(&mut self) -> Option<Rejected> {
        let flow = self.fair_queue.most_backlogged()?;
        let retry_after = self.fair_queue.drain_time(&flow, self.bytes_per_s);
        let id = *self.queues.get(&flow)?.last_key_value()?.1;
        let ReadyTx { tx, source, .. } = self.remove(&id)?;
        self.rejected_count += 1;
        if self.rejected.len() == REJECTED_MAX
            && let Some(oldest) = self.rejected.pop_front()
        {
            self.rejected_ids.remove(&oldest);
        }
        if self.rejected_ids.insert(tx.id()) {
            self.rejected.push_back(tx.id());
        }
        Some(Rejected { id: tx.id(), source, retry_after })
    }

    /// Updates the paused peers, out of those that `may_pause`. Returns the peers that are newly
    /// paused, with true, and those that resume, with false.
    pub(crate) fn update_paused_peers(
        &mut self,
        may_pause: impl Fn(&NodeId) -> bool,
    ) -> Vec<(NodeId, bool)> {
        let pause_above = self.bytes_max / PAUSE_PART;
        if self.paused.is_empty() && self.bytes <= pause_above {
            return Vec::new();
        }
        let is_paused = |(peer, bytes): &(NodeId, u64)| {
            may_pause(peer)
                && *bytes > if self.paused.contains(peer) { pause_above / 2 } else { pause_above }
        };
        let paused = self
            .fair_queue
            .unfunded_bytes_by_peer()
            .filter(is_paused)
            .map(|(peer, _)| peer)
            .collect();
        let before = mem::replace(&mut self.paused, paused);
        let newly_paused = self.paused.difference(&before).map(|peer| (*peer, true));
        let resumed = before.difference(&self.paused).map(|peer| (*peer, false));
        newly_paused.chain(resumed).collect()
    }

    fn remove(&mut self, id: &TxId) -> Option<ReadyTx> {
        let Queued { ready, flow, key } = self.queued.remove(id)?;
        let bytes = ready.tx.bytes().len() as u64;
        self.bytes -= bytes;
        self.fair_queue.dequeue(&flow, bytes);
        if let Some(queue) = self.queues.get_mut(&flow) {
            queue.remove(&key);
            if queue.is_empty() {
                self.queues.remove(&flow);
            }
        }
        Some(ready)
    }

    /// Removes and returns the next transaction to admit at `now`, if there is room.
    pub(crate) fn next(&mut self, now: Time, in_flight: usize) -> Option<ReadyTx> {
        let admission = self.window.admission(now, in_flight);
        if self.queued.is_empty() || admission == Admission::None || !self.bucket.has_tokens(now) {
            return None;
        }
        let Self { queued, queues, fair_queue, bucket, window, .. } = self;
        let next_of = |flow: &Flow| {
            let (_, head) = queues.get(flow)?.first_key_value()?;
            lowest_ancestor(queued, *head, DEPTH_MAX)
        };
        let has_room = |flow: &Flow| admission == Admission::All || flow.is_funded();
        let next_flow = fair_queue.next(|flow| has_room(flow) && next_of(flow).is_some());
        let id = match next_flow {
            Some(flow) => next_of(&flow)?,
            None if admission == Admission::Funded => return None,
            // All flows depend on ancestors beyond the search depth: admit the deepest one, without
            // regard to flows.
            None => lowest_ancestor(queued, *queued.first_key_value()?.0, usize::MAX)?,
        };
        let Queued { ready, flow: owner, .. } = queued.get(&id)?;
        let cost = ready.cost();
        let owner_pays = owner.is_funded() && fair_queue.has_no_debt(owner);
        let payer = next_flow.filter(|_| !owner_pays).unwrap_or(*owner);
        fair_queue.charge(&payer, cost);
        bucket.spend(cost);
        window.record_admission();
        if owner.is_funded() {
            window.handle_contention(now);
        }
        self.remove(&id)
    }

    /// The time at which to look for the next transaction, unless a commit comes first. `None` if
    /// the queue is empty.
    pub(crate) fn due(&mut self, now: Time, in_flight: usize) -> Option<Time> {
        let due = self.bucket.due().max(self.window.due(now, in_flight));
        (!self.queued.is_empty()).then_some(due)
    }

    /// Removes and returns the queued ones of `ids` with their queued ancestors, parents first.
    /// They are admitted at once, and each issuer is charged for its own.
    pub(crate) fn take_with_ancestors(
        &mut self,
        ids: impl IntoIterator<Item = TxId>,
    ) -> Vec<ReadyTx> {
        let mut stack: Vec<(TxId, bool)> = ids.into_iter().map(|id| (id, false)).collect();
        let mut taken = Vec::new();
        while let Some((id, parents_taken)) = stack.pop() {
            let Some(queued) = self.queued.get(&id) else { continue };
            if parents_taken {
                let (flow, cost) = (queued.flow, queued.ready.cost());
                self.bucket.spend(cost);
                self.window.record_admission();
                self.fair_queue.charge(&flow, cost);
                taken.extend(self.remove(&id));
            } else {
                stack.push((id, true));
                let parents = queued.ready.tx.transaction().attachment.transactions();
                stack.extend(parents.map(|parent| (parent, false)));
            }
        }
        taken
    }
}

/// A queued ancestor of `id`, or `id` itself, without queued parents. `None` if it is deeper than
/// `depth_max`.
fn lowest_ancestor(queued: &BTreeMap<TxId, Queued>, id: TxId, depth_max: usize) -> Option<TxId> {
    let mut at = id;
    for _ in 0..depth_max {
        let mut parents = queued.get(&at)?.ready.tx.transaction().attachment.transactions();
        match parents.find(|parent| queued.contains_key(parent)) {
            Some(parent) => at = parent,
            None => return Some(at),
        }
    }
    None
}
