//! Inputs of the steps. A submission skips a step whose inputs have not changed since a commit, and
//! a release skips one that has passed with the same inputs.
//!
//! A step names its packages, and Cargo knows what those depend on. Inputs may contain too much,
//! which costs time. They must not lack a source of their step.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::shell::Command;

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

pub(crate) const ALL: Inputs = paths(&["."]);
/// Tests also read data files, so only docs are no input.
pub(crate) const TESTED: Inputs = paths(&[".", ":!*.md"]);
pub(crate) const TINY: Inputs = Inputs { packages: &["weft-ffi"], paths: &[] };
/// `weft-js` includes a file of `api/keys` by its path.
pub(crate) const WASM: Inputs = Inputs {
    packages: &["weft-js", "weft-templates", "weft-verifier"],
    paths: &["api/keys", "client/js", "web/explorer"],
};

// The folder of `weft` also has `weft-data`. Its tests depend on `testing/support`, which has the
// launchers.
pub(crate) const CLIENTS: Inputs =
    program_and(&["client", "testing/behaviours", "testing/js", "testing/python", "deploy/*.sh"]);
pub(crate) const CONSOLE: Inputs = program_and(&["testing/browser"]);
pub(crate) const YEAR: Inputs = program_and(&["testing/year"]);
pub(crate) const STORIES: Inputs = program_and(&["testing/stories", "testing/year"]);
pub(crate) const DATA: Inputs = program_and(&["testing/history", "testing/compat/files"]);

const fn paths(paths: &'static [&'static str]) -> Inputs {
    Inputs { packages: &[], paths }
}

const fn program_and(paths: &'static [&'static str]) -> Inputs {
    Inputs { packages: &["weft"], paths }
}

impl Inputs {
    /// Asks Cargo for the folders of the packages.
    pub(crate) fn resolve(self, root: &Path) -> Result<Sources> {
        let mut own = BTreeSet::from_iter(self.paths.iter().map(|path| (*path).to_owned()));
        let local = format!("({}/", root.display());
        for package in self.packages {
            let tree = format!("cargo tree --all-features --prefix none --package {package}");
            let tree = read(root, &tree)?;
            let folders =
                tree.lines().filter_map(|line| line.split_once(&local)?.1.split_once(')'));
            let folders = Vec::from_iter(folders.map(|(folder, _)| folder.to_owned()));
            ensure!(!folders.is_empty(), "cargo tree names no folder of {package}");
            own.extend(folders);
        }
        // Node and site embed the pages, which Cargo does not know.
        if own.contains("node") {
            own.insert("web".to_owned());
        }
        let pathspecs = [SHARED.join(" "), Vec::from_iter(own).join(" ")];
        Ok(Sources { root: root.to_owned(), pathspecs })
    }
}

/// The inputs of a step in one working tree.
pub(crate) struct Sources {
    root: PathBuf,
    /// Two lists, because an exclusion holds for a whole list.
    pathspecs: [String; 2],
}

impl Sources {
    /// Whether an input was changed, added, moved or removed since the commit `base`.
    pub(crate) fn differ_from(&self, base: &str) -> Result<bool> {
        let commit = format!("rev-parse --verify --end-of-options {base}^{{commit}}");
        ensure!(
            git(&self.root, &commit).is_ok(),
            "`{base}` is no commit of this repository; name one that passed, such as origin/main"
        );
        for paths in &self.pathspecs {
            let changed = git(&self.root, &format!("diff --name-only {base} -- {paths}"))?;
            if !changed.is_empty() || !self.untracked(paths)?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A value that changes with the compiler and with each input, committed or not.
    pub(crate) fn digest(&self) -> Result<String> {
        let mut hasher = DefaultHasher::new();
        read(&self.root, "rustc --version")?.hash(&mut hasher);
        for paths in &self.pathspecs {
            git(&self.root, &format!("ls-files --stage -- {paths}"))?.hash(&mut hasher);
            let edited = git(&self.root, &format!("ls-files -z --modified -- {paths}"))?;
            for path in (edited + &self.untracked(paths)?).split_terminator('\0') {
                (path, fs::read(self.root.join(path)).ok()).hash(&mut hasher);
            }
        }
        Ok(format!("{:016x}", hasher.finish()))
    }

    /// Each name ends with a zero byte.
    fn untracked(&self, paths: &str) -> Result<String> {
        git(&self.root, &format!("ls-files -z --others --exclude-standard -- {paths}"))
    }
}

/// Runs git in `root`, whose owner may be another user.
pub(crate) fn git(root: &Path, arguments: &str) -> Result<String> {
    read(root, &format!("git -c safe.directory=* {arguments}"))
}

fn read(root: &Path, line: &str) -> Result<String> {
    let output = Command::new(line).prepare(root).output()?;
    ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shell::Shell;
    use crate::steps::STEPS;

    #[test]
    fn each_input_matches_a_file() -> Result<()> {
        let shell = Shell::streaming()?;
        let inputs = STEPS.iter().flat_map(|step| step.inputs.paths).chain(SHARED);
        for input in BTreeSet::from_iter(inputs) {
            let files = git(shell.root(), &format!("ls-files -- {input}"))?;
            assert!(!files.is_empty(), "no file matches {input}");
        }
        assert!(ALL.resolve(shell.root())?.differ_from("no-such-commit").is_err());
        Ok(())
    }

    #[test]
    fn the_inputs_of_a_package_include_its_dependencies_and_not_its_users() -> Result<()> {
        let shell = Shell::streaming()?;
        let has = |inputs: Inputs, folder: &str| {
            let [_, own] = inputs.resolve(shell.root()).unwrap().pathspecs;
            own.split(' ').any(|path| path == folder)
        };
        assert!(has(TINY, "client/ffi") && has(TINY, "core") && !has(TINY, "gateway"));
        assert!(has(TINY, "api/device") && !has(TINY, "web"));
        assert!(has(CONSOLE, "testing/support") && has(CONSOLE, "web"));
        Ok(())
    }

    #[test]
    fn each_kind_of_change_selects_its_steps_only() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let root = folder.path();
        let write = |path: &str, text: &str| fs::write(root.join(path), text);
        let touched = || {
            [paths(&["core"]), paths(&["deploy"]), TESTED]
                .map(|inputs| inputs.resolve(root).unwrap().differ_from("HEAD").unwrap())
        };
        fs::create_dir(root.join("core"))?;
        write("core/a.rs", "a")?;
        let commit = "-c user.name=a -c user.email=a -c commit.gpgsign=false commit -m a";
        for command in ["init", "add .", commit] {
            git(root, command)?;
        }
        write("README.md", "a")?;
        assert_eq!(touched(), [false; 3]);
        for edit in ["", "mv core/a.rs a.rs", "rm --force core/a.rs"] {
            match edit {
                "" => write("core/a.rs", "b")?,
                command => drop(git(root, command)?),
            }
            assert_eq!(touched(), [true, false, true], "{edit}");
            git(root, "reset --hard")?;
        }
        write("core/untracked.rs", "a")?;
        assert_eq!(touched(), [true, false, true]);
        write("Cargo.lock", "a")?;
        assert_eq!(touched(), [true; 3]);
        Ok(())
    }
}
