//! Time zones as people write them: names, offsets from UTC and abbreviations.

use jiff::{
    civil::DateTime,
    tz::{Offset, TimeZone},
};

/// Abbreviations with one usual meaning, by their offset in minutes. `CST`, `IST` and `BST` have
/// several meanings.
const ABBREVIATIONS: [(i32, &[&str]); 18] = [
    (-600, &["HST"]),
    (-540, &["AKST"]),
    (-480, &["PST", "AKDT"]),
    (-420, &["MST", "PDT"]),
    (-360, &["MDT"]),
    (-300, &["EST", "CDT"]),
    (-240, &["EDT"]),
    (0, &["UTC", "GMT", "WET"]),
    (60, &["CET", "MEZ", "WEST"]),
    (120, &["CEST", "MESZ", "EET", "SAST"]),
    (180, &["EEST", "MSK"]),
    (480, &["AWST", "HKT", "SGT"]),
    (540, &["JST", "KST"]),
    (570, &["ACST"]),
    (600, &["AEST"]),
    (660, &["AEDT"]),
    (720, &["NZST"]),
    (780, &["NZDT"]),
];

/// Parses the name of a time zone, an offset from UTC or an abbreviation.
pub fn parse_zone(text: &str) -> Result<TimeZone, String> {
    let named = || TimeZone::get(text).ok().or_else(|| usual_offset(text).map(TimeZone::fixed));
    let zone = parse_offset(text).map(TimeZone::fixed).or_else(named);
    zone.ok_or_else(|| "expected a time zone such as Europe/Berlin, UTC or -05:00".to_owned())
}

/// The zone at the end of a column name: `Date Time, GMT-05:00`, `Time (UTC)`, `time_utc`.
pub fn zone_of_name(name: &str) -> Option<TimeZone> {
    let name = name.to_ascii_uppercase();
    let at = name.rfind("UTC").or_else(|| name.rfind("GMT"))?;
    parse_offset(name.get(at..)?.trim_end_matches([')', ']'])).map(TimeZone::fixed)
}

/// Parses `Z`, `UTC`, `+0530`, `UTC-5` or `GMT -05:00`. A minus is west of Greenwich, as in
/// ISO 8601 and unlike in the variable `TZ`.
pub(super) fn parse_offset(text: &str) -> Option<Offset> {
    let text = text.to_ascii_uppercase().replace(' ', "").replace('\u{2212}', "-");
    if ["Z", "UTC", "GMT"].contains(&text.as_str()) {
        return Some(Offset::UTC);
    }
    let signed = text.trim_start_matches("UTC").trim_start_matches("GMT");
    let digits = signed.strip_prefix(['+', '-'])?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() <= 2 => (digits, "0"),
        None => digits.split_at_checked(digits.len() - 2)?,
    };
    let part = |text: &str, end| text.parse::<u8>().ok().filter(|part| *part < end).map(i32::from);
    let seconds = (part(hours, 24)? * 60 + part(minutes, 60)?) * 60;
    Offset::from_seconds(if signed.starts_with('-') { -seconds } else { seconds }).ok()
}

/// The offset of an abbreviation at a local time. Its meaning in `zone` precedes the usual one.
pub(super) fn resolve(
    abbreviation: &str,
    moment: DateTime,
    zone: Option<&TimeZone>,
) -> Option<Offset> {
    let in_zone = zone.and_then(|zone| {
        let local = zone.to_ambiguous_timestamp(moment);
        let instants = [local.earlier(), local.later()].into_iter().flatten();
        let mut periods = instants.map(|instant| zone.to_offset_info(instant));
        Some(periods.find(|period| period.abbreviation() == abbreviation)?.offset())
    });
    in_zone.or_else(|| usual_offset(abbreviation))
}

fn usual_offset(abbreviation: &str) -> Option<Offset> {
    let (minutes, _) = ABBREVIATIONS.iter().find(|(_, names)| names.contains(&abbreviation))?;
    Offset::from_seconds(minutes * 60).ok()
}
