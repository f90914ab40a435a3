//! Texts that must not be committed: unfinished work without an owner, and paths of one machine.

use super::source::numbered;
use super::{Finding, Repo};

/// Finds unfinished work without the name of a responsible person.
pub(super) fn owners(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    let rust = repo.sources.iter().map(|(path, source)| (path, &source.comments));
    let others =
        repo.texts.iter().filter(|(path, _)| path.ends_with(".toml") || path.ends_with(".sh"));
    for (path, text) in rust.chain(others) {
        for (line, text) in numbered(text) {
            if has_no_owner(text) {
                let text = format!("`{LEFT}` without an owner: write `{LEFT}(name)`");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
}

const LEFT: &str = "TODO";

fn has_no_owner(line: &str) -> bool {
    let mut parts = line.split(LEFT);
    let starts_word = |before: &str| !before.ends_with(super::source::is_word);
    let mut before = parts.next().unwrap_or_default();
    for after in parts {
        let owner = after.strip_prefix('(').and_then(|rest| rest.split_once(')'));
        let is_owned = owner.is_some_and(|(name, _)| !name.trim().is_empty());
        if starts_word(before) && !after.starts_with(super::source::is_word) && !is_owned {
            return true;
        }
        before = after;
    }
    false
}

/// Folders of single machines, written in parts because this file is checked too.
const MACHINE_PATHS: &[&str] = &[
    concat!("/", "work/"),
    concat!("/", "root/"),
    concat!("/", "farm/"),
    concat!("index", ".crates.io-"),
];

/// Finds paths that exist on one machine only.
pub(super) fn machine_paths(repo: &Repo) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in &repo.texts {
        for (line, text) in numbered(text) {
            for machine in MACHINE_PATHS.iter().filter(|machine| names(text, machine)) {
                let text = format!("`{machine}` is a path of one machine");
                findings.push(Finding { path: path.clone(), line, text });
            }
        }
    }
    findings
}

/// Whether `line` holds `path` as the start of a path, not as the middle of a longer one.
fn names(line: &str, path: &str) -> bool {
    let is_inner = |c: char| c.is_alphanumeric() || "._-*}~$".contains(c);
    line.match_indices(path).any(|(at, _)| {
        !line.get(..at).unwrap_or_default().ends_with(|c| is_inner(c) && path.starts_with('/'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_to_do_needs_an_owner() {
        let line = |text: &str| format!("// {LEFT}{text}\n");
        let bad = [line(""), line(": x"), line("(): x"), line("(mia)").replace('\n', &line(" y"))];
        let good = [line("(mia): x"), line("S"), format!("\"{LEFT}\"; {LEFT};")];
        for text in bad {
            assert_eq!(Repo::of(&[("a.rs", &text)]).shown(owners).len(), 1, "{text}");
        }
        for text in good {
            assert_eq!(Repo::of(&[("a.rs", &text)]).shown(owners), [""; 0], "{text}");
        }
        assert_eq!(Repo::of(&[("a.toml", &format!("# {LEFT}"))]).shown(owners).len(), 1);
    }

    #[test]
    fn every_machine_path_is_found_and_longer_paths_are_not() {
        for machine in MACHINE_PATHS {
            for before in ["", "see ", "(", "\"", "file://"] {
                let text = format!("x\n{before}{machine}y");
                let found = Repo::of(&[("a.md", &text)]).shown(machine_paths);
                assert_eq!(found, [format!("a.md:2: `{machine}` is a path of one machine")]);
            }
        }
        let inner = format!("core{0} v1{0} ..{0}", concat!("/", "work/"));
        assert_eq!(Repo::of(&[("a.md", &inner)]).shown(machine_paths), [""; 0]);
    }
}
