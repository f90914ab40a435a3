//! Tests of the workspace, run by cargo-nextest: one process per test, each with a time limit.
//!
//! The name of a slow test begins with `slow_`. `.config/nextest.toml` has both classes and their
//! limits. All commands select the whole workspace with all features, so that they share one build.

use anyhow::Result;

use crate::report::tests_summary;
use crate::setup::NEXTEST;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::tiny;

/// The selection that all builds for tests share.
pub(crate) const WORKSPACE: &str = "--workspace --all-features";

/// Runs the tests that are not slow, and the examples in docs.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    // A test of the gateway needs this library, whose build must not count against a time limit.
    shell.run(&Command::new(tiny::BUILD))?;
    let seed = run(shell, "")?;
    shell.run(&Command::new(&format!("cargo test {WORKSPACE} --doc")))?;
    Ok(passed(shell, seed))
}

/// Runs the slow tests.
pub(crate) fn slow_step(shell: &Shell) -> Result<Passed> {
    let seed = run(shell, "--profile slow")?;
    Ok(passed(shell, seed))
}

/// Runs the tests of `package` whose names contain one of `names`; all if `names` is empty.
///
/// `--package` would select other features of the libraries, and so build them again.
pub(crate) fn run_package(package: &str, names: &[&str]) -> Result<()> {
    let filter = format!("--filterset package({package}) {}", names.join(" "));
    run(&Shell::streaming()?, &filter).map(drop)
}

/// `cargo nextest run` with these arguments. Installs the program if necessary.
pub(crate) fn command(shell: &Shell, arguments: &str) -> Result<Command> {
    NEXTEST.command(shell, &format!("nextest run {arguments}"))
}

/// Runs the selected tests, and returns the seed of their random inputs.
fn run(shell: &Shell, selection: &str) -> Result<u64> {
    let seed = fresh_seed(shell);
    let tests = command(shell, &format!("{WORKSPACE} {selection}"))?;
    let text = seed.to_string();
    shell.run(&tests.env("WEFT_SEED", &text).env("PROPTEST_RNG_SEED", &text))?;
    Ok(seed)
}

fn passed(shell: &Shell, seed: u64) -> Passed {
    let seeds = format!("fresh seeds from {seed}");
    let note = match tests_summary(&shell.transcript()) {
        Some(tests) => format!("{tests}, {seeds}"),
        None => seeds,
    };
    Passed { note, unchecked: None }
}

/// The first of the seeds of this commit; 0 outside of a repository.
fn fresh_seed(shell: &Shell) -> u64 {
    let head = shell.output(&Command::new("git -c safe.directory=* rev-parse HEAD"));
    let id = head.map(|(_, id)| id).unwrap_or_default();
    id.get(..8).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0)
}
