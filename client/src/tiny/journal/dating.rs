//! Dating: gives times to readings that were recorded with a counter instead of a clock.
//!
//! Invariant: a dating never covers a reading of the open round, whose messages must not change.

use super::{
    JournalError,
    log::{Driver, Log},
    readings::{Cursor, StoredReading},
    state::{Dating, State},
};

/// Start of the year 2000, in ms. Nodes ignore earlier times, so those are values of a counter.
pub(super) const TIME_MIN_MS: u64 = 946_684_800_000;

/// Returns the time with which a reading is sent.
pub(super) fn time_ms(state: &State, reading: &StoredReading) -> u64 {
    let covers = |dating: &&Dating| (dating.start..dating.end).contains(&reading.record.start);
    match state.datings.iter().find(covers) {
        Some(dating) if reading.time_ms > 0 => reading.time_ms.saturating_add(dating.offset_ms),
        _ => reading.time_ms,
    }
}

/// Returns the dating of the undated readings since the counter last started, if there are any.
pub(super) fn find(
    flash: Driver<'_>,
    log: &Log,
    state: &State,
    counter_ms: u64,
    now_ms: u64,
) -> Result<Option<Dating>, JournalError> {
    let mut cursor = Cursor::new(log, state.fixed_end()..log.end());
    let mut found = None::<Dating>;
    let mut last_ms = 0;
    while let Some(StoredReading { record, time_ms, .. }) = cursor.next(flash)? {
        if time_ms == 0 {
            continue;
        }
        // A value that is lower than the one before shows a new start. A real time is higher than
        // each value of a counter, so it ends a range too.
        let start = found.filter(|_| time_ms >= last_ms).map_or(record.start, |it| it.start);
        found = Some(Dating { start, end: record.end, offset_ms: now_ms - counter_ms });
        last_ms = time_ms;
    }
    Ok(found.filter(|_| last_ms <= counter_ms))
}
