//! Stream filter: selects streams with `*`, and with the wildcards `+` and `#` of MQTT.
//!
//! Reader tokens use [`StreamPattern`], in which `+` and `#` are ordinary characters. In a pattern,
//! `*` stands for any characters, including slashes.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use weft_core::tx::StreamName;

/// Selection of streams. `*` stands for any characters, a level `+` for one level, and a last level
/// `#` for any number of levels, including none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamFilter {
    text: String,
    /// The parts before a last level `#`.
    parts: Vec<Part>,
    has_subtree: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Literal(char),
    Level,
    Any,
}

impl StreamFilter {
    /// Whether the filter matches the whole name. No wildcard stands for a first level `$journal`.
    pub fn matches(&self, name: &str) -> bool {
        if omits_journal(&self.text, name) {
            return false;
        }
        // The rests of the name after each way to match the parts so far, the longest first.
        let mut rests = vec![name];
        for part in &self.parts {
            let Some(&longest) = rests.first() else { return false };
            rests = match *part {
                Part::Literal(one) => {
                    rests.iter().filter_map(|rest| rest.strip_prefix(one)).collect()
                }
                Part::Level => {
                    rests.iter().map(|rest| rest.trim_start_matches(|one| one != '/')).collect()
                }
                Part::Any => (0..=longest.len()).filter_map(|at| longest.get(at..)).collect(),
            };
        }
        rests.iter().any(|rest| rest.is_empty() || self.has_subtree && rest.starts_with('/'))
    }

    /// Whether the filter can match more than one name.
    pub fn has_wildcard(&self) -> bool {
        self.has_subtree || self.parts.iter().any(|part| !matches!(part, Part::Literal(_)))
    }

    /// A pattern that matches at least the names of this filter.
    pub fn covering(&self) -> StreamPattern {
        let character = |part: &Part| if let Part::Literal(one) = part { *one } else { '*' };
        StreamPattern(
            self.parts.iter().map(character).chain(self.has_subtree.then_some('*')).collect(),
        )
    }

    /// The filter as written.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl FromStr for StreamFilter {
    type Err = StreamPatternError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let StreamPattern(text) = text.parse()?;
        let parent = if text == "#" { Some("+") } else { text.strip_suffix("/#") };
        let part = |one| if one == '*' { Part::Any } else { Part::Literal(one) };
        let level = |level: &str| match level {
            "+" => vec![Part::Level],
            _ => level.chars().map(part).collect(),
        };
        let levels: Vec<_> = parent.unwrap_or(&text).split('/').map(level).collect();
        Ok(Self { parts: levels.join(&Part::Literal('/')), has_subtree: parent.is_some(), text })
    }
}

impl fmt::Display for StreamFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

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

    #[test]
    fn wildcards_of_mqtt_are_whole_levels() {
        let names = ["hall", "hall/1", "hall/1/temp", "hall//temp", "halls/2/temp", "a+b/#1"];
        for (text, expected) in [
            ("#", &names[..]),
            ("hall/#", &names[..4]),
            ("hall/+", &names[1..2]),
            ("+/+/temp", &names[2..5]),
            ("h*s/+/#", &names[4..5]),
            ("+", &names[..1]),
            ("a+b/#1", &names[5..]),
            ("hal+", &[]),
            ("#/temp", &[]),
        ] {
            let filter: StreamFilter = text.parse().unwrap();
            let found = Vec::from_iter(names.into_iter().filter(|name| filter.matches(name)));
            assert_eq!(found, expected, "{text}");
        }
    }

    #[test]
    fn only_a_selection_that_names_the_journal_matches_its_streams() {
        let matches = |text: &str| {
            let filter: StreamFilter = text.parse().unwrap();
            [filter.matches("$journal/site"), filter.covering().matches("$journal/site")]
        };
        assert_eq!(["#", "*", "+/site", "$*"].map(matches), [[false; 2]; 4]);
        assert_eq!(["$journal/*", "$journal/site"].map(matches), [[true; 2]; 2]);
    }

    proptest! {
        #[test]
        fn filter_lies_between_its_text_as_a_pattern_and_its_covering(
            text in "[ü/*+#]{1,6}",
            names in prop::collection::vec("[ü/+]{1,5}", 32),
        ) {
            let filter: StreamFilter = text.parse().unwrap();
            let pattern: StreamPattern = text.parse().unwrap();
            for name in names {
                prop_assert!(!pattern.matches(&name) || filter.matches(&name));
                prop_assert!(!filter.matches(&name) || filter.covering().matches(&name));
            }
        }
    }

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
