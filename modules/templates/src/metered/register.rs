//! Register: sums the plausible steps between consecutive readings of a counter.
//!
//! A step is plausible if the counter rises by at most its rating. Any other step is a *jump*: it
//! adds nothing, and the sum continues from the new value. An outlier from which the counter
//! returns is missing data.
//!
//! Invariants: of two plausible explanations of a reading, the one with the smaller sum counts. The
//! sum never exceeds the rating since the first reading by more than one unit.

use weft_module::record;

/// Tolerance for the resolution of a meter: one unit, in thousandths.
const RESOLUTION: u64 = 1000;
const HOUR_MS: u64 = 3_600_000;

record! { pub(super) Count { time: u64, value: i64 } }

record! {
    pub(super) Register {
        /// The first and the latest reading. Their time is 0 before the first.
        first: Count,
        last: Count,
        /// Sum of the steps, in thousandths.
        sum: u64,
        /// The reading from which the sum continues if `last` is an outlier, and its sum.
        before: Count,
        sum_before: u64,
    }
}

impl Count {
    /// The largest rise until `time`, for `rated` thousandths per hour.
    #[inline(never)]
    fn rise_max(&self, time: u64, rated: u32) -> u64 {
        let (ms, rated) = (time - self.time, u64::from(rated));
        ms / HOUR_MS * rated + ms % HOUR_MS * rated / HOUR_MS + RESOLUTION
    }

    /// The rise to a later reading; `None` for a jump.
    #[inline(never)]
    fn rise(&self, later: &Self, rated: u32) -> Option<u64> {
        let rise = u64::try_from(later.value - self.value).ok()?;
        (rise <= self.rise_max(later.time, rated)).then_some(rise)
    }
}

impl Register {
    /// Whether a jump lies between `reading` and the first or the latest reading.
    pub(super) fn contradicts(&self, reading: &Count, rated: u32) -> bool {
        [&self.first, &self.last].into_iter().any(|known| {
            let (from, to) =
                if known.time <= reading.time { (known, reading) } else { (reading, known) };
            from.rise(to, rated).is_none()
        })
    }

    /// Appends a reading, if the reading is the latest. Returns whether its step is a jump.
    #[inline(never)]
    pub(super) fn push(&mut self, reading: Count, rated: u32) -> bool {
        if self.last.time == 0 {
            (self.first, self.before, self.last) = (reading, reading, reading);
        }
        if reading.time <= self.last.time {
            return false;
        }
        let (fall, is_dip) = (self.last.value - reading.value, self.last.value < self.before.value);
        // A last digit that flickers must not be billed with each rise.
        if (0..=RESOLUTION.cast_signed()).contains(&fall) {
            if !is_dip {
                (self.before, self.sum_before) = (self.last, self.sum);
            }
            self.last.time = reading.time;
            return false;
        }
        let returned = self.before.rise(&reading, rated).filter(|_| is_dip || fall > 0);
        let sum = match returned {
            Some(rise) => Some(self.sum_before + rise),
            None => self.last.rise(&reading, rated).map(|rise| self.sum + rise),
        };
        // An outlier is no base for a later reading.
        if returned.is_none() {
            (self.before, self.sum_before) = (self.last, self.sum);
        }
        self.last = reading;
        self.sum = sum.unwrap_or(self.sum).min(self.first.rise_max(reading.time, rated));
        sum.is_none()
    }

    /// The sum of an hour meter, in ms.
    pub(super) const fn sum_ms(&self) -> u64 {
        self.sum * (HOUR_MS / 1000)
    }
}
