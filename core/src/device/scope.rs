//! Scope of a Grant: a stream name, command, role or model. A final `*` matches any suffix.

use alloc::{string::String, vec::Vec};
use core::fmt;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    params::STREAM_BYTES_MAX,
};

/// Up to 64 bytes of UTF-8 without control characters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope(String);

impl Scope {
    /// Parses a scope.
    pub fn parse(text: &str) -> Result<Self, DecodeError> {
        let field = "scope";
        let limit = STREAM_BYTES_MAX;
        let actual = text.len();
        if actual > limit {
            return Err(DecodeError::TooLong { field, limit, actual });
        }
        if text.chars().any(char::is_control) {
            return Err(DecodeError::NotCanonical { field, rule: "no control characters" });
        }
        Ok(Self(text.into()))
    }

    /// The scope that matches every name.
    pub fn all() -> Self {
        Self("*".into())
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the scope matches `name`.
    pub fn matches(&self, name: &str) -> bool {
        self.prefix().map_or(self.0 == name, |prefix| name.starts_with(prefix))
    }

    /// Whether this scope matches each name that `other` matches.
    pub(super) fn includes(&self, other: &Self) -> bool {
        match other.prefix() {
            Some(prefix) => self.prefix().is_some() && self.matches(prefix),
            None => self.matches(&other.0),
        }
    }

    fn prefix(&self) -> Option<&str> {
        self.0.strip_suffix('*')
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl Encode for Scope {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_text(&self.0, out);
    }
}

impl Decode for Scope {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::parse(reader.text("scope", STREAM_BYTES_MAX)?)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    /// All texts of at most `length` characters of `a`, `b` and `*`.
    fn texts(length: usize) -> Vec<String> {
        let Some(shorter) = length.checked_sub(1).map(texts) else { return [String::new()].into() };
        let longer = shorter.iter().flat_map(|text| ['a', 'b', '*'].map(|c| format!("{text}{c}")));
        longer.chain([String::new()]).collect()
    }

    #[test]
    fn a_scope_includes_another_exactly_if_it_matches_all_its_names() {
        let scopes: Vec<_> = texts(3).iter().map(|text| Scope::parse(text).unwrap()).collect();
        let names = texts(4);
        for (wide, narrow) in scopes.iter().flat_map(|a| scopes.iter().map(move |b| (a, b))) {
            let expected = names.iter().all(|name| !narrow.matches(name) || wide.matches(name));
            assert_eq!(wide.includes(narrow), expected, "{wide} and {narrow}");
        }
    }

    #[test]
    fn only_a_final_star_is_a_wildcard() {
        let matches = |scope, name| Scope::parse(scope).unwrap().matches(name);
        assert!(matches("hall/*", "hall/a/b") && matches("*/t", "*/t") && matches("t", "t"));
        assert!(!matches("hall/*", "hall") && !matches("*/t", "a/t") && !matches("t", "tt"));
        assert!(Scope::parse("a\n").is_err() && Scope::parse(&"a".repeat(65)).is_err());
    }
}
