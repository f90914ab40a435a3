//! Changes to the body of a function that break a rule.

use std::ops::Range;

use anyhow::{Result, ensure};

use crate::tidy::source::Source;
use crate::tidy::tokens::{Token, tokens};

/// A change that survives edits elsewhere in the function. All counts begin at 0.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    /// Replaces the whole body, or the value of a constant.
    Body(&'static str),
    /// Replaces the condition of the n-th `if`.
    If(usize, &'static str),
    /// Removes every statement that calls the function of this name.
    Without(&'static str),
    /// Replaces an expression that occurs once. White space does not matter.
    Swap(&'static str, &'static str),
}

impl Change {
    /// Makes the change in `body`, the text between the braces of a function.
    pub(super) fn apply(self, body: &str) -> Result<String> {
        let code = Source::new(body).code;
        let tokens = tokens(&code);
        let (places, to) = match self {
            Self::Body(to) => (core::iter::once(0..body.len()).collect(), to),
            Self::If(index, to) => (condition(&tokens, index).into_iter().collect(), to),
            Self::Without(name) => (calls(&tokens, name), ""),
            Self::Swap(from, to) => {
                let places = occurrences(&tokens, from);
                ensure!(places.len() < 2, "`{from}` is {} times there", places.len());
                (places, to)
            }
        };
        ensure!(!places.is_empty(), "found no place for {self:?}");
        let mut changed = body.to_owned();
        for place in places.into_iter().rev() {
            changed.replace_range(place, &format!(" {to} "));
        }
        Ok(changed)
    }
}

/// The bytes between the n-th `if` and its block.
fn condition(tokens: &[Token<'_>], index: usize) -> Option<Range<usize>> {
    let mut ifs = tokens.iter().enumerate().filter(|(_, token)| token.text == "if");
    let (at, start) = ifs.nth(index)?;
    let mut depth = 0;
    let end = tokens.get(at..)?.iter().find(|token| {
        depth += nesting(token.text, "(", ")");
        depth == 0 && token.text == "{"
    })?;
    Some(start.at + start.text.len()..end.at)
}

/// How many levels deeper the text behind this token is.
fn nesting(token: &str, open: &str, close: &str) -> i32 {
    i32::from(token == open) - i32::from(token == close)
}

/// The bytes of the statements that call `name`, each with its semicolon.
fn calls(tokens: &[Token<'_>], name: &str) -> Vec<Range<usize>> {
    let is_call =
        |pair: &[Token<'_>]| matches!(pair, [f, open] if f.text == name && open.text == "(");
    let called = tokens.windows(2).enumerate().filter(|(_, pair)| is_call(pair));
    called.filter_map(|(at, _)| statement(tokens, at)).collect()
}

/// The bytes of the statement around the token `at`, with its semicolon.
fn statement(tokens: &[Token<'_>], at: usize) -> Option<Range<usize>> {
    let mut parentheses = 0;
    let before = tokens.get(..at)?.iter().rev().find(|token| {
        parentheses += nesting(token.text, ")", "(");
        parentheses <= 0 && matches!(token.text, ";" | "{" | "}")
    });
    let mut parentheses = 0;
    let mut braces = 0;
    let after = tokens.get(at..)?.iter().find(|token| {
        parentheses += nesting(token.text, "(", ")");
        braces += nesting(token.text, "{", "}");
        braces < 0 || (braces == 0 && parentheses <= 0 && token.text == ";")
    });
    let last = tokens.last()?;
    let end = after.map_or(last.at + last.text.len(), |t| t.at + usize::from(t.text == ";"));
    Some(before.map_or(0, |token| token.at + 1)..end)
}

/// The bytes where the tokens of `expression` stand in a row.
fn occurrences(all: &[Token<'_>], expression: &str) -> Vec<Range<usize>> {
    let wanted = tokens(expression);
    let is_same = |seen: &&[Token<'_>]| seen.iter().zip(&wanted).all(|(a, b)| a.text == b.text);
    let place =
        |seen: &[Token<'_>]| Some(seen.first()?.at..seen.last()?.at + seen.last()?.text.len());
    all.windows(wanted.len()).filter(is_same).filter_map(place).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &str =
        " let x = a(b); if x { c(1, { 2 }); } d(\"if e {\"); if let Some(f) = g() { h() } ";

    fn changed(change: Change) -> String {
        let changed = change.apply(BODY).unwrap_or_else(|error| error.to_string());
        changed.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn each_change_touches_its_place_alone() {
        assert_eq!(changed(Change::Body("true")), "true");
        let first =
            "let x = a(b); if false { c(1, { 2 }); } d(\"if e {\"); if let Some(f) = g() { h() }";
        assert_eq!(changed(Change::If(0, "false")), first);
        let second = "let x = a(b); if x { c(1, { 2 }); } d(\"if e {\"); if false { h() }";
        assert_eq!(changed(Change::If(1, "false")), second);
        let without = "let x = a(b); if x { } d(\"if e {\"); if let Some(f) = g() { h() }";
        assert_eq!(changed(Change::Without("c")), without);
        let last = "let x = a(b); if x { c(1, { 2 }); } d(\"if e {\"); if let Some(f) = g() { }";
        assert_eq!(changed(Change::Without("h")), last);
        let swapped =
            "let x = a(z) ; if x { c(1, { 2 }); } d(\"if e {\"); if let Some(f) = g() { h() }";
        assert_eq!(changed(Change::Swap("a( b )", "a(z)")), swapped);
    }

    #[test]
    fn a_change_without_a_place_is_an_error() {
        assert!(changed(Change::Without("nobody")).starts_with("found no place"));
        assert!(changed(Change::If(2, "false")).starts_with("found no place"));
        assert_eq!(changed(Change::Swap("if", "while")), "`if` is 2 times there");
    }
}
