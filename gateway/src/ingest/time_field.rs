//! Time field: reads the time of a reading from the value that the device's settings name.
//!
//! Invariant: a text with two meanings is an error, such as `03/04/2026` or a time without a zone.

use jiff::{Timestamp, civil::DateTime, fmt::rfc2822, tz::TimeZone};
use weft_core::{time::Time, tx::ContentType};

use crate::{decode::FormatError, device::InputSettings};

/// Formats of local times beyond ISO 8601. Their numbers need no leading zeros.
const LOCAL_FORMATS: [&str; 3] =
    ["%Y-%m-%d %H:%M:%S%.f", "%Y/%m/%d %H:%M:%S%.f", "%d.%m.%Y %H:%M:%S%.f"];

/// Maximum length of a time in an error, in characters.
const SHOWN_MAX: usize = 64;

const UNKNOWN: &str = "send a Unix time, or a time such as 2026-12-31T21:00:00Z";
const NO_ZONE: &str = "it has no time zone; set one with `weft device set NAME --zone ZONE`";

/// Returns the stated time; `None` for a message without one, such as a status or a will.
pub(super) fn read(
    input: &InputSettings,
    stream: &str,
    content_type: ContentType,
    bytes: &[u8],
    now: Time,
) -> Result<Option<Time>, FormatError> {
    let Some(field) = &input.time_field else { return Ok(None) };
    let rows = weft_formats::decode(stream, content_type, bytes, now.as_millis());
    let value = rows.first().and_then(|row| row.find(field)).map(ToString::to_string);
    let text = value.as_deref().unwrap_or_default().trim();
    if text.is_empty() || text.eq_ignore_ascii_case("now") {
        return Ok(None);
    }
    let named_zone = || field.to_ascii_lowercase().contains("utc").then_some(TimeZone::UTC);
    let ms = parse(text, input.zone.clone().or_else(named_zone), now).map_err(|cause| {
        let actual = text.chars().take(SHOWN_MAX).collect();
        FormatError::Time { field: field.clone(), actual, cause }
    })?;
    Ok(u64::try_from(ms).ok().map(Time::from_millis))
}

/// Returns milliseconds since 1970.
fn parse(text: &str, zone: Option<TimeZone>, now: Time) -> Result<i64, &'static str> {
    // 20261231210000.000, as GNSS modules write it.
    let is_compact = text.starts_with("20") && text.find('.').unwrap_or(text.len()) == 14;
    let compact = is_compact.then(|| DateTime::strptime("%Y%m%d%H%M%S%.f", text).ok()).flatten();
    if compact.is_none()
        && let Some(ms) = unix_millis(text)
    {
        return Ok(ms);
    }
    let iso = text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
    if let Ok(instant) = iso.parse::<Timestamp>().or_else(|_| rfc2822::parse(text).map(Into::into))
    {
        return Ok(instant.as_millisecond());
    }
    let other = || LOCAL_FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok());
    let local = compact.or_else(|| text.parse().ok()).or_else(other);
    // A year with two digits leaves the order of a date open.
    let local = local.filter(|local| local.year() >= 100).ok_or(UNKNOWN)?;
    // An hour occurs twice when clocks are set back. The time of arrival decides.
    let found = zone.ok_or(NO_ZONE)?.to_ambiguous_timestamp(local);
    let instants = [found.earlier(), found.later()].into_iter().flatten();
    let distance = |ms: &i64| i128::from(*ms).abs_diff(now.as_millis().into());
    instants.map(Timestamp::as_millisecond).min_by_key(distance).ok_or(UNKNOWN)
}

/// Reads seconds, milliseconds, microseconds or nanoseconds. The digits decide the unit, so the
/// result does not depend on the clock of the gateway.
fn unix_millis(text: &str) -> Option<i64> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
    let plain = if text.contains(['e', 'E']) { &number.to_string() } else { text };
    let (whole, fraction) = plain.split_once('.').unwrap_or((plain, ""));
    let count: i64 = whole.parse().ok()?;
    match count.checked_ilog10() {
        None | Some(..=10) => format!("{count}{fraction:0<3.3}").parse().ok(),
        Some(11..=13) => Some(count),
        Some(14..=16) => Some(count / 1_000),
        Some(_) => Some(count / 1_000_000),
    }
}

#[cfg(test)]
mod tests {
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
        read(&input, "a/b", detect_content_type(bytes), bytes, now).map_err(|it| it.to_string())
    }

    #[test]
    fn times_of_common_senders_are_read() {
        for (sender, field, zone, payload) in [
            ("Shelly", "params.ts", "", r#"{"params":{"ts":1760000000.00}}"#),
            ("ThingsBoard", "ts", "", r#"{"ts":1760000000000,"values":{"t":1}}"#),
            ("Ruuvi", "data.timestamp", "", r#"{"data":{"timestamp":"1760000000"}}"#),
            ("TTN", "received_at", "", r#"{"received_at":"2025-10-09T08:53:20.000412345Z"}"#),
            ("ChirpStack", "rx.0.time", "", r#"{"rx":[{"time":"2025-10-09T08:53:20+00:00"}]}"#),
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
        for (text, cause) in [
            ("2025-10-09 10:53:20", NO_ZONE),
            ("03/04/2025 10:00:00", UNKNOWN),
            ("03/04/25 10:00:00", UNKNOWN),
            ("09.10.25 10:00:00", UNKNOWN),
            ("10:53", UNKNOWN),
        ] {
            let error = time("t", "", &format!(r#"{{"t":"{text}"}}"#), THEN).unwrap_err();
            assert!(error.ends_with(cause), "{error}");
        }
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
