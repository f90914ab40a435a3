//! Paths of the repository that Markdown files and comments name.

use std::collections::BTreeSet;

use super::source::{is_word, numbered};
use super::{Finding, Repo};

/// Files of released versions, which never change.
const FROZEN: &[&str] = &["testing/compat/samples/"];

/// Finds missing paths: any in the inline code of Markdown, and those of pages in comments.
pub(super) fn missing(repo: &Repo) -> Vec<Finding> {
    let places = places(repo);
    let mut findings = Vec::new();
    for (path, text) in &repo.texts {
        let named = match repo.sources.get(path) {
            _ if FROZEN.iter().any(|folder| path.starts_with(folder)) => continue,
            Some(source) => pages(&source.comments),
            None if path.ends_with(".md") => inline_paths(text, &places),
            // Other languages have no lexer here, so their strings count too.
            None => pages(text),
        };
        for (line, name) in named.into_iter().filter(|(_, name)| !exists(name, &places)) {
            let text = format!("the path {name} does not exist");
            findings.push(Finding { path: path.clone(), line, text });
        }
    }
    findings
}

/// All files and all folders that hold one.
fn places(repo: &Repo) -> BTreeSet<&str> {
    let mut places = BTreeSet::new();
    for path in repo.texts.keys().chain(&repo.binaries) {
        places.insert(path.as_str());
        places.extend(path.match_indices('/').filter_map(|(at, _)| path.get(..at)));
    }
    places.insert("");
    places
}

/// Lines outside of fenced blocks.
fn prose(text: &str) -> Vec<(usize, &str)> {
    let mut fenced = false;
    let mut lines = Vec::new();
    for (line, text) in numbered(text) {
        if text.trim_start().starts_with("```") {
            fenced = !fenced;
        } else if !fenced {
            lines.push((line, text));
        }
    }
    lines
}

fn pages(text: &str) -> Vec<(usize, &str)> {
    let all = numbered(text).flat_map(|(line, text)| names(text).map(move |name| (line, name)));
    all.filter(|(_, name)| name.starts_with("docs/")).collect()
}

fn inline_paths<'a>(text: &'a str, places: &BTreeSet<&str>) -> Vec<(usize, &'a str)> {
    let mut found = Vec::new();
    for (line, text) in prose(text) {
        let names = text.split('`').skip(1).step_by(2).flat_map(names);
        found.extend(names.filter(|name| is_tracked(name, places)).map(|name| (line, name)));
    }
    found
}

/// Words that can be paths. A pattern ends before its first part with a wildcard.
fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c| !is_word(c) && !"/.-*{<$".contains(c)).map(|word| {
        match word.split_once(['*', '{', '<', '$']) {
            Some((fixed, _)) => fixed.rsplit_once('/').map_or("", |(folder, _)| folder),
            None => word.trim_end_matches(['.', '/']),
        }
    })
}

/// Whether `name` is below a top folder, and is neither build output nor a file of a user.
fn is_tracked(name: &str, places: &BTreeSet<&str>) -> bool {
    match name.split('/').collect::<Vec<_>>().as_slice() {
        // Guides create their network with `weft init --out net`.
        ["net", next, ..] => places.contains(format!("net/{next}").as_str()),
        [] | [_] | ["", ..] => false,
        [top, rest @ ..] => places.contains(top) && !rest.contains(&"target"),
    }
}

/// A Rust module may lack its ending.
fn exists(name: &str, places: &BTreeSet<&str>) -> bool {
    places.contains(name) || places.contains(format!("{name}.rs").as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> Vec<String> {
        let files =
            [("core/src/tx.rs", ""), ("net/src/lib.rs", ""), ("docs/a.md", ""), (path, text)];
        Repo { binaries: vec!["core/a.wasm".to_owned()], ..Repo::of(&files) }.shown(missing)
    }

    #[test]
    fn missing_paths_are_found() {
        for (path, text, name) in [
            ("a.md", "See `core/src/gone.rs:12`.", "core/src/gone.rs"),
            ("a.md", "`sh net/src/run.sh --all`", "net/src/run.sh"),
            ("a.md", "`core/gone/{a,b}.rs`", "core/gone"),
            ("a.rs", "// See docs/gone.md.", "docs/gone.md"),
            ("a.toml", "# (docs/gone.md#top)", "docs/gone.md"),
        ] {
            assert_eq!(found(path, text), [format!("{path}:1: the path {name} does not exist")]);
        }
    }

    #[test]
    fn present_paths_examples_and_build_output_are_not() {
        for (path, text) in [
            ("a.md", "`core/src/` `core/src/tx` `core/*/tx.rs` `core/a.wasm` core/gone"),
            ("a.md", "`net/node0/node.key` `src/lib.rs` `hall/temp` `/v1/status`"),
            ("a.md", "`target/debug/weft` `core/bare/target/out`\n```\n`core/gone`\n```"),
            ("a.rs", "f(\"docs/gone.md\"); // docs/a.md, https://example.org/docs/gone"),
        ] {
            assert_eq!(found(path, text), [""; 0], "{text}");
        }
    }
}
