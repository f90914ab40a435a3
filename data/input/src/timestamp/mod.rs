//! Timestamps of readings, in files and in messages: converts texts to milliseconds since 1970.
//!
//! Invariant: an ambiguous time is refused with its line and the option that decides it. Other
//! lines may decide the order of day and month, and which of two equal hours is meant when clocks
//! are set back.

mod clock;
mod folds;
mod formats;
mod message;
mod zone;

use jiff::{
    Timestamp,
    civil::DateTime,
    tz::{AmbiguousOffset, Offset, TimeZone},
};
use weft_core::time::Time;

use self::{
    folds::Folds,
    formats::{ParseError, ParsedTimestamp},
};
use crate::InputError;

pub use formats::TimeFormat;
pub use message::{MessageTime, message_time};
pub use zone::{parse_zone, zone_of_name};

const ORDERS: [TimeFormat; 3] =
    [TimeFormat::DayFirst, TimeFormat::MonthFirst, TimeFormat::YearFirst];

/// Converts the timestamps of one file.
#[derive(Clone, Debug)]
pub struct TimestampReader {
    zone: Option<TimeZone>,
    format: Option<TimeFormat>,
    /// Orders of day, month and year that are valid for all lines so far.
    orders: Vec<TimeFormat>,
    folds: Folds,
}

impl TimestampReader {
    /// `zone` applies to times without an offset. Without a `format`, the input decides.
    pub fn new(zone: Option<TimeZone>, format: Option<TimeFormat>) -> Self {
        let orders = match format {
            Some(order) if ORDERS.contains(&order) => vec![order],
            _ => ORDERS.to_vec(),
        };
        Self { zone, format, orders, folds: Folds::default() }
    }

    /// Narrows the order of day and month by one line.
    pub fn learn(&mut self, line: u64, text: &str) -> Result<(), InputError> {
        let parsed = self.parse(line, text)?;
        let fits = |order: &TimeFormat| parsed.dates.iter().any(|(other, _)| other == order);
        let orders: Vec<_> = self.orders.iter().copied().filter(fits).collect();
        if orders.is_empty() {
            let cause =
                format!("line {line}: the date in {text:?} has another order than earlier ones");
            return Err(InputError::usage(cause).next("write all dates in one order"));
        }
        self.orders = orders;
        Ok(())
    }

    /// Converts the timestamp of a line.
    pub fn time(&mut self, line: u64, text: &str) -> Result<Time, InputError> {
        self.time_with_offset(line, text).map(|(time, _)| time)
    }

    /// Converts the timestamp of a line, and returns the offset from UTC in which it is written.
    pub fn time_with_offset(
        &mut self,
        line: u64,
        text: &str,
    ) -> Result<(Time, Offset), InputError> {
        let parsed = self.parse(line, text)?;
        let mut dates = parsed.dates.iter().filter(|(order, _)| self.orders.contains(order));
        let Some((_, date)) = dates.next() else {
            return Err(unreadable(line, text, ParseError::Unknown));
        };
        if let Some((_, other)) = dates.find(|(_, other)| other != date) {
            let cause = format!("line {line}: {text:?} may be {date} or {other}");
            let next = "set the order: --time-format day-first, month-first or year-first";
            return Err(InputError::usage(cause).next(next));
        }
        let moment = parsed.on(*date);
        let instant = match (parsed.offset, parsed.abbreviation) {
            (Some(offset), _) => offset.to_timestamp(moment).ok(),
            (None, Some(name)) => {
                let offset = zone::resolve(&name, moment, self.zone.as_ref()).ok_or_else(|| {
                    InputError::usage(format!(
                        "line {line}: the zone {name} in {text:?} is ambiguous"
                    ))
                    .next("set the zone that uses it, such as --zone America/Chicago")
                })?;
                offset.to_timestamp(moment).ok()
            }
            (None, None) => Some(self.local(line, text, moment)?),
        };
        let ahead = instant.map(|instant| moment.duration_since(Offset::UTC.to_datetime(instant)));
        let ms = instant.and_then(|instant| u64::try_from(instant.as_millisecond()).ok());
        // Zero means that a reading has no time.
        let ms = ms.filter(|ms| *ms > 0);
        ms.map(Time::from_millis)
            .zip(ahead.and_then(|ahead| Offset::try_from(ahead).ok()))
            .ok_or_else(|| InputError::usage(format!("line {line}: {text:?} is before 1970")))
    }

    /// Refuses a file with a repeated local hour if it does not show which of the two is meant.
    pub fn check(&self) -> Result<(), InputError> {
        self.folds.check()
    }

    fn parse(&self, line: u64, text: &str) -> Result<ParsedTimestamp, InputError> {
        ParsedTimestamp::parse(text, self.format).map_err(|error| unreadable(line, text, error))
    }

    fn local(&mut self, line: u64, text: &str, moment: DateTime) -> Result<Timestamp, InputError> {
        let Some(zone) = &self.zone else {
            let cause = format!("line {line}: {text:?} has no time zone");
            return Err(
                InputError::usage(cause).next("set it: --zone Europe/Berlin, or --zone UTC")
            );
        };
        let ambiguous = zone.to_ambiguous_timestamp(moment);
        self.folds.add(line, moment, matches!(ambiguous.offset(), AmbiguousOffset::Fold { .. }));
        let found = match ambiguous.offset() {
            AmbiguousOffset::Gap { .. } => {
                let cause =
                    format!("line {line}: {text:?} does not exist: clocks were set forward");
                let next = "set the zone of the clock that wrote it, such as --zone +01:00";
                return Err(InputError::usage(cause).next(next));
            }
            AmbiguousOffset::Unambiguous { .. } => ambiguous.unambiguous(),
            AmbiguousOffset::Fold { .. } if self.folds.is_later(line) => ambiguous.later(),
            AmbiguousOffset::Fold { .. } => ambiguous.earlier(),
        };
        found.map_err(|error| InputError::usage(format!("line {line}: {text:?}: {error}")))
    }
}

fn unreadable(line: u64, text: &str, error: ParseError) -> InputError {
    let failure = |what| InputError::usage(format!("line {line}: {text:?} {what}"));
    match error {
        ParseError::NoDate => failure("has no date")
            .next("also set the column with the date: --time DATE --time TIME"),
        ParseError::Number => failure("may be a number of days or seconds")
            .next("set the format: --time-format excel or --time-format unix"),
        ParseError::Unknown => {
            failure("has an unknown time format").next("write times such as 2026-12-31 21:00")
        }
    }
}

/// Whether a text is a date or a time of day, in any order of day and month.
pub fn is_time(text: &str) -> bool {
    ParsedTimestamp::parse(text, None).is_ok() || text.contains(':') && clock::is_clock(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Converts all timestamps as an import does; returns minutes since the first.
    fn read(zone: &str, lines: &[&str]) -> Result<Vec<u64>, String> {
        let mut clock = TimestampReader::new(Some(parse_zone(zone).unwrap()), None);
        let mut all = || {
            let numbered = || (1..).zip(lines);
            numbered().try_for_each(|(line, text)| clock.learn(line, text))?;
            numbered().try_for_each(|(line, text)| clock.time(line, text).map(drop))?;
            clock.check()?;
            numbered().map(|(line, text)| clock.time(line, text)).collect::<Result<Vec<_>, _>>()
        };
        let times = all().map_err(|failure: InputError| format!("{failure:?}"))?;
        let first = times.first().map_or(0, |time| time.as_millis());
        Ok(times.iter().map(|time| time.as_millis().abs_diff(first) / 60_000).collect())
    }

    #[test]
    fn other_lines_decide_the_order_of_day_and_month() {
        assert_eq!(read("UTC", &["03/04/2026", "13/04/2026"]).unwrap(), [0, 10 * 24 * 60]);
        assert_eq!(read("UTC", &["03/04/2026", "03/14/2026"]).unwrap(), [0, 10 * 24 * 60]);
        assert_eq!(read("UTC", &["04/04/2026"]).unwrap(), [0]);
        let unclear = read("UTC", &["04/04/2026", "03/04/2026"]).unwrap_err();
        assert!(unclear.contains("line 2") && unclear.contains("day-first"), "{unclear}");
        assert!(read("UTC", &["13/04/2026", "04/13/2026"]).unwrap_err().contains("line 2"));
    }

    #[test]
    fn daylight_saving_changes_lose_no_hour() {
        let back = ["01:30", "02:00", "02:30", "02:00", "02:30", "03:00"];
        let back = back.map(|time| format!("25.10.2026 {time}"));
        let back: Vec<_> = back.iter().map(String::as_str).collect();
        assert_eq!(read("Europe/Berlin", &back).unwrap(), [0, 30, 60, 90, 120, 150]);
        assert_eq!(read("+01:00", &back[..3]).unwrap(), [0, 30, 60]);
        let unclear = read("Europe/Berlin", &["25.10.2026 01:30", "25.10.2026 02:30"]).unwrap_err();
        assert!(unclear.contains("line 2") && unclear.contains("twice"), "{unclear}");
        let gap = read("Europe/Berlin", &["29.03.2026 01:59", "29.03.2026 02:30"]).unwrap_err();
        assert!(gap.contains("line 2") && gap.contains("set forward"), "{gap}");
        assert_eq!(
            read("Europe/Berlin", &["29.03.2026 01:59", "29.03.2026 03:00"]).unwrap(),
            [0, 1]
        );
    }

    #[test]
    fn local_time_requires_a_zone_unless_it_has_an_offset() {
        let mut clock = TimestampReader::new(None, None);
        let failure = clock.time(7, "2026-12-09 08:00").unwrap_err();
        assert!(failure.cause().contains("line 7"));
        assert!(failure.next_step().unwrap().contains("--zone"));
        for text in ["2026-12-09 08:00Z", "2026-12-09T13:30+0530", "1796803200"] {
            assert_eq!(clock.time(1, text).unwrap().as_millis(), 1_796_803_200_000);
        }
        assert!(clock.time(1, "1969-12-31T23:00Z").is_err());
        assert!(parse_zone("+1:75").is_err() && parse_zone("Berlin").is_err());
    }
}
