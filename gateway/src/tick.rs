//! Ticks: the periodic tasks of a process share their wake-ups, which cost more than their work.

use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::queue::Backlog;

/// Interval of the checks of disk and files.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

/// The same at a site that gets no messages.
const IDLE_CHECK_PERIOD: Duration = Duration::from_secs(10);

static FIRST_TICK: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Waits for the next multiple of `period` on a clock that all tasks share, so at most `period`.
pub async fn next_tick(period: Duration) {
    let first = *FIRST_TICK;
    let now = Instant::now();
    sleep_until(now + time_to_tick(now.duration_since(first), period)).await;
}

fn time_to_tick(elapsed: Duration, period: Duration) -> Duration {
    let passed = elapsed.as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    period.saturating_sub(Duration::from_nanos_u128(passed))
}

/// The times of a check that protects stored messages, and so matters little while none arrive.
#[derive(Clone)]
pub(crate) struct CheckSchedule {
    backlog: Arc<Mutex<Backlog>>,
    /// Whether the gateway is that of a site.
    may_rest: bool,
    /// The number of all added messages at the last check.
    added: u64,
}

impl CheckSchedule {
    pub(crate) const fn new(backlog: Arc<Mutex<Backlog>>, may_rest: bool) -> Self {
        Self { backlog, may_rest, added: 0 }
    }

    /// Waits until the next check is due. A check that `has_problem` looks for its end each second.
    pub(crate) async fn next(&mut self, has_problem: bool) {
        let deadline = Instant::now() + IDLE_CHECK_PERIOD.saturating_sub(CHECK_PERIOD);
        loop {
            next_tick(CHECK_PERIOD).await;
            let before = std::mem::replace(&mut self.added, self.backlog.lock().added);
            if has_problem || !self.may_rest || self.added != before || Instant::now() > deadline {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_of_all_periods_meet() {
        let ms = Duration::from_millis;
        assert_eq!(time_to_tick(ms(9_300), ms(1_000)), ms(700));
        assert_eq!(time_to_tick(ms(9_300), ms(5_000)), ms(700));
        assert_eq!(time_to_tick(ms(10_000), ms(2_000)), ms(2_000));
        assert_eq!(time_to_tick(ms(10_000), ms(0)), ms(0));
    }
}
