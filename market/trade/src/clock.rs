//! Clocks: a steady one for timers, and the system clock for comparisons with the ledger.

use std::{
    sync::LazyLock,
    time::{self, Duration, SystemTime, UNIX_EPOCH},
};

use tokio::time::Instant;
use weft_core::time::{Span, Time};

/// Current time in ms since the Unix epoch; 0 if the system clock is before it.
pub(crate) fn now() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Time for timers. It begins at the system time, and ignores later steps of the system clock.
pub(crate) fn steady() -> Time {
    static START: LazyLock<(time::Instant, Time)> = LazyLock::new(|| (time::Instant::now(), now()));
    let (started, at) = *START;
    at + Span::from_millis(u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX))
}

/// How far the system clock is ahead of [`steady`], in milliseconds.
pub(crate) fn offset_ms() -> i64 {
    let steady = steady();
    now().as_millis().checked_signed_diff(steady.as_millis()).unwrap_or(i64::MAX)
}

/// Converts a time of [`steady`] for a timer.
pub(crate) fn until(time: Time) -> Instant {
    Instant::now() + Duration::from_millis(time.since(steady()).as_millis())
}
