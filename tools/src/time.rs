//! Times in milliseconds, for the program and its benchmarks.

use std::time::Duration;

use weft_api::machine_time;

/// Milliseconds since 1970 by the clock of this machine.
pub fn now_ms() -> u64 {
    machine_time().as_millis()
}

/// A duration in milliseconds.
pub fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
