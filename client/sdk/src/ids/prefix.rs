//! Unique prefixes: short forms of the ids of validators, proposals and agreements.

use std::fmt::Display;

use weft_core::{committee::Committee, digest::NodeId};

use crate::{Error, ErrorKind};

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
pub fn find<T: Display>(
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

/// The validator whose id begins with `prefix`.
pub fn find_validator(prefix: &str, committee: &Committee) -> Result<NodeId, Error> {
    find(prefix, committee.nodes())?.copied().ok_or_else(|| {
        Error::new(ErrorKind::NotFound, format!("node {prefix} is not a validator"))
            .next("`weft committee` lists the validators and a pending change")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_selects_at_most_one_id() {
        let ids = ["7c1e00", "7c1eff"];
        assert_eq!(find(&parse_prefix("7C1EF").unwrap(), ids).unwrap(), Some("7c1eff"));
        assert_eq!(find("c1ef", ids).unwrap(), None);
        assert!(find("7c1e", ids).unwrap_err().cause().contains("ambiguous"));
        for text in ["", "2", "node2", &"a".repeat(65)] {
            assert!(parse_prefix(text).is_err(), "{text}");
        }
    }
}
