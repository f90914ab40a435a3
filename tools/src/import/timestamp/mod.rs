//! Timestamps of the readings in a file: converts texts to milliseconds since 1970.
//!
//! Invariant: an ambiguous time is refused with its line and the option that decides it. Other
//! lines may decide the order of day and month, and which of two equal hours is meant when clocks
//! are set back.

mod formats;

use jiff::{
    SignedDuration, Timestamp,
    civil::{Date, DateTime},
    tz::{AmbiguousOffset, Offset, TimeZone},
};
use weft_core::time::Time;

use self::formats::{ParseError, ParsedTimestamp};
use crate::failure::Failure;

pub(crate) use formats::TimeFormat;

/// Minimum backward step of local times that shows that clocks were set back by an hour. Rows that
/// are slightly out of order step back less.
const STEP_BACK_MIN: SignedDuration = SignedDuration::from_mins(30);

const ORDERS: [TimeFormat; 3] =
    [TimeFormat::DayFirst, TimeFormat::MonthFirst, TimeFormat::YearFirst];

/// Converts the timestamps of one file.
#[derive(Clone, Debug)]
pub(super) struct TimestampReader {
    zone: Option<TimeZone>,
    format: Option<TimeFormat>,
    /// Orders of day, month and year that are valid for all lines so far.
    orders: Vec<TimeFormat>,
    folds: Vec<Fold>,
}

/// A local hour that occurs twice because clocks were set back.
#[derive(Clone, Debug)]
struct Fold {
    date: Date,
    /// The first line in this hour.
    line: u64,
    last: DateTime,
    /// The first line of the second hour.
    stepped: Option<u64>,
}

impl TimestampReader {
    pub(super) fn new(zone: Option<TimeZone>, format: Option<TimeFormat>) -> Self {
        let orders = match format {
            Some(order) if ORDERS.contains(&order) => vec![order],
            _ => ORDERS.to_vec(),
        };
        Self { zone, format, orders, folds: Vec::new() }
    }

    /// Narrows the order of day and month by one line.
    pub(super) fn learn(&mut self, line: u64, text: &str) -> Result<(), Failure> {
        let parsed = self.parse(line, text)?;
        let fits = |order: &TimeFormat| parsed.dates.iter().any(|(other, _)| other == order);
        let orders: Vec<_> = self.orders.iter().copied().filter(fits).collect();
        if orders.is_empty() {
            let cause =
                format!("line {line}: the date in {text:?} has another order than earlier ones");
            return Err(Failure::usage(cause).next("write all dates in one order"));
        }
        self.orders = orders;
        Ok(())
    }

    /// Converts the timestamp of a line.
    pub(super) fn time(&mut self, line: u64, text: &str) -> Result<Time, Failure> {
        let parsed = self.parse(line, text)?;
        let mut dates = parsed.dates.iter().filter(|(order, _)| self.orders.contains(order));
        let Some((_, date)) = dates.next() else {
            return Err(unreadable(line, text, ParseError::Unknown));
        };
        if let Some((_, other)) = dates.find(|(_, other)| other != date) {
            let cause = format!("line {line}: {text:?} may be {date} or {other}");
            let next = "set the order: --time-format day-first, month-first or year-first";
            return Err(Failure::usage(cause).next(next));
        }
        let moment = date.to_datetime(parsed.time);
        let moment = match parsed.offset {
            Some(offset) => offset.to_timestamp(moment).ok(),
            None => Some(self.local(line, text, moment)?),
        };
        let ms = moment.and_then(|moment| u64::try_from(moment.as_millisecond()).ok());
        // Zero means that a reading has no time.
        let ms = ms.filter(|ms| *ms > 0);
        ms.map(Time::from_millis)
            .ok_or_else(|| Failure::usage(format!("line {line}: {text:?} is before 1970")))
    }

    /// Refuses a file with a repeated local hour if it does not show which of the two is meant.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let Some(Fold { date, line, .. }) = self.folds.iter().find(|fold| fold.stepped.is_none())
        else {
            return Ok(());
        };
        let cause = format!(
            "line {line}: clocks were set back on {date}, so this hour occurred twice, and the \
            lines do not show which one is meant"
        );
        let next = "add the UTC offset to the times of this hour, such as 02:30+01:00";
        Err(Failure::usage(cause).next(next))
    }

    fn parse(&self, line: u64, text: &str) -> Result<ParsedTimestamp, Failure> {
        ParsedTimestamp::parse(text, self.format).map_err(|error| unreadable(line, text, error))
    }

    fn local(&mut self, line: u64, text: &str, moment: DateTime) -> Result<Timestamp, Failure> {
        let Some(zone) = &self.zone else {
            let cause = format!("line {line}: {text:?} has no time zone");
            return Err(Failure::usage(cause).next("set it: --zone Europe/Berlin, or --zone UTC"));
        };
        let ambiguous = zone.to_ambiguous_timestamp(moment);
        let found = match ambiguous.offset() {
            AmbiguousOffset::Gap { .. } => {
                let cause =
                    format!("line {line}: {text:?} does not exist: clocks were set forward");
                let next = "set the zone of the clock that wrote it, such as --zone +01:00";
                return Err(Failure::usage(cause).next(next));
            }
            AmbiguousOffset::Unambiguous { .. } => ambiguous.unambiguous(),
            AmbiguousOffset::Fold { .. } if self.is_second(line, moment) => ambiguous.later(),
            AmbiguousOffset::Fold { .. } => ambiguous.earlier(),
        };
        found.map_err(|error| Failure::usage(format!("line {line}: {text:?}: {error}")))
    }

    /// Whether a line in a repeated local hour belongs to the second one.
    fn is_second(&mut self, line: u64, moment: DateTime) -> bool {
        let date = moment.date();
        let Some(fold) = self.folds.iter_mut().find(|fold| fold.date == date) else {
            self.folds.push(Fold { date, line, last: moment, stepped: None });
            return false;
        };
        if fold.stepped.is_none() {
            let steps_back = fold.last.duration_since(moment) >= STEP_BACK_MIN;
            fold.stepped = steps_back.then_some(line);
            fold.last = moment;
        }
        fold.stepped.is_some_and(|stepped| line >= stepped)
    }
}

fn unreadable(line: u64, text: &str, error: ParseError) -> Failure {
    let failure = |what| Failure::usage(format!("line {line}: {text:?} {what}"));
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

/// Parses the name of a time zone or an offset from UTC.
pub(crate) fn parse_zone(text: &str) -> Result<TimeZone, String> {
    let offset = || {
        let digits = text.strip_prefix(['+', '-'])?.replace(':', "");
        let (hours, minutes) = digits.split_at_checked(2)?;
        let hours: i32 = hours.parse().ok()?;
        let minutes: i32 = if minutes.is_empty() { 0 } else { minutes.parse().ok()? };
        let seconds = (hours * 60 + minutes) * 60;
        Offset::from_seconds(if text.starts_with('-') { -seconds } else { seconds }).ok()
    };
    if let Some(offset) = offset() {
        return Ok(TimeZone::fixed(offset));
    }
    let unknown = |_| "expected a time zone such as Europe/Berlin, UTC or +01:00".to_owned();
    TimeZone::get(text).map_err(unknown)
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
        let times = all().map_err(|failure: Failure| format!("{failure:?}"))?;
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
        assert!(
            failure.cause().contains("line 7") && failure.next_step().unwrap().contains("--zone")
        );
        for text in ["2026-12-09 08:00Z", "2026-12-09T13:30+0530", "1796803200"] {
            assert_eq!(clock.time(1, text).unwrap().as_millis(), 1_796_803_200_000);
        }
        assert!(clock.time(1, "1969-12-31T23:00Z").is_err());
        assert!(parse_zone("+1").is_err() && parse_zone("Berlin").is_err());
    }
}
