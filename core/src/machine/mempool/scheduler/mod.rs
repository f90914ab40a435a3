//! Scheduler: the admission queue. Transactions wait here while the admission `window`, the
//! `link_room` or [`Limits::take_bytes_per_s`] is exhausted.
//!
//! ```text
//! ready --queue is empty, and the window has room--------> attached
//!       --otherwise--> queue of its issuer --fair queueing--> attached
//!                      beyond the limits, the longest queue for its weight loses its end
//! ```
//!
//! A transaction with fuel first waits in a stage of its own for the `fuel_rate`, unless its issuer
//! is within an allowance. So do its descendants. No other transaction waits for computing.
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

mod flow_queues;
mod fuel_rate;
mod link_room;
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

pub(crate) use self::{link_room::LinkRoom, ready_tx::ReadyTx};

use self::{
    flow_queues::{FlowQueues, Queued, Stage},
    fuel_rate::FuelRate,
    link_room::LinkLimit,
    token_bucket::TokenBucket,
    window::{Admission, AdmissionWindow},
};
use crate::{
    digest::{NodeId, TxId},
    machine::{
        fair_queue::Flow,
        interface::{Limits, Source},
    },
    time::{Span, Time},
};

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

/// The admission queue.
#[derive(Debug)]
pub(crate) struct Scheduler {
    queued: BTreeMap<TxId, Queued>,
    /// The transactions of [`Stage::Fuel`].
    deferred: FlowQueues,
    /// The transactions of [`Stage::Admission`].
    admissible: FlowQueues,
    fuel: FuelRate,
    bucket: TokenBucket,
    window: AdmissionWindow,
    pub(crate) links: LinkLimit,
    /// Arrival number of the last queued transaction.
    last_number: u64,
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
            deferred: FlowQueues::new(),
            admissible: FlowQueues::new(),
            fuel: FuelRate::new(limits.take_bytes_per_s, limits.take_bytes_burst),
            bucket: TokenBucket::new(
                limits.take_bytes_per_s,
                limits.take_bytes_burst,
                limits.take_bytes_burst,
            ),
            window: AdmissionWindow::default(),
            links: LinkLimit::default(),
            last_number: 0,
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
        !self.deferred.is_empty() || (!self.queued.is_empty() && self.bucket.is_empty())
    }

    pub(crate) fn count(&self) -> usize {
        self.queued.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.deferred.bytes() + self.admissible.bytes()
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

    fn admission(&mut self, now: Time, in_flight: usize) -> Admission {
        self.window.admission(now, in_flight).max(self.links.admission(now))
    }

    /// Admits a transaction directly if it overtakes none in its stages and the window has room,
    /// with `in_flight` transactions attached and not ordered. Returns whether it was admitted, and
    /// charges for it.
    pub(crate) fn try_admit(&mut self, now: Time, in_flight: usize, ready: &ReadyTx) -> bool {
        let has_room =
            self.admission(now, in_flight) == Admission::All && self.bucket.has_tokens(now);
        let has_fuel = match ready.fuel_cost() {
            0 => !self.has_deferred_parent(ready),
            _ => self.deferred.is_empty() && self.fuel.has_tokens(now),
        };
        let is_admitted = self.admissible.is_empty() && has_room && has_fuel;
        if is_admitted {
            self.charge_fuel(now, ready);
            self.charge_admission(now, ready);
        }
        is_admitted
    }

    /// Charges for a transaction that is admitted regardless of the queue and the window.
    pub(crate) fn charge_urgent(&mut self, now: Time, ready: &ReadyTx) {
        self.charge_fuel(now, ready);
        self.charge_admission(now, ready);
        // The weight of the issuer is unknown here. Its flow is the one with queued transactions,
        // if there is one.
        let issuer = ready.flow;
        let funded = Flow::new(issuer, 1, None);
        let deferred = (ready.fuel_cost() > 0).then_some(&mut self.deferred);
        for FlowQueues { fair_queue, .. } in deferred.into_iter().chain([&mut self.admissible]) {
            let is_idle = fair_queue.is_idle(&funded);
            let flow = if is_idle { Flow::new(issuer, 0, ready.source.peer()) } else { funded };
            fair_queue.charge(&flow, ready.cost());
        }
    }

    fn charge_fuel(&mut self, now: Time, ready: &ReadyTx) {
        let fuel = ready.fuel_cost();
        if fuel > 0 {
            self.fuel.spend(now, fuel, self.window.queueing_delay(now));
        }
    }

    fn charge_admission(&mut self, now: Time, ready: &ReadyTx) {
        self.bucket.spend(now, ready.byte_cost());
        self.window.record_admission(now);
    }

    fn has_deferred_parent(&self, ready: &ReadyTx) -> bool {
        let is_deferred = |id| self.queued.get(&id).is_some_and(|it| it.stage == Stage::Fuel);
        !self.deferred.is_empty()
            && ready.tx.transaction().attachment.transactions().any(is_deferred)
    }

    /// Adds a transaction to the queue, with the weight of its issuer; 0 for an unfunded one.
    /// Returns the transactions that were rejected for it, which may include itself.
    pub(crate) fn enqueue(&mut self, now: Time, ready: ReadyTx, weight: u64) -> Vec<Rejected> {
        let flow = Flow::new(ready.flow, weight, ready.source.peer());
        let fuel = ready.fuel_cost();
        let has_fuel = !self.has_deferred_parent(&ready)
            && (fuel == 0 || (flow.is_funded() && self.fuel.try_allow(now, flow.issuer(), fuel)));
        let stage = if has_fuel { Stage::Admission } else { Stage::Fuel };
        let is_offered = flow.is_funded() && has_fuel && self.admissible.fair_queue.is_idle(&flow);
        let ready = ReadyTx { is_offered, was_queued: true, ..ready };
        self.last_number += 1;
        let key = (ready.source == Source::Local, self.last_number);
        self.insert(Queued { ready, flow, weight, key, stage });
        let mut rejected = Vec::new();
        while (self.bytes() > self.bytes_max || self.queued.len() > self.count_max)
            && let Some(one) = self.reject_last()
        {
            rejected.push(one);
        }
        rejected
    }

    /// Rejects the last transaction of the longest queue for its weight, in the larger stage.
    fn reject_last(&mut self) -> Option<Rejected> {
        let is_deferred = self.deferred.bytes() > self.admissible.bytes();
        let larger = if is_deferred { &self.deferred } else { &self.admissible };
        let (id, retry_after) = larger.last_of_longest(self.bytes_per_s)?;
        let ReadyTx { tx, source, .. } = self.remove(&id)?.ready;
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
        if self.paused.is_empty() && self.bytes() <= pause_above {
            return Vec::new();
        }
        let is_paused = |(peer, bytes): &(NodeId, u64)| {
            may_pause(peer)
                && *bytes > if self.paused.contains(peer) { pause_above / 2 } else { pause_above }
        };
        let paused = [&self.deferred, &self.admissible]
            .into_iter()
            .flat_map(|stage| stage.fair_queue.unfunded_bytes_by_peer())
            .filter(is_paused)
            .map(|(peer, _)| peer)
            .collect();
        let before = mem::replace(&mut self.paused, paused);
        let newly_paused = self.paused.difference(&before).map(|peer| (*peer, true));
        let resumed = before.difference(&self.paused).map(|peer| (*peer, false));
        newly_paused.chain(resumed).collect()
    }

    const fn stage_mut(&mut self, stage: Stage) -> &mut FlowQueues {
        match stage {
            Stage::Fuel => &mut self.deferred,
            Stage::Admission => &mut self.admissible,
        }
    }

    fn insert(&mut self, queued: Queued) {
        self.stage_mut(queued.stage).push(&queued);
        let previous = self.queued.insert(queued.ready.tx.id(), queued);
        assert!(previous.is_none(), "a transaction is queued once");
    }

    fn remove(&mut self, id: &TxId) -> Option<Queued> {
        let queued = self.queued.remove(id)?;
        self.stage_mut(queued.stage).remove(&queued);
        Some(queued)
    }

    /// Removes and returns the next transaction to admit at `now`, if there is room.
    pub(crate) fn next(&mut self, now: Time, in_flight: usize) -> Option<ReadyTx> {
        self.release(now);
        let admission = self.admission(now, in_flight);
        if self.admissible.is_empty() || admission == Admission::None {
            return None;
        }
        if !self.bucket.has_tokens(now) {
            return None;
        }
        let id = self.admissible.select(&self.queued, admission == Admission::Funded)?;
        let Queued { ready, flow, .. } = self.remove(&id)?;
        self.charge_admission(now, &ready);
        if flow.is_funded() {
            self.window.handle_contention(now);
        }
        Some(ready)
    }

    /// Moves deferred transactions to the next stage while the fuel lasts.
    fn release(&mut self, now: Time) {
        while !self.deferred.is_empty()
            && self.fuel.has_tokens(now)
            && let Some(id) = self.deferred.select(&self.queued, false)
            && let Some(queued) = self.remove(&id)
        {
            self.charge_fuel(now, &queued.ready);
            self.insert(Queued { stage: Stage::Admission, ..queued });
        }
    }

    /// The time at which to look for the next transaction, unless a commit comes first. `None` if
    /// the queue is empty.
    pub(crate) fn due(&mut self, now: Time, in_flight: usize) -> Option<Time> {
        let has_room = self.links.admission(now) == Admission::All;
        let links = if has_room { now } else { now + self.links.recheck };
        let admission = self.bucket.due().max(self.window.due(now, in_flight)).max(links);
        let admission = (!self.admissible.is_empty()).then_some(admission);
        let release = (!self.deferred.is_empty()).then(|| self.fuel.due());
        admission.into_iter().chain(release).min()
    }

    /// Removes and returns the queued ones of `ids` with their queued ancestors, parents first.
    /// They are admitted at once, and each issuer is charged for its own.
    pub(crate) fn take_with_ancestors(
        &mut self,
        now: Time,
        ids: impl IntoIterator<Item = TxId>,
    ) -> Vec<ReadyTx> {
        let mut stack: Vec<(TxId, bool)> = ids.into_iter().map(|id| (id, false)).collect();
        let mut taken = Vec::new();
        while let Some((id, parents_taken)) = stack.pop() {
            let Some(queued) = self.queued.get(&id) else { continue };
            if parents_taken {
                let flow = queued.flow;
                let stage = queued.stage;
                let cost = queued.ready.cost();
                self.stage_mut(stage).fair_queue.charge(&flow, cost);
                let Some(Queued { ready, .. }) = self.remove(&id) else { continue };
                if stage == Stage::Fuel {
                    self.charge_fuel(now, &ready);
                }
                self.charge_admission(now, &ready);
                taken.push(ready);
            } else {
                stack.push((id, true));
                let parents = queued.ready.tx.transaction().attachment.transactions();
                stack.extend(parents.map(|parent| (parent, false)));
            }
        }
        taken
    }
}
