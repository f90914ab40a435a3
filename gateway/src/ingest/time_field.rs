//! Time field: reads the time of a reading from the value that the device's settings name.
//!
//! Invariant: a message that has the field gets a time or an error, wherever the field stands.

use jiff::tz::TimeZone;
use weft_core::{time::Time, tx::ContentType};
use weft_formats::{Decoded, NamedValue};
use weft_input::timestamp::{MessageTime, message_time};
use weft_registry::InputSettings;

use crate::decode::FormatError;

/// Maximum length of a time in an error, in characters.
const SHOWN_MAX: usize = 64;

/// Largest difference of the times in a list that are one time, in ms. A LoRaWAN server lists the
/// time of each receiver.
const SAME_TIME_MS: u64 = 1_000;

const LIST: &str = "the message has several records with times; send them as a JSON array, without \
    an object around it";
const TABLE: &str = "the message is a table; send each row as JSON, or use `weft import`";

/// Returns the stated time; `None` for a message without one, such as a status or a will.
pub(super) fn read(
    input: &InputSettings,
    stream: &str,
    content_type: ContentType,
    bytes: &[u8],
    now: Time,
) -> Result<Option<MessageTime>, FormatError> {
    let Some(field) = &input.time_field else { return Ok(None) };
    let rows = weft_formats::decode(stream, content_type, bytes, now.as_millis());
    let Some(row) = rows.first() else { return Ok(None) };
    let refuse = |text: &str, cause| {
        let actual = text.chars().take(SHOWN_MAX).collect();
        FormatError::Time { field: field.clone(), actual, cause }
    };
    let values = row.find(field).map_or_else(|| in_lists(row, field), |value| vec![value]);
    if values.is_empty()
        && let Some(header) = table_header(row, field)
    {
        return Err(refuse(header, TABLE));
    }
    let named_zone = || field.to_ascii_lowercase().contains("utc").then_some(TimeZone::UTC);
    let zone = input.zone.clone().or_else(named_zone);
    let mut first: Option<MessageTime> = None;
    for text in values.into_iter().filter_map(stated) {
        let found =
            message_time(&text, zone.as_ref(), now).map_err(|cause| refuse(&text, cause))?;
        let first = first.get_or_insert(found);
        if first.time.as_millis().abs_diff(found.time.as_millis()) > SAME_TIME_MS {
            return Err(refuse(&text, LIST));
        }
    }
    Ok(first)
}

/// The text of a time; `None` if the value states none.
fn stated(value: &NamedValue) -> Option<String> {
    let text = value.to_string();
    let text = text.trim();
    match text.parse::<f64>() {
        // Devices without a time send -1, which counts as a clock that was never set.
        Ok(number) if number < 0.0 => Some("0".to_owned()),
        // A file with `1.76E12` has lost digits in a spreadsheet, but Java writes all of them so.
        Ok(number) if text.contains(['e', 'E']) => Some(number.to_string()),
        _ if text.is_empty() || text.eq_ignore_ascii_case("now") => None,
        _ => Some(text.to_owned()),
    }
}

/// The values of `field` in the elements of arrays, such as `data.0.ts`.
fn in_lists<'a>(row: &'a Decoded, field: &str) -> Vec<&'a NamedValue> {
    let is_in_element = |value: &&NamedValue| {
        let path = value.name.strip_suffix(field).and_then(|path| path.strip_suffix('.'));
        path.and_then(|path| path.rsplit('.').next()).is_some_and(|it| it.parse::<usize>().is_ok())
    };
    row.values.iter().filter(is_in_element).collect()
}

/// The first line of a text, if `field` is one of its columns and rows follow.
fn table_header<'a>(row: &'a Decoded, field: &str) -> Option<&'a str> {
    let (header, _) = row.text.as_ref()?.trim().split_once('\n')?;
    let mut columns = header.split([',', ';', '\t']);
    columns.any(|name| name.trim_matches(['"', ' ', '\r', '\u{feff}']) == field).then_some(header)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use proptest::prelude::*;

    use super::*;
    use crate::detect_content_type;

    /// 2025-10-09T08:53:20Z.
    const THEN: Time = Time::from_millis(1_760_000_000_000);

    fn time(field: &str, zone: &str, payload: &str, now: Time) -> Result<Option<Time>, String> {
        let mut input = InputSettings::default();
        input.time_field = Some(field.to_owned());
        input.zone = TimeZone::get(zone).ok();
        let bytes = payload.as_bytes();
        let found = read(&input, "a/b", detect_content_type(bytes), bytes, now);
        found.map(|found| found.map(|it| it.time)).map_err(|error| error.to_string())
    }

    #[test]
    fn times_of_common_senders_are_read() {
        for (sender, field, zone, payload) in [
            ("Shelly", "params.ts", "", r#"{"params":{"ts":1760000000.00}}"#),
            ("ThingsBoard", "ts", "", r#"{"ts":1760000000000,"values":{"t":1}}"#),
            ("Ruuvi", "data.timestamp", "", r#"{"data":{"timestamp":"1760000000"}}"#),
            ("TTN", "received_at", "", r#"{"received_at":"2025-10-09T08:53:20.000412345Z"}"#),
            ("ChirpStack", "rx.0.time", "", r#"{"rx":[{"time":"2025-10-09T08:53:20+00:00"}]}"#),
            ("ChirpStack", "time", "", r#"{"rx":[{"time":1760000000},{"time":1760000000.1}]}"#),
            ("Tasmota", "Time", "Europe/Berlin", r#"{"Time":"2025-10-09T10:53:20"}"#),
            ("rtl_433", "time", "", r#"{"time":"2025-10-09 03:53:20-0500"}"#),
            ("Ecowitt", "dateutc", "", "dateutc=2025-10-9+8%3A53%3A20&tempf=4"),
            ("OsmAnd", "timestamp", "", "lat=1.5&timestamp=1760000000"),
            ("SIM808", "utc", "", "utc=20251009085320.000&lat=1.5"),
            ("Node-RED", "at", "", r#"{"at":"Thu, 09 Oct 2025 08:53:20 GMT"}"#),
            ("Java", "t", "", r#"{"t":1.76E12}"#),
            ("PLC", "Zeit", "Europe/Vienna", r#"{"Zeit":"09.10.2025 10:53:20"}"#),
        ] {
            assert_eq!(time(field, zone, payload, THEN), Ok(Some(THEN)), "{sender}");
        }
    }

    #[test]
    fn a_time_may_be_missing_but_not_ambiguous() {
        for payload in ["offline", r#"{"v":1}"#, r#"{"t":null}"#, "t=now&v=1"] {
            assert_eq!(time("t", "", payload, THEN), Ok(None), "{payload}");
        }
        for (payload, cause) in [
            (r#"{"t":"2025-10-09 10:53:20"}"#, "--zone"),
            (r#"{"t":"03/04/2025 10:00:00"}"#, "day and month"),
            (r#"{"t":"03/04/25 10:00:00"}"#, "day and month"),
            (r#"{"t":"10:53"}"#, "Unix time"),
            (r#"{"data":[{"t":1760000000},{"t":1760000600}]}"#, LIST),
            ("t;v\r\n1760000000;1\r\n", TABLE),
        ] {
            let error = time("t", "", payload, THEN).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
        assert_eq!(time("t", "", r#"{"t":-1}"#, THEN), Ok(Some(Time::ZERO)));
    }

    proptest! {
        /// The second range contains an hour that occurred twice in Berlin.
        #[test]
        fn each_spelling_gives_the_same_time(
            ms in prop_oneof![
                1_000_000_000_000..4_000_000_000_000_u64,
                1_761_436_000_000..1_761_445_000_000_u64,
            ],
        ) {
            let instant = Timestamp::from_millisecond(ms.cast_signed()).unwrap();
            let local = instant.in_tz("Europe/Berlin").unwrap();
            for value in [
                format!("{}.{:03}", ms / 1_000, ms % 1_000),
                format!("{ms}"),
                format!("\"{ms}999\""),
                format!("{ms}999999"),
                format!("\"{instant}\""),
                format!("\"{}\"", instant.display_with_offset(local.offset())),
                format!("\"{}\"", local.datetime()),
            ] {
                let (payload, now) = (format!("{{\"t\":{value}}}"), Time::from_millis(ms + 60_000));
                let found = time("t", "Europe/Berlin", &payload, now);
                prop_assert_eq!(found, Ok(Some(Time::from_millis(ms))), "{}", value);
            }
        }
    }
}
