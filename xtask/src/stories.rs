//! Random stories of several sites, checked against a model of their promises: `testing/stories`.

use std::env;

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

const RUN: &str = "sh testing/stories/run.sh";

/// Duration of the search, unless `STORY_MINUTES` sets another one.
const MINUTES_DEFAULT: &str = "20";

/// Number of faults of disk, clock and power, unless `STORY_FAULTS` sets another one.
const FAULTS_DEFAULT: &str = "300";

/// Runs the fixed seeds and the stored stories, with the program of step `test`.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    let namespaces = Command::new("unshare --map-root-user --net --pid --fork --mount-proc true");
    if !shell.has("python3") || !shell.has("unshare") || !shell.output(&namespaces)?.0 {
        let line = "not checked: the stories of sites, which need python3 and user namespaces";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    let self_test = Command::new("python3 -B testing/stories/test_stories.py")
        .env("PYTHONPATH", "testing/support:testing/year")
        .env("WEFT", "target/debug/weft");
    shell.run_side_by_side(&[Command::new(&format!("{RUN} target/debug/weft")), self_test])?;
    Ok(Passed::default())
}

/// Runs new seeds and random faults with the release program.
pub(crate) fn search_step(shell: &Shell) -> Result<Passed> {
    let minutes = env::var("STORY_MINUTES").unwrap_or_else(|_| MINUTES_DEFAULT.to_owned());
    let faults = env::var("STORY_FAULTS").unwrap_or_else(|_| FAULTS_DEFAULT.to_owned());
    shell.run_part(&Command::new(&format!("{RUN} target/release/weft --minutes {minutes}")))?;
    shell.run_part(&Command::new(&format!("{RUN} target/release/weft --faults {faults}")))?;
    Ok(Passed::default())
}
