//! Installation of the tools that the checks need.

use std::env;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use anyhow::{Context as _, Result};

use crate::shell::{Command, Shell};

/// Version of cargo-deny that is installed if the machine has no suitable one.
const DENY_VERSION: &str = "0.20.2";
/// Versions that read `deny.toml` in the same way.
const DENY_SUITABLE: &str = "cargo-deny 0.20.";

/// System packages, then cargo-deny.
pub(crate) fn all() -> Result<()> {
    let shell = Shell::streaming()?;
    shell.run(&Command::new("sh xtask/setup.sh check"))?;
    let deny = cargo_deny(&shell)?;
    println!("setup: ok, cargo-deny is {}", deny.display());
    Ok(())
}

/// Path of a suitable cargo-deny. Installs one below `target/` if necessary.
///
/// A check changes nothing outside of `target/`.
pub(crate) fn cargo_deny(shell: &Shell) -> Result<PathBuf> {
    if let Some(found) = suitable(shell) {
        return Ok(found);
    }
    shell.run(&install())?;
    fs::remove_dir_all(shell.root().join(BUILD)).context("cannot remove target/tools/build")?;
    Ok(own(shell))
}

/// Installation of cargo-deny beside the steps of a check. It ends when this value is dropped.
///
/// Its priority is the lowest, so it takes the processor time that linkers and tests leave.
pub(crate) struct Installing {
    cargo: Child,
    /// Folder of the build, removed afterwards.
    built: PathBuf,
}

impl Installing {
    /// Starts the installation, unless this machine has a suitable cargo-deny.
    pub(crate) fn begin() -> Result<Option<Self>> {
        let shell = Shell::logging("setup")?;
        if suitable(&shell).is_some() {
            return Ok(None);
        }
        let mut install = install().prepare(shell.root());
        install.stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let cargo = install.spawn().context("cannot run cargo")?;
        Ok(Some(Self { cargo, built: shell.root().join(BUILD) }))
    }

    /// Waits until cargo ends. If cargo failed, [`cargo_deny`] installs again and shows the cause.
    pub(crate) fn finish(mut self) -> Result<()> {
        self.cargo.wait().context("cannot wait for cargo")?;
        if self.built.exists() {
            fs::remove_dir_all(&self.built).with_context(|| format!("cannot remove {BUILD}"))?;
        }
        Ok(())
    }
}

impl Drop for Installing {
    fn drop(&mut self) {
        if matches!(self.cargo.try_wait(), Ok(None)) {
            // Ends cargo and its compilers. If that fails, cargo ends by itself.
            let group = format!("kill -KILL -- -{}", self.cargo.id());
            let _ = Command::new(&group).prepare(".".as_ref()).status();
            let _ = self.cargo.wait();
        }
    }
}

const BUILD: &str = "target/tools/build";

fn install() -> Command {
    // It runs for seconds: to optimise it would take longer than all its runs.
    let install = format!("nice -n 19 cargo install cargo-deny --locked --version {DENY_VERSION}");
    let place = format!("--force --debug --root target/tools --target-dir {BUILD}");
    let install = Command::new(&format!("{install} {place}"));
    install.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0")
}

fn own(shell: &Shell) -> PathBuf {
    let name = format!("cargo-deny{}", env::consts::EXE_SUFFIX);
    shell.root().join("target/tools/bin").join(name)
}

fn suitable(shell: &Shell) -> Option<PathBuf> {
    let candidates = [PathBuf::from("cargo-deny"), own(shell)];
    candidates.into_iter().find(|candidate| is_suitable(shell, candidate))
}

fn is_suitable(shell: &Shell, program: &Path) -> bool {
    let version = shell.output(&Command::new("cargo-deny --version").at(program));
    version.is_ok_and(|(ran, said)| ran && said.starts_with(DENY_SUITABLE))
}
