//! Messages of new commits: `package: imperative subject`, then a body.

use anyhow::{Result, bail};

use super::Finding;
use crate::shell::{Command, Shell};

/// The newest commit that is exempt. Where a published commit breaks a rule, put its id here.
const SINCE: &str = "658376f0eaff";

const SUBJECT_CHARS_MAX: usize = 72;

/// Allowed starts of a subject: top folders, packages, and topics without a folder.
const PACKAGES: &[&str] = &[
    "api",
    "benches",
    "changelog",
    "check",
    "ci",
    "cli",
    "client",
    "compat",
    "core",
    "data",
    "deploy",
    "deps",
    "docs",
    "explorer",
    "formats",
    "gateway",
    "license",
    "market",
    "mldsa",
    "modules",
    "net",
    "node",
    "readings",
    "readme",
    "sealed",
    "simulations",
    "site",
    "storage",
    "testing",
    "tls",
    "tools",
    "verifier",
    "vm",
    "web",
    "xtask",
];

/// Verbs that end like another form of a verb.
const IMPERATIVES: &[&str] = &[
    "access", "address", "bring", "bypass", "discuss", "embed", "exceed", "express", "feed",
    "focus", "guess", "need", "pass", "ping", "press", "proceed", "process", "seed", "shed",
    "speed", "suppress",
];

/// Reads the commits after [`SINCE`]. Returns the findings, or why nothing could be read.
pub(super) fn messages(shell: &Shell) -> Result<Result<Vec<Finding>, String>> {
    let git = "git -c safe.directory=*";
    let ancestry = format!("{git} merge-base --is-ancestor {SINCE} HEAD");
    let (is_ancestor, _) = shell.output(&Command::new(&ancestry))?;
    if !is_ancestor {
        return Ok(Err(format!("not checked: messages of commits (history lacks {SINCE})")));
    }
    let log = format!("{git} log --no-merges --format=%h%x00%s%x00%b%x01 {SINCE}..HEAD");
    let (listed, said) = shell.output(&Command::new(&log))?;
    if !listed {
        bail!("{log}: {said}");
    }
    Ok(Ok(breaches(&said)))
}

/// The breaches in a log whose fields end with a zero byte and whose commits end with a one.
fn breaches(log: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for commit in log.split('\u{1}') {
        let mut fields = commit.trim_start().splitn(3, '\0');
        let (Some(id), Some(subject)) = (fields.next(), fields.next()) else {
            continue;
        };
        let no_body = fields.next().unwrap_or_default().trim().is_empty();
        let no_body = no_body.then(|| "say why in a body".to_owned());
        for text in breach(subject).into_iter().chain(no_body) {
            let text = format!("{text} (`git rebase` and reword): {subject}");
            findings.push(Finding { path: format!("commit {id}"), line: 0, text });
        }
    }
    findings
}

fn breach(subject: &str) -> Option<String> {
    let length = subject.chars().count();
    if length > SUBJECT_CHARS_MAX {
        return Some(format!("{length} characters, allowed are {SUBJECT_CHARS_MAX}"));
    }
    let Some((package, change)) = subject.split_once(": ") else {
        return Some("begin with the package and a colon".to_owned());
    };
    if let Some(other) = package.split(", ").find(|package| !PACKAGES.contains(package)) {
        return Some(format!("`{other}` is not in PACKAGES of xtask/src/tidy/commits.rs"));
    }
    let verb = change.split(' ').next().unwrap_or_default();
    let is_other_form = ["s", "ed", "ing"].iter().any(|end| verb.ends_with(end));
    let is_imperative = verb.starts_with(char::is_lowercase) && !is_other_form;
    (!is_imperative && !IMPERATIVES.contains(&verb))
        .then(|| "begin with a verb in the imperative, in lower case".to_owned())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn good_messages_pass() {
        let log = "a1\0core: pass the clock as an argument\0Why.\n\u{1}\n\
                   b2\0docs, net: define terms\0One line.\n\nMore.\n\u{1}\n";
        assert_eq!(breaches(log), []);
        assert_eq!(breaches(""), []);
    }

    #[test]
    fn each_breach_is_named() {
        let long = format!("core: {}", "x".repeat(SUBJECT_CHARS_MAX));
        for (subject, text) in [
            ("Crowd", "begin with the package"),
            ("crowd: move it", "is not in PACKAGES"),
            ("core: Move it", "imperative"),
            ("core: moves it", "imperative"),
            ("core: moved it", "imperative"),
            ("core: moving it", "imperative"),
            (&long, "allowed are 72"),
        ] {
            let found = breaches(&format!("a1\0{subject}\0Why.\n\u{1}\n"));
            assert_matches!(&*found, [one] if one.text.contains(text), "{subject}: {found:?}");
        }
        let [found] = &*breaches("a1\0core: move it\0\n\u{1}\n") else {
            panic!("a missing body is one finding");
        };
        let shown = "commit a1: say why in a body (`git rebase` and reword): core: move it";
        assert_eq!(found.to_string(), shown);
    }
}
