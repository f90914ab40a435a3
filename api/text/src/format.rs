//! Texts for people: amounts, locks, times in UTC, and readings.

use std::ops::Range;

use jiff::{Timestamp, tz::Offset};
use unicode_width::UnicodeWidthStr as _;
use weft_api::{
    content::{Decoded, NamedValue, foreign},
    locks::LockKind,
    series::Selector,
};
use weft_core::{
    device::{Device, DeviceState},
    time::Time,
    tx::ContentType,
    units::Amount,
};

/// The state of a claimed device while no node answers.
pub const UNKNOWN_STATE: &str = "unknown";

/// An amount with commas between the thousands.
pub fn grouped(amount: Amount) -> String {
    match amount.0 {
        small @ ..1_000 => small.to_string(),
        large => format!("{},{:03}", grouped(Amount(large / 1_000)), large % 1_000),
    }
}

/// The purpose of a lock, and the event that ends the lock.
pub const fn lock_text(kind: LockKind) -> (&'static str, &'static str) {
    match kind {
        LockKind::Device => ("bond of the device", "it is retired"),
        LockKind::Name => ("bond of the name", "it is revoked"),
        LockKind::Grant => ("bond of the grant", "it ends"),
        LockKind::Recovery => ("bond of the recovery policy", "it ends"),
        LockKind::Offer => ("bond of the offer", "it ends"),
        LockKind::Channel => ("deposit of the channel", "it is spent or the channel ends"),
        LockKind::Module => ("bond of the module", "it expires or another account needs it longer"),
        LockKind::AgreementBond => ("bond of the agreement", "30 days after its end"),
        LockKind::AgreementDeposit => ("deposit of the agreement", "it is paid or returned"),
        LockKind::Count => ("bond of the counted streams", "366 days after their counts end"),
        LockKind::Selector => ("bond of the selector", "30 days after the end of the agreement"),
        _ => ("lock", "it ends"),
    }
}

/// An age or an estimate, rounded to the largest unit that gives at least 2.
pub fn span(ms: u64) -> String {
    let seconds = ms / 1_000;
    let (unit, name) = match seconds {
        0..120 => (1, "s"),
        120..7_200 => (60, "minutes"),
        7_200..172_800 => (3_600, "hours"),
        _ => (86_400, "days"),
    };
    format!("{} {name}", (seconds + unit / 2) / unit)
}

/// A duration that somebody has set, in the largest unit that gives a whole number of at least 2.
pub fn exact_span(ms: u64) -> String {
    for (unit_ms, name) in [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes")] {
        if ms >= 2 * unit_ms && ms.is_multiple_of(unit_ms) {
            return format!("{} {name}", ms / unit_ms);
        }
    }
    if ms.is_multiple_of(1_000) { format!("{} s", ms / 1_000) } else { format!("{ms} ms") }
}

/// The unit of a price. A net reading is a reading whose chunk costs nothing extra.
pub fn price_unit(unit: &str) -> &str {
    unit.strip_prefix("net-").unwrap_or(unit)
}

/// Lower-case hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
/// A date with hour and minute, in UTC.
pub fn minute(time: Time) -> String {
    let date = date(time.as_millis());
    format!("{} UTC", date.rsplit_once(':').map_or("", |(minute, _)| minute))
}

/// Describes the content of a reading, such as `hum=48  temp=21.4 Cel`.
pub fn values(decoded: &Decoded) -> String {
    let text = decoded.text.as_deref().unwrap_or_default().trim();
    foreign::line(&match (&decoded.data, decoded.values.as_slice()) {
        _ if decoded.content_type == ContentType::SEALED_BATCH.0 => {
            "sealed; ask the owner for a share, or see `weft market list` or `weft grant read`"
                .to_owned()
        }
        (Some(data), _) => format!("0x{data}"),
        (None, []) => text.to_owned(),
        (None, [bare]) if bare.to_string().trim() == text => text.to_owned(),
        (None, _) => named_values(decoded, decoded.leaves()),
    })
    .into()
}

/// A span of time, such as `before 2026-11-26 09:02:03.045 UTC`. Its end is not part of it.
pub fn time_span(span: &Range<Time>) -> String {
    match (span.start.as_millis(), date(span.end.as_millis())) {
        (0, end) => format!("before {end}"),
        (start, end) => format!("from {} until {end}", date(start)),
    }
}

/// As [`values`], with only the tags and the fields that `selector` names.
pub fn selected_values(decoded: &Decoded, selector: &Selector) -> String {
    if selector.fields.is_empty() || decoded.values.is_empty() {
        return values(decoded);
    }
    foreign::line(&named_values(decoded, selector.values(decoded))).into()
}

fn named_values<'a>(decoded: &Decoded, values: impl IntoIterator<Item = &'a NamedValue>) -> String {
    let named = |value: &NamedValue| match decoded.separate_unit(value) {
        Some(unit) => format!("{}={value} {unit}", value.name),
        None => format!("{}={value}", value.name),
    };
    Vec::from_iter(values.into_iter().map(named)).join("  ")
}

/// Splits the content of a reading into the JSON fields `text` (valid UTF-8) and `data`
/// (hexadecimal).
pub fn text_or_hex(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match str::from_utf8(bytes) {
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(hex(bytes))),
    }
}

/// Time of day, such as `09:02:03.045`.
pub fn clock(time_ms: u64) -> String {
    let day = time_ms % 86_400_000;
    let seconds = day / 1_000;
    let millis = day % 1_000;
    let hour = seconds / 3_600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    format!("{hour:02}:{minute:02}:{second:02}.{millis:03}")
}

/// Date and time of day, such as `2026-11-26 09:02:03.045 UTC`.
pub fn date(time_ms: u64) -> String {
    match i64::try_from(time_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()) {
        Some(instant) => {
            format!("{} {} UTC", Offset::UTC.to_datetime(instant).date(), clock(time_ms))
        }
        // The calendar ends with the year 9999, but anybody can state a later time.
        None => format!("{time_ms} ms after 1970-01-01 00:00:00 UTC"),
    }
}

/// The columns that `text` takes in a terminal.
pub fn columns(text: &str) -> usize {
    text.width()
}

/// `text` with spaces up to `width` columns. The padding of `format!` counts characters instead.
pub fn padded(text: &str, width: usize) -> String {
    format!("{text}{}", " ".repeat(width.saturating_sub(columns(text))))
}

/// Writes `word` as one argument of a shell.
pub fn quote(word: impl ToString) -> String {
    let word = word.to_string();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@".contains(c);
    if word.chars().all(is_plain) { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// `host` as it precedes a port, with an IPv6 address in brackets.
pub fn url_host(host: &str) -> String {
    if host.parse::<std::net::Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() }
}

/// Names missing steps.
pub fn missing_text(numbers: &Range<u64>) -> String {
    match (numbers.start, numbers.end.saturating_sub(1)) {
        (first, last) if first == last => format!("step {first} is missing"),
        (first, last) => format!("steps {first} to {last} are missing"),
    }
}

/// `enabled`, or `disabled` with the reason.
pub fn device_state(device: &Device) -> String {
    match device.state {
        DeviceState::Enabled => "enabled".to_owned(),
        DeviceState::Disabled(reason) => format!("disabled ({reason})"),
    }
}

/// The end of a Grant.
pub fn until_text(expiry: Option<Time>) -> String {
    format!("until {}", expiry.map_or_else(|| "revoked".to_owned(), minute))
}

/// Puts `label` in front of each line.
pub fn rows(label: &str, lines: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    lines.into_iter().map(|line| format!("{label:<10} {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_formats_utc_time_of_day() {
        assert_eq!(clock(0), "00:00:00.000");
        assert_eq!(clock(1_794_819_723_045), "09:02:03.045");
    }

    #[test]
    fn a_set_duration_is_not_rounded() {
        for (ms, text) in [
            (1_500, "1500 ms"),
            (60_000, "60 s"),
            (150_000, "150 s"),
            (9_000_000, "150 minutes"),
            (216_000_000, "60 hours"),
            (259_200_000, "3 days"),
        ] {
            assert_eq!(exact_span(ms), text);
        }
    }

    #[test]
    fn date_matches_the_gregorian_calendar() {
        assert_eq!(date(u64::MAX), "18446744073709551615 ms after 1970-01-01 00:00:00 UTC");
        assert_eq!(date(0), "1970-01-01 00:00:00.000 UTC");
        assert_eq!(date(951_782_400_000), "2000-02-29 00:00:00.000 UTC");
        assert_eq!(date(1_794_819_723_045), "2026-11-16 09:02:03.045 UTC");
    }
}
