//! Locks by body: a second request with the same body waits, and then finds the body attached.
//!
//! Invariant: an entry exists as long as a task holds or awaits its lock.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use weft_core::digest::BodyId;

type Lock = Arc<AsyncMutex<()>>;

/// The locks of all bodies.
#[derive(Debug, Default)]
pub(crate) struct BodyLocks(Mutex<HashMap<BodyId, Lock>>);

/// A lock on one body, released when dropped.
#[derive(Debug)]
pub(crate) struct BodyLock<'a> {
    locks: &'a BodyLocks,
    body: BodyId,
    lock: Lock,
    held: Option<OwnedMutexGuard<()>>,
}

impl BodyLocks {
    /// Waits for the lock on a body.
    pub(crate) async fn lock(&self, body: BodyId) -> BodyLock<'_> {
        let lock = self.0.lock().entry(body).or_default().clone();
        // Created before the wait, so that a cancelled wait removes the entry.
        let mut guard = BodyLock { locks: self, body, lock, held: None };
        guard.held = Some(guard.lock.clone().lock_owned().await);
        guard
    }
}

impl Drop for BodyLock<'_> {
    fn drop(&mut self) {
        let mut locks = self.locks.0.lock();
        self.held = None;
        // Two references, the map's and this one: no task waits, and none can start to while the
        // map is locked.
        if Arc::strong_count(&self.lock) == 2 {
            locks.remove(&self.body);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_second_waits_for_the_first_and_nothing_is_left() {
        let locks = BodyLocks::default();
        let (one, other) = (BodyId([1; 32]), BodyId([2; 32]));
        let first = locks.lock(one).await;
        drop(locks.lock(other).await);
        {
            let mut second = Box::pin(locks.lock(one));
            tokio::select! {
                biased;
                _ = &mut second => panic!("two holders at once"),
                () = std::future::ready(()) => {}
            }
        }
        assert_eq!(locks.0.lock().len(), 1);
        let second = locks.lock(one);
        drop(first);
        drop(second.await);
        assert!(locks.0.lock().is_empty());
    }
}
