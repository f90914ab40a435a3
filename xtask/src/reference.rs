//! Generated pages of `docs/reference`: written on request, compared by the check.
//!
//! `xtask/reference` reads the help of the program that the tests run, and a node's description of
//! its API.

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::{artefacts, nextest};

const TEST: &str = "python3 -m unittest discover --start-directory xtask/reference";
const PAGES: &str = "python3 xtask/reference --program target/debug/weft";

/// Runs the program that makes the pages; `option` is `--check` or empty.
fn run(shell: &Shell, option: &str) -> Result<()> {
    // The folder with the module that runs the program `weft`.
    let python = |line: &str| Command::new(line).env("PYTHONPATH", "testing/support");
    shell.run(&python(TEST))?;
    shell.run(&python(&format!("{PAGES} {option}")))
}

/// Writes the three OpenAPI documents and the table of a site's routes, and then the pages.
pub(crate) fn write() -> Result<()> {
    let shell = Shell::streaming()?;
    let openapi = format!(
        "{} --lib --ignore-default-filter --run-ignored only write_openapi write_routes_page",
        nextest::WORKSPACE
    );
    shell.run(&nextest::command(&shell, &openapi)?)?;
    artefacts::programs(&shell)?;
    run(&shell, "")
}

/// Fails if a page is outdated, and names the command that updates it.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("python3") {
        let line = "not checked: pages of docs/reference; install python3 first";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    run(shell, "--check")?;
    Ok(Passed::default())
}
