//! Finds functions and constants by name, wherever in a package they are.

use std::ops::Range;

use crate::tidy::source::Source;
use crate::tidy::tokens::{Token, body, tokens};

/// The bytes of each item of that name in a file, tests excluded: the body of a function between
/// its braces, or the value of a constant.
///
/// `Type::name` is a function of any `impl` of the type, or of the trait. A single name is a
/// function outside of them, or a constant.
pub(super) fn find(text: &str, name: &str) -> Vec<Range<usize>> {
    let (owner, name) = name.rsplit_once("::").unwrap_or(("", name));
    // Most files lack the name, and lexing takes far longer than this search.
    if !["fn", "const"].iter().any(|kind| text.contains(&format!("{kind} {name}"))) {
        return Vec::new();
    }
    let source = Source::new(text);
    let tokens = tokens(&source.code);
    let tokens = tokens.iter().take_while(|token| token.line <= source.lines_before_tests);
    let tokens: Vec<Token<'_>> = tokens.copied().collect();
    let mut found = Vec::new();
    let mut owners: Vec<(&str, usize)> = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        owners.retain(|(_, end)| at < *end);
        let rest = tokens.get(at..).unwrap_or_default();
        match token.text {
            "impl" | "trait" if starts_item(&tokens, at) => owners.extend(block(rest, at)),
            "fn" | "const"
                if rest.get(1).is_some_and(|token| token.text == name)
                    && owners.last().map_or("", |(owner, _)| *owner) == owner =>
            {
                found.extend(if token.text == "fn" { inside(rest) } else { value(rest) });
            }
            _ => {}
        }
    }
    found
}

/// Whether an item begins here; in a type, `impl` follows other signs.
fn starts_item(tokens: &[Token<'_>], at: usize) -> bool {
    let before = at.checked_sub(1).and_then(|before| tokens.get(before));
    before
        .is_none_or(|before| matches!(before.text, "}" | "{" | ";" | "]" | ")" | "pub" | "unsafe"))
}

/// The type or trait whose block begins `tokens`, and the index of the closing brace.
fn block<'a>(tokens: &[Token<'a>], at: usize) -> Option<(&'a str, usize)> {
    let (start, end) = body(tokens)?;
    let mut head: Vec<&str> = tokens.get(1..start)?.iter().map(|token| token.text).collect();
    if let Some(end) = head.iter().position(|word| *word == "where") {
        head.truncate(end);
    }
    // `for <` belongs to a bound, not to the type.
    let is_for = |pair: &[&str]| matches!(pair, ["for", next] if *next != "<");
    let type_at = head.windows(2).rposition(is_for).map_or(0, |at| at + 1);
    let mut depth = 0_i32;
    let mut owner = None;
    for word in head.get(type_at..)? {
        match *word {
            "<" => depth += 1,
            ">" => depth -= 1,
            ":" if depth == 0 => break,
            word if depth == 0 && word.starts_with(char::is_alphabetic) => owner = Some(word),
            _ => {}
        }
    }
    Some((owner?, at + end))
}

/// The bytes between the braces of the function that begins `tokens`.
fn inside(tokens: &[Token<'_>]) -> Option<Range<usize>> {
    let (start, end) = body(tokens)?;
    Some(tokens.get(start)?.at + 1..tokens.get(end)?.at)
}

/// The bytes of the value of the constant that begins `tokens`.
fn value(tokens: &[Token<'_>]) -> Option<Range<usize>> {
    let start = tokens.iter().position(|token| token.text == "=")?;
    let end = tokens.iter().position(|token| token.text == ";")?;
    (start < end).then_some(tokens.get(start)?.at + 1..tokens.get(end)?.at)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
const LIMIT: u64 = 3;
fn free(x: impl Fn() -> u8) -> u8 { x() }
impl<'a, T: Into<u8>> Reader<'a, T> where T: Copy { fn new() -> Self { one } }
impl fmt::Display for outer::Reader<'_> {\n    fn fmt(&self) -> \"é}\" { two }\n}
trait Named: Sized { fn new(); fn name() { three } }
fn new() { four }
#[cfg(test)]
mod tests {\n    fn free() { five }\n}
";

    fn found(name: &str) -> Vec<&'static str> {
        find(TEXT, name).into_iter().filter_map(|range| TEXT.get(range)).map(str::trim).collect()
    }

    #[test]
    fn functions_are_found_by_their_type() {
        assert_eq!(found("Reader::new"), ["one"]);
        assert_eq!(found("Reader::fmt"), ["two"]);
        assert_eq!(found("Named::name"), ["three"]);
        assert_eq!(found("new"), ["four"]);
        assert_eq!(found("free"), ["x()"], "and none of the tests");
        assert_eq!(found("LIMIT"), ["3"]);
        assert_eq!(found("Named::new"), [""; 0], "a function without a body");
    }
}
