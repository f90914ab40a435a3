//! Hidden parts of `weft-sdk`: the number of files of the program that name one can only fall.
//!
//! Calls of `Client::internal` are the intended path, and do not count. Neither does `weft-text`,
//! which has no operation: it asks no node and signs nothing.

use std::collections::BTreeSet;

use super::source::Source;
use super::tokens::{paths_from, tokens};
use super::{Finding, Repo};

/// The files of `tools/src` that name a hidden part, with their tests.
const FILES: usize = 82;

const LIBRARY: &str = "client/sdk/src/lib.rs";

/// Finds another count than [`FILES`], and re-exports that would hide files from the count.
pub(super) fn imports(repo: &Repo) -> Vec<Finding> {
    check(repo, FILES)
}

fn check(repo: &Repo, expected: usize) -> Vec<Finding> {
    let hidden = repo.sources.get(LIBRARY).map(hidden_names).unwrap_or_default();
    let mut findings = Vec::new();
    let mut count = 0;
    for (path, source) in repo.sources.iter().filter(|(path, _)| path.starts_with("tools/src/")) {
        count += usize::from(names_any(&source.code, &hidden));
        if source.code.split(';').any(|item| is_export(item) && names_any(item, &hidden)) {
            let text = "do not re-export a hidden part of weft-sdk".to_owned();
            findings.push(Finding { path: path.clone(), line: 0, text });
        }
    }
    if count != expected {
        let step = if count > expected {
            "call `Client`, or add an operation to client/sdk/src/client/internal"
        } else {
            "lower FILES in xtask/src/tidy/hidden.rs"
        };
        let text = format!("{count} files name a hidden part of weft-sdk, not {expected}; {step}");
        findings.push(Finding { path: "tools/src".to_owned(), line: 0, text });
    }
    findings
}

/// The hidden exports and all modules, so that a module counts even without its attribute.
fn hidden_names(library: &Source) -> BTreeSet<&str> {
    let is_hidden = |item: &&str| item.contains("pub mod ") || item.contains("#[doc(hidden)]");
    library.code.split(';').filter(is_hidden).flat_map(tokens).map(|token| token.text).collect()
}

/// A glob or an alias of the whole library counts too, because it reaches each part.
fn names_any(code: &str, hidden: &BTreeSet<&str>) -> bool {
    paths_from(&tokens(code), &["weft_sdk"]).iter().any(|path| match path.segments.as_slice() {
        ["weft_sdk"] | ["weft_sdk", "*" | "self"] => true,
        ["weft_sdk", name, ..] => hidden.contains(name),
        _ => false,
    })
}

fn is_export(item: &str) -> bool {
    let mut public = item.lines().filter(|line| line.trim_start().starts_with("pub"));
    public.any(|line| line.contains(" use ") || line.contains(" type "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, expected: usize) -> Vec<String> {
        let library = "#[doc(hidden)]\npub mod session;\npub mod query;\n\
            #[doc(hidden)]\npub use self::client::internal;\npub use self::client::Client;";
        let repo = Repo::of(&[(LIBRARY, library), ("tools/src/send.rs", text)]);
        check(&repo, expected).iter().map(Finding::to_string).collect()
    }

    #[test]
    fn each_form_of_an_import_counts_once_per_file() {
        for (text, count) in [
            ("use weft_sdk::{Client, session::{A, B}};", 1),
            ("use weft_sdk::query;", 1),
            ("use weft_sdk::internal::Internal;", 1),
            ("fn f() { weft_sdk::session::pay() }", 1),
            ("use weft_sdk as sdk;", 1),
            ("use weft_sdk::*;", 1),
            ("pub use weft_sdk::Client;\nuse crate::session;\n// weft_sdk::session", 0),
        ] {
            assert_eq!(found(text, count), [""; 0], "{text}");
        }
    }

    #[test]
    fn the_count_can_only_fall() {
        assert!(found("use weft_sdk::session;", 0)[0].contains("call `Client`"));
        assert!(found("use weft_sdk::Client;", 1)[0].contains("lower FILES"));
    }

    #[test]
    fn a_hidden_part_must_not_be_re_exported() {
        let says = ["tools/src/send.rs: do not re-export a hidden part of weft-sdk"];
        assert_eq!(found("pub(crate) use weft_sdk::{\n    session::A,\n};", 1), says);
        assert_eq!(found("pub type A = weft_sdk::session::A;", 1), says);
    }
}
