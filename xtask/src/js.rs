//! Tests of the TypeScript package, which `testing/js` installs from its archive.

use anyhow::Result;

use crate::artefacts::NPM_ARCHIVE;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::wasm::{TARGET, has_target};

/// Builds the archive that users get, at the place that the guide names.
pub(crate) const ARCHIVE: &str = "sh client/js/pack.sh target/package";

/// Runs the quick tests with the program of step `test`.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("npm") || !has_target(shell, TARGET)? {
        let line = format!("not checked: client/js; install npm and the target {TARGET} first");
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line) });
    }
    let tests = Command::new("sh testing/js/run.sh vectors client market");
    shell.run(&tests.env("WEFT", "target/debug/weft").env("WEFT_ARCHIVE", NPM_ARCHIVE))?;
    Ok(Passed::default())
}
