//! Query parameters that Weft adds to those of EPCIS.

use axum::http::Uri;
use weft_formats::form::{self, Field};

use super::{Problem, ProblemKind};

pub(super) fn fields(uri: &Uri) -> impl Iterator<Item = Field<'_>> {
    form::fields(uri.query().unwrap_or_default())
}

pub(super) fn flag(field: &Field<'_>) -> Result<bool, Problem> {
    match field.value.to_ascii_lowercase().as_str() {
        "true" | "1" | "" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err(invalid(field, "true or false")),
    }
}

/// Returns a time in ms since 1970. An unencoded `+` of its offset arrives as a space.
pub(super) fn time(field: &Field<'_>) -> Result<i64, Problem> {
    weft_trace::parse_time(&field.value.replace(' ', "+"))
        .ok_or_else(|| invalid(field, "a time such as 2026-12-17T06:40:00Z"))
}

pub(super) fn invalid(field: &Field<'_>, expected: &str) -> Problem {
    Problem::new(ProblemKind::Query, format!("invalid parameter {:?}; use {expected}", field.raw))
}
