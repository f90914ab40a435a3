//! Runtime of a node, from its start to the next crash.
//!
//! A step runs a group of inputs through the machine and then applies its effects in order:
//! **writes**, messages, events. Assertions check that messages refer to stored transactions only,
//! that local submissions are acknowledged only after a durable batch, and that no deadline is in
//! the past.
//!
//! Processing costs and the disk delay the effects of a step, which wait in the `writer`. A crash
//! during that time loses the effects, and keeps a prefix of the batches that were being written.

mod events;
mod outbox;
mod reattach;

use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::Arc,
    time::Instant,
};

use bytes::Bytes;
use weft_core::{
    admit::Rules,
    digest::{NodeId, TxId},
    ingest::{Arrival, drain},
    keys::Sign,
    machine::{
        Archive, Input, LinkLoad, Machine, Outbox, Reads, Setup, Source, Status, SubmitRefusal,
        Table, ToNet,
    },
    message::Message,
    time::{Span, Time},
    units::CommitIndex,
};

use self::outbox::Handler;
use super::node::Live;
use crate::world::{
    Node,
    byzantine_validator::{self, Behaviour, ByzantineValidator},
    costs::Worker,
    disk::{Boundary, Disk, Failed},
    events::Commit,
    ingest::Ingest,
    ingest_queues::IngestQueues,
    outgoing, reading,
    writer::{Output, Writer},
};

/// Result of a local submission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Attached,
    Refused(SubmitRefusal),
    /// Too many submissions are queued; retry later.
    Busy,
}

/// Reason for a node to stop by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Down {
    /// Power failure.
    Power,
    /// Store failure.
    Store(Failed),
    /// The network uses a newer protocol version.
    Unsupported,
}

/// Effects of one step, except for writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Effects {
    /// Messages, each with an additional delay.
    pub(crate) messages: Vec<(Span, ToNet)>,
    pub(crate) outcomes: Vec<(TxId, Outcome)>,
    /// Whether the node stops after the messages.
    pub(crate) down: Option<Down>,
}

/// Runs `work` and fails if a read failed in the meantime, so that its result is discarded. A
/// machine that does not find its own writes may panic; after a failed read this is no bug of the
/// machine. `weft-node` does the same.
fn with_reliable_reads<T>(disk: &Disk, work: impl FnOnce() -> T) -> Result<T, Failed> {
    let done = reading::step(|| catch_unwind(AssertUnwindSafe(work)));
    disk.health()?;
    done.map_err(|cause| resume_unwind(cause))
}

impl Node {
    pub(crate) fn start(&mut self, now: Time) {
        self.lives += 1;
        self.events.unsupported = None;
        self.clock.start(now);
        self.disk.open();
        self.epochs.update(self.disk.store());
        let read = self.disk.read(now, self.disk.store());
        // A node that cannot read its store does not start.
        let restored = with_reliable_reads(&self.disk, || self.restore(now, &read));
        let Ok(mut machine) = restored else {
            self.events.failed_reads += 1;
            return;
        };
        if let Some(check) = &self.start_check {
            check.begin(&mut machine);
        }
        let rules = Rules::new(&self.genesis);
        let committee = self.genesis.committee.clone();
        let secret = self.seed.bytes("filter", self.life());
        let shared = self.shared.clone();
        let ingest = Ingest::new(rules, committee, self.verifier(), self.seen_max, secret, shared);
        let dice = self.seed.dice("checks", self.life());
        let queues = IngestQueues::new(self.queues.clone(), self.costs, dice);
        let status = machine.status();
        let thread = Worker::default();
        let writer = Writer::default();
        self.live = Some(Live { machine, ingest, queues, thread, writer, status });
        self.planned = None;
        self.resume(now);
    }

    /// Identifies this run among those of all nodes.
    const fn life(&self) -> u64 {
        self.number << 32 | self.lives
    }

    fn restore(&self, now: Time, reads: &dyn Reads) -> Machine {
        let seed = self.seed.bytes("machine", self.life());
        let limits = self.limits.clone();
        let key: Arc<dyn Sign> = Arc::new(self.key.clone());
        let genesis = &self.genesis;
        let own = self.id;
        let verify = Arc::new(self.verifier());
        let setup = Setup { genesis, limits, own, key: Some(key), verify, seed };
        let mut machine = Machine::restore(setup, self.clock.at(now), reads);
        machine.abandon_history(self.abandoned);
        if self.rests {
            machine.allow_rest();
        }
        machine
    }

    /// The status of the machine if it were restarted now.
    pub fn restored(&self, now: Time) -> Status {
        self.restore(now, self.disk.store()).status()
    }

    /// Replaces the reported status until the next step.
    #[cfg(test)]
    pub(crate) fn override_status(&mut self, status: Status) {
        self.live.as_mut().expect("a node that runs").status = status;
    }

    /// Resumes reporting from the last reported commit, because power may have failed between the
    /// write of a commit and its event. A node that syncs from a snapshot may have gaps.
    fn resume(&mut self, now: Time) {
        let store = self.disk.store();
        let archive = Archive::new(self.disk.store());
        let last = self.events.commits.last().map_or(0, |last| last.record.index.0);
        let untold = store.records(Table::Commit, &(last + 1).to_be_bytes(), usize::MAX);
        for (key, _) in untold {
            let index = key.try_into().map_or(0, u64::from_be_bytes);
            let Some(record) = archive.record(CommitIndex(index)) else { return };
            let Some(leaves) = archive.leaves(record.index) else { return };
            let record = Arc::new(record);
            let leaves = leaves.into();
            self.events.commits.push(Commit { at: now, record, leaves });
        }
    }

    /// Loses power. Some of the unsynced batches survive, depending on `chance`.
    pub(crate) fn crash(&mut self, chance: u64) {
        for batch in self.live.iter().flat_map(|live| live.writer.current_batches()) {
            if self.disk.commit(Time::ZERO, batch, false).is_err() {
                break;
            }
        }
        self.end();
        let unsynced = self.disk.unsynced() as u64;
        self.disk.lose_power(usize::try_from(chance % (unsynced + 1)).unwrap_or(0));
    }

    fn end(&mut self) {
        if let Some(live) = self.live.take() {
            self.peak = self.peak.max(live.queues.peak());
        }
        self.planned = None;
        self.trap = None;
        self.paused = false;
    }

    /// Receives a message from a peer.
    pub(crate) fn receive(&mut self, now: Time, from: NodeId, source: Source, message: Message) {
        if self.behaviour.is_some_and(Behaviour::equivocates)
            && let Some(own) = self.epochs.signed_by(self.id, &message)
            && own.round >= self.signed.last()
        {
            return self.delayed.push((from, source, message));
        }
        let Some(live) = &mut self.live else { return };
        live.queues.put(now, live.ingest.received(from, source, message));
    }

    /// Passes an input that needs no check.
    pub(crate) fn input(&mut self, now: Time, input: Input) {
        if let Some(live) = &mut self.live {
            live.queues.put(now, Arrival::Plain(input));
        }
    }

    /// Submits a transaction. A result is returned at once if it is known, else it becomes an
    /// outcome of a later step.
    pub(crate) fn submit(&mut self, now: Time, bytes: Bytes) -> Result<(), Outcome> {
        let Some(live) = &mut self.live else { return Ok(()) };
        if !live.queues.takes_submissions() {
            return Err(Outcome::Busy);
        }
        let candidate = live.ingest.parse(bytes, self.disk.store()).map_err(Outcome::Refused)?;
        live.queues.put(now, Arrival::Submission(Box::new(candidate)));
        Ok(())
    }

    /// Whether the node reads from its connections.
    pub(crate) fn reads(&self) -> bool {
        !self.paused && self.live.as_ref().is_none_or(|live| live.queues.reads())
    }

    /// Starts checks of queued items. Returns the time at which they finish, if that is later.
    pub(crate) fn check(&mut self, now: Time) -> (Option<Time>, Vec<(TxId, Outcome)>) {
        let mut outcomes = Vec::new();
        while let Some(live) = self.live.as_mut().filter(|_| !self.paused) {
            match live.queues.begin(now, &live.ingest) {
                Some(through) if through > now => return (Some(through), outcomes),
                Some(_) => outcomes.extend(self.checked()),
                None => break,
            }
        }
        (None, outcomes)
    }

    /// Completes a batch of checks and returns the rejected submissions.
    pub(crate) fn checked(&mut self) -> Vec<(TxId, Outcome)> {
        let Some(live) = &mut self.live else { return Vec::new() };
        let refused = live.queues.conclude(&live.ingest, self.disk.store());
        refused.into_iter().map(|(id, reason)| (id, Outcome::Refused(reason))).collect()
    }

    /// Time of the next step, and whether a timer causes it. Queued inputs are taken after `wait`.
    /// `None` while the node does nothing.
    pub(crate) fn next_step(&self, now: Time, wait: Span) -> Option<(Time, bool)> {
        let live =
            self.live.as_ref().filter(|live| !self.paused && !live.writer.blocks_machine())?;
        let free = Time::from_millis(live.thread.free().0.div_ceil(1_000)).max(now);
        if live.queues.has_inputs() {
            return Some(((now + wait).max(free), false));
        }
        let due = self.clock.when(live.machine.deadline()?)?;
        Some((due.max(free), true))
    }

    /// Handles one group of inputs, or the deadline, and passes the output to the writer.
    pub(crate) fn step(&mut self, now: Time, links: &[LinkLoad]) -> Result<(), Failed> {
        let Some(live) = &mut self.live else { return Ok(()) };
        let time = self.clock.at(now);
        let mut out = Outbox::default();
        let group = live.queues.take();
        let count = group.len();
        let began = Instant::now();
        let handled = with_reliable_reads(&self.disk, || {
            live.machine.observe_links(links, live.writer.count());
            let store = live.writer.reads(&self.disk);
            let read = self.disk.read(now, &store);
            if group.is_empty() {
                live.machine.handle(time, Input::Tick, &read, &mut out);
            }
            for input in group {
                live.machine.handle(time, input, &read, &mut out);
            }
        });
        self.meter.inside += began.elapsed();
        handled?;
        let deadline = live.machine.deadline().expect("the frontier timer is always set");
        assert!(deadline > time, "deadline {deadline:?} is not after {time:?}");
        self.step_stats.step(now, count, out.is_empty());
        let ready = live.thread.does(now, self.costs.handle_us * count.max(1) as u64);
        let trap = self.trap.take_if(|(_, until)| out.durable && now <= *until);
        let trap = trap.map(|(boundary, _)| boundary).or_else(|| self.take_transition_trap());
        if let Some(live) = &mut self.live {
            let began = Instant::now();
            let status = live.machine.status();
            self.meter.inside += began.elapsed();
            live.writer.push(Output { outbox: out, status, trap, ready });
        }
        Ok(())
    }

    /// Begins the next write if the writer is idle. Returns the end of that write.
    pub(crate) fn begin_write(&mut self) -> Option<Time> {
        self.live.as_mut()?.writer.begin(&self.disk)
    }

    /// Carries out the next outbox whose write has ended, unless power or the store fails.
    pub(crate) fn next_effects(&mut self, now: Time) -> Option<Effects> {
        let live = self.live.as_mut()?;
        let Output { outbox: mut out, status, trap, .. } = live.writer.next_written(now)?;
        let shares_sync = live.writer.is_writing();
        self.queueing.set(now, status.queued_count > 0);
        live.status = status;
        if let Some(check) = &mut self.start_check {
            check.advance(&live.machine);
        }
        // Messages may name transactions that this batch drops.
        let stored = |_| outgoing::stored(&out.messages, self.disk.store(), &self.shared);
        let dropped = out.writes.drop_below.map(stored);
        let dropped = dropped.unwrap_or_default();
        let effects = Effects::default();
        let mut handler = Handler { node: self, now, shares_sync, trap, dropped, effects };
        let down = drain(&mut out, &mut handler).err();
        let down = down.or(handler.node.events.unsupported.map(|_| Down::Unsupported));
        let effects = Effects { down, ..handler.effects };
        match down {
            None => self.reattach(now),
            // Later batches must not reach a store that lacks this one.
            Some(_) => self.live.as_mut()?.writer = Writer::default(),
        }
        Some(effects)
    }

    /// Removes the trap for the transition that the current step makes.
    fn take_transition_trap(&mut self) -> Option<Boundary> {
        let live = self.live.as_mut().filter(|_| !self.transition_traps.is_empty())?;
        let before = &live.writer.newest_status().unwrap_or(&live.status).epoch;
        let after = live.machine.status().epoch;
        let mut traps = self.transition_traps.iter();
        let at =
            traps.position(|(transition, _)| transition.is_between(self.id, before, &after))?;
        Some(self.transition_traps.remove(at).1)
    }

    /// Messages that leave the node. `dropped` may have left the store in the meantime.
    fn send(&mut self, messages: Vec<ToNet>, dropped: &BTreeSet<TxId>) -> Vec<(Span, ToNet)> {
        outgoing::assert_written(&messages, self.disk.store(), dropped, &self.shared);
        for message in &messages {
            if let ToNet::Drop { peer, reason } = message {
                self.events.dropped.push((*peer, reason.clone()));
            }
        }
        let own = self.id;
        let epochs = &self.epochs;
        let key = &self.key;
        self.signed.record(own, epochs, &messages);
        match self.behaviour {
            Some(behaviour) => byzantine_validator::distort(
                &ByzantineValidator {
                    behaviour,
                    boasts: self.boasts,
                    own,
                    epochs,
                    key,
                    store: self.disk.store(),
                },
                &mut self.ambush,
                messages,
            ),
            None => messages.into_iter().map(|said| (Span::default(), said)).collect(),
        }
    }
}
