//! Test of a year: `testing/year` runs real processes through 400 days of a moved clock.

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Runs the year of two sites, the forged reports and the wrong clocks, with the program of step
/// `test`.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("python3") || !shell.has("npm") {
        let line = "not checked: the test of a year; install python3 and npm first";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    let part = |flag| Command::new(&format!("sh testing/year/run.sh target/debug/weft {flag}"));
    shell.run_side_by_side(&["--sites", "--forgery", "--clocks"].map(part))?;
    Ok(Passed::default())
}

/// Runs the table of changes, the year with one validator, and the year with four validators in
/// three orders, with the release program.
pub(crate) fn full_step(shell: &Shell) -> Result<Passed> {
    for part in ["--changes", "--short", "--seed 1", "--seed 2", "--seed 3"] {
        let suite = format!("sh testing/year/run.sh target/release/weft {part}");
        shell.run_part(&Command::new(&suite))?;
    }
    Ok(Passed::default())
}
