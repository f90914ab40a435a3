//! Check of the systemd units in `deploy`.
//!
//! `systemd-analyze verify` reads them with the same code as systemd. Another program replaces
//! `weft`, because the machine may not have it installed. Each unit is also broken on purpose,
//! which shows that the check can fail.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, bail};

use crate::shell::{Command, Shell};
use crate::steps::Passed;

const UNITS: [&str; 6] = [
    "weft-site.service",
    "weft-node.service",
    "weft-gateway.service",
    "weft-seller.service",
    "weft-data.service",
    "weft-forward@.service",
];
const PROGRAM: &str = "/usr/local/bin/weft";
const FOLDER: &str = "target/unit";

/// Verifies the units if the machine has systemd.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.output(&Command::new("systemd-analyze --version")).is_ok_and(|(ran, _)| ran) {
        let line = "not checked: that systemd understands deploy/*.service; install systemd first";
        return Ok(Passed { note: "not read".to_owned(), unchecked: Some(line.to_owned()) });
    }
    for name in UNITS {
        let path = shell.root().join("deploy").join(name);
        let unit = fs::read_to_string(&path).with_context(|| format!("cannot read {path:?}"))?;
        let unit = unit.replace(PROGRAM, "/bin/true");
        // The complaints about a template name its instance.
        let said = verdict(shell, &name.replace('@', "@test"), &unit)?;
        if !said.is_empty() {
            bail!("systemd does not understand deploy/{name}:\n{said}");
        }
        let slip = unit.replace("ProtectSystem=strict", "ProtectSystem=somewhat");
        if verdict(shell, "weft-slip.service", &slip)?.is_empty() {
            bail!("a unit that was broken on purpose passed: {FOLDER}/weft-slip.service");
        }
    }
    Ok(Passed { note: "understood; a slip is refused".to_owned(), unchecked: None })
}

/// The complaints of systemd.
fn verdict(shell: &Shell, name: &str, unit: &str) -> Result<String> {
    let folder = shell.root().join(Path::new(FOLDER));
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {folder:?}"))?;
    fs::write(folder.join(name), unit).with_context(|| format!("cannot write {FOLDER}/{name}"))?;
    let (_, said) =
        shell.output(&Command::new(&format!("systemd-analyze verify {FOLDER}/{name}")))?;
    let ours = said.lines().filter(|line| line.contains(name));
    Ok(ours.map(|line| format!("{line}\n")).collect())
}
