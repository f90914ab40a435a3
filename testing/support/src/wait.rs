//! Polling: repeats a check until it succeeds or its time limit has passed.
//!
//! The first check runs at once, and no check is interrupted. So a request in a check needs its
//! own timeout.

use std::{
    panic::Location,
    thread,
    time::{Duration, Instant},
};

use tokio::time::sleep;

/// Time limit of any step of a test. Far above the usual duration, for machines under load.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The usual wait of a test: a check every 50 ms, up to [`DEADLINE`].
pub const WAIT: Wait = Wait::new(DEADLINE, Duration::from_millis(50));

/// A time limit, which each call counts from its start, and the pause between two checks.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    limit: Duration,
    pause: Duration,
}

impl Wait {
    /// A wait of at most `limit`, with `pause` after each check that fails.
    pub const fn new(limit: Duration, pause: Duration) -> Self {
        Self { limit, pause }
    }

    /// The same limit with another pause.
    pub const fn every_ms(self, pause_ms: u64) -> Self {
        Self::new(self.limit, Duration::from_millis(pause_ms))
    }

    /// Blocks until `holds` returns true.
    ///
    /// # Panics
    /// The limit has passed.
    #[track_caller]
    pub fn until(self, mut holds: impl FnMut() -> bool) {
        let result = self.retry(|| if holds() { Ok(()) } else { Err(()) });
        assert!(result.is_ok(), "the condition does not hold after {:?}", self.limit);
    }

    /// Blocks until `attempt` succeeds. Returns its last error once the limit has passed.
    pub fn retry<T, E>(self, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
        let start = Instant::now();
        loop {
            let result = attempt();
            if result.is_ok() || start.elapsed() >= self.limit {
                return result;
            }
            thread::sleep(self.pause);
        }
    }

    /// The async form of [`Self::until`].
    ///
    /// # Panics
    /// The limit has passed.
    #[track_caller]
    pub fn until_async(self, mut holds: impl AsyncFnMut() -> bool) -> impl Future<Output = ()> {
        // `track_caller` has no effect on an `async fn`.
        let caller = Location::caller();
        async move {
            let result = self.try_until_async((), async || Ok(holds().await)).await;
            let limit = self.limit;
            assert!(result.is_ok(), "the condition at {caller} does not hold after {limit:?}");
        }
    }

    /// The async form of [`Self::retry`].
    pub async fn retry_async<T, E>(
        self,
        mut attempt: impl AsyncFnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        let start = Instant::now();
        loop {
            let result = attempt().await;
            if result.is_ok() || start.elapsed() >= self.limit {
                return result;
            }
            sleep(self.pause).await;
        }
    }

    /// Waits until `holds` returns true, without a panic. Returns its first error, or `late` once
    /// the limit has passed.
    pub async fn try_until_async<E>(
        self,
        late: E,
        mut holds: impl AsyncFnMut() -> Result<bool, E>,
    ) -> Result<(), E> {
        let start = Instant::now();
        while !holds().await? {
            if start.elapsed() >= self.limit {
                return Err(late);
            }
            sleep(self.pause).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPIRED: Wait = Wait::new(Duration::ZERO, Duration::ZERO);

    #[test]
    fn retry_returns_the_first_success_or_the_last_error() {
        let mut results = [Err(1), Err(2), Ok(3), Ok(4)].into_iter();
        assert_eq!(EXPIRED.retry(|| results.next().unwrap()), Err(1));
        assert_eq!(WAIT.every_ms(1).retry(|| results.next().unwrap()), Ok(3));
    }

    #[tokio::test]
    async fn async_retry_returns_the_first_success_or_the_last_error() {
        let mut results = [Err(1), Err(2), Ok(3), Ok(4)].into_iter();
        assert_eq!(EXPIRED.retry_async(async || results.next().unwrap()).await, Err(1));
        assert_eq!(WAIT.every_ms(1).retry_async(async || results.next().unwrap()).await, Ok(3));
    }

    #[tokio::test]
    async fn an_error_of_the_condition_ends_the_wait() {
        let mut results = [Ok(false), Err("broken"), Ok(true)].into_iter();
        let ended = WAIT.every_ms(1).try_until_async("late", async || results.next().unwrap());
        assert_eq!(ended.await, Err("broken"));
    }

    #[test]
    #[should_panic(expected = "does not hold")]
    fn a_wait_panics_at_its_limit() {
        EXPIRED.until(|| false);
    }

    #[tokio::test]
    #[should_panic(expected = "does not hold")]
    async fn an_async_wait_panics_at_its_limit() {
        EXPIRED.until_async(async || false).await;
    }
}
