//! Writer: commits the batches of the machine in order, then releases their effects.
//!
//! Batches that wait together share one sync. The machine continues meanwhile, until the queue is
//! full.
//!
//! **Invariant: effects leave in the order of their steps, after their batch is written and after
//! each durable batch up to theirs is synced.** After a failure nothing leaves.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

use parking_lot::Mutex;
use weft_core::machine::Batch;
use weft_storage::{
    Store, StoreError,
    unwritten::{WAITING_BATCHES_MAX, WAITING_BYTES_MAX},
};

use crate::{
    clock::Clock,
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
        let mut release = self.release.lock();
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

/// Order of writes, syncs and effects, for each mix of durable and other batches.
#[cfg(test)]
mod tests {
    use std::thread;

    use bytes::Bytes;
    use weft_core::{
        machine::{Reads as _, Table},
        time::Time,
        units::Position,
    };
    use weft_storage::MemoryStore;

    use super::*;

    const STEPS: usize = 6;

    /// A released step, and the numbers of written and of synced batches at that moment.
    type Released = [usize; 3];

    fn output(step: usize, durable: bool) -> Output<usize> {
        let mut batch = Batch::default();
        batch.records.set(Table::Commit, &step.to_be_bytes(), Some(Bytes::new()));
        Output { batch: Arc::new(batch), durable, effects: step }
    }

    /// Runs `machine` with a writer whose release of the step `failing` fails.
    fn released(failing: Option<usize>, machine: impl FnOnce(&Writer<'_, usize>)) -> Vec<Released> {
        let (store, metrics, mut released) = (MemoryStore::new(), Metrics::new("test"), Vec::new());
        let activity = MachineActivity::new(Position::ZERO, Time::ZERO);
        let release = |Output { effects: step, .. }| {
            if failing == Some(step) {
                return Err(StoreError::Stopped { cause: "test".into() });
            }
            let written = store.records(Table::Commit, &[], usize::MAX).len();
            released.push([step, written, written - store.buffered()]);
            Ok(())
        };
        machine(&Writer::new(&store, &metrics, &activity, Box::new(release)));
        released
    }

    fn write_together(writer: &Writer<'_, usize>, durable: &[usize]) -> Result<(), StoreError> {
        for step in 0..STEPS {
            writer.enqueue(output(step, durable.contains(&step)), 0).unwrap();
        }
        writer.close();
        writer.run(Clock::start())
    }

    fn mixes() -> impl Iterator<Item = Vec<usize>> {
        (0..1 << STEPS).map(|mix| (0..STEPS).filter(|step| mix >> step & 1 == 1).collect())
    }

    #[test]
    fn effects_wait_for_their_batch_and_for_the_shared_sync() {
        for durable in mixes() {
            let expected = (0..STEPS).map(|step| match durable.first().zip(durable.last()) {
                Some((first, last)) if step >= *first => [step, step.max(*last) + 1, last + 1],
                _ => [step, step + 1, 0],
            });
            let actual = released(None, |writer| write_together(writer, &durable).unwrap());
            assert_eq!(actual, Vec::from_iter(expected), "{durable:?}");
        }
    }

    #[test]
    fn nothing_leaves_after_a_failure() {
        for durable in mixes() {
            for failing in 0..STEPS {
                let actual = released(Some(failing), |writer| {
                    write_together(writer, &durable).unwrap_err();
                    assert_eq!(writer.unfinished(), STEPS - failing);
                });
                assert_eq!(actual.len(), failing);
            }
        }
    }

    #[test]
    fn both_threads_keep_the_order_and_the_limit() {
        let actual = released(None, |writer| {
            let mut most = 0;
            thread::scope(|scope| {
                scope.spawn(|| writer.run(Clock::start()).unwrap());
                for step in 0..500 {
                    let output = output(step, step % 3 == 0);
                    if step % 2 == 0 && writer.unfinished() == 0 {
                        writer.write_now(output).unwrap();
                    } else {
                        writer.enqueue(output, WAITING_BYTES_MAX / 4).unwrap();
                    }
                    most = most.max(writer.unfinished());
                }
                writer.close();
            });
            assert!(most <= 8, "four outputs wait, and the thread has taken four: {most}");
        });
        assert!(actual.iter().map(|[step, ..]| *step).eq(0..500));
        assert!(
            actual.iter().all(|[step, written, synced]| written > step && *synced > step / 3 * 3)
        );
    }
}
