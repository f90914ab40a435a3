//! Tests of the alert rules for Prometheus.
//!
//! `promtool` runs the tests in `deploy/alerts_test.yml`. `xtask/setup.sh` installs it where
//! possible.

use std::path::Path;

use anyhow::{Result, bail};

use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Path of the installation by `xtask/setup.sh`.
const PROMTOOL: &str = "target/tools/debian/usr/bin/promtool";

/// Tests the rules if the machine has `promtool`.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    let runs = |program: &&Path| {
        let version = Command::new("promtool --version").at(program);
        shell.output(&version).is_ok_and(|(ran, _)| ran)
    };
    let Some(promtool) = [Path::new("promtool"), Path::new(PROMTOOL)].into_iter().find(runs) else {
        let line = "not checked: that the rules in deploy/alerts.yml fire; install promtool first";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    };
    let test = Command::new("promtool test rules deploy/alerts_test.yml").at(promtool);
    let (ran, said) = shell.output(&test)?;
    if !ran {
        bail!("rules in deploy/alerts.yml do not fire as deploy/alerts_test.yml says:\n{said}");
    }
    Ok(Passed { note: "each fires".to_owned(), unchecked: None })
}
