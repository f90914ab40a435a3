//! Parsers for the values of terms: spans, times, numbers, bands and profiles.

use weft_api::time_text::{self, TimeZone};
use weft_core::time::Time;
use weft_templates::{cold_chain::Profile, metered::Band};
use weft_text::parse::parse_amount;

use crate::Error;

/// The limits of terms that state none, in thousandths of a °C.
pub(crate) const OPEN_RANGE: (i32, i32) = (-273_150, 1_000_000);

/// Parses °C to thousandths. Readings are rounded to odd, so a limit must be even.
pub fn parse_degrees(text: &str) -> Result<i32, &'static str> {
    let exact = parse_thousandths(text).ok().filter(|thousandths| thousandths % 10 == 0);
    let degrees = exact.and_then(|thousandths| i32::try_from(thousandths).ok());
    degrees.ok_or("expected °C with a point and at most 2 decimals, such as -0.5")
}

pub fn parse_seconds(text: &str) -> Result<u32, &'static str> {
    let ms = time_text::parse_span(text.trim()).map(|span| span.as_millis());
    let seconds = ms.filter(|ms| ms % 1_000 == 0).and_then(|ms| u32::try_from(ms / 1_000).ok());
    seconds.ok_or("expected a span such as 90s, 30m, 48h or 7d")
}

/// Refuses a comma, which separates thousands in some countries.
pub fn parse_thousandths(text: &str) -> Result<i64, &'static str> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let has_digits = whole.ends_with(|last: char| last.is_ascii_digit());
    let number = format!("{whole}{fraction:0<3}").parse().ok();
    let number = number.filter(|_| has_digits && fraction.len() <= 3);
    number.ok_or("expected a number with a point and at most 3 decimals, such as 9.8")
}

/// Parses a percentage to hundredths of a percent.
pub fn parse_percent(text: &str) -> Result<u16, &'static str> {
    let exact = parse_thousandths(text.trim_end_matches('%')).ok().filter(|it| it % 10 == 0);
    let hundredths = exact.and_then(|thousandths| u16::try_from(thousandths / 10).ok());
    hundredths.ok_or("expected a percentage with at most 2 decimals, such as 0.5")
}

pub fn parse_band(text: &str) -> Result<Band, String> {
    let (from, price) = text.split_once(':').ok_or("expected TORQUE:PRICE, such as 800:30")?;
    let price = if price == "0" { 0 } else { parse_amount(price)? };
    Ok(Band { from: parse_thousandths(from)?, price })
}

pub(crate) fn parse_profile(name: &str) -> Result<Profile, String> {
    let expected = || format!("expected one of {}", Profile::ALL.map(Profile::name).join(", "));
    Profile::from_name(name).ok_or_else(expected)
}

/// Parses a time in UTC, or a span after `now`, to ms since 1970.
pub fn parse_time(text: &str, now: Time) -> Result<u64, Error> {
    time_text::parse_future(text, now, &TimeZone::UTC).map(Time::as_millis).map_err(Error::usage)
}
