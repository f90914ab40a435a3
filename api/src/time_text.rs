//! Times in commands and queries: dates, RFC 3339, Unix times and spans.
//!
//! Invariant: a text with two meanings is refused, such as `03/04/2026` or a local time that occurs
//! twice when clocks are set back.

pub use jiff::tz::TimeZone;
use jiff::{SpanRelativeTo, Timestamp, civil::DateTime};
use weft_core::time::{Span, Time};

/// Text that does not state one instant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TimeTextError {
    /// The text has no known form.
    #[error(
        "invalid time {0:?}; write 2026-12-15, \"2026-12-15 14:00\", 2026-12-15T14:00:00+01:00, \
         now, a span such as 90s, 15m, 2h or 7d, or a Unix time in s or ms"
    )]
    Invalid(String),
    /// A clock change skipped or repeated the local time.
    #[error("a clock change skips or repeats the time {0:?}; add the offset, such as +01:00")]
    Ambiguous(String),
}

/// Parses a time. A span counts back from `now`, and a time without an offset is in `zone`.
pub fn parse_past(text: &str, now: Time, zone: &TimeZone) -> Result<Time, TimeTextError> {
    let unsigned = text.trim().trim_start_matches('-').trim_end_matches(" ago");
    parse_span(unsigned).map_or_else(|| parse_instant(text, zone), |span| Ok(now.before(span)))
}

/// Parses a time. A span counts forward from `now`, and a time without an offset is in `zone`.
pub fn parse_future(text: &str, now: Time, zone: &TimeZone) -> Result<Time, TimeTextError> {
    parse_span(text.trim()).map_or_else(|| parse_instant(text, zone), |span| Ok(now + span))
}

/// Formats a time in RFC 3339 with milliseconds, and with the offset of `zone`.
pub fn format(time: Time, zone: &TimeZone) -> String {
    let ms = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    let instant = Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX);
    match zone.to_offset(instant) {
        offset if offset.is_zero() => format!("{instant:.3}"),
        offset => format!("{:.3}", instant.display_with_offset(offset)),
    }
}

/// Parses a span such as `90m`, `24h` or `7d`.
pub fn parse_span(text: &str) -> Option<Span> {
    if text.eq_ignore_ascii_case("now") {
        return Some(Span::from_millis(0));
    }
    // The library reads `14:00:00` as 14 hours, but a user means a time of day.
    let span: jiff::Span = text.parse().ok().filter(|_| !text.contains(':'))?;
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    u64::try_from(duration.as_millis()).ok().map(Span::from_millis)
}

fn parse_instant(given: &str, zone: &TimeZone) -> Result<Time, TimeTextError> {
    let invalid = || TimeTextError::Invalid(given.to_owned());
    let text = given.trim().replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
    match text.parse::<u64>() {
        Ok(ms @ (0 | 100_000_000_000..100_000_000_000_000)) => return Ok(Time::from_millis(ms)),
        Ok(seconds @ 100_000_000..100_000_000_000) => {
            return Ok(Time::from_millis(seconds * 1_000));
        }
        Ok(_) | Err(_) => {}
    }
    let instant = match (text.parse::<Timestamp>(), text.parse::<DateTime>()) {
        (Ok(instant), _) => instant,
        // A zone in brackets would be ignored.
        (_, Ok(local)) if !text.contains('[') => {
            let found = zone.to_ambiguous_timestamp(local);
            // A date alone means the first instant of the day.
            if found.is_ambiguous() && text.contains(['T', 't', ' ']) {
                return Err(TimeTextError::Ambiguous(given.to_owned()));
            }
            found.compatible().map_err(|_| invalid())?
        }
        _ => return Err(invalid()),
    };
    Ok(Time::from_millis(u64::try_from(instant.as_millisecond()).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-15T14:00:00Z.
    const NOW: Time = Time::from_millis(1_797_343_200_000);

    #[test]
    fn usual_spellings_give_the_same_time() {
        for text in [
            "2026-12-15 14:00",
            " 2026-12-15T14:00:00 ",
            "2026-12-15t14:00:00.000z",
            "2026-12-15 14:00:00.000 UTC",
            "2026-12-15T15:00+01:00",
            "2026-12-15 09:00:00 -0500",
            "1797343200",
            "1797343200000",
            "now",
        ] {
            assert_eq!(parse_past(text, NOW, &TimeZone::UTC), Ok(NOW), "{text}");
        }
        for text in ["2026-12-15", "20261215", "14h", "-14h", "13h60m", "14 hours ago"] {
            let time = parse_past(text, NOW, &TimeZone::UTC).unwrap();
            assert_eq!(format(time, &TimeZone::UTC), "2026-12-15T00:00:00.000Z", "{text}");
        }
        assert_eq!(parse_future("2d", NOW, &TimeZone::UTC), Ok(NOW + Span::from_secs(172_800)));
    }

    #[test]
    fn texts_with_no_or_two_meanings_are_refused() {
        for text in ["", "03/04/2026", "2026", "30", "14:00:00", "2026-02-30", "1mo", "-5"] {
            let expected = Err(TimeTextError::Invalid(text.to_owned()));
            assert_eq!(parse_past(text, NOW, &TimeZone::UTC), expected);
        }
        assert!(parse_future("-2d", NOW, &TimeZone::UTC).is_err());
    }

    #[test]
    fn local_times_follow_clock_changes() {
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        let local = |text| parse_past(text, NOW, &berlin).map(|time| format(time, &berlin));
        assert_eq!(local("2026-10-25 01:59").unwrap(), "2026-10-25T01:59:00.000+02:00");
        assert_eq!(local("2026-10-25 01:30Z").unwrap(), "2026-10-25T02:30:00.000+01:00");
        for text in ["2026-10-25 02:30", "2026-03-29 02:30"] {
            assert_eq!(local(text), Err(TimeTextError::Ambiguous(text.to_owned())));
        }
    }
}
