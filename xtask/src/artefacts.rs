//! Builds that several steps use. A check makes each of them once, before the steps that need it.

use std::fs;

use anyhow::Result;

use crate::nextest::WORKSPACE;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::tiny;
use crate::wasm::{TARGET, has_target};

/// The npm archive, under a name without its version.
pub(crate) const NPM_ARCHIVE: &str = "target/js/archive.tgz";
/// The WebAssembly of that archive, with the feature `market`.
pub(crate) const MARKET_MODULE: &str = "target/js/market.wasm";

/// Builds the programs in `target/debug`. With the examples, each library has the features that it
/// has in tests.
pub(crate) fn programs(shell: &Shell) -> Result<Passed> {
    let targets = "--lib --bin weft --bin weft-bench --examples";
    shell.run(&Command::new(&format!("cargo build {WORKSPACE} {targets}")))?;
    Ok(Passed::default())
}

/// Builds the programs that users get, and installs the tools of the suites that run them.
pub(crate) fn release_programs(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("sh xtask/setup.sh release"))?;
    let packages = "--package weft --package weft-bench --package weft-simulations";
    shell.run(&Command::new(&format!("cargo build --release --locked {packages}")))?;
    Ok(Passed::default())
}

/// Builds the tiny client for this machine.
pub(crate) fn c_library(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new(tiny::BUILD))?;
    Ok(Passed::default())
}

/// Installs compiler, bundler and linter for TypeScript, if the machine has npm.
pub(crate) fn js_tools(shell: &Shell) -> Result<Passed> {
    if shell.has("npm") {
        shell.run(&Command::new("sh xtask/lint/install.sh"))?;
    }
    Ok(Passed::default())
}

/// Builds [`NPM_ARCHIVE`] and [`MARKET_MODULE`]. Without the tools, their users name the omission.
pub(crate) fn npm_archive(shell: &Shell) -> Result<Passed> {
    if shell.has("npm") && has_target(shell, TARGET)? {
        let path = shell.read(&Command::new("sh client/js/pack.sh target/js"))?;
        fs::copy(path.trim(), shell.root().join(NPM_ARCHIVE))?;
    }
    Ok(Passed::default())
}
