//! One suite for command line, Rust, Python and TypeScript: `testing/behaviours`.

use anyhow::Result;

use crate::artefacts::NPM_ARCHIVE;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::wasm::{TARGET, has_target};

/// Runs all cases, and a fixed slice of the failing requests.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    run(shell, "slice")
}

/// Runs all cases, and fails each request in each way.
pub(crate) fn full_step(shell: &Shell) -> Result<Passed> {
    run(shell, "full")
}

fn run(shell: &Shell, matrix: &str) -> Result<Passed> {
    if !shell.has("python3") || !shell.has("npm") || !has_target(shell, TARGET)? {
        let line = format!("not checked: behaviours; install python3, npm and the target {TARGET}");
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line) });
    }
    let suite = Command::new("sh testing/behaviours/run.sh").env("WEFT_MATRIX", matrix);
    shell.run(&suite.env("WEFT_ARCHIVE", NPM_ARCHIVE))?;
    Ok(Passed::default())
}
