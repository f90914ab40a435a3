//! Suites in `testing/`, which run the release programs with real clients, servers and browsers.

use std::path::PathBuf;

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Stages of `testing/package/run.sh`.
const PACKAGE_STAGES: [&str; 7] =
    ["sources", "build", "installed", "wheel", "arm64", "armhf", "install"];

/// The short part of `browser`, with the build of step `programs`.
pub(crate) fn console(shell: &Shell) -> Result<Passed> {
    // `mosquitto_pub --version` fails.
    let has_mqtt = shell.output(&Command::new("which mosquitto_pub")).is_ok_and(|(ran, _)| ran);
    if !has_mqtt || !["chromium", "python3", "npm"].iter().all(|tool| shell.has(tool)) {
        let line = "not checked: the console; install chromium, python3, npm and mosquitto-clients";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    let weft = shell.root().join("target/debug/weft").display().to_string();
    shell.run(&Command::new("sh testing/browser/run.sh console").env("WEFT", &weft))?;
    Ok(Passed::default())
}

pub(crate) fn browser(shell: &Shell) -> Result<Passed> {
    run(shell, &["browser/run.sh"])
}

pub(crate) fn delivery(shell: &Shell) -> Result<Passed> {
    run(shell, &["delivery/run.sh"])
}

pub(crate) fn devices(shell: &Shell) -> Result<Passed> {
    run(shell, &["firmware/run.sh", "mdns/run.sh"])
}

pub(crate) fn fuzz(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new(
        "cargo clippy --manifest-path testing/fuzz/Cargo.toml --target-dir target -- -D warnings",
    ))?;
    shell.run_part(&Command::new("sh testing/fuzz/run.sh").env("FUZZ_SECONDS", "60"))?;
    run(shell, &["engines/run.sh"])
}

pub(crate) fn history(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new(crate::data::BUILD_SQL))?;
    run(shell, &["history/run.sh", "influx/run.sh"])
}

pub(crate) fn libraries(shell: &Shell) -> Result<Passed> {
    run(shell, &["python/run.sh", "js/run.sh"])
}

pub(crate) fn openapi(shell: &Shell) -> Result<Passed> {
    run(shell, &["openapi/run.sh node", "openapi/run.sh gateway", "openapi/run.sh site"])
}

pub(crate) fn operators(shell: &Shell) -> Result<Passed> {
    run(shell, &["operators/run.sh", "operators/partners.sh", "operators/members.sh"])?;
    run(shell, &["operators/payments.sh", "hsm/run.sh"])
}

/// The suite builds its own programs, so that no package gets the unoptimised `weft-data`.
pub(crate) fn package(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("sh xtask/setup.sh release"))?;
    for stage in PACKAGE_STAGES {
        let suite = Command::new(&format!("sh testing/package/run.sh {stage}"));
        shell.run_part(&suite.find_in(shell, &[])?)?;
    }
    Ok(shell.passed())
}

pub(crate) fn reach(shell: &Shell) -> Result<Passed> {
    run(shell, &["reach/run.sh"])
}

pub(crate) fn upgrade(shell: &Shell) -> Result<Passed> {
    run(shell, &["compat/run.sh"])
}

/// Folder of `weft-data` after [`crate::data::BUILD_SQL`].
pub(crate) fn data_folder(shell: &Shell) -> PathBuf {
    shell.root().join("target/debug")
}

/// Runs these scripts of `testing/`, each as a part.
fn run(shell: &Shell, scripts: &[&str]) -> Result<Passed> {
    let programs = [shell.root().join("target/release/weft"), data_folder(shell).join("weft-data")];
    let [weft, data] = programs.map(|path| path.display().to_string());
    for script in scripts {
        let suite = Command::new(&format!("sh testing/{script}"));
        shell.run_part(&suite.env("WEFT", &weft).env("WEFT_DATA", &data).find_in(shell, &[])?)?;
    }
    Ok(shell.passed())
}
