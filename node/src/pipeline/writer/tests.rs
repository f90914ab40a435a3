//! Order of writes, syncs and effects, for each mix of durable and other batches.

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
    assert!(actual.iter().all(|[step, written, synced]| written > step && *synced > step / 3 * 3));
}
