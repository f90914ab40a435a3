//! One suite for command line, Rust, Python and TypeScript: `testing/behaviours`.

use anyhow::Result;

use crate::compat::BUILD;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::wasm::{TARGET, has_target};

/// The programs over `weft-sdk`. They share all libraries with the build of step `test`.
const EXAMPLES: &str =
    "--example weft-behaviours-adapter --example readings --example pay --example agreement";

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
    shell.run(&Command::new(&format!("{BUILD} {EXAMPLES}")))?;
    shell.run(&Command::new("sh testing/behaviours/run.sh").env("WEFT_MATRIX", matrix))?;
    Ok(Passed::default())
}
