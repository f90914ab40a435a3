//! Bounded queue from the ingest thread to the machine thread, and from there to the writer.
//!
//! The queue is bounded in count and in bytes. A full queue blocks the producer, so checks stop,
//! the network is not read, and peers are paused.
//!
//! Invariant: all items that were queued before the queue was closed are delivered.
//!
//! The locks are those of `std`, which waits for an absolute deadline. The moved clock of
//! `testing/year` needs that to skip the pauses of the machine.

use std::{
    collections::VecDeque,
    sync::{Condvar, LockResult, Mutex, PoisonError},
    time::{Duration, Instant},
};

/// A bounded queue between two threads.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    inner: Mutex<Inner<T>>,
    room: Condvar,
    filled: Condvar,
    count_max: usize,
    bytes_max: usize,
}

#[derive(Debug)]
struct Inner<T> {
    items: VecDeque<(T, usize)>,
    bytes: usize,
    closed: bool,
}

/// The queue is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl<T> Queue<T> {
    /// Creates an empty queue.
    pub(crate) fn new(count_max: usize, bytes_max: usize) -> Self {
        let inner = Inner { items: VecDeque::new(), bytes: 0, closed: false };
        Self {
            inner: Mutex::new(inner),
            room: Condvar::new(),
            filled: Condvar::new(),
            count_max,
            bytes_max,
        }
    }

    /// Queues items, each with its approximate size in bytes, and waits for room. An empty queue
    /// accepts an item of any size. The consumer is woken once per call if everything fits.
    pub(crate) fn put(&self, items: impl IntoIterator<Item = (T, usize)>) -> Result<(), Closed> {
        let mut inner = ignore_poison(self.inner.lock());
        for (item, bytes) in items {
            let full = |inner: &mut Inner<T>| {
                let over = inner.bytes.saturating_add(bytes) > self.bytes_max;
                !inner.closed
                    && !inner.items.is_empty()
                    && (over || inner.items.len() >= self.count_max)
            };
            if full(&mut inner) {
                self.filled.notify_one();
                inner = ignore_poison(self.room.wait_while(inner, full));
            }
            if inner.closed {
                return Err(Closed);
            }
            inner.bytes += bytes;
            inner.items.push_back((item, bytes));
        }
        let is_filled = !inner.items.is_empty();
        drop(inner);
        if is_filled {
            self.filled.notify_one();
        }
        Ok(())
    }

    /// Waits for an item, at most for `wait`, then takes up to `max` items. Returns none after the
    /// timeout, and [`Closed`] once the queue is closed and empty.
    pub(crate) fn take(&self, max: usize, wait: Option<Duration>) -> Result<Vec<T>, Closed> {
        let deadline = wait.and_then(|wait| Instant::now().checked_add(wait));
        let mut inner = ignore_poison(self.inner.lock());
        while inner.items.is_empty() && !inner.closed {
            inner = match deadline {
                None => ignore_poison(self.filled.wait(inner)),
                Some(deadline) => {
                    let left = deadline.saturating_duration_since(Instant::now());
                    if left.is_zero() {
                        return Ok(Vec::new());
                    }
                    ignore_poison(self.filled.wait_timeout(inner, left)).0
                }
            };
        }
        if inner.items.is_empty() {
            return Err(Closed);
        }
        let count = inner.items.len().min(max.max(1));
        let taken: Vec<(T, usize)> = inner.items.drain(..count).collect();
        inner.bytes -= taken.iter().map(|(_, bytes)| bytes).sum::<usize>();
        drop(inner);
        self.room.notify_all();
        Ok(taken.into_iter().map(|(item, _)| item).collect())
    }

    /// Queues `item` if the queue is empty, so that the consumer wakes up. Never waits.
    pub(crate) fn wake_with(&self, item: T) {
        let mut inner = ignore_poison(self.inner.lock());
        if inner.items.is_empty() && !inner.closed {
            inner.items.push_back((item, 0));
            self.filled.notify_one();
        }
    }

    /// Rejects further items. Queued items can still be taken.
    pub(crate) fn close(&self) {
        ignore_poison(self.inner.lock()).closed = true;
        self.room.notify_all();
        self.filled.notify_all();
    }

    /// Number of queued items.
    pub(crate) fn len(&self) -> usize {
        ignore_poison(self.inner.lock()).items.len()
    }
}

/// No panic leaves a queue half changed.
fn ignore_poison<T>(result: LockResult<T>) -> T {
    result.unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn items_leave_in_order_and_in_groups() {
        let queue = Queue::new(10, 1_000);
        queue.put((0..5).map(|n| (n, 1))).unwrap();
        assert_eq!(queue.take(3, None), Ok([0, 1, 2].into()));
        assert_eq!(queue.take(3, None), Ok([3, 4].into()));
        assert_eq!(queue.take(3, Some(Duration::ZERO)), Ok([].into()));
    }

    #[test]
    fn a_full_queue_blocks_the_producer() {
        for (count_max, bytes_max) in [(2, 1_000), (1_000, 2)] {
            let queue = Queue::new(count_max, bytes_max);
            thread::scope(|scope| {
                scope.spawn(|| queue.put((0..100).map(|n| (n, 1))).unwrap());
                let mut next = 0;
                while next < 100 {
                    let taken = queue.take(50, None).unwrap();
                    assert!(taken.len() <= 2);
                    taken.into_iter().for_each(|n| {
                        assert_eq!(n, next);
                        next += 1;
                    });
                }
            });
        }
    }

    #[test]
    fn an_item_larger_than_the_queue_passes_alone() {
        let queue = Queue::new(10, 100);
        queue.put([('a', 1_000)]).unwrap();
        assert_eq!(queue.take(10, None), Ok(['a'].into()));
    }

    #[test]
    fn closing_wakes_both_threads_and_loses_no_item() {
        let queue = Queue::new(1, 100);
        queue.put([(1, 1)]).unwrap();
        thread::scope(|scope| {
            let waits = scope.spawn(|| queue.put([(2, 1)]));
            queue.close();
            assert_eq!(waits.join().unwrap(), Err(Closed));
        });
        assert_eq!(queue.take(10, None), Ok([1].into()));
        assert_eq!(queue.take(10, None), Err(Closed));
    }
}
