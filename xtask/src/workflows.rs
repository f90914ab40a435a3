//! Check of the hosted workflows in `.github/workflows`, and of the scripts that make a release.

use anyhow::Result;

use crate::setup;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

const LINTER: &str = "actionlint";
const VERSION: &str = "1.7.12";
const NOTICES: &str =
    "sh deploy/notices.sh x86_64-unknown-linux-gnu weft weft-data python npm firmware";

/// Tests the scripts, and runs actionlint if the machine has it or can install it.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("python3 -B testing/package/test_sources.py"))?;
    // A new library without a licence text would otherwise fail only after the build of a release.
    shell.read(&Command::new(NOTICES))?;
    let installed = shell.has(LINTER).then(|| LINTER.into());
    let Some(program) = installed.or_else(|| setup::from_conda(shell, LINTER, VERSION)) else {
        let line = format!("not checked: .github/workflows; install {LINTER} first");
        return Ok(Passed { note: "not read".to_owned(), unchecked: Some(line) });
    };
    shell.run(&Command::new(LINTER).at(&program))?;
    Ok(Passed::default())
}
