//! Parsers of arguments that several commands share.

pub(crate) mod gateway;
pub(crate) mod market;
pub(crate) mod query;

use std::env;

use weft_node::Setting;

/// Parses an amount. Refuses separators: a comma or a point has another meaning in other countries.
pub(crate) fn parse_amount(text: &str) -> Result<u64, String> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let amount = text.parse().ok().filter(|amount| digits && *amount > 0);
    amount.ok_or_else(|| "expected a whole number of base units above 0, such as 1500".into())
}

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
}
