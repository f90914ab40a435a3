//! Compatibility check: programs and files of users of released versions work with this one.
//!
//! The README of `testing/compat` says how a new version adds a sample.

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

const TEST: &str = "python3 -m unittest discover --start-directory testing/compat";
const CHECK: &str = "python3 testing/compat check --program target/debug/weft \
                     --library target/tiny/release/libweft_client.a \
                     --rust target/debug/examples/weft-compat-client";

/// Tests the check, and runs it.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("python3") {
        let line = "not checked: compatibility with released versions; install python3 first";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    shell.run(&Command::new(TEST))?;
    shell.run(&Command::new(CHECK))?;
    let said = shell.transcript();
    let line = |is_wanted: fn(&str) -> bool| said.lines().find(|line| is_wanted(line));
    let note = line(|line| line.ends_with("as promised")).unwrap_or_default().to_owned();
    let unchecked = line(|line| line.starts_with("not checked:")).map(str::to_owned);
    Ok(Passed { note, unchecked })
}
