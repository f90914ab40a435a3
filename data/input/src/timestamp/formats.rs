//! Timestamp formats of people, spreadsheets and loggers, with all possible dates of a text.

use TimeFormat::{DayFirst, Excel, MonthFirst, Unix, YearFirst};
use jiff::{
    Timestamp,
    civil::{Date, DateTime, Time},
    tz::Offset,
};

use super::clock::{
    is_day_end, is_digits, split_abbreviation, split_offset, time_of_day, without_remark,
};

/// Format of ambiguous times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum TimeFormat {
    /// 31/12/2026
    DayFirst,
    /// 12/31/2026
    MonthFirst,
    /// 26/12/31, or 2026123121 with the hour
    YearFirst,
    /// Seconds since 1970, with or without a fraction
    Unix,
    /// Days since 1900, as in spreadsheets
    Excel,
}

/// A parsed timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ParsedTimestamp {
    /// The possible dates, each with the order of its parts. Never empty.
    pub(super) dates: Vec<(TimeFormat, Date)>,
    pub(super) time: Time,
    /// `None`: a local time.
    pub(super) offset: Option<Offset>,
    /// A zone such as `CET`.
    pub(super) abbreviation: Option<String>,
    /// Whether the time is `24:00`: midnight after the date.
    pub(super) is_day_end: bool,
}

/// Why a text is not a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ParseError {
    /// A time of day without a date.
    NoDate,
    /// A small number: days, seconds or a count.
    Number,
    Unknown,
}

/// Prefixes of month names in English, German, French, Spanish and Italian that are unique among
/// all months.
const MONTHS: [&[&str]; 12] = [
    &["jan", "jän", "ene", "gen"],
    &["feb", "fév", "fev"],
    &["mar", "mär", "mrz"],
    &["apr", "avr", "abr"],
    &["may", "mai", "mag"],
    &["jun", "juin", "giu"],
    &["jul", "juil", "lug"],
    &["aug", "aoû", "aou", "ago"],
    &["sep", "set"],
    &["oct", "okt", "ott"],
    &["nov"],
    &["dec", "dez", "déc", "dic"],
];

impl ParsedTimestamp {
    /// Parses a text. `format` decides the meaning of a number.
    pub(super) fn parse(text: &str, format: Option<TimeFormat>) -> Result<Self, ParseError> {
        let text = text.trim();
        if let Some((whole, fraction)) = number(text) {
            return from_number(whole, fraction, format);
        }
        let text = with_year_in_date(without_remark(text));
        let (date, time) = split(&text)?;
        let (time, abbreviation) = split_abbreviation(time);
        let (time, offset) = split_offset(time).ok_or(ParseError::Unknown)?;
        let is_day_end = is_day_end(time);
        let time = time_of_day(if is_day_end { "" } else { time }).ok_or(ParseError::Unknown)?;
        let dates = dates(date);
        if dates.is_empty() {
            return Err(ParseError::Unknown);
        }
        Ok(Self { dates, time, offset, abbreviation: abbreviation.map(str::to_owned), is_day_end })
    }

    /// The date and time that the text means with one of its possible dates.
    pub(super) fn on(&self, date: Date) -> DateTime {
        let date = if self.is_day_end { date.tomorrow().unwrap_or(date) } else { date };
        date.to_datetime(self.time)
    }

    fn certain(moment: DateTime, offset: Option<Offset>) -> Self {
        Self {
            dates: certain(moment.date()),
            time: moment.time(),
            offset,
            abbreviation: None,
            is_day_end: false,
        }
    }
}

/// Digits before and after the decimal mark of a plain number.
fn number(text: &str) -> Option<(&str, &str)> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let is_number = !whole.is_empty() && [whole, fraction].iter().all(|part| is_digits(part));
    is_number.then_some((whole, fraction))
}

fn from_number(
    whole: &str,
    fraction: &str,
    format: Option<TimeFormat>,
) -> Result<ParsedTimestamp, ParseError> {
    // 20261231 and 20261231235959. Ten digits can also be seconds since 1970.
    if let (None | Some(YearFirst), Some((date, time))) = (format, whole.split_at_checked(8))
        && ([0, 4, 6].contains(&time.len()) || time.len() == 2 && format.is_some())
        && let ([(_, date), ..], Some(time)) =
            (dates(date).as_slice(), time_of_day(&format!("{time:0<6}.{fraction}")))
    {
        return Ok(ParsedTimestamp::certain(date.to_datetime(time), None));
    }
    let value = whole.parse::<i64>().map_err(|_| ParseError::Unknown)?;
    // The fraction in billionths, for any number of digits.
    let billionths = format!("{fraction:0<9}").get(..9).and_then(|digits| digits.parse().ok());
    let billionths: i64 = billionths.ok_or(ParseError::Unknown)?;
    if format == Some(Excel) {
        return from_days(value, billionths).ok_or(ParseError::Unknown);
    }
    let ms = match value {
        0..100_000_000 if format != Some(Unix) => return Err(ParseError::Number),
        0..100_000_000_000 => value * 1_000 + billionths / 1_000_000,
        100_000_000_000..100_000_000_000_000 => value,
        100_000_000_000_000..100_000_000_000_000_000 => value / 1_000,
        _ => value / 1_000_000,
    };
    let moment = Timestamp::from_millisecond(ms).map_err(|_| ParseError::Unknown)?;
    Ok(ParsedTimestamp::certain(Offset::UTC.to_datetime(moment), Some(Offset::UTC)))
}

/// A local time from days since 1900, rounded to the millisecond.
fn from_days(days: i64, billionths: i64) -> Option<ParsedTimestamp> {
    /// The day number of 1970-01-01.
    const EPOCH: i64 = 25_569;
    const DAY_MS: i64 = 86_400_000;
    let ms = (billionths * DAY_MS + 500_000_000) / 1_000_000_000;
    // Nine digits of a day are a tenth of a millisecond; most programs keep fewer digits.
    let seconds = (ms + 500) / 1_000;
    let ms = if (seconds * 1_000 - ms).abs() <= 5 { seconds * 1_000 } else { ms };
    let ms = days.checked_sub(EPOCH)?.checked_mul(DAY_MS)?.checked_add(ms)?;
    let moment = Timestamp::from_millisecond(ms).ok()?;
    Some(ParsedTimestamp::certain(Offset::UTC.to_datetime(moment), None))
}

/// Splits a text into date and time of day.
fn split(text: &str) -> Result<(&str, &str), ParseError> {
    let is_digit = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_digit);
    let bytes = text.as_bytes();
    let is_mark = |at: &usize| {
        bytes.get(*at).is_some_and(|byte| matches!(byte, b'T' | b't' | b'_'))
            && is_digit(at.checked_sub(1).and_then(|before| bytes.get(before)))
            && is_digit(bytes.get(at + 1))
    };
    if let Some(at) = (0..bytes.len()).find(is_mark) {
        let (date, time) = text.split_at_checked(at).ok_or(ParseError::Unknown)?;
        return Ok((date, time.trim_start_matches(['T', 't', '_'])));
    }
    let Some((before, _)) = text.split_once(':') else {
        // 9.12.2026 21.00 and 20261209 2100.
        let parts = text.split_once(' ').filter(|(date, _)| !dates(date).is_empty());
        return Ok(parts.unwrap_or((text, "")));
    };
    let space = before.trim_end().rfind(char::is_whitespace);
    let space =
        space.ok_or(if is_digits(before) { ParseError::NoDate } else { ParseError::Unknown })?;
    text.split_at_checked(space).ok_or(ParseError::Unknown)
}

/// Moves the year of `Wed Dec 9 21:00:00 CET 2026`, as `date` prints it, in front of the time.
fn with_year_in_date(text: &str) -> String {
    let words: Vec<_> = text.split_whitespace().collect();
    match words.as_slice() {
        [_, name, day, clock @ .., year]
            if month(name).is_some() && day.len() <= 2 && year.len() == 4 && is_digits(year) =>
        {
            format!("{name} {day} {year} {}", clock.join(" "))
        }
        _ => words.join(" "),
    }
}

/// All possible dates of a text.
fn dates(text: &str) -> Vec<(TimeFormat, Date)> {
    let separators = ['-', '/', '.', ' ', ',', '\u{a0}', '年', '月', '日'];
    let mut parts: Vec<&str> = text.split(separators).filter(|part| !part.is_empty()).collect();
    // A day of the week.
    if parts.len() == 4 && parts.first().is_some_and(|part| !part.contains(char::is_numeric)) {
        parts.remove(0);
    }
    if let ([digits], 8) = (parts.as_slice(), text.len())
        && let (Some(year), Some(month), Some(day)) =
            (digits.get(..4), digits.get(4..6), digits.get(6..))
    {
        parts = vec![year, month, day];
    }
    let [first, second, third] = parts.as_slice() else { return Vec::new() };
    let is_named = month(first).or(month(second)).is_some();
    let orders: &[TimeFormat] = match (first.len(), third.len()) {
        _ if month(first).is_some() => &[MonthFirst],
        (4, _) => &[YearFirst],
        // In dates with points, the day comes first.
        _ if is_named || text.contains('.') => &[DayFirst],
        (_, 4) => &[DayFirst, MonthFirst],
        _ => &[DayFirst, MonthFirst, YearFirst],
    };
    let date = |order: &TimeFormat| {
        let (year, month_text, day) = match order {
            MonthFirst => (third, first, second),
            YearFirst => (first, second, third),
            _ => (third, second, first),
        };
        let century = match year.len() {
            2 => 2000,
            4 => 0,
            _ => return None,
        };
        let year = century + year.parse::<i16>().ok()?;
        let month = month(month_text).or_else(|| month_text.parse().ok())?;
        Some((*order, Date::new(year, month, day.parse().ok()?).ok()?))
    };
    let found: Vec<_> = orders.iter().filter_map(date).collect();
    match found.as_slice() {
        // The name of a month does not show the order of other lines.
        [(_, date)] if is_named => certain(*date),
        _ => found,
    }
}

/// An unambiguous date, valid for every order.
fn certain(date: Date) -> Vec<(TimeFormat, Date)> {
    [DayFirst, MonthFirst, YearFirst].map(|order| (order, date)).to_vec()
}

/// The number of a month by its name or the first letters of the name.
fn month(text: &str) -> Option<i8> {
    let text = text.to_lowercase();
    let names = |names: &&[&str]| names.iter().any(|name| text.starts_with(name));
    MONTHS.iter().position(names).and_then(|at| i8::try_from(at + 1).ok())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// All possible dates of a text, its time of day and its offset in minutes.
    fn read(text: &str, format: Option<TimeFormat>) -> String {
        let parsed = match ParsedTimestamp::parse(text, format) {
            Ok(parsed) => parsed,
            Err(unreadable) => return format!("{unreadable:?}"),
        };
        let mut dates: Vec<_> = parsed.dates.iter().map(|(_, date)| date.to_string()).collect();
        dates.dedup();
        let offset = parsed.offset.map(|offset| format!(" {}", offset.seconds() / 60));
        format!("{} {}{}", dates.join("|"), parsed.time, offset.unwrap_or_default())
    }

    #[test]
    fn parses_common_timestamp_formats() {
        for (text, expected) in [
            ("2026-12-09T08:00:00Z", "2026-12-09 08:00:00 0"),
            ("2026-12-09 08:00:00.25+05:30", "2026-12-09 08:00:00.25 330"),
            ("2026-12-09T08:00:00,5-0400", "2026-12-09 08:00:00.5 -240"),
            ("20261209T080000Z", "2026-12-09 08:00:00 0"),
            ("20261209080000", "2026-12-09 08:00:00"),
            ("2026-12-09", "2026-12-09 00:00:00"),
            ("2026/12/09 8:00", "2026-12-09 08:00:00"),
            ("09.12.2026 21:00", "2026-12-09 21:00:00"),
            ("9.12.26 21:00:05", "2026-12-09 21:00:05"),
            ("31/12/2026 21:00", "2026-12-31 21:00:00"),
            ("12/31/2026 9:00 PM", "2026-12-31 21:00:00"),
            ("09/12/2026 12:00 AM", "2026-12-09|2026-09-12 00:00:00"),
            ("09/12/26 1:00", "2026-12-09|2026-09-12|2009-12-26 01:00:00"),
            ("9-Dec-26 21:00", "2026-12-09 21:00:00"),
            ("Dec 9, 2026 21:00", "2026-12-09 21:00:00"),
            ("9. Dezember 2026 21:00", "2026-12-09 21:00:00"),
            ("Wed, 09 Dec 2026 21:00:00 +0100", "2026-12-09 21:00:00 60"),
            ("2026年12月9日 21:00", "2026-12-09 21:00:00"),
            ("1796803200", "2026-12-09 08:00:00 0"),
            ("1796803200.25", "2026-12-09 08:00:00.25 0"),
            ("1796803200250", "2026-12-09 08:00:00.25 0"),
            ("1796803200250000000", "2026-12-09 08:00:00.25 0"),
            ("21:00", "NoDate"),
            ("46365.5", "Number"),
            ("", "Unknown"),
            ("Total", "Unknown"),
            ("30/02/2026", "Unknown"),
            ("2026-12-09 25:00", "Unknown"),
            ("2026-12-09 24:01", "Unknown"),
            ("1.7968E+09", "Unknown"),
            ("192.168.1.1", "Unknown"),
        ] {
            assert_eq!(read(text, None), expected, "{text:?}");
        }
        assert_eq!(read("46365.3333333333", Some(Excel)), "2026-12-09 08:00:00");
        assert_eq!(read("46365,875", Some(Excel)), "2026-12-09 21:00:00");
        assert_eq!(read("600", Some(Unix)), "1970-01-01 00:10:00 0");
    }

    proptest! {
        #[test]
        fn never_panics_on_any_text(text in "[0-9TZ:/., +-]{0,24}|\\PC{0,12}") {
            for format in [None, Some(Unix), Some(Excel)] {
                if let Ok(parsed) = ParsedTimestamp::parse(&text, format) {
                    prop_assert!(!parsed.dates.is_empty());
                }
            }
        }
    }
}
