//! Tests: `cargo test`, and the other tests of the workspace in cargo-nextest.
//!
//! `cargo test` covers the default members, and ignores tests that are long, slow or need another
//! program. The name of a slow test begins with `slow_`. `.config/nextest.toml` has the classes and
//! their time limits. All selections share one build.
//!
//! Invariant: the steps `test`, `long` and `slow` run each test once, apart from the simulator's
//! campaigns, which belong to `seeds`.

use std::fs;

use anyhow::{Result, ensure};

use crate::report::tests_summary;
use crate::setup::NEXTEST;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// The selection that all builds for tests share.
pub(crate) const WORKSPACE: &str = "--workspace --all-features";

/// Descriptions of the built tests. With them, nextest does not wait for the builds of other steps.
const BINARIES: &str = "target/test-binaries.json";
const PACKAGES: &str = "target/test-packages.json";

/// The packages of the simulator.
const CAMPAIGNS: &str = "(package(weft-sim*)+package(weft-research))";

/// Builds the tests of all packages.
pub(crate) fn build(shell: &Shell) -> Result<Passed> {
    let list = format!("nextest list {WORKSPACE} --list-type binaries-only --message-format json");
    let wrapper = shell.root().join("xtask/rustc.sh").display().to_string();
    let list = NEXTEST.command(shell, &list)?.env("RUSTC_WRAPPER", &wrapper);
    fs::write(shell.root().join(BINARIES), shell.read(&list)?)?;
    let metadata = "cargo metadata --all-features --format-version 1 --filter-platform host-tuple";
    fs::write(shell.root().join(PACKAGES), shell.read(&Command::new(metadata))?)?;
    Ok(Passed::default())
}

/// Runs the test command of the README.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("cargo test --no-fail-fast"))?;
    Ok(passed(shell))
}

/// Runs the tests that `cargo test` ignores, unless they are slow, and those of the packages that
/// it leaves out.
pub(crate) fn long_step(shell: &Shell) -> Result<Passed> {
    let members = Vec::from_iter(default_members(shell)?.iter().map(|it| format!("package({it})")));
    let long = shell.run(&selection(shell, "--profile long --run-ignored only")?);
    let others = shell.run(&selection(shell, &format!("--filterset !({})", members.join("+")))?);
    long.and(others)?;
    Ok(passed(shell))
}

/// Runs the slow tests that are no campaigns.
pub(crate) fn slow_step(shell: &Shell) -> Result<Passed> {
    shell.run(&selection(shell, &format!("--profile slow --run-ignored all -E !{CAMPAIGNS}"))?)?;
    Ok(passed(shell))
}

/// Runs the slow tests of the simulator, and then all tests with random inputs that follow from the
/// commit id.
pub(crate) fn seeds_step(shell: &Shell) -> Result<Passed> {
    let campaigns = format!("--profile campaigns --run-ignored all -E {CAMPAIGNS}");
    shell.run_part(&selection(shell, &campaigns)?)?;
    let seed = fresh_seed(shell).to_string();
    for profile in ["default", "slow"] {
        let tests = selection(shell, &format!("--profile {profile} --run-ignored all"))?;
        shell.run_part(&tests.env("WEFT_SEED", &seed).env("PROPTEST_RNG_SEED", &seed))?;
    }
    Ok(Passed { note: format!("{}, seeds from {seed}", passed(shell).note), unchecked: None })
}

/// Runs the tests of `package` whose names contain one of `names`; all if `names` is empty.
///
/// `--package` would select other features of the libraries, and so build them again.
pub(crate) fn run_package(package: &str, names: &[&str]) -> Result<()> {
    let shell = Shell::streaming()?;
    let filter = format!("--run-ignored all --filterset package({package}) {}", names.join(" "));
    shell.run(&command(&shell, &format!("{WORKSPACE} {filter}"))?)
}

/// `cargo nextest run` with these arguments. Installs the program if necessary.
pub(crate) fn command(shell: &Shell, arguments: &str) -> Result<Command> {
    NEXTEST.command(shell, &format!("nextest run {arguments}"))
}

fn selection(shell: &Shell, arguments: &str) -> Result<Command> {
    let built = format!("--binaries-metadata {BINARIES} --cargo-metadata {PACKAGES}");
    command(shell, &format!("{built} {arguments}"))
}

/// Names of the packages that `cargo test` selects.
fn default_members(shell: &Shell) -> Result<Vec<String>> {
    let (ran, tree) = shell.output(&Command::new("cargo tree --quiet --depth 0"))?;
    ensure!(ran, "cargo tree failed: {tree}");
    Ok(tree.lines().filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect())
}

fn passed(shell: &Shell) -> Passed {
    Passed { note: tests_summary(&shell.transcript()).unwrap_or_default(), unchecked: None }
}

/// The first of the seeds of this commit; 0 outside of a repository.
fn fresh_seed(shell: &Shell) -> u64 {
    let head = shell.output(&Command::new("git -c safe.directory=* rev-parse HEAD"));
    let id = head.map(|(_, id)| id).unwrap_or_default();
    id.get(..8).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Each library of a selection, with its features.
    fn libraries(selection: &str) -> BTreeSet<String> {
        let tree = format!("cargo tree --quiet --prefix none --format {{p}}:{{f}} {selection}");
        let (ran, text) = Shell::streaming().unwrap().output(&Command::new(&tree)).unwrap();
        assert!(ran, "{text}");
        text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    }

    #[test]
    fn the_workspace_shares_the_build_of_cargo_test() {
        let (default, all) = (libraries(""), libraries(WORKSPACE));
        let rebuilt = Vec::from_iter(default.difference(&all));
        assert!(rebuilt.is_empty(), "add features to the dev-dependencies of tools: {rebuilt:?}");
    }
}
