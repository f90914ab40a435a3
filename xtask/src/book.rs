//! The manual as a book with search, which `xtask/book` builds with mdBook.

use anyhow::Result;

use crate::setup;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

const BUILDER: &str = "mdbook";
/// The hosted workflow `book.yml` installs the same version.
const VERSION: &str = "0.5.2";

/// Tests the script, and builds the book if the machine has mdBook or can install it.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("python3 -B -m unittest discover --start-directory xtask/book"))?;
    let mut build = Command::new("python3 -B xtask/book");
    if !shell.has(BUILDER) {
        let Some(mut folder) = setup::from_conda(shell, BUILDER, VERSION) else {
            let line = format!("not checked: the book; install {BUILDER} {VERSION} first");
            return Ok(Passed { note: "not built".to_owned(), unchecked: Some(line) });
        };
        folder.pop();
        build = build.find_in(shell, &[folder])?;
    }
    shell.run(&build)?;
    Ok(Passed { note: "target/book/html/index.html".to_owned(), unchecked: None })
}
