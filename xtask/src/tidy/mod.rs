//! Rules that no compiler checks: sizes, layers, paths, dead files, commit messages.
//!
//! Each rule is a function from the repository's texts to findings, so its test needs a few lines
//! in memory. A lexer (`source`) separates code, strings and comments; the rules need no parser.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::Path;

use anyhow::{Result, bail};

use crate::shell::{Command, Shell};
use crate::steps::Passed;

mod commits;
mod layers;
mod modules;
mod packages;
mod pages;
mod paths;
mod sizes;
pub(crate) mod source;
pub(crate) mod tokens;
mod words;

use source::Source;

/// Finds the breaches of one rule.
type Rule = fn(&Repo) -> Vec<Finding>;

const RULES: &[Rule] = &[
    sizes::files,
    sizes::lines,
    words::owners,
    words::machine_paths,
    layers::machine,
    layers::commands,
    packages::directions,
    packages::versions,
    packages::doctests,
    modules::dead_files,
    modules::docs_first,
    pages::files,
    paths::missing,
];

/// The texts of a repository, by path from its top folder.
pub(crate) struct Repo {
    texts: BTreeMap<String, String>,
    /// Paths of the files that are no text.
    binaries: Vec<String>,
    sources: BTreeMap<String, Source>,
}

/// A breach of a rule, with its place. The line is 0 where the place is no file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Finding {
    path: String,
    line: usize,
    text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.path, self.text),
            line => write!(f, "{}:{line}: {}", self.path, self.text),
        }
    }
}

/// Applies every rule to every file that git tracks or would track.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    let repo = Repo::load(shell)?;
    let mut findings: Vec<Finding> = RULES.iter().flat_map(|rule| rule(&repo)).collect();
    let unchecked = match commits::messages(shell)? {
        Ok(messages) => {
            findings.extend(messages);
            None
        }
        Err(reason) => Some(reason),
    };
    findings.sort();
    for finding in &findings {
        shell.say(&finding.to_string())?;
    }
    if !findings.is_empty() {
        bail!("{} breaches of the rules in xtask/src/tidy", findings.len());
    }
    let note = format!("{} rules over {} files", RULES.len(), repo.texts.len());
    Ok(Passed { note, unchecked })
}

impl Repo {
    fn new(texts: BTreeMap<String, String>) -> Self {
        let rust = texts.iter().filter(|(path, _)| path.ends_with(".rs"));
        let sources = rust.map(|(path, text)| (path.clone(), Source::new(text))).collect();
        Self { texts, binaries: Vec::new(), sources }
    }

    fn load(shell: &Shell) -> Result<Self> {
        // `safe.directory`: a build server often runs as another user than the one who cloned.
        let list = "git -c safe.directory=* ls-files --cached --others --exclude-standard";
        let (listed, said) = shell.output(&Command::new(list))?;
        if !listed {
            bail!("{list}: {said}");
        }
        let texts = said.lines().filter_map(|path| Some((path.to_owned(), text(shell, path)?)));
        let repo = Self::new(texts.collect());
        let is_binary =
            |path: &&str| !repo.texts.contains_key(*path) && shell.root().join(path).exists();
        Ok(Self { binaries: said.lines().filter(is_binary).map(str::to_owned).collect(), ..repo })
    }
}

/// A file's text; `None` if it was deleted or is no text.
fn text(shell: &Shell, path: &str) -> Option<String> {
    fs::read_to_string(shell.root().join(Path::new(path))).ok()
}

#[cfg(test)]
impl Repo {
    /// A repository of these files.
    fn of(files: &[(&str, &str)]) -> Self {
        let own = |(path, text): &(&str, &str)| ((*path).to_owned(), (*text).to_owned());
        Self::new(files.iter().map(own).collect())
    }

    /// The findings of `rule` as text.
    fn shown(&self, rule: Rule) -> Vec<String> {
        rule(self).iter().map(Finding::to_string).collect()
    }
}
