//! Claims of captions: `{expect KEY}` in the meaning of a figure cites a line of `[expect]`.
//!
//! A report replaces each citation by the result of that expectation, so no caption asserts what
//! its data contradicts.

const OPEN: &str = "{expect ";
const CLOSE: char = '}';

/// Replaces a citation whose expectation does not apply to a changed sweep.
const UNCHECKED: &str = "[not checked in this run]";

/// The keys that `meaning` cites.
pub(super) fn cited(meaning: &str) -> impl Iterator<Item = &str> {
    meaning.split(OPEN).skip(1).map(|rest| rest.split_once(CLOSE).map_or(rest, |(key, _)| key))
}

/// `meaning` with the verdict of each citation in its place.
pub(super) fn render(meaning: &str, verdict: impl Fn(&str) -> String) -> String {
    cited(meaning).fold(meaning.to_owned(), |text, key| replace(&text, key, &verdict(key)))
}

/// `meaning` without the citations of `key`.
pub(super) fn withdraw(meaning: &str, key: &str) -> String {
    replace(meaning, key, UNCHECKED)
}

fn replace(meaning: &str, key: &str, text: &str) -> String {
    meaning.replace(&format!("{OPEN}{key}{CLOSE}"), text)
}
