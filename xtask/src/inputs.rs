//! Inputs of the steps that a submission runs only after a change.
//!
//! A step names its packages, and Cargo knows what those depend on. Inputs may contain too much,
//! which costs time. They must not lack a source of their step.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::shell::{Command, Shell};

/// Files that a step depends on, in addition to [`SHARED`].
#[derive(Clone, Copy)]
pub(crate) struct Inputs {
    /// The folders of these packages, and of each package that they or their tests depend on.
    packages: &'static [&'static str],
    /// Pathspecs of git.
    paths: &'static [&'static str],
}

/// Inputs of all steps: versions of libraries, profiles, and the steps themselves.
const SHARED: &[&str] = &[
    "Cargo.toml",
    "Cargo.lock",
    ".cargo",
    ".config",
    "clippy.toml",
    "xtask/lint",
    ":(glob)xtask/*.sh",
    ":(glob)xtask/src/*.rs",
];

/// The modules with which all suites in Python run the program.
const RUNNER: &str = "testing/support";

/// For steps of a few seconds, whose result also depends on installed tools or on new advisories.
pub(crate) const ALL: Inputs = paths(&["."]);
pub(crate) const RUST: Inputs = paths(&["*.rs", "*/Cargo.toml", "modules/README.md"]);
/// Tests also read data files, so only docs are no input.
pub(crate) const TESTED: Inputs = paths(&[".", ":!*.md"]);
pub(crate) const CORE: Inputs = Inputs { packages: &["weft-core"], paths: &[] };
pub(crate) const SIMULATOR: Inputs = Inputs { packages: &["weft-simulations"], paths: &[] };
pub(crate) const CLIENT: Inputs = Inputs { packages: &["weft-ffi"], paths: &["xtask/src/header"] };
pub(crate) const WASM: Inputs =
    Inputs { packages: &["weft-js", "weft-templates", "weft-verifier"], paths: &["node/explorer"] };

// The folder of `weft-client` also has the packages for Python and TypeScript, and the folder of
// `weft` has `weft-data`.
pub(crate) const GUIDES: Inputs = program_and(&["docs/guide", "testing/guides"]);
pub(crate) const JS: Inputs = program_and(&["testing/js", "deploy/*.sh"]);
pub(crate) const PYTHON: Inputs = program_and(&["testing/python", RUNNER]);
pub(crate) const BEHAVIOURS: Inputs =
    program_and(&["testing/behaviours", "testing/python", RUNNER]);
pub(crate) const CONSOLE: Inputs = program_and(&["testing/browser", RUNNER]);
pub(crate) const YEAR: Inputs = program_and(&["testing/year", RUNNER]);
pub(crate) const STORIES: Inputs =
    program_and(&["testing/stories", "testing/year", "client/c", RUNNER]);
pub(crate) const DATA: Inputs = program_and(&["testing/history", "testing/compat/files", RUNNER]);

const fn paths(paths: &'static [&'static str]) -> Inputs {
    Inputs { packages: &[], paths }
}

const fn program_and(paths: &'static [&'static str]) -> Inputs {
    Inputs { packages: &["weft"], paths }
}

impl Inputs {
    fn pathspecs(self, root: &Path) -> Result<BTreeSet<String>> {
        let mut pathspecs = BTreeSet::from_iter(self.paths.iter().map(|path| (*path).to_owned()));
        let local = format!("({}/", root.display());
        for package in self.packages {
            let tree = format!("cargo tree --all-features --prefix none --package {package}");
            let tree = read(root, &tree)?;
            let folders =
                tree.lines().filter_map(|line| line.split_once(&local)?.1.split_once(')'));
            let folders = Vec::from_iter(folders.map(|(folder, _)| folder.to_owned()));
            ensure!(!folders.is_empty(), "cargo tree names no folder of {package}");
            pathspecs.extend(folders);
        }
        Ok(pathspecs)
    }
}

/// Changes of the working tree against a commit.
pub(crate) struct Changes<'a> {
    root: &'a Path,
    base: &'a str,
}

impl<'a> Changes<'a> {
    /// Fails if `base` names no commit.
    pub(crate) fn since(shell: &'a Shell, base: &'a str) -> Result<Self> {
        let changes = Self { root: shell.root(), base };
        let commit = format!("rev-parse --verify --end-of-options {base}^{{commit}}");
        let next = "name a commit that passed, such as origin/main";
        ensure!(changes.git(&commit).is_ok(), "`{base}` is no commit of this repository; {next}");
        Ok(changes)
    }

    /// Whether an input was changed, added, moved or removed.
    pub(crate) fn touch(&self, inputs: Inputs) -> Result<bool> {
        // Separately, because an exclusion holds for a whole list.
        let own = Vec::from_iter(inputs.pathspecs(self.root)?);
        for paths in [SHARED.join(" "), own.join(" ")] {
            let changed = self.git(&format!("diff --name-only {} -- {paths}", self.base))?;
            let untracked =
                self.git(&format!("ls-files --others --exclude-standard -- {paths}"))?;
            if !changed.is_empty() || !untracked.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn git(&self, arguments: &str) -> Result<String> {
        read(self.root, &format!("git -c safe.directory=* {arguments}"))
    }
}

fn read(root: &Path, line: &str) -> Result<String> {
    let output = Command::new(line).prepare(root).output()?;
    ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::steps::{STEPS, Tier};

    #[test]
    fn each_input_matches_a_file() -> Result<()> {
        let shell = Shell::streaming()?;
        let changes = Changes::since(&shell, "HEAD")?;
        for step in STEPS {
            let Tier::Submission(inputs) = step.tier else { continue };
            for input in inputs.paths.iter().chain(SHARED) {
                let files = changes.git(&format!("ls-files -- {input}"))?;
                assert!(!files.is_empty(), "{}: no file matches {input}", step.name);
            }
        }
        assert!(Changes::since(&shell, "no-such-commit").is_err());
        Ok(())
    }

    #[test]
    fn the_inputs_of_a_package_include_its_dependencies_and_not_its_users() -> Result<()> {
        let folders = SIMULATOR.pathspecs(Shell::streaming()?.root())?;
        let has = ["simulations", "core", "modules/vm", "gateway"].map(|it| folders.contains(it));
        assert_eq!(has, [true, true, true, false], "{folders:?}");
        Ok(())
    }

    #[test]
    fn each_kind_of_change_selects_its_steps_only() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let changes = Changes { root: folder.path(), base: "HEAD" };
        let write = |path: &str, text: &str| fs::write(folder.path().join(path), text);
        let touched = || {
            [paths(&["core"]), paths(&["deploy"]), TESTED]
                .map(|inputs| changes.touch(inputs).unwrap())
        };
        fs::create_dir(folder.path().join("core"))?;
        write("core/a.rs", "a")?;
        let commit = "-c user.name=a -c user.email=a -c commit.gpgsign=false commit -m a";
        for command in ["init", "add .", commit] {
            changes.git(command)?;
        }
        write("README.md", "a")?;
        assert_eq!(touched(), [false; 3]);
        for edit in ["", "mv core/a.rs a.rs", "rm --force core/a.rs"] {
            match edit {
                "" => write("core/a.rs", "b")?,
                command => drop(changes.git(command)?),
            }
            assert_eq!(touched(), [true, false, true], "{edit}");
            changes.git("reset --hard")?;
        }
        write("core/untracked.rs", "a")?;
        assert_eq!(touched(), [true, false, true]);
        write("Cargo.lock", "a")?;
        assert_eq!(touched(), [true; 3]);
        Ok(())
    }
}
