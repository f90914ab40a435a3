//! Times of events: RFC 3339 in documents, and milliseconds since 1970 everywhere else.

use jiff::{
    Timestamp,
    civil::{Weekday, date},
    fmt::temporal::Pieces,
    tz::Offset,
};

pub(crate) const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
/// Length of a day on which clocks go back.
pub(crate) const DAY_MS_MAX: i64 = DAY_MS + HOUR_MS;

/// Parses a date with time and offset. Digits below 1 ms are dropped.
pub fn parse_time(text: &str) -> Option<i64> {
    // RFC 3339 allows any number of digits in the fraction, and the library at most 9.
    let Some((seconds, rest)) = text.split_once('.') else { return parse_exact(text) };
    let (fraction, offset) = rest.split_at(rest.find(|one: char| !one.is_ascii_digit())?);
    parse_exact(&format!("{seconds}.{fraction:.3}{offset}"))
}

/// Formats a time in UTC. A time outside of the range of [`Timestamp`] stays a number.
pub fn format_time(ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| time.to_string())
}

/// An offset such as `+02:00`, in ms. Another text is 0.
pub(crate) fn parse_offset(text: &str) -> i64 {
    parse_exact(&format!("1970-01-01T00:00:00{text}")).map_or(0, |ms| -ms)
}

/// The last instant for which a stated time can stand. Programs write a date as its local
/// midnight, so that time is a whole day. A time without seconds is a whole minute.
pub(crate) fn latest_instant(time: i64, offset_ms: i64) -> i64 {
    if time % MINUTE_MS != 0 {
        return if time % 1_000 == 0 { time + 999 } else { time };
    }
    let local = time + offset_ms;
    if local % DAY_MS != 0 {
        return time + MINUTE_MS - 1;
    }
    // An event has no zone, so each day on which some zone ends its summer time counts as long.
    let day = Timestamp::from_millisecond(local).map(|local| Offset::UTC.to_datetime(local));
    let is_long =
        day.is_ok_and(|day| day.weekday() == Weekday::Sunday && [4, 10, 11].contains(&day.month()));
    time + if is_long { DAY_MS_MAX } else { DAY_MS } - 1
}

/// Whether the text is a time in the strict form that all readers of EPCIS accept.
pub(crate) fn is_rfc_3339(text: &str) -> bool {
    let Some((start, rest)) = text.split_at_checked(19) else { return false };
    let has_layout = start.bytes().zip(*b"0000-00-00T00:00:00").all(|(byte, layout)| {
        if layout == b'0' { byte.is_ascii_digit() } else { byte.eq_ignore_ascii_case(&layout) }
    });
    let offset = rest
        .strip_prefix('.')
        .map_or(rest, |fraction| fraction.trim_start_matches(|one: char| one.is_ascii_digit()));
    let has_offset = match *offset.as_bytes() {
        [b'Z' | b'z'] => true,
        [b'+' | b'-', tens, ones, b':', _, _] => [tens, ones] < *b"24",
        _ => false,
    };
    has_layout && has_offset && parse_time(text).is_some()
}

/// A [`Timestamp`] cannot be 9999-12-31, which business software writes for "no end".
fn parse_exact(text: &str) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time()?).duration_since(date(1970, 1, 1).into());
    let offset_ms = i64::from(pieces.to_numeric_offset()?.seconds()) * 1_000;
    Some(i64::try_from(local.as_millis()).ok()? - offset_ms)
}
