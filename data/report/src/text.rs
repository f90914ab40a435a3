//! Texts of a report: times, durations and numbers.
//!
//! Invariant: no text depends on the machine, its locale or its database of time zones.

use std::ops::RangeInclusive;

use jiff::{
    Timestamp,
    civil::DateTime,
    tz::{Offset, TimeZone},
};
use serde::{Deserialize, Serialize};

use crate::{Period, ReportError};

pub(crate) const SECOND_MS: u64 = 1_000;
pub(crate) const MINUTE_MS: u64 = 60 * SECOND_MS;
pub(crate) const HOUR_MS: u64 = 60 * MINUTE_MS;
pub(crate) const DAY_MS: u64 = 24 * HOUR_MS;

/// Maximum changes of the offset: ten years of summer time. The last offset then stays.
const CHANGES_MAX: usize = 20;

/// The offsets of real zones, and their largest change. Others could disguise a shorter period.
const OFFSET_MINUTES: RangeInclusive<i32> = -12 * 60..=14 * 60;
const SHIFT_MINUTES_MAX: u32 = 2 * 60;

/// The offsets from UTC in which a report shows its times. The default is UTC.
///
/// The name of a zone would not do, because its rules change between releases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    offset_minutes: i32,
    /// Ascending times, each with the offset from then on.
    changes: Vec<(u64, i32)>,
}

impl Clock {
    /// The offsets of `zone` during `period`.
    pub fn of(zone: &TimeZone, period: Period) -> Self {
        let start = timestamp(period.from);
        let changes = zone.following(start).map(|change| {
            (change.timestamp().as_millisecond().unsigned_abs(), change.offset().seconds() / 60)
        });
        Self {
            offset_minutes: zone.to_offset(start).seconds() / 60,
            changes: changes.take_while(|(time, _)| *time <= period.to).take(CHANGES_MAX).collect(),
        }
    }

    /// Such as `2026-12-15 14:00`, with seconds unless they are 0.
    pub fn time(&self, time: u64) -> String {
        format!("{} {}", self.day(time), self.time_of_day(time))
    }

    pub fn day(&self, time: u64) -> String {
        let local = self.local(time);
        format!("{:04}-{:02}-{:02}", local.year(), local.month(), local.day())
    }

    /// Such as `2026-12-15 14:00 to 20:00`.
    pub fn period(&self, Period { from, to }: Period) -> String {
        let end = if self.day(from) == self.day(to) { self.time_of_day(to) } else { self.time(to) };
        format!("{} to {end}", self.time(from))
    }

    /// Such as `UTC+01:00, from 2027-03-28 03:00 UTC+02:00`.
    pub fn name(&self) -> String {
        let name = |minutes: i32| match minutes {
            0 => "UTC".to_owned(),
            1.. => format!("UTC+{:02}:{:02}", minutes / 60, minutes % 60),
            _ => format!("UTC-{:02}:{:02}", -minutes / 60, -minutes % 60),
        };
        let mut text = name(self.offset_minutes);
        for (time, minutes) in &self.changes {
            text += &format!(", from {} {}", self.time(*time), name(*minutes));
        }
        text
    }

    pub(crate) fn check(&self) -> Result<(), ReportError> {
        let mut offsets = self.changes.iter().map(|change| change.1).chain([self.offset_minutes]);
        let is_real = |minutes: i32| {
            OFFSET_MINUTES.contains(&minutes)
                && minutes.abs_diff(self.offset_minutes) <= SHIFT_MINUTES_MAX
        };
        if self.changes.len() <= CHANGES_MAX && self.changes.is_sorted() && offsets.all(is_real) {
            return Ok(());
        }
        Err(ReportError::Setting("the offsets from UTC are invalid; use UTC".to_owned()))
    }

    pub(crate) fn time_of_day(&self, time: u64) -> String {
        let local = self.local(time);
        match local.second() {
            0 => format!("{:02}:{:02}", local.hour(), local.minute()),
            second => format!("{:02}:{:02}:{second:02}", local.hour(), local.minute()),
        }
    }

    pub(crate) fn offset_ms(&self, time: u64) -> i64 {
        let change = self.changes.iter().rfind(|(since, _)| *since <= time);
        i64::from(change.map_or(self.offset_minutes, |(_, minutes)| *minutes)) * 60_000
    }

    pub(crate) fn local(&self, time: u64) -> DateTime {
        Offset::UTC.to_datetime(timestamp(time.saturating_add_signed(self.offset_ms(time))))
    }
}

/// A duration in days, hours and minutes; below an hour, in minutes and seconds.
pub fn duration(ms: u64) -> String {
    let precision = match ms {
        0 => return "0 s".to_owned(),
        1..SECOND_MS => return format!("{ms} ms"),
        SECOND_MS..HOUR_MS => SECOND_MS,
        _ => MINUTE_MS,
    };
    let mut rest = ms.saturating_add(precision / 2) / precision * precision;
    let mut parts = Vec::new();
    for (unit, name) in [(DAY_MS, "d"), (HOUR_MS, "h"), (MINUTE_MS, "min"), (SECOND_MS, "s")] {
        if rest >= unit {
            parts.push(format!("{} {name}", rest / unit));
        }
        rest %= unit;
    }
    parts.join(" ")
}

/// A count with its noun, such as `4,428 readings`.
pub fn counted(count: usize, one: &str, many: &str) -> String {
    format!("{} {}", grouped(count), if count == 1 { one } else { many })
}

pub(crate) fn grouped(count: usize) -> String {
    match count {
        ..1_000 => count.to_string(),
        _ => format!("{},{:03}", grouped(count / 1_000), count % 1_000),
    }
}

/// All digits of a value, so that rounding hides no excess of a limit.
pub(crate) fn number(value: f64) -> String {
    match value.abs() {
        0.0 => "0".to_owned(),
        1e-6..1e15 => format!("{value}"),
        _ => format!("{value:e}"),
    }
}

fn timestamp(time: u64) -> Timestamp {
    let ms = i64::try_from(time).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX)
}
