//! Language rules: first words of doc lines, phrases to avoid, and names of items.
//!
//! Invariant: a package keeps at most the old places that `style.toml` counts for it.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::{FILE, Limits, Style};
use super::source::{Source, numbered};
use super::tokens::{Token, tokens};
use super::{Finding, Repo};

/// Texts that are no prose of ours: recorded answers, lock files, and the list of phrases itself.
const EXEMPT: &[&str] = &["testing/compat/samples/", "Cargo.lock", FILE];

/// Doc lines that begin with a pronoun instead of the noun or verb that they describe.
pub(super) fn openings(repo: &Repo) -> Vec<Finding> {
    each_package(repo, |style, package, files| {
        let found = find_openings(style, files);
        allow(found, style.limits(package).openings, package, "openings")
    })
}

fn find_openings(style: &Style, files: &[(&str, &str)]) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in files.iter().filter(|(path, _)| path.ends_with(".rs")) {
        for (line, text) in numbered(text) {
            if let Some(word) = style.openings.iter().find(|word| opens(text, word)) {
                let text = format!("begin with the noun or verb that is described, not `{word}`");
                found.push(Finding { path: (*path).to_owned(), line, text });
            }
        }
    }
    found
}

/// Whether `line` is a doc line that begins with `word`.
fn opens(line: &str, word: &str) -> bool {
    let doc = line.trim_start();
    let doc = doc.strip_prefix("/// ").or_else(|| doc.strip_prefix("//! "));
    let after = doc.and_then(|doc| doc.strip_prefix(word));
    after.is_some_and(|after| !after.starts_with(|c: char| c.is_alphanumeric()))
}

/// Phrases for which the field has a term, in all texts.
pub(super) fn phrases(repo: &Repo) -> Vec<Finding> {
    each_package(repo, |style, package, files| {
        let found = find_phrases(style, files);
        allow(found, style.limits(package).phrases, package, "phrases")
    })
}

fn find_phrases(style: &Style, files: &[(&str, &str)]) -> Vec<Finding> {
    let is_exempt = |path: &str| EXEMPT.iter().any(|e| path.starts_with(e) || path.ends_with(e));
    let mut found = Vec::new();
    for (path, text) in files.iter().filter(|(path, _)| !is_exempt(path)) {
        let words = words(text);
        for (phrase, term) in &style.phrases {
            for line in occurrences(&words, phrase) {
                let text = format!("`{phrase}`: {term}");
                found.push(Finding { path: (*path).to_owned(), line, text });
            }
        }
    }
    found
}

/// A word in lower case, with its line.
struct Word {
    text: String,
    line: usize,
    /// Whether only white space and comment signs lie between the word before and this one.
    follows: bool,
}

/// The words of a text. The parts of an identifier are words too.
fn words(text: &str) -> Vec<Word> {
    let mut words = Vec::new();
    let mut follows = true;
    for (line, text) in numbered(text) {
        for part in text.split_inclusive(|c: char| !c.is_alphabetic()) {
            let word = part.trim_end_matches(|c: char| !c.is_alphabetic());
            if !word.is_empty() {
                words.push(Word { text: word.to_lowercase(), line, follows });
                follows = true;
            }
            let between = part.get(word.len()..).unwrap_or_default();
            follows &= between.chars().all(|c| c.is_whitespace() || "/!*#_".contains(c));
        }
    }
    words
}

/// The lines in which `phrase` begins.
fn occurrences(words: &[Word], phrase: &str) -> Vec<usize> {
    let parts: Vec<&str> = phrase.split(' ').collect();
    let is_phrase = |seen: &&[Word]| {
        let same = seen.iter().zip(&parts).all(|(word, part)| word.text == *part);
        same && seen.iter().skip(1).all(|word| word.follows)
    };
    let found = words.windows(parts.len()).filter(is_phrase);
    found.filter_map(|seen| seen.first()).map(|word| word.line).collect()
}

/// Types, modules, functions and metrics that are named by a word to avoid.
pub(super) fn names(repo: &Repo) -> Vec<Finding> {
    each_package(repo, |style, package, files| {
        let kept = &style.limits(package).names;
        let mut findings = Vec::new();
        for (path, _) in files {
            let items = repo.sources.get(*path).map(items).unwrap_or_default();
            for (line, name) in items.into_iter().filter(|(_, name)| !kept.contains(name)) {
                if let Some((word, term)) = breach(style, &name) {
                    let text = format!("`{name}`: instead of `{word}`, use {term}");
                    findings.push(Finding { path: (*path).to_owned(), line, text });
                }
            }
        }
        findings
    })
}

/// Lowers the limits of each package to the old places that it still has.
pub(super) fn lower(repo: &Repo) -> Result<Style, String> {
    let mut style = Style::of(repo)?;
    let mut lowered = BTreeMap::new();
    for (package, files) in packages(repo) {
        let limits = style.limits(package);
        let mut names = limits.names.clone();
        let sources = files.iter().filter_map(|(path, _)| repo.sources.get(*path));
        let used: BTreeSet<String> = sources.flat_map(items).map(|(_, name)| name).collect();
        names.retain(|name| used.contains(name));
        let openings = limits.openings.min(find_openings(&style, &files).len());
        let phrases = limits.phrases.min(find_phrases(&style, &files).len());
        lowered.insert(package.to_owned(), Limits { openings, phrases, names });
    }
    style.packages = lowered;
    Ok(style)
}

/// Line and name of each item and metric that a file defines.
fn items(source: &Source) -> Vec<(usize, String)> {
    let mut items = Vec::new();
    for pair in tokens(&source.code).windows(2) {
        if let [Token { text: "fn" | "struct" | "enum" | "trait" | "type" | "mod", .. }, name] =
            pair
            && name.text.starts_with(super::source::is_word)
        {
            items.push((name.line, name.text.to_owned()));
        }
    }
    for (line, text) in numbered(&source.raw) {
        let metric = text.split_once(".register(\"").and_then(|(_, rest)| rest.split_once('"'));
        items.extend(metric.map(|(name, _)| (line, name.to_owned())));
    }
    items
}

/// The word to avoid in `name`, and its replacement.
fn breach<'a>(style: &'a Style, name: &str) -> Option<(&'a String, &'a String)> {
    let name = snake(name);
    let padded = format!("_{name}_");
    let is_part = |word: &String| padded.contains(&format!("_{word}_"));
    let whole = style.names.get_key_value(&name);
    whole.or_else(|| style.name_parts.iter().find(|(word, _)| is_part(word)))
}

/// `TurnedAway` as `turned_away`.
fn snake(name: &str) -> String {
    let mut snake = String::new();
    for c in name.chars() {
        if c.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.extend(c.to_lowercase());
    }
    snake
}

/// Applies a rule to the files of each package; a package is a top folder.
fn each_package(
    repo: &Repo,
    rule: impl Fn(&Style, &str, &[(&str, &str)]) -> Vec<Finding>,
) -> Vec<Finding> {
    let style = match Style::of(repo) {
        Ok(style) => style,
        Err(text) => return vec![Finding { path: FILE.to_owned(), line: 1, text }],
    };
    packages(repo).iter().flat_map(|(package, files)| rule(&style, package, files)).collect()
}

/// Paths and texts of the files of each package.
fn packages(repo: &Repo) -> BTreeMap<&str, Vec<(&str, &str)>> {
    let mut packages: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
    for (path, text) in &repo.texts {
        let package = path.split_once('/').map_or("top", |(folder, _)| folder);
        packages.entry(package).or_default().push((path, text));
    }
    packages
}

/// Passes over `limit` old places. Beyond the limit nobody can tell old places from new ones.
fn allow(found: Vec<Finding>, limit: usize, package: &str, rule: &str) -> Vec<Finding> {
    let count = found.len();
    if count <= limit {
        return Vec::new();
    }
    if limit == 0 {
        return found;
    }
    let text = format!("{package}: {count} {rule}, allowed are {limit}; your change adds some");
    vec![Finding { path: FILE.to_owned(), line: 1, text }]
}

#[cfg(test)]
mod tests {
    use super::*;

    const STYLE: &str = "\
openings = [\"It\", \"Who\"]
[phrases]
\"so to say\" = \"leave it out\"
[names]
lump = \"batch\"
[name_parts]
old_word = \"term\"
[packages.a]
openings = 1
phrases = 1
names = [\"Lump\"]
";

    fn found(rule: super::super::Rule, path: &str, text: &str) -> Vec<String> {
        Repo::of(&[(FILE, STYLE), (path, text)]).shown(rule)
    }

    #[test]
    fn doc_lines_that_begin_with_a_pronoun_are_counted() {
        let text =
            "//! It is.\nfn f() {\n    /// Who does.\n}\n/// Its length.\n// It is no doc.\n";
        let text_of = |word| format!("begin with the noun or verb that is described, not `{word}`");
        let lines =
            [format!("b/x.rs:1: {}", text_of("It")), format!("b/x.rs:3: {}", text_of("Who"))];
        assert_eq!(found(openings, "b/x.rs", text), lines);
        let over = format!("{FILE}:1: a: 2 openings, allowed are 1; your change adds some");
        assert_eq!(found(openings, "a/x.rs", text), [over]);
        assert_eq!(found(openings, "a/x.rs", "//! It is.\n"), [""; 0]);
        assert_eq!(found(openings, "b/x.md", text), [""; 0]);
    }

    #[test]
    fn phrases_are_found_over_line_ends_and_in_identifiers() {
        for text in ["so to say", "So\n/// to say", "fn so_to_say()", "x = \"so to  say\""] {
            assert_eq!(found(phrases, "b/x.rs", text), ["b/x.rs:1: `so to say`: leave it out"]);
            assert_eq!(found(phrases, "a/x.rs", text), [""; 0], "{text}");
        }
        for text in ["so, to say", "also to say", "so to saying", "so to"] {
            assert_eq!(found(phrases, "b/x.md", text), [""; 0], "{text}");
        }
        assert_eq!(found(phrases, "testing/compat/samples/x/answers.json", "so to say"), [""; 0]);
    }

    #[test]
    fn items_and_metrics_must_not_have_an_avoided_name() {
        let whole = "`Lump`: instead of `lump`, use batch";
        assert_eq!(found(names, "b/x.rs", "struct Lump;"), [format!("b/x.rs:1: {whole}")]);
        assert_eq!(found(names, "a/x.rs", "struct Lump;"), [""; 0]);
        for text in ["fn is_old_word()", "mod old_word;", "r.register(\"old_word_total\", h);"] {
            assert_eq!(found(names, "b/x.rs", text).len(), 1, "{text}");
        }
        for text in ["struct Lumps;", "let lump = 1;", "// fn lump()", "type F = fn(Lump);"] {
            assert_eq!(found(names, "b/x.rs", text), [""; 0], "{text}");
        }
    }

    #[test]
    fn limits_are_lowered_and_never_raised() -> Result<(), String> {
        let text = "/// It is.\n/// It was.\nstruct Other;\n";
        let style = lower(&Repo::of(&[(FILE, STYLE), ("a/x.rs", text)]))?;
        assert_eq!(style.limits("a"), &Limits { openings: 1, phrases: 0, names: Vec::new() });
        Ok(())
    }

    #[test]
    fn a_wrong_file_of_limits_is_a_finding() {
        let repo = Repo::of(&[(FILE, "openings = 1")]);
        assert_eq!(repo.shown(names), [format!("{FILE}:1: openings is not a list of texts")]);
    }
}
