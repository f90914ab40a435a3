//! Parsers for the values of flags and parameters. An error states the expected form.

use std::ops::Range;

use data_encoding::HEXLOWER_PERMISSIVE;
use weft_api::{
    StreamFilter, StreamPattern, machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{
    device::Scope,
    market::{batch::SealLevel, terms::may_expire},
    time::Time,
    tx::ContentType,
};

use crate::{
    Error,
    argument::{SINCE, UNTIL},
};

/// Parses an amount. Refuses separators: a comma or a point has another meaning in other countries.
pub fn parse_amount(text: &str) -> Result<u64, String> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let amount = text.parse().ok().filter(|amount| digits && *amount > 0);
    amount.ok_or_else(|| "expected a whole number of base units above 0, such as 1500".into())
}

/// The times from `since` until `until`, which is now by default. `None` without both.
pub fn parse_period(
    since: Option<&str>,
    until: Option<&str>,
    zone: &TimeZone,
) -> Result<Option<Range<Time>>, Error> {
    let now = machine_time();
    let parse = |argument, text: Option<&str>| {
        let time = text.map(|text| time_text::parse_past(text, now, zone)).transpose();
        time.map_err(|error| Error::usage(error).during(argument))
    };
    let times = parse(SINCE, since)?.unwrap_or_default()..parse(UNTIL, until)?.unwrap_or(now);
    if times.is_empty() {
        let [since, until] = [times.start, times.end].map(|time| time_text::format(time, zone));
        return Err(Error::usage(format!("the period from {since} until {until} is empty"))
            .next(format!("set {UNTIL} after {SINCE}; {UNTIL} is exclusive")));
    }
    Ok(since.or(until).map(|_| times))
}

/// Parses the end of a Grant or a sale.
pub fn parse_expiry(text: &str) -> Result<Time, String> {
    let now = machine_time();
    let expiry = time_text::parse_future(text, now, &TimeZone::UTC);
    let expiry = expiry.map_err(|error| error.to_string())?;
    if !may_expire(expiry, now) {
        return Err("expected a time within the next 366 days, or a span such as 30d".to_owned());
    }
    Ok(expiry)
}

/// Parses a time in UTC, or a span before now.
pub fn parse_start(text: &str) -> Result<Time, String> {
    time_text::parse_past(text, machine_time(), &TimeZone::UTC).map_err(|error| error.to_string())
}

/// As [`parse_start`], for a Grant or a share. The word `all` opens the whole history.
pub fn parse_grant_start(text: &str) -> Result<Time, String> {
    if text == "all" { Ok(Time::ZERO) } else { parse_start(text) }
}

/// Parses a stream pattern, command, role or model.
pub fn parse_scope(text: &str) -> Result<Scope, String> {
    if text.is_empty() || text.strip_suffix('*').unwrap_or(text).contains('*') {
        return Err("expected a name with at most one `*`, at its end, such as hall/*".to_owned());
    }
    Scope::parse(text).map_err(|error| error.to_string())
}

/// Parses a pattern of streams or commands, in which a last level `#` means `*`, as in MQTT.
pub fn parse_pattern(text: &str) -> Result<Scope, String> {
    parse_scope(&without_hash(text))
}

/// Parses a pattern of a reader token. A last level `#` means `*`, as in a Grant.
pub fn parse_token_pattern(text: &str) -> Result<StreamPattern, String> {
    without_hash(text).parse::<StreamPattern>().map_err(|error| error.to_string())
}

/// Replaces a last level `#` by `*`.
fn without_hash(pattern: &str) -> String {
    match pattern.strip_suffix('#').filter(|rest| rest.is_empty() || rest.ends_with('/')) {
        Some(prefix) => format!("{prefix}*"),
        None => pattern.to_owned(),
    }
}

/// The zone of this machine if `local`, or else UTC.
pub fn time_zone(local: bool) -> Result<TimeZone, Error> {
    if !local {
        return Ok(TimeZone::UTC);
    }
    TimeZone::try_system().map_err(|error| {
        Error::usage(format!("cannot find the local time zone: {error}"))
            .next("set the variable TZ, such as TZ=Europe/Berlin")
    })
}

/// The filter of a name with wildcards.
pub fn wildcard_filter(name: &str) -> Option<StreamFilter> {
    name.parse().ok().filter(StreamFilter::has_wildcard)
}

/// Parses the name or the number of a content type.
pub fn parse_content_type(text: &str) -> Result<ContentType, String> {
    let named = ContentType::from_name(text).or_else(|| text.parse().ok().map(ContentType));
    named.ok_or_else(|| {
        "expected text, raw, json, cbor, senml-json, senml-cbor or a number below 65536".to_owned()
    })
}

/// Parses the digest of a contract.
pub fn parse_digest(text: &str) -> Result<[u8; 32], &'static str> {
    let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).unwrap_or_default();
    bytes.try_into().map_err(|_| "expected 64 hexadecimal digits")
}

/// Parses the name of a seal level.
pub fn parse_level(text: &str) -> Result<SealLevel, String> {
    match text {
        "gateway" => Ok(SealLevel::Gateway),
        "batch" => Ok(SealLevel::Batch),
        "message" => Ok(SealLevel::Message),
        _ => Err("expected gateway, batch or message".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_whole_amounts_without_separators() {
        assert_eq!(parse_amount("1500"), Ok(1_500));
        for text in
            ["", "0", "-5", "+5", "1,5", "1.5", "1e3", "1 000", "1_000", "99999999999999999999"]
        {
            let refused = parse_amount(text).unwrap_err();
            assert!(refused.contains("whole number of base units"), "{text}: {refused}");
        }
    }

    #[test]
    fn parses_content_types_by_name_and_number() {
        assert_eq!(parse_content_type("senml-cbor"), Ok(ContentType::SENML_CBOR));
        assert_eq!(parse_content_type("40000"), Ok(ContentType(40_000)));
        assert!(parse_content_type("xml").is_err() && parse_content_type("70000").is_err());
    }
}
