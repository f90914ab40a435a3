//! Compatibility check: the stored data of earlier versions opens whole, and gives their answers.
//!
//! The README of `testing/compat` says how a new version adds a sample.

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

const TEST: &str = "python3 -m unittest discover --start-directory testing/compat";
const CHECK: &str = "python3 testing/compat check --program";

/// Tests the check, and runs it on the samples of releases.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("python3") {
        let line = "not checked: compatibility with released versions; install python3 first";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    shell.run(&Command::new(TEST))?;
    shell.run(&Command::new(&format!("{CHECK} target/debug/weft")))?;
    let said = shell.transcript();
    let line = |is_wanted: fn(&str) -> bool| said.lines().find(|line| is_wanted(line));
    let note = line(|line| line.ends_with("as promised")).unwrap_or_default().to_owned();
    let unchecked = line(|line| line.starts_with("not checked:")).map(str::to_owned);
    Ok(Passed { note, unchecked })
}

/// Also checks the samples of the formats between releases, with the release program.
pub(crate) fn all_samples(shell: &Shell) -> Result<Passed> {
    shell.run_part(&Command::new(&format!("{CHECK} target/release/weft --all")))?;
    Ok(Passed::default())
}
