//! Check of the links between the Markdown files, and of the headings that they name.
//!
//! Links to other hosts are not followed, because a check must not depend on them.

use anyhow::Result;

use crate::inputs::git;
use crate::setup;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

const CHECKER: &str = "lychee";
const VERSION: &str = "0.23.0";

/// Runs lychee if the machine has it or can install it.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    let installed = shell.has(CHECKER).then(|| CHECKER.into());
    let Some(program) = installed.or_else(|| setup::from_conda(shell, CHECKER, VERSION)) else {
        let line = format!("not checked: the links of the manual; install {CHECKER} first");
        return Ok(Passed { note: String::new(), unchecked: Some(line) });
    };
    let pages = git(shell.root(), "ls-files --cached --others --exclude-standard -- *.md")?;
    let check = format!("{CHECKER} --offline --include-fragments --no-progress {pages}");
    shell.run(&Command::new(&check).at(&program))?;
    Ok(Passed::default())
}
