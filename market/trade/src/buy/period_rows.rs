//! Rows of a period: selects and sorts bought readings by the times of their measurements.
//!
//! Invariant: the rows are those of an export of the same readings. A SenML pack or a message of
//! line protocol gives the rows that lie in the period, whenever the message arrived.

use std::{collections::BTreeMap, iter, ops::Range};

use weft_api::content::{Decoded, decode};
use weft_core::{market::batch::Reading, time::Time};

use super::period::KeptReading;

/// The rows of `reading` that were measured at `times`.
pub(crate) fn rows_at(stream: &str, reading: &Reading, times: &Range<Time>) -> Vec<Decoded> {
    let mut rows = decode(stream, reading.content_type, &reading.bytes, reading.time.as_millis());
    rows.retain(|row| times.contains(&Time::from_millis(row.time)));
    rows
}

/// The time of the first row of `reading` at `times`, in ms; `None` if it has no such row.
pub(super) fn first_time(stream: &str, reading: &Reading, times: &Range<Time>) -> Option<u64> {
    rows_at(stream, reading, times).iter().map(|row| row.time).min()
}

/// The rows at `times` in the order of their times. `kept` is sorted by its first rows, so only
/// the readings that overlap in time are decoded at once.
pub fn sorted_rows<'a>(
    stream: &'a str,
    kept: &'a [KeptReading],
    times: &'a Range<Time>,
) -> impl Iterator<Item = Decoded> + 'a {
    let mut readings = kept.iter();
    let mut waiting = BTreeMap::<(u64, _, _), _>::new();
    // No reading that is still encoded has an earlier row.
    let mut horizon_ms = 0;
    iter::from_fn(move || {
        while waiting.first_key_value().is_none_or(|((time_ms, ..), _)| *time_ms >= horizon_ms) {
            let Some(KeptReading { chunk, place, reading, .. }) = readings.next() else { break };
            let rows = rows_at(stream, reading, times);
            horizon_ms = rows.iter().map(|row| row.time).min().unwrap_or(horizon_ms);
            let arrival = (*chunk, *place, readings.len());
            for (index, row) in rows.into_iter().enumerate() {
                waiting.insert((row.time, arrival, index), row);
            }
        }
        waiting.pop_first().map(|(_, row)| row)
    })
}
