//! Parsers of arguments that several commands share.

pub(crate) mod declaration;
pub(crate) mod market;
pub(crate) mod once;
pub(crate) mod query;
pub(crate) mod receivers;
pub(crate) mod rules;
pub(crate) mod series;
pub(crate) mod summary;

use std::env;

use weft_node::Setting;

pub(crate) fn parse_setting(text: &str) -> Result<Setting, String> {
    let (key, value) = text.split_once('=').ok_or("expected SECTION.KEY=VALUE")?;
    Ok(Setting::new(key.trim(), value.trim()))
}

/// Environment variables with valid UTF-8; settings never have other values.
pub(crate) fn environment() -> Vec<(String, String)> {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    env::vars_os().filter_map(text).collect()
}

/// Keeps the text of a value that `parse` accepts, so that an error names its flag.
pub(crate) fn checked<T, E>(
    parse: fn(&str) -> Result<T, E>,
) -> impl Fn(&str) -> Result<String, E> + Clone {
    move |text| parse(text).map(|_| text.to_owned())
}
