//! Times of day, and the zones and remarks that follow them.

use jiff::{civil::Time, tz::Offset};

use super::zone::parse_offset;

/// Whether a text is a time of day.
pub(super) fn is_clock(text: &str) -> bool {
    is_day_end(text) || time_of_day(text).is_some()
}

/// Whether a text is `24:00`, with which meters date the last interval of a day.
pub(super) fn is_day_end(text: &str) -> bool {
    let rest = text.trim().strip_prefix("24");
    rest.is_some_and(|rest| time_of_day(&format!("00{rest}")) == Some(Time::midnight()))
}

/// Removes the name after an offset, as in `+01:00[Europe/Berlin]` and `GMT+0100 (Central ..)`.
pub(super) fn without_remark(text: &str) -> &str {
    let has_offset = |start: &&str| {
        start.split_once(':').is_some_and(|(_, time)| time.contains(['+', '-', 'Z']))
    };
    let start = text.split(['(', '[']).next().filter(has_offset);
    start.unwrap_or(text).trim_end_matches("Uhr").trim_end()
}

/// Splits a zone such as `CET` off a time of day.
pub(super) fn split_abbreviation(time: &str) -> (&str, Option<&str>) {
    let start = time.trim_end_matches(|letter: char| letter.is_ascii_uppercase());
    let (_, name) = time.split_at(start.len());
    if (3..=5).contains(&name.len()) { (start.trim_end(), Some(name)) } else { (time, None) }
}

/// Splits the offset from UTC off a time of day.
pub(super) fn split_offset(time: &str) -> Option<(&str, Option<Offset>)> {
    let Some(at) = time.find(['+', '-', '\u{2212}', 'Z', 'z', 'U', 'u', 'G']) else {
        return Some((time, None));
    };
    let (time, offset) = time.split_at(at);
    Some((time.trim_end(), Some(parse_offset(offset)?)))
}

/// Parses `21:00`, `9:00:00.5 PM`, `21.00` or `210000`. An empty text is midnight.
pub(super) fn time_of_day(text: &str) -> Option<Time> {
    let lower = text.trim().to_lowercase().replace("a.m.", "am").replace("p.m.", "pm");
    if lower.is_empty() {
        return Some(Time::midnight());
    }
    let (clock, half) = match (lower.strip_suffix("am"), lower.strip_suffix("pm")) {
        (Some(clock), _) => (clock.trim_end(), Some(0)),
        (_, Some(clock)) => (clock.trim_end(), Some(12)),
        _ => (lower.as_str(), None),
    };
    let has_points = !clock.contains(':') && clock.find('.').is_some_and(|at| at <= 2);
    // `21.5` is half past nine, or `21.50` after a spreadsheet has saved it.
    if has_points && clock.split_once('.').is_some_and(|(_, minute)| minute.len() == 1) {
        return None;
    }
    let clock = &clock.replacen('.', ":", if has_points { 2 } else { 0 });
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, ""));
    let parts: Vec<&str> = match clock.contains(':') {
        true => clock.split(':').collect(),
        false => vec![clock.get(..2)?, clock.get(2..4)?, clock.get(4..)?],
    };
    let (hour, minute, second) = match parts.as_slice() {
        [hour, minute] | [hour, minute, ""] => (hour, minute, "0"),
        [hour, minute, second] => (hour, minute, *second),
        _ => return None,
    };
    let part = |text: &str| text.parse::<i8>().ok().filter(|_| is_digits(text));
    let hour = match (part(hour)?, half) {
        (hour, None) => hour,
        (hour @ 1..=12, Some(half)) => hour % 12 + half,
        _ => return None,
    };
    let nanos = format!("{fraction:0<9}").get(..9).filter(|_| is_digits(fraction))?.parse().ok()?;
    Time::new(hour, part(minute)?, part(second)?, nanos).ok()
}

pub(super) fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minutes_after_a_point_need_two_digits() {
        assert_eq!(time_of_day("21.05"), Time::new(21, 5, 0, 0).ok());
        assert_eq!(time_of_day("21.5"), None);
    }
}
