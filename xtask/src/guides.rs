//! Test of the guides: `testing/guides` runs the commands of `docs/guide`.
//!
//! The check runs the short pages with the program of step `test`. The other pages take minutes or
//! need release builds.

use anyhow::Result;

use crate::compat::BUILD;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

const TEST: &str = "python3 -m unittest discover --start-directory testing/guides";

/// Pages of the check: at most 45 s together on two cores.
const SHORT_PAGES: &[&str] = &["first-five-minutes", "from-blocks-to-the-tangle"];

/// Programs that the script and the short pages use.
const PROGRAMS: [&str; 4] = ["python3", "bash", "curl", "jq"];

/// Runs `pages` with `program`; all pages if `pages` is empty.
pub(crate) fn run(shell: &Shell, program: &str, pages: &[&str]) -> Result<()> {
    shell.run(&Command::new(&format!("python3 testing/guides {program} {}", pages.join(" "))))
}

/// Tests the script, then runs the short pages.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if let Some(missing) = PROGRAMS.iter().find(|program| !shell.has(program)) {
        let line = format!("not checked: commands of docs/guide; install {missing} first");
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line) });
    }
    shell.run(&Command::new(TEST))?;
    shell.run(&Command::new(BUILD))?;
    run(shell, "target/debug/weft", SHORT_PAGES)?;
    let note = format!("{} pages; `cargo xtask guides PROGRAM` runs all", SHORT_PAGES.len());
    Ok(Passed { note, unchecked: None })
}
