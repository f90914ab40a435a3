//! Check of the program `weft-data`, which has a workspace and a lock file of its own.
//!
//! The tests with other engines and servers need downloads: `sh testing/history/run.sh`.

use anyhow::Result;

use crate::compat::BUILD;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::{deny, setup};

const MANIFEST: &str = "--manifest-path tools/data/Cargo.toml";

/// Tests with real processes that need only Python.
const PROCESS_TESTS: &str = "python3 -B -m unittest test_tables test_fleet test_webhook";

/// Checks the program without SQL.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new(&format!(
        "cargo clippy --locked {MANIFEST} --all-targets -- -D warnings"
    )))?;
    shell.run(&Command::new(&format!("cargo test --locked {MANIFEST} --all-targets")))?;
    shell.run(&Command::new(&format!("cargo build --locked {MANIFEST}")))?;
    shell.run(&Command::new(BUILD))?;
    shell.run(&Command::new(PROCESS_TESTS).env("PYTHONPATH", "testing/history/tests"))?;
    let deny = format!("cargo-deny {MANIFEST} {}", deny::CHECKS);
    shell.run(&Command::new(&deny).at(&setup::cargo_deny(shell)?))?;
    Ok(Passed::default())
}

/// Checks the feature `sql`.
pub(crate) fn sql_step(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new(&format!(
        "cargo clippy --locked {MANIFEST} --features sql -- -D warnings"
    )))?;
    shell.run(&Command::new(&format!("cargo build --locked {MANIFEST} --features sql")))?;
    shell.run(&Command::new(BUILD))?;
    shell.run(
        &Command::new("python3 -B -m unittest test_sql").env("PYTHONPATH", "testing/history/tests"),
    )?;
    Ok(Passed::default())
}
