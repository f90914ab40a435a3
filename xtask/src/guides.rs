//! Test of the guides: `testing/guides` runs the commands of the manual.
//!
//! The step `docs` runs the short pages with the program of step `test`. The step `all-guides`
//! runs all pages with the release programs.

use anyhow::Result;

use crate::report::skipped;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::{data, js, python, suites};

const TEST: &str = "python3 -m unittest discover --start-directory testing/guides";

/// Pages of the step `docs`: about 80 s together on two cores.
const SHORT_PAGES: &[&str] = &[
    "quick-start",
    "run-a-site",
    "connect-sensors",
    "read-chart-alarm",
    "share-and-control",
    "prove",
    "market",
    "from-blocks-to-the-tangle",
];

/// Programs that the script and the short pages use.
const PROGRAMS: [&str; 4] = ["python3", "bash", "curl", "jq"];

/// Folder of the Python that `testing/history/install.sh` makes.
const ENGINES: &str = "target/tools/history/python/bin";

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
    run(shell, "target/debug/weft", SHORT_PAGES)?;
    Ok(Passed { note: format!("{} pages", SHORT_PAGES.len()), unchecked: None })
}

/// Runs all pages. The pages on tables need `weft-data`, Prometheus and the query engines.
pub(crate) fn all_step(shell: &Shell) -> Result<Passed> {
    let engines = "sh testing/history/install.sh";
    for command in [engines, python::WHEEL, js::ARCHIVE, data::BUILD_SQL, python::DOWNLOAD] {
        shell.run(&Command::new(command))?;
    }
    let folders = [suites::data_folder(shell), shell.root().join(ENGINES)];
    let pages = Command::new("python3 testing/guides target/release/weft --one-network");
    shell.run(&pages.find_in(shell, &folders)?)?;
    let transcript = shell.transcript();
    let note = transcript.lines().find(|line| line.ends_with("pages passed")).unwrap_or_default();
    Ok(Passed { note: note.to_owned(), unchecked: skipped(&transcript) })
}
