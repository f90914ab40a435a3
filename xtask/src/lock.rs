//! Lock files of the separate workspaces: the same versions as in the main one.
//!
//! Invariant: the checked versions are the shipped ones, and the results of `deny` for the main
//! lock file hold for all workspaces.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, bail};

use crate::shell::{Command, Shell};

/// Gives the workspace in the folder `alone` the versions of the main one.
///
/// Cargo prunes the copied lock file to what the package needs. As with the main lock file, a
/// changed dependency shows up as a change to commit.
pub(crate) fn take_over(shell: &Shell, alone: &str) -> Result<()> {
    let ours = shell.root().join(alone).join("Cargo.lock");
    let before = fs::read(&ours).unwrap_or_default();
    let main = shell.root().join("Cargo.lock");
    fs::copy(&main, &ours).with_context(|| format!("cannot copy {main:?}"))?;
    let pruned = prune(shell, alone);
    if pruned.is_err() {
        restore(&ours, &before)?;
    }
    pruned
}

fn prune(shell: &Shell, alone: &str) -> Result<()> {
    let metadata = format!("cargo metadata --manifest-path {alone}/Cargo.toml --format-version 1");
    let (resolved, said) = shell.output(&Command::new(&metadata))?;
    if !resolved {
        shell.say(&said)?;
        bail!("this failed: {metadata}");
    }
    Ok(())
}

fn restore(path: &Path, bytes: &[u8]) -> Result<()> {
    fs::write(path, bytes).with_context(|| format!("cannot write {path:?}"))
}
