//! Installation of the programs that the checks need.
//!
//! Invariant: a program is installed below `target/`, and only if the machine has no suitable one.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result};

use crate::shell::{Command, Shell};

/// A program from crates.io.
pub(crate) struct Tool {
    name: &'static str,
    /// Version that is installed. Later patch versions are suitable too.
    version: &'static str,
}

pub(crate) const CBINDGEN: Tool = Tool { name: "cbindgen", version: "0.29.4" };
pub(crate) const DENY: Tool = Tool { name: "cargo-deny", version: "0.19.0" };
pub(crate) const NEXTEST: Tool = Tool { name: "cargo-nextest", version: "0.9.143" };

const BUILD: &str = "target/tools/build";

/// Installs system packages, and the programs of all steps before the release tier.
pub(crate) fn all() -> Result<()> {
    let shell = Shell::streaming()?;
    shell.run(&Command::new("sh xtask/setup.sh check"))?;
    for tool in [NEXTEST, DENY, CBINDGEN] {
        println!("setup: ok, {} is {}", tool.name, tool.path(&shell)?.display());
    }
    Ok(())
}

/// Installs a finished program from conda-forge. `None` without micromamba or that version.
pub(crate) fn from_conda(shell: &Shell, name: &str, version: &str) -> Option<PathBuf> {
    let prefix = format!("target/tools/conda/{name}-{version}");
    let program = shell.root().join(&prefix).join("bin").join(name);
    if !program.exists() {
        let create = "micromamba create --yes --quiet --override-channels --channel conda-forge";
        shell.output(&Command::new(&format!("{create} --prefix ./{prefix} {name}={version}"))).ok();
    }
    program.exists().then_some(program)
}

impl Tool {
    /// The program with these arguments. Installs the program if necessary.
    pub(crate) fn command(&self, shell: &Shell, arguments: &str) -> Result<Command> {
        Ok(Command::new(&format!("{} {arguments}", self.name)).at(&self.path(shell)?))
    }

    /// Installs the program if necessary.
    pub(crate) fn path(&self, shell: &Shell) -> Result<PathBuf> {
        let Self { name, version } = self;
        let own = shell.root().join("target/tools/bin").join(name);
        for program in [PathBuf::from(name), own.clone()] {
            let mut ask = Command::new("tool --version").at(&program).prepare(shell.root());
            if ask.output().is_ok_and(|ran| self.is_suitable(&String::from_utf8_lossy(&ran.stdout)))
            {
                return Ok(program);
            }
        }
        if let Some(program) = from_conda(shell, name, version) {
            return Ok(program);
        }
        // The dev profile: a release build would take longer than all runs of the program.
        let install = Command::new(&format!(
            "cargo install {name} --locked --version {version} --force --debug \
             --root target/tools --target-dir {BUILD}"
        ));
        shell.run(&install.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0"))?;
        let build = shell.root().join(BUILD);
        fs::remove_dir_all(build).with_context(|| format!("cannot remove {BUILD}"))?;
        Ok(own)
    }

    /// Whether the output of `--version` names a suitable version.
    fn is_suitable(&self, output: &str) -> bool {
        let found = output.split_whitespace().nth(1).and_then(split_patch);
        found.zip(split_patch(self.version)).is_some_and(|(found, wanted)| {
            let (series, patch) = found;
            let (wanted_series, wanted_patch) = wanted;
            series == wanted_series && patch >= wanted_patch
        })
    }
}

fn split_patch(version: &str) -> Option<(&str, u32)> {
    let (series, patch) = version.rsplit_once('.')?;
    Some((series, patch.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_patch_versions_are_suitable() {
        let tool = Tool { name: "a", version: "0.9.43" };
        assert!(tool.is_suitable("a 0.9.43") && tool.is_suitable("a 0.9.100 (60fa45f63)\n"));
        for other in ["a 0.9.5", "a 0.10.43", "a", ""] {
            assert!(!tool.is_suitable(other), "{other}");
        }
    }
}
