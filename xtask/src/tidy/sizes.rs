//! Limits on the length of files and lines. Clippy limits the functions.

use super::source::numbered;
use super::{Finding, Repo};

const FILE_LINES_MAX: usize = 800;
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
    fn a_long_line_is_found_unless_it_is_an_address() {
        let long = "é".repeat(101);
        let address = format!("// https://{long}");
        let repo = Repo::of(&[("a.rs", &format!("{}\n{long}\n{address}", "é".repeat(100)))]);
        assert_eq!(repo.shown(lines), ["a.rs:2: 101 characters, allowed are 100"]);
    }
}
