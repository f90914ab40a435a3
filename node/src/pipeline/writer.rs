//! Writer: commits the batches of the machine in order, then releases their effects.
//!
//! Batches that wait together share one sync. The machine continues meanwhile, until the queue is
//! full.
//!
//! **Invariant: effects leave in the order of their steps, after their batch is written and after
//! each durable batch up to theirs is synced.** After a failure nothing leaves.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

use weft_core::machine::Batch;
use weft_storage::{
    Store, StoreError,
    unwritten::{WAITING_BATCHES_MAX, WAITING_BYTES_MAX},
};

use crate::{
    clock::Clock,
    lock::lock,
    ops::metrics::Metrics,
    pipeline::{
        activity::MachineActivity,
        queue::{Closed, Queue},
    },
};

/// The batch of one step, and the effects that depend on it.
pub(super) struct Output<E> {
    pub(super) batch: Arc<Batch>,
    /// Whether the effects need a sync.
    pub(super) durable: bool,
    pub(super) effects: E,
}

/// Receives each output when its effects may leave.
type Release<'a, E> = Box<dyn FnMut(Output<E>) -> Result<(), StoreError> + Send + 'a>;

/// State that the machine thread and the writer thread share.
pub(super) struct Writer<'a, E> {
    store: &'a dyn Store,
    metrics: &'a Metrics,
    activity: &'a MachineActivity,
    release: Mutex<Release<'a, E>>,
    queue: Queue<Output<E>>,
    unfinished: AtomicUsize,
}

impl<'a, E> Writer<'a, E> {
    pub(super) fn new(
        store: &'a dyn Store,
        metrics: &'a Metrics,
        activity: &'a MachineActivity,
        release: Release<'a, E>,
    ) -> Self {
        let queue = Queue::new(WAITING_BATCHES_MAX, WAITING_BYTES_MAX);
        Self {
            store,
            metrics,
            activity,
            release: Mutex::new(release),
            queue,
            unfinished: AtomicUsize::new(0),
        }
    }

    /// Number of the newest outputs that are not released. The store has all earlier batches.
    /// Never zero after a failure.
    pub(super) fn unfinished(&self) -> usize {
        self.unfinished.load(Ordering::Acquire)
    }

    /// Passes an output of `bytes` to the thread, and waits for room.
    pub(super) fn enqueue(&self, output: Output<E>, bytes: usize) -> Result<(), Closed> {
        self.unfinished.fetch_add(1, Ordering::Relaxed);
        self.queue.put([(output, bytes)])
    }

    /// Writes and releases an output on the calling thread.
    ///
    /// # Panics
    /// If an earlier output is unfinished.
    pub(super) fn write_now(&self, output: Output<E>) -> Result<(), StoreError> {
        assert_eq!(self.unfinished.fetch_add(1, Ordering::Acquire), 0, "outputs keep their order");
        self.write(vec![output])
    }

    /// Runs the thread until the queue is closed and empty, or until the first failure.
    pub(super) fn run(&self, clock: Clock) -> Result<(), StoreError> {
        while let Ok(outputs) = self.queue.take(WAITING_BATCHES_MAX, None) {
            self.activity.writer.begin(clock.now());
            self.write(outputs)?;
            self.activity.writer.end();
        }
        Ok(())
    }

    /// Rejects further outputs.
    pub(super) fn close(&self) {
        self.queue.close();
    }

    /// The last durable batch syncs for all. Effects before the first durable batch do not wait.
    fn write(&self, outputs: Vec<Output<E>>) -> Result<(), StoreError> {
        let mut release = lock(&self.release);
        let last_durable = outputs.iter().rposition(|output| output.durable);
        let mut written = Vec::new();
        let mut awaits_sync = false;
        for (place, output) in outputs.into_iter().enumerate() {
            let syncs = last_durable == Some(place);
            self.commit(&output.batch, syncs)?;
            awaits_sync = (awaits_sync || output.durable) && !syncs;
            written.push(output);
            if awaits_sync {
                continue;
            }
            for output in written.drain(..) {
                // After a failed read the machine may have decided wrongly.
                self.store.health()?;
                release(output)?;
                self.unfinished.fetch_sub(1, Ordering::Release);
            }
        }
        Ok(())
    }

    fn commit(&self, batch: &Batch, syncs: bool) -> Result<(), StoreError> {
        if syncs || !batch.is_empty() {
            let began = Instant::now();
            self.store.commit(batch, syncs)?;
            self.metrics.commit(syncs, began.elapsed());
        }
        if syncs {
            self.activity.synced(self.store.next_position());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
