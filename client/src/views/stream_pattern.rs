//! Stream pattern: a stream name in which `*` stands for any characters, including slashes.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use weft_core::tx::StreamName;

/// Pattern of stream names, such as `hall/*`. A pattern without `*` matches one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StreamPattern(pub(super) String);

/// Text that is not a stream pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid stream pattern {0:?}; write 1 to 64 bytes without control characters, such as hall/*"
)]
pub struct StreamPatternError(String);

impl StreamPattern {
    /// Whether the pattern matches the whole name. No wildcard stands for a first level `$journal`.
    pub fn matches(&self, name: &str) -> bool {
        if omits_journal(&self.0, name) {
            return false;
        }
        let Some((prefix, pattern)) = self.0.split_once('*') else { return self.0 == name };
        let (middle, suffix) = pattern.rsplit_once('*').unwrap_or(("", pattern));
        let Some(rest) = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix))
        else {
            return false;
        };
        middle.split('*').try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    }

    /// The text with which all matching names begin.
    pub fn prefix(&self) -> &str {
        self.0.split('*').next().unwrap_or_default()
    }
}

/// Whether `name` is a stream of a site's journal, and `selection` does not begin like one. Those
/// streams are on the ledger only for their proofs, and are no readings that a wildcard means.
#[doc(hidden)]
pub fn omits_journal(selection: &str, name: &str) -> bool {
    const JOURNAL: &str = "$journal/";
    name.starts_with(JOURNAL) && !selection.starts_with(JOURNAL)
}

impl FromStr for StreamPattern {
    type Err = StreamPatternError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        StreamName::parse(text).map_err(|_| StreamPatternError(text.to_owned()))?;
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for StreamPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for StreamPattern {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn naive(pattern: &[u8], name: &[u8]) -> bool {
        match pattern.split_first() {
            None => name.is_empty(),
            Some((b'*', rest)) => (0..=name.len()).any(|skipped| naive(rest, &name[skipped..])),
            Some((byte, rest)) => name.first() == Some(byte) && naive(rest, &name[1..]),
        }
    }

    proptest! {
        #[test]
        fn agrees_with_backtracking(
            text in "[ü/*]{1,6}",
            names in prop::collection::vec("[ü/]{1,6}", 16),
        ) {
            let pattern: StreamPattern = text.parse().unwrap();
            for name in names {
                prop_assert_eq!(pattern.matches(&name), naive(text.as_bytes(), name.as_bytes()));
                prop_assert!(!pattern.matches(&name) || name.starts_with(pattern.prefix()));
            }
        }
    }
}
