//! Times in the messages of devices: the forms of files, without other lines that decide a doubt.
//!
//! Invariant: a text with two meanings is an error, such as `03/04/2026` or a time without a zone.
//! The exception is the hour in which clocks change, which the time of arrival decides.

use jiff::{Timestamp, tz::TimeZone};
use weft_core::time::Time;

use super::{
    formats::{ParsedTimestamp, TimeFormat},
    zone,
};

const UNKNOWN: &str = "send a Unix time, or a time such as 2026-12-31T21:00:00Z";
const NO_ZONE: &str = "it has no time zone; set one with `weft device set NAME --zone ZONE`";
const NO_ORDER: &str = "the order of day and month is open; send a date such as 2026-12-31";

/// Age up to which the arrival decides between two equal hours, in ms.
const DECIDED_AGE_MAX_MS: u64 = 30 * 60_000;

/// The time that a message states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageTime {
    /// [`Time::ZERO`] for a time before 1970.
    pub time: Time,
    /// Whether the text can also mean another hour, because the clocks of its zone changed.
    pub is_guessed: bool,
}

/// Reads the time of a message that came at `arrival`. An error has the cause and the next step.
pub fn message_time(
    text: &str,
    zone: Option<&TimeZone>,
    arrival: Time,
) -> Result<MessageTime, &'static str> {
    let format = (!is_compact(text)).then_some(TimeFormat::Unix);
    let parsed = ParsedTimestamp::parse(text, format).map_err(|_| UNKNOWN)?;
    let (_, date) = *parsed.dates.first().ok_or(UNKNOWN)?;
    if parsed.dates.iter().any(|(_, other)| *other != date) {
        return Err(NO_ORDER);
    }
    let moment = parsed.on(date);
    let offset = match (parsed.offset, &parsed.abbreviation) {
        (None, Some(name)) => Some(zone::resolve(name, moment, zone).ok_or(NO_ZONE)?),
        (offset, _) => offset,
    };
    let zone = offset.map(TimeZone::fixed).or_else(|| zone.cloned()).ok_or(NO_ZONE)?;
    let local = zone.to_ambiguous_timestamp(moment);
    let millis = |instant: Timestamp| u64::try_from(instant.as_millisecond()).unwrap_or(0);
    let earlier = local.earlier().map(millis).map_err(|_| UNKNOWN)?;
    let later = local.later().map(millis).map_err(|_| UNKNOWN)?;
    let distance = |ms: &u64| ms.abs_diff(arrival.as_millis());
    let nearest = std::cmp::min_by_key(earlier, later, distance);
    let is_guessed = earlier != later && distance(&nearest) > DECIDED_AGE_MAX_MS;
    Ok(MessageTime { time: Time::from_millis(nearest), is_guessed })
}

/// Whether a number is a date with a time, such as the 20261231210000 of GNSS modules. Any other
/// number counts from 1970, or from the start of a device without a clock.
fn is_compact(text: &str) -> bool {
    text.starts_with("20") && matches!(text.find('.').unwrap_or(text.len()), 12 | 14)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{super::TimestampReader, *};

    fn berlin() -> TimeZone {
        TimeZone::get("Europe/Berlin").unwrap()
    }

    #[test]
    fn an_ambiguous_time_is_refused_and_a_counter_is_no_date() {
        let read = |text| message_time(text, None, Time::ZERO).map(|it| it.time.as_millis());
        assert_eq!(read("2025-10-09 10:53:20"), Err(NO_ZONE));
        assert_eq!(read("03/04/2025 10:00:00Z"), Err(NO_ORDER));
        assert_eq!(read("10:53"), Err(UNKNOWN));
        assert_eq!(read("20250101"), Ok(20_250_101_000));
        assert_eq!(read("1969-12-31T23:00Z"), Ok(0));
    }

    #[test]
    fn only_a_prompt_arrival_decides_a_repeated_hour() {
        let first = 1_761_438_600_000;
        for (arrival_min, time_min, is_guessed) in [(1, 0, false), (61, 60, false), (600, 60, true)]
        {
            let arrival = Time::from_millis(first + arrival_min * 60_000);
            let time = Time::from_millis(first + time_min * 60_000);
            let found = message_time("26.10.2025 02:30", Some(&berlin()), arrival);
            assert_eq!(found, Ok(MessageTime { time, is_guessed }));
        }
    }

    proptest! {
        #[test]
        fn a_message_and_a_file_give_the_same_time(
            seconds in 1_000_000_000..4_000_000_000_i64,
            format in prop::sample::select(vec![
                "%s", "%s000", "%F %T", "%FT%T%:z", "%d.%m.%Y %H:%M", "%d/%m/%Y %I:%M %p", "%D %T",
                "%Y%m%d%H%M%S", "%a, %d %b %Y %T %z", "%a %b %e %T %Z %Y", "%d-%b-%y %R", "%F",
            ]),
        ) {
            let zoned = Timestamp::from_second(seconds).unwrap().in_tz("Europe/Berlin").unwrap();
            let text = zoned.strftime(format).to_string();
            let mut reader = TimestampReader::new(Some(berlin()), None);
            let in_file = reader.time(1, &text).and_then(|time| reader.check().map(|()| time));
            let in_message = message_time(&text, Some(&berlin()), Time::ZERO).ok();
            let certain = in_message.filter(|it| !it.is_guessed).map(|it| it.time);
            prop_assert_eq!(certain, in_file.ok(), "{}", text);
        }
    }
}
