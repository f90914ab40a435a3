//! Check of the program `weft-data`, which has a workspace and a lock file of its own.
//!
//! The tests with other engines and servers need downloads; they are the step `history`.

use anyhow::Result;

use crate::lints;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// In the main target folder, where the libraries with equal features are built already.
const MANIFEST: &str = "--manifest-path tools/data/Cargo.toml --target-dir target";

/// Builds the program with all features.
pub(crate) const BUILD_SQL: &str =
    "cargo build --locked --manifest-path tools/data/Cargo.toml --target-dir target --features sql";

/// Builds and lints the program without SQL, runs its unit tests, and tests it with real nodes.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    shell.run(&with_lints("build"))?;
    shell.run(&with_lints("test"))?;
    process_tests(shell, "test_tables test_fleet test_webhook test_restore test_site")?;
    Ok(Passed::default())
}

/// Clippy compiles the package itself. `cargo clippy` would check all libraries before their build.
fn with_lints(verb: &str) -> Command {
    let cargo = Command::new(&format!("cargo {verb} --locked {MANIFEST} --all-targets"));
    lints::through_clippy(cargo)
}

/// Checks the feature `sql`.
pub(crate) fn sql_step(shell: &Shell) -> Result<Passed> {
    lints::lint(shell, &format!("--locked {MANIFEST} --features sql"))?;
    shell.run(&Command::new(BUILD_SQL))?;
    shell.part("sql", || process_tests(shell, "test_sql"))?;
    Ok(Passed::default())
}

/// Runs tests with real processes that need only Python. They mostly wait for their nodes, so the
/// files run side by side.
fn process_tests(shell: &Shell, files: &str) -> Result<()> {
    let tests = files.split(' ').map(|file| {
        let tests = Command::new(&format!("python3 -B -m unittest {file}"));
        tests.env("PYTHONPATH", "testing/history/tests")
    });
    shell.run_side_by_side(&Vec::from_iter(tests))
}
