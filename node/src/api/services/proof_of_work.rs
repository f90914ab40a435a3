//! Proof of work for submitted bodies, on the rayon pool.
//!
//! A search runs in short steps that are queued from outside the pool, so signature checks of
//! `ingest` run between two steps. A search whose client is gone ends after its current step.
//!
//! Invariant: at most one search per core runs, and the number of waiting ones is bounded.

use tokio::sync::{Semaphore, oneshot};
use weft_core::{pow::Search, tx::WORK_PREFIX_BYTES};

/// Hashes per step: about 0.5 ms with SIMD, and 5 ms without.
const STEP: u32 = 1 << 14;

/// Limits of running and waiting searches.
#[derive(Debug)]
pub(crate) struct WorkPool {
    cores: Semaphore,
    slots: Semaphore,
}

/// Too many searches are waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PoolFull;

impl WorkPool {
    /// Allows one search per thread of the pool, and `waiting_max` more to wait.
    pub(crate) fn new(waiting_max: usize) -> Self {
        let cores = rayon::current_num_threads();
        let slots = waiting_max.saturating_add(cores).min(Semaphore::MAX_PERMITS);
        Self { cores: Semaphore::new(cores), slots: Semaphore::new(slots) }
    }

    /// Waits for a core, then searches a nonce for zero bits and prefix that `task` returns.
    /// The late call keeps the anchor fresh. Returns the first value of `task` and the nonce.
    pub(crate) async fn find<T>(
        &self,
        task: impl FnOnce() -> (T, u8, [u8; WORK_PREFIX_BYTES]),
    ) -> Result<(T, u64), PoolFull> {
        let _slot = self.slots.try_acquire().map_err(|_| PoolFull)?;
        let _core = self.cores.acquire().await.map_err(|_| PoolFull)?;
        let (beside, bits, prefix) = task();
        let mut search = Search::new(&prefix, bits, random());
        loop {
            let (done, step) = oneshot::channel();
            rayon::spawn_fifo(move || {
                let found = search.step(STEP);
                // The client may be gone, which ends the search.
                let _ = done.send((search, found));
            });
            // The pool drops a step only after a panic, which a search cannot cause.
            let (after, found) = step.await.map_err(|_| PoolFull)?;
            search = after;
            if let Some(nonce) = found {
                return Ok((beside, nonce));
            }
        }
    }
}

/// A number that differs between calls, to choose start values and tips. Not suitable for keys.
pub(crate) fn random() -> u64 {
    use std::hash::{BuildHasher as _, Hasher as _, RandomState};

    RandomState::new().build_hasher().finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn finds_what_it_looks_for() {
        let workers = WorkPool::new(10);
        let prefix = [3; WORK_PREFIX_BYTES];
        let (beside, nonce) = workers.find(|| ('x', 12, prefix)).await.unwrap();
        assert_eq!(beside, 'x');
        assert_eq!(Search::new(&prefix, 12, nonce).step(1), Some(nonce));
    }

    #[tokio::test]
    async fn turns_away_when_too_many_wait() {
        let workers = WorkPool::new(0);
        let all = u32::try_from(rayon::current_num_threads()).unwrap();
        let _all = workers.slots.acquire_many(all).await.unwrap();
        let refused = workers.find(|| ((), 0, [0; WORK_PREFIX_BYTES])).await;
        assert_eq!(refused, Err(PoolFull));
    }
}
