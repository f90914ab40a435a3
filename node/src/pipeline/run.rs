//! Machine thread: the only place where inputs become effects.
//!
//! ```text
//! group of inputs -> machine.handle -> Outbox -> writer
//!   1 store.commit(writes)   2 net.send(messages)   3 status, feed(events)
//! ```
//! One commit and at most one sync serve a whole group, so the cost per submission falls with the
//! load. This thread alone reads the clock for the machine.
//!
//! Invariant: only the machine reads unwritten batches, and all its results leave through the
//! writer. After a failure of the store nothing leaves, and the node stops for good.

use std::{
    mem,
    panic::resume_unwind,
    sync::{Arc, OnceLock},
    thread,
    time::{Duration, Instant},
};

use weft_core::{
    digest::NodeId,
    machine::{Batch, Event, Input, Machine, Outbox, Ticket, ToNet},
    message::Message,
    time::Time,
};
use weft_keys::RetryingKey;
use weft_net::Net;
use weft_storage::{
    Store, StoreError, read_for_client,
    unwritten::{Unwritten, batch_bytes},
};

use crate::{
    clock::{Clock, ClockState, WallClock},
    ops::{health::StopCause, metrics::Metrics, retention::DiskMonitor},
    pipeline::{
        activity::MachineActivity,
        publisher::{Effects, Publisher},
        queue::{Closed, Queue},
        submission_link::SubmissionLink,
        writer::{Output, Writer},
    },
};

/// Peer requests handled before the outbox is emptied: each answer may be long.
const REQUESTS_PER_GROUP: usize = 16;

/// Size of an output from which it repays the wake-up of the writer thread, in bytes.
pub(crate) const WAKE_BYTES_MIN: usize = 64 << 10;

/// The machine and its connections.
pub(crate) struct Runner {
    pub(crate) machine: Machine,
    pub(crate) publisher: Publisher,
    pub(crate) disk: Arc<DiskMonitor>,
    pub(crate) group_max: usize,
    /// The machine thread writes smaller outputs itself while the writer thread is idle.
    pub(crate) wake_bytes_min: usize,
    /// The key that the machine signs with.
    pub(crate) key: Arc<RetryingKey>,
    pub(crate) successor: Arc<OnceLock<NodeId>>,
}

impl Runner {
    /// Runs machine and writer until the queue is closed and empty, then syncs the store. An error
    /// is permanent.
    pub(crate) fn run(self, inputs: &Queue<Input>) -> Result<(), StopCause> {
        let Self { machine, mut publisher, disk, group_max, wake_bytes_min, key, successor } = self;
        publisher.widen_windows(&publisher.status.borrow().epoch.current);
        let store = &*publisher.store.clone();
        let metrics = &*publisher.metrics.clone();
        let activity = &*publisher.activity.clone();
        let link = publisher.link.clone();
        let clock = publisher.clock;
        let wall = &*publisher.wall.clone();
        let net = publisher.net.clone();
        let release = Box::new(|output| publisher.release(output));
        let writer = &Writer::new(store, metrics, activity, release);
        let unwritten = Unwritten::default();
        let mut driver = Driver {
            machine,
            unwritten,
            store,
            writer,
            metrics,
            activity,
            clock,
            wall,
            link,
            net,
            disk,
            wake_bytes_min,
            key,
            successor,
        };
        let (end, written) = thread::scope(|scope| {
            let closer = Closer { writer, inputs };
            let thread = thread::Builder::new().name("weft-writer".into());
            let thread = thread.spawn_scoped(scope, || {
                let _closer = Closer { writer, inputs };
                writer.run(clock)
            });
            let thread = thread.expect("the system starts the writer thread");
            let end = driver.run(inputs, group_max);
            drop(closer);
            (end, thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
        });
        // A clock step of the last second must be refused before the next start trusts it.
        wall.read();
        written?;
        let end = match end {
            Err(Halt::Store(error)) => return Err(error.into()),
            Err(Halt::Unsupported(cause)) => Err(cause),
            Err(Halt::WriterEnded) | Ok(()) => Ok(()),
        };
        store.commit(&Batch::default(), true)?;
        end
    }
}

/// Ends the other thread when one thread ends, also by a panic.
struct Closer<'a, 'w> {
    writer: &'a Writer<'w, Effects>,
    inputs: &'a Queue<Input>,
}

impl Drop for Closer<'_, '_> {
    fn drop(&mut self) {
        self.writer.close();
        self.inputs.wake_with(Input::Tick);
    }
}

/// Reason why the machine handles no further input.
enum Halt {
    Store(StoreError),
    /// The network uses a newer protocol.
    Unsupported(StopCause),
    /// The result of the writer thread has the cause.
    WriterEnded,
}

/// State of the machine thread.
struct Driver<'a, 'w> {
    machine: Machine,
    unwritten: Unwritten,
    store: &'a dyn Store,
    writer: &'a Writer<'w, Effects>,
    metrics: &'a Metrics,
    activity: &'a MachineActivity,
    clock: Clock,
    wall: &'a WallClock,
    link: SubmissionLink,
    net: Arc<Net>,
    disk: Arc<DiskMonitor>,
    wake_bytes_min: usize,
    key: Arc<RetryingKey>,
    successor: Arc<OnceLock<NodeId>>,
}

impl Driver<'_, '_> {
    fn run(&mut self, inputs: &Queue<Input>, group_max: usize) -> Result<(), Halt> {
        while !self.key.was_interrupted() {
            let now = self.clock.now();
            let wait = self.machine.deadline().map(|deadline| deadline.since(now).as_millis());
            let stepped = match inputs.take(group_max, wait.map(Duration::from_millis)) {
                Ok(group) => self.step(group),
                Err(Closed) => return Ok(()),
            };
            self.activity.machine.end();
            stepped?;
        }
        tracing::warn!("shutdown ends the wait for the key");
        // Ingest can end only while the queue has room.
        while inputs.take(group_max, None).is_ok() {}
        Ok(())
    }

    /// Handles a group of inputs and hands over the outbox. An empty group means that a timer is
    /// due.
    ///
    /// If a shutdown interrupts the key, the machine raises an alarm that a restart would restore.
    /// The outbox of that group is dropped, as in a crash.
    fn step(&mut self, group: Vec<Input>) -> Result<(), Halt> {
        let now = self.clock.now();
        let out = &mut Outbox::default();
        self.activity.machine.begin(now);
        let ClockState { time: at, is_held, .. } = self.wall.read();
        self.machine.set_wall_time(at);
        self.machine.hold_checkpoints(is_held);
        let disk = self.disk.usage();
        self.machine.hold_history(disk.policy.keeps_all() || self.wall.holds_history(at));
        self.machine.hurry(self.activity.is_hurried(now));
        self.machine.prune_below(disk.prune_below);
        // Counted before the loads, so that an output that leaves meanwhile is not missed.
        let unsent_groups = self.writer.unfinished();
        self.machine.observe_links(&self.net.machine_loads(), unsent_groups);
        self.link.split.apply_dismissals(&mut self.machine);
        self.machine.await_only(|peer| self.net.admits(peer));
        self.machine.set_successor(self.successor.get().copied());
        if self.activity.take_wake_request() {
            self.machine.wake();
        }
        let began = Instant::now();
        let inputs = group.len();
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
                // Answers are long, so they count towards the limit before more are made.
                requests = 0;
                self.hand_over(at, out)?;
            }
        }
        self.metrics.group(inputs, began.elapsed());
        if self.key.was_interrupted() { Ok(()) } else { self.hand_over(at, out) }
    }

    fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        self.metrics.input(&input);
        self.unwritten.keep_newest(self.writer.unfinished());
        if let Input::Request { ticket, message, .. } = &input
            && matches!(message, Message::GetCone(_) | Message::GetTransactions(_))
        {
            return self.serve(now, *ticket, input, out);
        }
        self.machine.handle(now, input, &self.unwritten.over(self.store), out);
    }

    /// Answers a peer that requests transactions. If a read fails, the answer is empty, the peer
    /// asks another node, and this node keeps running.
    fn serve(&mut self, now: Time, ticket: Ticket, request: Input, out: &mut Outbox) {
        let Self { machine, unwritten, store, .. } = self;
        // Due timers affect more than this answer, so their reads must not fail.
        machine.handle(now, Input::Tick, &unwritten.over(*store), out);
        let served = read_for_client(*store, |store| {
            machine.handle(now, request, &unwritten.over(store), out);
        });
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

    /// Empties the outbox of a step with the wall time `at` into the writer.
    fn hand_over(&mut self, at: Time, out: &mut Outbox) -> Result<(), Halt> {
        let Outbox { writes, durable, messages, events } = mem::take(out);
        let bytes = batch_bytes(&writes) + messages.iter().map(answer_bytes).sum::<usize>();
        let unsupported = events.iter().find_map(|event| match *event {
            Event::Unsupported { commit, protocol, supported } => {
                Some(Halt::Unsupported(StopCause::Unsupported { commit, protocol, supported }))
            }
            _ => None,
        });
        let batch = Arc::new(writes);
        self.unwritten.push(batch.clone());
        let status = Arc::new(self.machine.status());
        let submissions = self.link.collect(&mut self.machine, &self.unwritten.over(self.store));
        let effects = Effects { messages, events, status, submissions, at };
        let output = Output { batch, durable, effects };
        if bytes < self.wake_bytes_min && self.writer.unfinished() == 0 {
            self.writer.write_now(output).map_err(Halt::Store)?;
        } else {
            self.writer.enqueue(output, bytes).map_err(|Closed| Halt::WriterEnded)?;
        }
        unsupported.map_or(Ok(()), Err)
    }
}

/// Size of an answer to a peer, in bytes. Other messages are short, or share the bytes of
/// transactions with a batch or the live DAG.
fn answer_bytes(message: &ToNet) -> usize {
    let ToNet::Answer { parts, .. } = message else { return 0 };
    let size = |part: &Message| match part {
        Message::Transaction(bytes) | Message::Checkpoint(bytes) | Message::Part(bytes) => {
            bytes.len()
        }
        _ => size_of::<Message>(),
    };
    parts.iter().map(size).sum()
}
