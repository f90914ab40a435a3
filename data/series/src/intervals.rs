//! Intervals: divides time into hours, days, weeks or months of a time zone.
//!
//! Invariant: each time is in exactly one interval, also where the clocks of the zone change.

use std::{ops::Range, str::FromStr};

use jiff::{
    Span, SpanRelativeTo, Timestamp,
    civil::{Date, DateTime},
    tz::{Offset, TimeZone},
};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The first Monday after the epoch is 4 days after it.
const MONDAY_MS: i64 = 4 * DAY_MS;

/// Longest interval, in days.
const DAYS_MAX: i64 = 3_660;

/// The year 2020, whose offset aligns the intervals of up to an hour.
const ALIGNED_AT: Timestamp = Timestamp::constant(1_577_836_800, 0);

/// The start of the year 9000. All later times are in one interval.
const TIME_MAX: u64 = 221_845_392_000_000;

/// Text that is no length of an interval, or no time zone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IntervalsError {
    /// An invalid length.
    #[error("invalid interval {0:?}; use a length such as 10s, 15m, 1h, 1d, 1w or 1mo, up to 10y")]
    Length(String),
    /// An unknown zone.
    #[error("unknown time zone {0:?}; use a name such as Europe/Berlin, UTC, or an offset +02:00")]
    Zone(String),
}

/// Length of an interval: a number of ms, or a text such as `15m`, `1h`, `day`, `1w` or `3mo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Every(Length);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Length {
    Millis(i64),
    Months(i64),
}

impl Every {
    /// The length in ms; `None` for months and years.
    pub const fn millis(self) -> Option<u64> {
        if let Length::Millis(ms) = self.0 { Some(ms.unsigned_abs()) } else { None }
    }
}

impl FromStr for Every {
    type Err = IntervalsError;

    fn from_str(text: &str) -> Result<Self, IntervalsError> {
        let parse = |text: &str| {
            if let Ok(ms) = text.parse() {
                return Some(Length::Millis(ms));
            }
            let span = text.parse::<Span>().or_else(|_| format!("1{text}").parse()).ok()?;
            let months = i64::from(span.get_years()) * 12 + i64::from(span.get_months());
            let rest = span.years(0).months(0).to_duration(SpanRelativeTo::days_are_24_hours());
            match (months, i64::try_from(rest.ok()?.as_millis()).ok()?) {
                (0, ms) => Some(Length::Millis(ms)),
                (months, 0) => Some(Length::Months(months)),
                _ => None,
            }
        };
        let is_valid = |length: &Length| match *length {
            Length::Millis(ms) => (1..=DAYS_MAX * DAY_MS).contains(&ms),
            Length::Months(months) => (1..=120).contains(&months),
        };
        let length = parse(text.trim()).filter(is_valid);
        length.map(Self).ok_or_else(|| IntervalsError::Length(text.to_owned()))
    }
}

/// Consecutive intervals. Those above an hour follow the clocks of the zone, so a day can have 23
/// or 25 hours. A whole number of weeks begins on a Monday.
#[derive(Clone, Debug)]
pub struct Intervals {
    every: Every,
    zone: TimeZone,
}

impl Intervals {
    /// Intervals of one length.
    pub const fn new(every: Every, zone: TimeZone) -> Self {
        Self { every, zone }
    }

    /// Reads a name of the IANA database, or an offset. A space counts as `+`, as in a URL.
    pub fn parse_zone(text: &str) -> Result<TimeZone, IntervalsError> {
        let text = text.replace(' ', "+");
        let parser = jiff::fmt::temporal::DateTimeParser::new();
        parser.parse_time_zone(&text).map_err(|_| IntervalsError::Zone(text))
    }

    /// The interval that contains `time`.
    pub fn around(&self, time: u64) -> Range<u64> {
        let Some(time) = (time < TIME_MAX).then(|| time.cast_signed()) else {
            return TIME_MAX..u64::MAX;
        };
        // An offset moves a border by less than a day, so these loops end after a few steps.
        let mut number = match self.every.0 {
            Length::Millis(ms) => (time + self.offset_ms(instant(time))).div_euclid(ms),
            Length::Months(months) => {
                let date = Offset::UTC.to_datetime(instant(time));
                (i64::from(date.year()) * 12 + i64::from(date.month()) - 1) / months
            }
        };
        while self.border(number) > time {
            number -= 1;
        }
        while self.border(number + 1) <= time {
            number += 1;
        }
        let [start, end] = [number, number + 1].map(|it| self.border(it).max(0).unsigned_abs());
        start..end.min(TIME_MAX)
    }

    /// The start of the interval with this number.
    fn border(&self, number: i64) -> i64 {
        let local = match self.every.0 {
            Length::Millis(ms) if ms <= HOUR_MS => return number * ms - self.offset_ms(ALIGNED_AT),
            Length::Millis(ms) => {
                let shift = if ms % (7 * DAY_MS) == 0 { MONDAY_MS } else { 0 };
                Offset::UTC.to_datetime(instant(number * ms + shift))
            }
            Length::Months(months) => first_of_month(number * months),
        };
        self.zone.to_timestamp(local).map_or(i64::MAX, Timestamp::as_millisecond)
    }

    fn offset_ms(&self, at: Timestamp) -> i64 {
        let is_short = matches!(self.every.0, Length::Millis(ms) if ms <= HOUR_MS);
        i64::from(self.zone.to_offset(if is_short { ALIGNED_AT } else { at }).seconds()) * 1_000
    }
}

fn instant(ms: i64) -> Timestamp {
    Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX)
}

/// `months` counts from January of the year 0.
fn first_of_month(months: i64) -> DateTime {
    let date = || {
        let year = i16::try_from(months / 12);
        let month = i8::try_from(months % 12 + 1);
        Date::new(year.ok()?, month.ok()?, 1).ok()
    };
    date().unwrap_or(Date::MAX).into()
}
