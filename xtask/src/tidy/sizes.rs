//! Limits on the length of files, functions and lines.

use super::source::numbered;
use super::tokens::{Token, body, tokens};
use super::{Finding, Repo};

const FILE_LINES_MAX: usize = 800;
const FUNCTION_LINES_MAX: usize = 100;
const LINE_CHARS_MAX: usize = 100;

/// Finds files above the limit. A test module at the end does not count.
pub(super) fn files(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, source) in &repo.sources {
        let lines = source.lines_before_tests;
        if lines > FILE_LINES_MAX {
            let text = format!("{lines} lines, allowed are {FILE_LINES_MAX}");
            findings.push(Finding { path: path.clone(), line: lines, text });
        }
    }
    findings
}

/// Finds functions above the limit, counted from `fn` to the closing brace.
pub(super) fn functions(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, source) in &repo.sources {
        let tokens = tokens(&source.code);
        for (at, _) in tokens.iter().enumerate().filter(|(_, token)| token.text == "fn") {
            let function = tokens.get(at..).unwrap_or_default();
            let Some((name, line, lines)) = measure(function) else {
                continue;
            };
            if lines > FUNCTION_LINES_MAX {
                let text = format!("fn {name}: {lines} lines, allowed are {FUNCTION_LINES_MAX}");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
}

/// Name, first line and number of lines of the function that begins `tokens`, if it has a body.
fn measure<'a>(tokens: &[Token<'a>]) -> Option<(&'a str, usize, usize)> {
    let first = tokens.first()?;
    let name = tokens.get(1)?;
    let last = tokens.get(body(tokens)?.1)?;
    Some((name.text, first.line, last.line - first.line + 1))
}

/// Finds lines above the limit. Lines with a URL are exempt, because a URL cannot be wrapped.
pub(super) fn lines(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, source) in &repo.sources {
        for (line, text) in numbered(&source.raw) {
            let length = text.chars().count();
            if length > LINE_CHARS_MAX && !text.contains("://") {
                let text = format!("{length} characters, allowed are {LINE_CHARS_MAX}");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_file_is_found_and_its_tests_are_not_counted() {
        let long = "//! Doc.\n".repeat(801);
        let just = format!("{}#[cfg(test)]\nmod tests {{\n}}\n", "//! Doc.\n".repeat(800));
        let repo = Repo::of(&[("a.rs", &long), ("b.rs", &just)]);
        assert_eq!(repo.shown(files), ["a.rs:801: 801 lines, allowed are 800"]);
    }

    #[test]
    fn a_long_function_is_found() {
        let function = |name: &str, lines: usize| {
            format!(
                "fn {name}(x: [u8; 2]) -> u8\nwhere\n{{\n{}}}\n",
                "let a = '}';\n".repeat(lines)
            )
        };
        let text = format!("{}{}", function("short", 96), function("long", 97));
        let repo = Repo::of(&[("a.rs", &text)]);
        assert_eq!(repo.shown(functions), ["a.rs:101: fn long: 101 lines, allowed are 100"]);
    }

    #[test]
    fn types_and_declarations_are_no_functions() {
        let body = "x();\n".repeat(200);
        let text =
            format!("trait T {{ fn f(&self); }}\ntype F = fn(u8) -> u8;\nmod m {{\n{body}}}");
        assert_eq!(Repo::of(&[("a.rs", &text)]).shown(functions), [""; 0]);
    }

    #[test]
    fn a_long_line_is_found_unless_it_is_an_address() {
        let long = "é".repeat(101);
        let address = format!("// https://{long}");
        let repo = Repo::of(&[("a.rs", &format!("{}\n{long}\n{address}", "é".repeat(100)))]);
        assert_eq!(repo.shown(lines), ["a.rs:2: 101 characters, allowed are 100"]);
    }
}
