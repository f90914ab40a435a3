//! Group commit: concurrent writers share one disk sync.
//!
//! A sync takes milliseconds, independent of the amount of data. Callers that arrive during a sync
//! wait for the next one, which one of them runs for all.
//!
//! Invariant: a caller that receives `Ok` had queued its data before that sync began. After the
//! first failure there are no further syncs, because any part of the written data may be missing on
//! disk.

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::Notify;

use super::StoreError;

/// Sync state of one database.
#[derive(Debug, Default)]
pub(super) struct GroupCommit {
    state: Mutex<State>,
    moved: Condvar,
    failed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Number of callers so far.
    asked: u64,
    /// Number of callers whose data is durable.
    done: u64,
    is_running: bool,
    /// First failure of a write or a sync.
    failure: Option<StoreError>,
}

impl GroupCommit {
    /// Returns the failure after which nothing is written.
    pub(super) fn failure(&self) -> Option<StoreError> {
        self.lock().failure.clone()
    }

    /// Waits for the first failure, for one caller.
    pub(super) async fn await_failure(&self) {
        self.failed.notified().await;
    }

    /// Stops all syncs, because a write failed.
    pub(super) fn fail(&self, failure: &StoreError) {
        self.lock().failure.get_or_insert_with(|| failure.clone());
        self.moved.notify_all();
        self.failed.notify_one();
    }

    /// Returns after a sync that began after this call.
    pub(super) fn sync(
        &self,
        sync: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut state = self.lock();
        state.asked += 1;
        let own = state.asked;
        while state.is_running && state.done < own && state.failure.is_none() {
            self.moved.wait(&mut state);
        }
        if state.done >= own {
            return Ok(());
        }
        if state.failure.is_some() {
            return Err(StoreError::Stopped);
        }
        // No sync is running, so this call runs one for all callers so far.
        state.is_running = true;
        let reached = state.asked;
        drop(state);
        let result = sync();
        let mut state = self.lock();
        state.is_running = false;
        match &result {
            Ok(()) => state.done = reached,
            Err(error) => {
                state.failure.get_or_insert_with(|| error.clone());
                self.failed.notify_one();
            }
        }
        drop(state);
        self.moved.notify_all();
        result
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::{
        assert_matches,
        sync::{
            Barrier,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn callers_during_a_sync_share_the_next_one() {
        let (synced, syncs) = (GroupCommit::default(), AtomicUsize::new(0));
        let (begun, all_wait) = (Barrier::new(2), Barrier::new(2));
        let count = || {
            syncs.fetch_add(1, Ordering::SeqCst);
            Ok(())
        };
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let slow = || {
                    begun.wait();
                    all_wait.wait();
                    count()
                };
                synced.sync(slow).unwrap();
            });
            begun.wait();
            let waiting: Vec<_> =
                (0..8).map(|_| scope.spawn(|| synced.sync(count).unwrap())).collect();
            while synced.lock().asked < 9 {
                std::thread::yield_now();
            }
            all_wait.wait();
            waiting.into_iter().for_each(|one| one.join().unwrap());
        });
        assert_eq!(
            syncs.load(Ordering::SeqCst),
            2,
            "the first sync, and one for the eight callers"
        );
    }

    #[test]
    fn no_sync_runs_after_a_failed_one() {
        let synced = GroupCommit::default();
        synced.sync(|| Ok(())).unwrap();
        assert_eq!(synced.await_failure().now_or_never(), None);
        let broken = || Err(StoreError::Disk("it is full".to_owned()));
        assert_matches!(synced.sync(broken), Err(StoreError::Disk(_)));
        assert_matches!(synced.failure(), Some(StoreError::Disk(_)));
        assert_eq!(synced.await_failure().now_or_never(), Some(()));
        let never = || panic!("no further sync may run");
        assert_matches!(synced.sync(never), Err(StoreError::Stopped));
    }
}
