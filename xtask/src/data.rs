//! Check of the program `weft-data`, which has a workspace and a lock file of its own.
//!
//! The tests with other engines and servers need downloads; they are the step `history`.

use anyhow::Result;

use crate::compat::BUILD;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::{deny, lints, setup};

const MANIFEST: &str = "--manifest-path tools/data/Cargo.toml";

/// Builds the program with all features.
pub(crate) const BUILD_SQL: &str =
    "cargo build --locked --manifest-path tools/data/Cargo.toml --features sql";

/// Checks the program without SQL.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    lints::lint(shell, &format!("--locked {MANIFEST} --all-targets"))?;
    shell.run(&Command::new(&format!("cargo test --locked {MANIFEST} --all-targets")))?;
    shell.run(&Command::new(&format!("cargo build --locked {MANIFEST}")))?;
    process_tests(shell, "test_tables test_fleet test_webhook")?;
    shell.run(&setup::DENY.command(shell, &format!("{MANIFEST} {}", deny::CHECKS))?)?;
    Ok(Passed::default())
}

/// Checks the feature `sql`.
pub(crate) fn sql_step(shell: &Shell) -> Result<Passed> {
    lints::lint(shell, &format!("--locked {MANIFEST} --features sql"))?;
    shell.run(&Command::new(BUILD_SQL))?;
    process_tests(shell, "test_sql")?;
    Ok(Passed::default())
}

/// Runs tests with real processes that need only Python.
fn process_tests(shell: &Shell, files: &str) -> Result<()> {
    shell.run(&Command::new(BUILD))?;
    let tests = Command::new(&format!("python3 -B -m unittest {files}"));
    shell.run(&tests.env("PYTHONPATH", "testing/history/tests"))
}
