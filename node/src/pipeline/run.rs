//! Machine thread: the only place where inputs become effects.
//!
//! ```text
//! group of inputs -> machine.handle -> Outbox
//!   1 store.commit(writes)   2 net.send(messages)   3 status, feed(events)
//! ```
//! One commit and at most one sync serve a whole group, so the cost per submission falls with the
//! load. This thread alone reads the clock for the machine.
//!
//! Invariant: no effect leaves before the data that it depends on is written. After a failure of
//! the store nothing leaves, and the node stops for good.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
    vec::Drain,
};

use tokio::sync::watch;
use weft_core::{
    ingest::{OutboxHandler, drain},
    machine::{
        Archive, Batch, Epoch, Event, Input, Machine, Outbox, Reads, Source, Status, Table, Ticket,
        ToNet,
    },
    message::Message,
    time::Time,
    units::Position,
};
use weft_keys::RetryingKey;
use weft_net::Net;
use weft_storage::{Store, StoreError, read_for_client};

use crate::{
    clock::Clock,
    ops::{chain_marker::ChainMarker, health::StopCause, metrics::Metrics, retention::DiskMonitor},
    pipeline::{
        checks::Checks,
        feed::{Attachment, Feed},
        queue::{Closed, Queue},
        submission_link::SubmissionLink,
    },
};

/// Peer requests handled before the outbox is emptied: each answer may be long.
const REQUESTS_PER_GROUP: usize = 16;

/// Activity of the machine thread: start of the current group, synced position and last commit.
#[derive(Debug)]
pub(crate) struct MachineActivity {
    busy_since_ms: AtomicU64,
    synced_below: AtomicU64,
    committed_at_ms: AtomicU64,
    switched_at_ms: AtomicU64,
}

impl MachineActivity {
    /// Creates the record of an idle thread at `now`. All positions below `synced` are on disk.
    pub(crate) const fn new(synced: Position, now: Time) -> Self {
        Self {
            busy_since_ms: AtomicU64::new(0),
            synced_below: AtomicU64::new(synced.0),
            committed_at_ms: AtomicU64::new(now.as_millis()),
            switched_at_ms: AtomicU64::new(0),
        }
    }

    /// Time of the last commit, or of the start.
    pub(crate) fn committed_at(&self) -> Time {
        Time::from_millis(self.committed_at_ms.load(Ordering::Relaxed))
    }

    fn committed(&self, now: Time) {
        self.committed_at_ms.store(now.as_millis(), Ordering::Relaxed);
    }

    /// Time of the last epoch change without state sync; zero before the first one.
    pub(crate) fn switched_at(&self) -> Time {
        Time::from_millis(self.switched_at_ms.load(Ordering::Relaxed))
    }

    fn switched(&self, now: Time) {
        self.switched_at_ms.store(now.as_millis(), Ordering::Relaxed);
    }

    /// Start of the current group, if one is being handled. Reveals a thread that hangs.
    pub(crate) fn busy_since(&self) -> Option<Time> {
        match self.busy_since_ms.load(Ordering::Relaxed) {
            0 => None,
            ms => Some(Time::from_millis(ms)),
        }
    }

    /// Whether the transaction at `position` is on disk and may be acknowledged.
    pub(crate) fn is_synced(&self, position: Position) -> bool {
        position.0 < self.synced_below.load(Ordering::Acquire)
    }

    fn begin(&self, now: Time) {
        self.busy_since_ms.store(now.as_millis().max(1), Ordering::Relaxed);
    }

    fn end(&self) {
        self.busy_since_ms.store(0, Ordering::Relaxed);
    }

    fn synced(&self, below: Position) {
        self.synced_below.store(below.0, Ordering::Release);
    }
}

/// The machine and its connections.
pub(crate) struct Runner {
    pub(crate) machine: Machine,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) net: Arc<Net>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) status: watch::Sender<Arc<Status>>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clock: Clock,
    pub(crate) activity: Arc<MachineActivity>,
    pub(crate) disk: Arc<DiskMonitor>,
    pub(crate) group_max: usize,
    pub(crate) link: SubmissionLink,
    /// The data directory, until its marker says that the chain has started.
    pub(crate) unmarked: Option<PathBuf>,
    /// Set once the network uses a newer protocol. Ends the thread.
    pub(crate) unsupported: Option<StopCause>,
    /// The key that the machine signs with.
    pub(crate) key: Arc<RetryingKey>,
}

impl Runner {
    /// Runs until the queue is closed and empty, then syncs the store. An error is permanent.
    pub(crate) fn run(mut self, queue: &Queue<Input>) -> Result<(), StopCause> {
        if self.status.borrow().epoch.current.number() > 0 {
            self.net.require_epochs();
        }
        let mut out = Outbox::default();
        while self.unsupported.is_none() {
            let now = self.clock.now();
            let wait = self.machine.deadline().map(|deadline| deadline.since(now).as_millis());
            match queue.take(self.group_max, wait.map(Duration::from_millis)) {
                Ok(group) => self.step(group, &mut out)?,
                Err(Closed) => break,
            }
            self.activity.end();
            if self.key.was_interrupted() {
                tracing::warn!("shutdown ends the wait for the key");
                // Ingest can end only while the queue has room.
                while queue.take(self.group_max, None).is_ok() {}
                break;
            }
        }
        self.store.commit(&Batch::default(), true)?;
        self.unsupported.map_or(Ok(()), Err)
    }

    /// Handles a group of inputs and carries out the outbox. An empty group means that a timer is
    /// due.
    ///
    /// If a shutdown interrupts the key, the machine raises an alarm that a restart would restore.
    /// The outbox of that group is dropped, as in a crash.
    fn step(&mut self, group: Vec<Input>, out: &mut Outbox) -> Result<(), StoreError> {
        let now = self.clock.now();
        self.activity.begin(now);
        self.machine.prune_below(self.disk.usage().prune_below);
        let (began, inputs) = (Instant::now(), group.len());
        if group.is_empty() {
            self.handle(now, Input::Tick, out);
        }
        let mut requests = 0;
        for input in group {
            requests += usize::from(matches!(input, Input::Request { .. }));
            self.handle(now, input, out);
            if self.key.was_interrupted() {
                break;
            }
            if requests >= REQUESTS_PER_GROUP {
                // Answers are long, so they leave before more are made.
                requests = 0;
                drain(out, self)?;
            }
        }
        self.metrics.group(inputs, began.elapsed());
        if self.key.was_interrupted() { Ok(()) } else { drain(out, self) }
    }

    fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        self.metrics.input(&input);
        if let Input::Request { ticket, message, .. } = &input
            && matches!(message, Message::GetCone(_) | Message::GetTransactions(_))
        {
            return self.serve(now, *ticket, input, out);
        }
        let reads: &dyn Reads = &*self.store;
        self.machine.handle(now, input, reads, out);
    }

    /// Answers a peer that requests transactions. If a read fails, the answer is empty, the peer
    /// asks another node, and this node keeps running.
    fn serve(&mut self, now: Time, ticket: Ticket, request: Input, out: &mut Outbox) {
        let Self { machine, store, .. } = self;
        // Due timers affect more than this answer, so their reads must not fail.
        machine.handle(now, Input::Tick, &**store, out);
        let served = read_for_client(&**store, |store| machine.handle(now, request, store, out));
        if served.is_ok() {
            return;
        }
        for message in &mut out.messages {
            if let ToNet::Answer { ticket: answered, parts, .. } = message
                && *answered == ticket
            {
                parts.clear();
            }
        }
    }

    fn count_sent(&self, message: &ToNet) {
        match message {
            ToNet::Send { message, .. } | ToNet::Ask { message, .. } => self.metrics.sent(message),
            ToNet::Answer { parts, .. } => {
                parts.iter().for_each(|part| self.metrics.sent(part));
            }
            ToNet::Hold { .. } | ToNet::Dial(_) | ToNet::Drop { .. } => {}
        }
    }

    /// `firsts` tells for each attached transaction, in order, whether its body is new.
    fn report_event(
        &mut self,
        event: Event,
        durable: bool,
        firsts: &mut dyn Iterator<Item = bool>,
    ) {
        match event {
            Event::Attached { position, at, source, again, tx } => {
                let id = tx.id();
                if !again {
                    self.metrics.attached(&source, id);
                    self.checks.attached(&id);
                    let first_of_body = firsts.next() == Some(true);
                    let is_authentic = self.feed.subscribers() > 0
                        && Archive::new(&*self.store)
                            .authenticate(&tx.transaction().body, &[id])
                            .is_some();
                    self.feed.publish(Attachment {
                        position,
                        at,
                        source,
                        first_of_body,
                        is_authentic,
                        tx,
                    });
                }
                if durable || source == Source::Local {
                    self.feed.attached(&id, position, again);
                }
            }
            Event::Refused { id, reason } => {
                self.metrics.refusal("local", reason.code());
                self.feed.refused(&id, &reason);
            }
            Event::Committed { record, leaves } => {
                self.activity.committed(self.clock.now());
                self.metrics.committed(&leaves);
                self.feed.committed(record, leaves);
            }
            Event::Certified { certificate } | Event::Cosigned { certificate } => {
                self.feed.certified(certificate);
            }
            Event::EpochStarted(epoch) => self.handle_epoch_start(&epoch),
            Event::Unsupported { commit, protocol, supported } => {
                self.unsupported = Some(StopCause::Unsupported { commit, protocol, supported });
            }
            Event::Recovery(result) => {
                match &result {
                    Ok(()) => tracing::warn!("recovery command of the operator accepted"),
                    Err(cause) => tracing::info!(%cause, "recovery command refused"),
                }
                self.feed.recovered(result);
            }
            Event::Stale { ids } => self.feed.stale(ids),
            Event::Equivocated { author, round } => {
                let (epoch, round) = (round.epoch(), round.count());
                tracing::warn!(validator = author.0, epoch, round, "validator equivocated");
            }
            Event::Alarm { cause } => {
                tracing::error!(%cause, "consensus safety alarm: signing stopped; keep the data");
            }
            Event::KeyKnown(key) => self.checks.key_known(&key),
            Event::Blamed { peer, fault } => {
                self.metrics.fault(&fault);
                tracing::warn!(peer.id = %peer, %fault, "peer misbehaved");
            }
        }
    }

    fn handle_epoch_start(&self, epoch: &Epoch) {
        let Epoch { config, first_commit, .. } = epoch;
        let (epoch, protocol, validators) =
            (config.number, config.protocol, config.committee.len());
        tracing::info!(epoch, protocol, validators, %first_commit, "epoch started");
        self.net.require_epochs();
        self.feed.epoch_started(epoch);
    }
}

impl OutboxHandler for Runner {
    type Error = StoreError;

    fn write(&mut self, batch: &Batch, durable: bool) -> Result<(), StoreError> {
        if durable || !batch.is_empty() {
            let began = Instant::now();
            self.store.commit(batch, durable)?;
            self.metrics.commit(durable, began.elapsed());
            if durable {
                self.activity.synced(self.store.next_position());
            }
        }
        let has_checkpoint = || batch.records.iter().any(|(table, ..)| table == Table::Checkpoint);
        if let Some(path) = self.unmarked.take_if(|_| has_checkpoint()) {
            ChainMarker::Started
                .write(&path)
                .map_err(|source| StoreError::File { path, source })?;
        }
        // After a failed read the machine may have decided wrongly, so nothing may leave.
        self.store.health()
    }

    fn send(&mut self, messages: Drain<'_, ToNet>) -> Result<(), StoreError> {
        for message in messages {
            self.count_sent(&message);
            self.net.send(message);
        }
        Ok(())
    }

    fn report(&mut self, events: Drain<'_, Event>, batch: &Batch, durable: bool) {
        let (before, status) = (self.status.borrow().clone(), self.machine.status());
        if before.sync.is_none() && before.epoch.current.number() != status.epoch.current.number() {
            self.activity.switched(self.clock.now());
        }
        // Before the events: a client that learns of its transaction finds it among the tips.
        self.status.send_replace(Arc::new(status));
        self.link.publish(&mut self.machine, &*self.store);
        let mut firsts = batch.attached.iter().map(|attached| attached.first_of_body);
        for event in events {
            self.report_event(event, durable, &mut firsts);
        }
    }
}
