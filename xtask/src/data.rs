//! Check of the program `weft-data`, which has a workspace and a lock file of its own.
//!
//! The tests with other engines and servers need downloads; they are the step `history`.

use std::panic::resume_unwind;
use std::thread;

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
    builds().iter().try_for_each(|build| shell.run(build))?;
    shell.run(&with_lints("test"))?;
    process_tests(shell, "test_tables test_fleet test_webhook test_restore")?;
    shell.run(&setup::DENY.command(shell, &format!("{MANIFEST} {}", deny::CHECKS))?)?;
    Ok(Passed::default())
}

/// Builds the program and its tests.
pub(crate) fn builds() -> Vec<Command> {
    vec![with_lints("build")]
}

/// Clippy compiles the package itself. `cargo clippy` would check all libraries before their build.
fn with_lints(verb: &str) -> Command {
    let cargo = Command::new(&format!("cargo {verb} --locked {MANIFEST} --all-targets"));
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").env("CLIPPY_ARGS", "-Dwarnings")
}

/// Checks the feature `sql`.
pub(crate) fn sql_step(shell: &Shell) -> Result<Passed> {
    lints::lint(shell, &format!("--locked {MANIFEST} --features sql"))?;
    shell.run(&Command::new(BUILD_SQL))?;
    process_tests(shell, "test_sql")?;
    Ok(Passed::default())
}

/// Runs tests with real processes that need only Python. They mostly wait for their nodes, so the
/// files run side by side.
fn process_tests(shell: &Shell, files: &str) -> Result<()> {
    shell.run(&Command::new(BUILD))?;
    let run = |file: &str| {
        let tests = Command::new(&format!("python3 -B -m unittest {file}"));
        shell.run(&tests.env("PYTHONPATH", "testing/history/tests"))
    };
    thread::scope(|scope| {
        let runs = Vec::from_iter(files.split(' ').map(|file| scope.spawn(move || run(file))));
        runs.into_iter().try_for_each(|run| run.join().unwrap_or_else(|it| resume_unwind(it)))
    })
}
