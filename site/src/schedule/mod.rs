//! Schedules: the parts that the daily backups and the scheduled reports have in common.
//!
//! ```text
//! calendar  days, weeks and months in a time zone
//! folder    the folders of the machine into which a schedule may write
//! ```

mod calendar;
pub(crate) mod folder;

use std::{collections::BTreeMap, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};
use weft_gateway::hosted::next_tick;

pub(crate) use self::calendar::CalendarPeriod;
pub use self::{calendar::Interval, folder::FOLDER_NOT_ALLOWED};

/// Pause between two looks at the clock, which can jump.
const POLL: Duration = Duration::from_secs(5);

/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(3_600);

/// The failed attempts of a schedule, by their target. They are in no file, because a full disk is
/// one of the causes. A start tries again anyway.
pub(crate) struct Attempts<K> {
    failures: Mutex<BTreeMap<K, Failure>>,
    wakeup: Notify,
}

struct Failure {
    text: String,
    retry_at: Instant,
}

impl<K: Ord> Attempts<K> {
    pub(crate) fn new() -> Self {
        Self { failures: Mutex::default(), wakeup: Notify::new() }
    }

    /// Why the last attempt failed.
    pub(crate) fn failure(&self, target: &K) -> Option<String> {
        self.failures().get(target).map(|failure| failure.text.clone())
    }

    pub(crate) fn is_paused(&self, target: &K) -> bool {
        self.failures().get(target).is_some_and(|failure| Instant::now() < failure.retry_at)
    }

    /// Notes the result of an attempt; `None` stands for a success.
    pub(crate) fn record(&self, target: K, failure: Option<String>) {
        let retry_at = Instant::now() + RETRY_PAUSE;
        match failure {
            Some(text) => self.failures().insert(target, Failure { text, retry_at }),
            None => self.failures().remove(&target),
        };
    }

    /// Ends the pauses, because the owner has changed something.
    pub(crate) fn retry(&self) {
        self.failures().clear();
        self.wakeup.notify_one();
    }

    /// Returns when it is time for the next look at the schedule.
    pub(crate) async fn await_turn(&self) {
        tokio::select! {
            () = self.wakeup.notified() => {}
            () = next_tick(POLL) => {}
        }
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<K, Failure>> {
        self.failures.lock()
    }
}
