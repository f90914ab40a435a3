//! Dating: gives times to readings that were recorded with a counter instead of a clock.
//!
//! A *run* is a series of counter values without a restart. A run between two known times is
//! interpolated, which removes the drift of the counter. Restarts make up to three parts:
//!
//! ```text
//! known time | first run: counted forwards | other runs: spread | last run: backwards | known time
//! ```
//!
//! Invariant: a dating never covers a reading of the open round, whose messages must not change.

use core::ops::Range;

use super::{
    JournalError,
    log::{Driver, Log},
    readings::{Cursor, StoredReading, TIME_LIMIT_MS},
    state::{Dating, KnownTime, RATE_ONE, State},
};

/// Start of the year 2000, in ms. Nodes ignore earlier times, so those are values of a counter.
pub(super) const TIME_MIN_MS: u64 = 946_684_800_000;

/// Period of a counter with 32 bits: 49.7 days.
const WRAP_MS: u64 = 1 << 32;
/// Longest distance of two values across a wrap: 37 hours. A longer one counts as a restart.
const WRAP_GAP_MS_MAX: u64 = 1 << 27;
/// Error of a known time that needs no explanation. The header Date has whole seconds.
const TIME_ERROR_MS: u64 = 1_000;
/// A slow counter loses at most one in so many ms. A greater loss shows a restart.
const DRIFT_DIVISOR: u64 = 16;
/// A step back by less than one in so many ms is no restart: two readings have changed places.
const DISORDER_DIVISOR: u64 = 64;
/// Below this value each step back is a restart, because short runs end at similar values.
const DISORDER_FROM_MS: u64 = 600_000;

/// Returns the time with which a reading is sent.
pub(super) fn time_ms(state: &State, reading: &StoredReading) -> u64 {
    let position = reading.record.start;
    let dating = state.datings.iter().find(|it| (it.start..it.end).contains(&position));
    let (Some(dating), 1..TIME_MIN_MS) = (dating, reading.time_ms) else { return reading.time_ms };
    let passed_ms = if dating.is_spread {
        u64::from(position - dating.start) * u64::from(dating.rate)
    } else {
        scale(reading.time_ms, dating.rate)
    };
    dating.offset_ms.wrapping_add(passed_ms) % TIME_LIMIT_MS
}

/// Dates the readings up to `now`, which becomes the known time.
///
/// If the state lacks room for all parts, the last run comes first, and the spread ones last.
pub(super) fn date_until(
    flash: Driver<'_>,
    log: &Log,
    state: &mut State,
    now: KnownTime,
) -> Result<(), JournalError> {
    let mut runs = Runs::read(flash, log, state, WRAP_GAP_MS_MAX)?;
    runs.count(now.counter_ms);
    let known = state.known_time;
    if runs.last.wrapped_ms > 0 && runs.is_ahead(known, now) {
        // Too little time has passed for a wrap, so the counter has restarted shortly before one.
        runs = Runs::read(flash, log, state, 0)?;
        runs.count(now.counter_ms);
    }
    if runs.cells.is_empty() && predicts(known, now) {
        // A firmware may set the time every second, which must not wear the flash.
        return Ok(());
    }
    if state.free_datings() == 0 && !runs.last.cells.is_empty() {
        return Err(JournalError::Full);
    }
    state.known_time = now;
    let rate = runs.rate(known, now);
    let backwards = Line::through(runs.last.counter_ms, now.time_ms, rate.unwrap_or(RATE_ONE));
    runs.last.date(state, backwards);
    let (Some(first), Some(rate)) = (&runs.first, rate) else { return Ok(()) };
    let forwards = Line::through(known.counter_ms, known.time_ms, rate);
    first.date(state, forwards);
    if !runs.between.is_empty() && !runs.has_real_time {
        let after_ms = forwards.at(first.counter_ms);
        let before_ms = backwards.at(0);
        // The margins keep these readings apart from those of the first and the last run.
        let margin_ms = before_ms.saturating_sub(after_ms) / (runs.between.len() as u64 + 1);
        state.add_dating(spread(&runs.between, after_ms + margin_ms..before_ms));
    }
    Ok(())
}

/// Dates the readings after the known time, up to a restart of the counter. Needs a free dating.
pub(super) fn date_forwards(
    flash: Driver<'_>,
    log: &Log,
    state: &mut State,
) -> Result<(), JournalError> {
    let known = state.known_time;
    if !known.is_set() {
        return Ok(());
    }
    let runs = Runs::read(flash, log, state, WRAP_GAP_MS_MAX)?;
    let forwards = Line::through(known.counter_ms, known.time_ms, RATE_ONE);
    runs.first.as_ref().unwrap_or(&runs.last).date(state, forwards);
    // The known time moves on, because these readings will be gone when the counter restarts.
    state.known_time = match runs.first {
        Some(_) => KnownTime::default(),
        None => KnownTime {
            position: log.end(),
            counter_ms: runs.last.shown_ms(),
            time_ms: forwards.at(runs.last.counter_ms),
        },
    };
    Ok(())
}

const fn with_drift(duration_ms: u64) -> u64 {
    duration_ms + duration_ms / DRIFT_DIVISOR + 2 * TIME_ERROR_MS
}

fn predicts(known: KnownTime, now: KnownTime) -> bool {
    let counted_ms = now.counter_ms.checked_sub(known.counter_ms);
    counted_ms.is_some_and(|ms| (known.time_ms + ms).abs_diff(now.time_ms) <= TIME_ERROR_MS)
}

/// Returns a dating that gives each of `cells` the same share of `period_ms`.
fn spread(cells: &Range<u32>, period_ms: Range<u64>) -> Dating {
    let cell_ms = period_ms.end.saturating_sub(period_ms.start) / cells.len().max(1) as u64;
    Dating {
        start: cells.start,
        end: cells.end,
        offset_ms: period_ms.start,
        rate: u32::try_from(cell_ms).unwrap_or(u32::MAX),
        is_spread: true,
    }
}

/// Multiplies in two parts, because the whole product can have more than 64 bits.
fn scale(counter_ms: u64, rate: u32) -> u64 {
    let one = u64::from(RATE_ONE);
    let rate = u64::from(rate);
    (counter_ms / one).wrapping_mul(rate).wrapping_add(counter_ms % one * rate / one)
}

/// Extends `cells` to the end of `later`.
fn extend(cells: &mut Range<u32>, later: &Range<u32>) {
    if Range::is_empty(cells) {
        *cells = later.clone();
    } else if !later.is_empty() {
        cells.end = later.end;
    }
}

/// The time as a linear function of the counter, modulo [`TIME_LIMIT_MS`].
#[derive(Clone, Copy)]
struct Line {
    offset_ms: u64,
    rate: u32,
}

impl Line {
    fn through(counter_ms: u64, time_ms: u64, rate: u32) -> Self {
        Self { offset_ms: time_ms.wrapping_sub(scale(counter_ms, rate)), rate }
    }

    fn at(self, counter_ms: u64) -> u64 {
        self.offset_ms.wrapping_add(scale(counter_ms, self.rate)) % TIME_LIMIT_MS
    }
}

/// Counter values without a restart. Each wrap adds [`WRAP_MS`] to the later ones.
#[derive(Default)]
struct Run {
    /// The newest value, and the part of it that comes from wraps.
    counter_ms: u64,
    wrapped_ms: u64,
    /// Cells and values from the first reading to the last.
    cells: Range<u32>,
    values_ms: Range<u64>,
    /// End of the readings before the last wrap, or 0.
    wrap_position: u32,
}

impl Run {
    /// The newest value as the counter has shown it.
    const fn shown_ms(&self) -> u64 {
        self.counter_ms - self.wrapped_ms
    }

    /// Adds a dating for each side of a wrap. Spreads the readings if that is not possible.
    fn date(&self, state: &mut State, line: Line) {
        let Range { start, end } = self.cells;
        let wrap = self.wrap_position.max(start);
        let needed = usize::from(start < wrap) + usize::from(wrap < end);
        if self.wrapped_ms > WRAP_MS || needed > state.free_datings() {
            let period_ms = line.at(self.values_ms.start)..line.at(self.values_ms.end);
            return state.add_dating(spread(&self.cells, period_ms));
        }
        let all = Dating { start, end, offset_ms: line.at(0), rate: line.rate, is_spread: false };
        state.add_dating(Dating { end: wrap, ..all });
        state.add_dating(Dating { start: wrap, offset_ms: line.at(self.wrapped_ms), ..all });
    }
}

/// The runs of the undated readings. The first one begins at the known time, if there is one.
#[derive(Default)]
struct Runs {
    /// `None` without a restart, when the last run is the only one.
    first: Option<Run>,
    /// Cells of the runs between the first and the last.
    between: Range<u32>,
    last: Run,
    /// Cells of all runs.
    cells: Range<u32>,
    /// Sum of the newest values of all runs before the last.
    earlier_ms: u64,
    has_real_time: bool,
    wrap_gap_ms_max: u64,
}

impl Runs {
    fn read(
        flash: Driver<'_>,
        log: &Log,
        state: &State,
        wrap_gap_ms_max: u64,
    ) -> Result<Self, JournalError> {
        let mut runs = Self { wrap_gap_ms_max, ..Self::default() };
        runs.last.counter_ms = state.known_time.counter_ms;
        let mut cursor = Cursor::new(log, state.fixed_end()..log.end());
        while let Some(StoredReading { record, time_ms, .. }) = cursor.next(flash)? {
            match time_ms {
                0 => {}
                1..TIME_MIN_MS => runs.add_reading(&(record.start..record.end), time_ms),
                // A firmware that knows the time returns to its counter only after a restart.
                TIME_MIN_MS.. => {
                    runs.has_real_time = true;
                    runs.restart();
                }
            }
        }
        Ok(runs)
    }

    fn add_reading(&mut self, cells: &Range<u32>, shown_ms: u64) {
        self.count(shown_ms);
        let run = &mut self.last;
        if run.cells.is_empty() {
            run.values_ms.start = run.counter_ms;
        }
        run.values_ms.end = run.counter_ms;
        extend(&mut run.cells, cells);
        extend(&mut self.cells, cells);
    }

    /// Takes the next value of the counter.
    fn count(&mut self, shown_ms: u64) {
        let before_ms = self.last.shown_ms();
        let disorder_ms = before_ms.saturating_sub(DISORDER_FROM_MS) / DISORDER_DIVISOR;
        if before_ms < WRAP_MS && shown_ms + WRAP_MS - before_ms <= self.wrap_gap_ms_max {
            self.last.wrapped_ms += WRAP_MS;
            self.last.wrap_position = self.last.cells.end;
        } else if shown_ms < before_ms - disorder_ms {
            self.restart();
        }
        self.last.counter_ms = self.last.wrapped_ms + shown_ms;
    }

    fn restart(&mut self) {
        let ended = core::mem::take(&mut self.last);
        self.earlier_ms = self.earlier_ms.saturating_add(ended.counter_ms);
        match self.first {
            None => self.first = Some(ended),
            Some(_) => extend(&mut self.between, &ended.cells),
        }
    }

    fn counted_ms(&self, known: KnownTime) -> u64 {
        self.earlier_ms.saturating_add(self.last.counter_ms).saturating_sub(known.counter_ms)
    }

    /// Whether the counter has gained more between two times than ordinary drift explains.
    fn is_ahead(&self, known: KnownTime, now: KnownTime) -> bool {
        self.counted_ms(known) > with_drift(now.time_ms.saturating_sub(known.time_ms))
    }

    /// Returns the rate of the counter between two times, or `None` if they contradict the counter.
    fn rate(&self, known: KnownTime, now: KnownTime) -> Option<u32> {
        let passed_ms = now.time_ms.checked_sub(known.time_ms)?;
        let counted_ms = self.counted_ms(known);
        let first = self.first.as_ref().unwrap_or(&self.last);
        if !known.is_set() || first.counter_ms > known.counter_ms + 2 * (passed_ms + TIME_ERROR_MS)
        {
            return None;
        }
        // Missing time shows that the device was off, and much surplus that a run began above 0.
        let is_drift = match self.first {
            None => passed_ms <= with_drift(counted_ms),
            Some(_) => passed_ms <= counted_ms && !self.is_ahead(known, now),
        };
        if !is_drift {
            return Some(RATE_ONE);
        }
        u32::try_from(passed_ms.checked_mul(RATE_ONE.into())?.checked_div(counted_ms)?).ok()
    }
}
