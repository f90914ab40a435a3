//! Ingest queues of a simulated node: arrivals, the current batch, and inputs for the machine.
//!
//! ```text
//! network events --+
//!                  +--a batch--> checks on n cores --> inputs --a group--> machine
//! submissions -----+
//! ```
//! Has the queues and limits of the ingest thread of `weft-node`. A batch takes items from both
//! queues and is checked on all cores; the next one starts after it. While the queue of the machine
//! is full, no batch starts. While the queue of events is full, the node does not read from its
//! peers; while that of submissions is full, it rejects them.
//!
//! Invariant: the queues are bounded in count and in bytes, except for one batch. Plain inputs
//! never overtake earlier arrivals, in whatever order the checks finish: the end of an answer
//! follows the content of the answer.

use std::collections::VecDeque;

use weft_core::{
    digest::TxId,
    ingest::{Applied, Arrival, QueueLimits, input_bytes},
    machine::{Input, Reads, SubmitRefusal},
    time::Time,
};

use crate::{
    kernel::random::Dice,
    world::{
        costs::{Costs, Micros, Worker, makespan},
        ingest::Ingest,
    },
};

/// QueueLengths of the queues, in items and in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueLengths {
    /// Network events that are not checked yet.
    pub events: usize,
    /// Size of these events.
    pub event_bytes: usize,
    /// Inputs that wait for the machine.
    pub inputs: usize,
    /// Size of these inputs.
    pub input_bytes: usize,
}

impl QueueLengths {
    /// Returns the maximum of each length.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self {
            events: self.events.max(other.events),
            event_bytes: self.event_bytes.max(other.event_bytes),
            inputs: self.inputs.max(other.inputs),
            input_bytes: self.input_bytes.max(other.input_bytes),
        }
    }
}

/// The queues of one node.
#[derive(Debug)]
pub(crate) struct IngestQueues {
    limits: QueueLimits,
    costs: Costs,
    events: VecDeque<(Time, Arrival)>,
    /// Submissions, and held transactions whose key became known.
    local: VecDeque<(Time, Arrival)>,
    checking: Vec<Arrival>,
    inputs: VecDeque<Input>,
    lengths: QueueLengths,
    peak: QueueLengths,
    cores: Worker,
    dice: Dice,
}

impl IngestQueues {
    pub(crate) fn new(limits: QueueLimits, costs: Costs, dice: Dice) -> Self {
        Self {
            limits,
            costs,
            events: VecDeque::new(),
            local: VecDeque::new(),
            checking: Vec::new(),
            inputs: VecDeque::new(),
            lengths: QueueLengths::default(),
            peak: QueueLengths::default(),
            cores: Worker::default(),
            dice,
        }
    }

    pub(crate) const fn lengths(&self) -> QueueLengths {
        self.lengths
    }

    /// Highest lengths so far.
    pub(crate) const fn peak(&self) -> QueueLengths {
        self.peak
    }

    /// Duration of all batches of checks so far.
    pub(crate) const fn busy_us(&self) -> u64 {
        self.cores.busy_us()
    }

    /// Whether the node reads from its peers.
    pub(crate) const fn reads(&self) -> bool {
        self.lengths.events < self.limits.events_max
            && self.lengths.event_bytes < self.limits.event_bytes_max
    }

    /// Whether the node accepts another submission.
    pub(crate) fn takes_submissions(&self) -> bool {
        self.local.len() < self.limits.submissions_max
    }

    pub(crate) fn put(&mut self, now: Time, arrival: Arrival) {
        if matches!(arrival, Arrival::Submission(_) | Arrival::Released { .. }) {
            return self.local.push_back((now, arrival));
        }
        self.lengths.events += 1;
        self.lengths.event_bytes += arrival.bytes();
        self.events.push_back((now, arrival));
        self.peak = self.peak.max(self.lengths);
    }

    /// Starts to check a batch if none is being checked, there are arrivals, and the machine queue
    /// has room. Returns the time at which the batch is done.
    pub(crate) fn begin(&mut self, now: Time, ingest: &Ingest) -> Option<Time> {
        let is_full = self.lengths.inputs >= self.limits.inputs_max
            || self.lengths.input_bytes >= self.limits.input_bytes_max;
        if !self.checking.is_empty() || is_full {
            return None;
        }
        let fronts = [self.local.front(), self.events.front()];
        let since = fronts.into_iter().flatten().map(|(since, _)| *since).min()?;
        let batch_max = self.limits.batch_max.max(1);
        let local = self.local.drain(..self.local.len().min(batch_max));
        self.checking.extend(local.map(|(_, arrival)| arrival));
        let events = self.events.drain(..self.events.len().min(batch_max));
        for (_, event) in events {
            self.lengths.events -= 1;
            self.lengths.event_bytes -= event.bytes();
            self.checking.push(event);
        }
        if self.costs.verify_us + self.costs.hash_us == 0 {
            return Some(now);
        }
        let each = self.checking.iter().map(|arrival| ingest.cost_us(&self.costs, arrival));
        let through: Micros = self.cores.does(since, makespan(each, self.costs.cores));
        Some(through.rounded().max(now))
    }

    /// Ends the batch. Returns the rejected submissions.
    pub(crate) fn conclude(
        &mut self,
        ingest: &Ingest,
        reads: &dyn Reads,
    ) -> Vec<(TxId, SubmitRefusal)> {
        let mut batch = std::mem::take(&mut self.checking);
        if self.costs.shuffles {
            for run in batch.chunk_by_mut(|a, b| a.needs_check() && b.needs_check()) {
                self.dice.shuffle(run);
            }
        }
        let mut refused = Vec::new();
        for arrival in batch {
            let submitted = match &arrival {
                Arrival::Submission(candidate) => Some(candidate.id()),
                _ => None,
            };
            let Applied { input, rejected } = ingest.check(arrival, reads);
            if let (Some(id), Some((_, reason))) = (submitted, rejected) {
                refused.push((id, reason));
            }
            self.hand(input);
        }
        refused
    }

    fn hand(&mut self, input: Option<Input>) {
        let Some(input) = input else { return };
        self.lengths.inputs += 1;
        self.lengths.input_bytes += input_bytes(&input);
        self.inputs.push_back(input);
        self.peak = self.peak.max(self.lengths);
    }

    /// Whether inputs wait for the machine.
    pub(crate) fn has_inputs(&self) -> bool {
        !self.inputs.is_empty()
    }

    /// Takes one group of inputs for the machine.
    pub(crate) fn take(&mut self) -> Vec<Input> {
        let count = self.inputs.len().min(self.limits.group_max.max(1));
        let group: Vec<Input> = self.inputs.drain(..count).collect();
        self.lengths.inputs -= count;
        self.lengths.input_bytes -= group.iter().map(input_bytes).sum::<usize>();
        group
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use weft_core::{
        admit::Rules,
        digest::{BodyId, NodeId},
        genesis::Genesis,
        machine::{Fault, Source},
        params::Params,
        tx::{Attachment, CommitRef},
    };
    use weft_storage::MemoryStore;

    use super::*;
    use crate::{
        kernel::random::Seed,
        world::{shared::SharedValues, signer::Scheme},
    };

    const PEER: NodeId = NodeId([1; 32]);

    fn ingest() -> Ingest {
        let genesis = Genesis::without_finality("queues", Params::dev());
        let committee = genesis.committee.clone();
        let (rules, shared) = (Rules::new(&genesis), SharedValues::default());
        Ingest::new(rules, committee, Scheme::Toy.verifier(), 10, [7; 32], shared)
    }

    /// An attachment of an unknown body, identified by a number.
    fn checked(number: u8) -> Arrival {
        let attachment = Attachment::new([TxId::ZERO; 2], CommitRef::NONE);
        let body = BodyId([number; 32]);
        Arrival::Attachment { source: Source::Gossip(PEER), attachment, body }
    }

    fn plain() -> Arrival {
        Arrival::Plain(Input::PeerDown { peer: PEER })
    }

    fn new_queues(limits: QueueLimits) -> IngestQueues {
        let costs = Costs { hash_us: 1_000, shuffles: true, ..Costs::default() };
        IngestQueues::new(limits, costs, Seed::new(3).dice("queues", 0))
    }

    #[test]
    fn plain_inputs_do_not_overtake_earlier_arrivals() {
        let (mut queues, ingest) = (new_queues(QueueLimits::default()), ingest());
        let now = Time::from_millis(1_000);
        for arrival in (0..9).map(checked).chain([plain()]).chain((9..20).map(checked)) {
            queues.put(now, arrival);
        }
        assert_eq!(queues.begin(now, &ingest), Some(Time::from_millis(1_020)), "one core, 20 ms");
        assert_eq!(queues.begin(now, &ingest), None, "one batch at a time");
        assert!(queues.conclude(&ingest, &MemoryStore::new()).is_empty());
        let ids = |inputs: &[Input]| -> Vec<TxId> {
            let id = |input: &Input| match input {
                Input::BodyMissing { id, .. } => Some(*id),
                _ => None,
            };
            inputs.iter().filter_map(id).collect()
        };
        let expected = |numbers: std::ops::Range<u8>| -> Vec<TxId> {
            let attachment = Attachment::new([TxId::ZERO; 2], CommitRef::NONE);
            numbers.map(|number| attachment.id(&BodyId([number; 32]))).collect()
        };
        let inputs = queues.take();
        assert_matches!(inputs[9], Input::PeerDown { .. });
        for (inputs, numbers) in [(&inputs[..9], 0..9), (&inputs[10..], 9..20)] {
            let (mut left, mut came) = (ids(inputs), expected(numbers));
            assert_ne!(left, came, "random order");
            left.sort_unstable();
            came.sort_unstable();
            assert_eq!(left, came, "no input is lost");
        }
    }

    #[test]
    fn a_full_queue_pauses_the_previous_stage() {
        let limits =
            QueueLimits { events_max: 5, batch_max: 2, inputs_max: 3, ..QueueLimits::default() };
        let (mut queues, ingest) = (new_queues(limits), ingest());
        let (now, store) = (Time::from_millis(1_000), MemoryStore::new());
        let fault = Fault::EmptyAnswer;
        for _ in 0..10 {
            let input = Input::Misbehaved { from: PEER, fault: fault.clone() };
            queues.put(now, Arrival::Plain(input));
        }
        assert!(!queues.reads());
        let mut batches = 0;
        while queues.begin(now, &ingest).is_some() {
            queues.conclude(&ingest, &store);
            batches += 1;
        }
        assert_eq!(batches, 2, "the second batch fills the machine queue");
        assert_eq!(queues.lengths().inputs, 4);
        assert!(!queues.reads(), "six arrivals are left");
        assert_eq!(queues.take().len(), 4);
        while queues.begin(now, &ingest).is_some() {
            queues.conclude(&ingest, &store);
        }
        assert!(queues.reads());
        queues.take();
        while queues.begin(now, &ingest).is_some() {
            queues.conclude(&ingest, &store);
        }
        queues.take();
        assert_eq!(queues.lengths(), QueueLengths::default());
    }
}
