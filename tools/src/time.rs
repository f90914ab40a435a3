//! Times in milliseconds, for the program and its benchmarks.

use std::time::Duration;

pub use weft_sdk::clock::now_ms;

/// A duration in milliseconds.
pub fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// A duration in the largest unit that gives at least 2.
pub(crate) fn span(ms: u64) -> String {
    let seconds = ms / 1_000;
    let (unit, name) = match seconds {
        0..120 => (1, "s"),
        120..7_200 => (60, "minutes"),
        7_200..172_800 => (3_600, "hours"),
        _ => (86_400, "days"),
    };
    format!("{} {name}", (seconds + unit / 2) / unit)
}
