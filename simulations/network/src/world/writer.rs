//! Simulated writer thread: steps wait here for the disk while the machine continues.
//!
//! The machine reads the waiting batches through the overlay of the node. A batch reaches the store
//! at the end of its write, so checks and clients see the longest possible lag. Batches that wait
//! together share the time of one sync.
//!
//! Left out on purpose: the small writes that the machine thread of a node does itself.

use std::{collections::VecDeque, sync::Arc};

use weft_core::{
    machine::{Batch, Event, Outbox, Reads, Status},
    time::Time,
};
use weft_storage::unwritten::{Unwritten, WAITING_BATCHES_MAX, WAITING_BYTES_MAX, batch_bytes};

use super::{
    costs::Micros,
    disk::{Boundary, Disk},
};

/// The output of one step.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) outbox: Outbox,
    pub(super) status: Status,
    /// Where the node loses power.
    pub(super) trap: Option<Boundary>,
    /// End of the machine's work on this step.
    pub(super) ready: Micros,
}

/// The outputs that have not left a node, oldest first.
#[derive(Debug, Default)]
pub(super) struct Writer {
    outputs: VecDeque<Output>,
    /// Number of outputs in the current write.
    writing: usize,
    /// End of the current or last write.
    end: Micros,
    /// Copies of the first batches, made when the machine reads.
    unwritten: Unwritten,
    /// Duration of all writes so far, without their syncs.
    pub(super) write_us: u64,
    /// Duration of all syncs so far.
    pub(super) sync_us: u64,
}

impl Writer {
    pub(super) fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(super) fn count(&self) -> usize {
        self.outputs.len()
    }

    /// The store with all waiting batches.
    pub(super) fn reads<'a>(&'a mut self, disk: &'a Disk) -> impl Reads + 'a {
        for output in self.outputs.range(self.unwritten.count()..) {
            self.unwritten.push(Arc::new(output.outbox.writes.clone()));
        }
        self.unwritten.over(disk.store())
    }

    /// The status after the last step, if that step still waits.
    pub(super) fn newest_status(&self) -> Option<&Status> {
        self.outputs.back().map(|output| &output.status)
    }

    /// Whether the queue is full, or its last step stops the node.
    pub(super) fn blocks_machine(&self) -> bool {
        let waiting = self.outputs.range(self.writing..).map(|output| &output.outbox.writes);
        let mut events = self.outputs.back().into_iter().flat_map(|last| &last.outbox.events);
        waiting.len() > WAITING_BATCHES_MAX
            || waiting.map(batch_bytes).sum::<usize>() > WAITING_BYTES_MAX
            || events.any(|event| matches!(event, Event::Unsupported { .. }))
    }

    /// Begins the next write if the writer is idle. Returns the end of that write.
    pub(super) fn begin(&mut self, disk: &Disk) -> Option<Time> {
        let first = self.outputs.front().filter(|_| self.writing == 0)?;
        let start = self.end.max(first.ready);
        let syncs = first.outbox.durable;
        let joins = |output: &Output| syncs && output.outbox.durable && output.ready <= start;
        self.writing = 1 + self.outputs.iter().rposition(joins).unwrap_or(0);
        let write_us = disk.latency_us(self.current_batches(), false);
        let sync_us = disk.latency_us(std::iter::empty(), syncs);
        self.write_us += write_us;
        self.sync_us += sync_us;
        self.end = start.plus(write_us + sync_us);
        Some(self.end.rounded())
    }

    /// The batches of the current write. A crash keeps a prefix of them.
    pub(super) fn current_batches(&self) -> impl Iterator<Item = &Batch> {
        self.outputs.range(..self.writing).map(|output| &output.outbox.writes)
    }

    /// Takes the next output of a write that has ended. The caller stores its batch.
    pub(super) fn next_written(&mut self, now: Time) -> Option<Output> {
        self.writing = self.writing.checked_sub(1).filter(|_| self.end.rounded() <= now)?;
        self.unwritten.keep_newest(self.unwritten.count().saturating_sub(1));
        self.outputs.pop_front()
    }

    /// Whether the current write has further outputs.
    pub(super) const fn is_writing(&self) -> bool {
        self.writing > 0
    }
}
