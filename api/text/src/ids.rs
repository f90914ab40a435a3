//! Unique prefixes: short forms of the ids of validators, proposals and agreements.

use std::{
    fmt::{self, Display},
    str::FromStr,
};

use crate::Error;

/// Minimum length of a prefix, in digits. A shorter number is more likely a place than an id.
const DIGITS_MIN: usize = 4;

/// The first digits of an id, enough to tell nodes or proposals apart.
pub fn short(id: impl Display) -> String {
    id.to_string().chars().take(8).collect()
}

/// Validates an argument that is an id or the beginning of an id.
pub fn parse_prefix(text: &str) -> Result<String, String> {
    if (DIGITS_MIN..=64).contains(&text.len()) && text.bytes().all(|one| one.is_ascii_hexdigit()) {
        return Ok(text.to_lowercase());
    }
    Err(format!("expected an id of 64 hexadecimal digits, or at least its first {DIGITS_MIN}"))
}

/// The id that begins with `prefix`. Fails if several ids do.
pub fn find_by_prefix<T: Display>(
    prefix: &str,
    ids: impl IntoIterator<Item = T>,
) -> Result<Option<T>, Error> {
    let mut found = ids.into_iter().filter(|id| id.to_string().starts_with(prefix));
    match (found.next(), found.next()) {
        (Some(first), Some(second)) => {
            let cause = format!("{prefix} is ambiguous: it matches {first} and {second}");
            Err(Error::usage(cause).next("write more digits"))
        }
        (only, _) => Ok(only),
    }
}

/// An id, or its first digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortId(String);

impl FromStr for ShortId {
    type Err = String;

    /// Accepts the ellipsis with which lists and the explorer shorten an id.
    fn from_str(text: &str) -> Result<Self, String> {
        parse_prefix(text.trim_end_matches(['…', '.'])).map(Self)
    }
}

impl Display for ShortId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_selects_at_most_one_id() {
        let ids = ["7c1e00", "7c1eff"];
        assert_eq!(find_by_prefix(&parse_prefix("7C1EF").unwrap(), ids).unwrap(), Some("7c1eff"));
        assert_eq!(find_by_prefix("c1ef", ids).unwrap(), None);
        assert!(find_by_prefix("7c1e", ids).unwrap_err().cause().contains("ambiguous"));
        for text in ["", "2", "node2", &"a".repeat(65)] {
            assert!(parse_prefix(text).is_err(), "{text}");
        }
    }
}
