//! Times of events: RFC 3339 in documents, and milliseconds since 1970 everywhere else.

use jiff::Timestamp;

/// Parses a date with time and offset. Digits below 1 ms are dropped.
pub fn parse_time(text: &str) -> Option<i64> {
    // RFC 3339 allows any number of digits in the fraction, and the library at most 9.
    let Some((seconds, rest)) = text.split_once('.') else { return parse_exact(text) };
    let (fraction, offset) = rest.split_at(rest.find(|one: char| !one.is_ascii_digit())?);
    parse_exact(&format!("{seconds}.{fraction:.3}{offset}"))
}

/// Formats a time in UTC. A time outside of the years -9999 to 9999 stays a number.
pub fn format_time(ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| time.to_string())
}

fn parse_exact(text: &str) -> Option<i64> {
    text.parse().ok().map(Timestamp::as_millisecond)
}
