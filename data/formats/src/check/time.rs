//! Time check: whether nodes keep a stated time, and in which unit a wrong time would be right.

use std::fmt;

use weft_core::time::Time;

use crate::clock::{CLOCK_AHEAD_MAX, TIME_MIN};

/// Unit of a time that counts from 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimeUnit {
    /// Seconds.
    Seconds,
    /// Milliseconds.
    Milliseconds,
    /// Microseconds.
    Microseconds,
    /// Nanoseconds.
    Nanoseconds,
}

impl TimeUnit {
    const ALL: [Self; 4] =
        [Self::Seconds, Self::Milliseconds, Self::Microseconds, Self::Nanoseconds];

    /// Returns the unit in which `count` is a plausible time at `now`. At most one unit is.
    pub fn detect(count: i128, now: Time) -> Option<Self> {
        Self::ALL.into_iter().find(|unit| plausible(unit.to_millis(count), now).is_some())
    }

    /// Length of the unit, in nanoseconds.
    pub const fn nanos(self) -> i128 {
        match self {
            Self::Seconds => 1_000_000_000,
            Self::Milliseconds => 1_000_000,
            Self::Microseconds => 1_000,
            Self::Nanoseconds => 1,
        }
    }

    /// Converts `count` units since 1970 to a time that is plausible at `now`.
    pub fn check(self, count: i128, now: Time) -> Result<Time, TimeError> {
        let ms = self.to_millis(count);
        plausible(ms, now).ok_or_else(|| match Self::detect(count, now) {
            Some(actual) => TimeError::Unit { count, expected: self, actual },
            None if ms < i128::from(TIME_MIN.as_millis()) => TimeError::Early,
            None => TimeError::Ahead,
        })
    }

    const fn to_millis(self, count: i128) -> i128 {
        count.saturating_mul(self.nanos()) / Self::Milliseconds.nanos()
    }
}

impl fmt::Display for TimeUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Seconds => "seconds",
            Self::Milliseconds => "milliseconds",
            Self::Microseconds => "microseconds",
            Self::Nanoseconds => "nanoseconds",
        })
    }
}

/// Reason why nodes would replace a stated time by the time of the commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TimeError {
    /// The time is before the year 2000.
    #[error("the time is before the year 2000")]
    Early,
    /// The time is more than [`CLOCK_AHEAD_MAX`] in the future.
    #[error("the time is more than 1 h in the future")]
    Ahead,
    /// The time is plausible in another unit.
    #[error("the time {count} looks like {actual} since 1970, but is read as {expected}")]
    Unit {
        /// Stated number.
        count: i128,
        /// Unit of the format.
        expected: TimeUnit,
        /// Unit in which the number is plausible.
        actual: TimeUnit,
    },
}

/// Checks that nodes keep the `time` of a reading that is posted at `now`. [`TimeUnit::check`]
/// checks a time that was stated as a number.
pub fn check_time(time: Time, now: Time) -> Result<(), TimeError> {
    if time < TIME_MIN {
        return Err(TimeError::Early);
    }
    if time > now + CLOCK_AHEAD_MAX {
        return Err(TimeError::Ahead);
    }
    Ok(())
}

fn plausible(ms: i128, now: Time) -> Option<Time> {
    u64::try_from(ms).ok().map(Time::from_millis).filter(|time| check_time(*time, now).is_ok())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::CommitClock;

    const NOW: Time = Time::from_millis(1_760_000_000_000);

    proptest! {
        #[test]
        fn a_time_passes_exactly_if_nodes_keep_it(
            limit in prop::sample::select(vec![TIME_MIN, NOW + CLOCK_AHEAD_MAX]),
            offset_ms in prop_oneof![-2..3_i64, -900_000_000_000..900_000_000_000_i64],
        ) {
            let time = Time::from_millis(limit.as_millis().saturating_add_signed(offset_ms));
            let clock = CommitClock { committed: NOW, confirmed: &|| Some(NOW) };
            let kept = clock.apply(|correct| correct(time));
            prop_assert_eq!(check_time(time, NOW).is_ok(), kept == Some(time));
        }

        #[test]
        fn a_time_in_another_unit_is_refused_with_that_unit(
            seconds in 946_684_800..1_760_000_000_u64,
            expected in prop::sample::select(&TimeUnit::ALL[..]),
            actual in prop::sample::select(&TimeUnit::ALL[..]),
        ) {
            let count = i128::from(seconds) * TimeUnit::Seconds.nanos() / actual.nanos();
            let result = match expected == actual {
                true => Ok(Time::from_millis(seconds * 1_000)),
                false => Err(TimeError::Unit { count, expected, actual }),
            };
            prop_assert_eq!(expected.check(count, NOW), result);
        }
    }
}
