//! Sync pacing: lets the messages of many slow sensors share a sync.
//!
//! A fast disk ends a sync before the next message arrives, so each message would pay for a sync
//! and a page of its own. A fixed pause would limit each sender that awaits its acknowledgements.
//! So only the first message after a silence of its connection can wait.
//!
//! Invariant: a message that finds the writer idle for [`PERIOD`] is written at once.

use std::time::Duration;

use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

/// Shortest time between two syncs while all messages can wait.
const PERIOD: Duration = Duration::from_millis(25);

/// Timing of the syncs, which the writer and the front ends share.
#[derive(Debug, Default)]
pub(crate) struct SyncPacer(Notify);

impl SyncPacer {
    /// Silence of a connection after which its next message can wait.
    pub(crate) const SILENCE: Duration = Duration::from_secs(1);

    /// Ends the wait of the writer, after a message that cannot wait was passed to it.
    pub(crate) fn hurry(&self) {
        self.0.notify_one();
    }

    /// Waits until the sync after the one that began at `last` is due.
    pub(super) async fn wait(&self, last: Instant) {
        if last.elapsed() < PERIOD {
            let _ = timeout_at(last + PERIOD, self.0.notified()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_recent_sync_delays_the_next_and_an_urgent_message_ends_the_wait() {
        let pacer = SyncPacer::default();
        let first = Instant::now();
        pacer.wait(first).await;
        assert_eq!(first.elapsed(), PERIOD);
        pacer.wait(first).await;
        assert_eq!(first.elapsed(), PERIOD);

        let second = Instant::now();
        let urgent = async {
            sleep(PERIOD / 5).await;
            pacer.hurry();
        };
        tokio::join!(pacer.wait(second), urgent);
        assert_eq!(second.elapsed(), PERIOD / 5);
    }
}
