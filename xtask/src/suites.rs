//! Suites in `testing/`, which run the release programs with real clients, servers and browsers.

use std::path::PathBuf;

use anyhow::Result;

use crate::report::skipped;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Builds the programs that users get.
pub(crate) const BUILD: &str =
    "cargo build --release --locked --package weft --package weft-bench --package weft-simulations";

pub(crate) fn browser(shell: &Shell) -> Result<Passed> {
    run(shell, "browser")
}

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

pub(crate) fn delivery(shell: &Shell) -> Result<Passed> {
    run(shell, "delivery")
}

pub(crate) fn engines(shell: &Shell) -> Result<Passed> {
    run(shell, "engines")
}

pub(crate) fn firmware(shell: &Shell) -> Result<Passed> {
    run(shell, "firmware")
}

pub(crate) fn fuzz(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("sh testing/fuzz/run.sh").env("FUZZ_SECONDS", "60"))?;
    shell.run(&Command::new(
        "cargo clippy --manifest-path testing/fuzz/Cargo.toml --target-dir target -- -D warnings",
    ))?;
    Ok(Passed { note: String::new(), unchecked: None })
}

pub(crate) fn history(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new(crate::data::BUILD_SQL))?;
    run(shell, "history")
}

pub(crate) fn hsm(shell: &Shell) -> Result<Passed> {
    run(shell, "hsm")
}

pub(crate) fn influx(shell: &Shell) -> Result<Passed> {
    run(shell, "influx")
}

pub(crate) fn js(shell: &Shell) -> Result<Passed> {
    run(shell, "js")
}

pub(crate) fn mdns(shell: &Shell) -> Result<Passed> {
    run(shell, "mdns")
}

pub(crate) fn openapi(shell: &Shell) -> Result<Passed> {
    run(shell, "openapi")
}

pub(crate) fn operators(shell: &Shell) -> Result<Passed> {
    run(shell, "operators")?;
    let weft = shell.root().join("target/release/weft").display().to_string();
    shell.run(&Command::new("sh testing/operators/partners.sh").env("WEFT", &weft))?;
    shell.run(&Command::new("sh testing/operators/members.sh").env("WEFT", &weft))?;
    shell.run(&Command::new("sh testing/operators/payments.sh").env("WEFT", &weft))?;
    Ok(Passed { note: String::new(), unchecked: skipped(&shell.transcript()) })
}

/// The suite builds its own programs, so that no package gets the unoptimised `weft-data`.
pub(crate) fn package(shell: &Shell) -> Result<Passed> {
    shell.run(&Command::new("sh xtask/setup.sh release"))?;
    shell.run(&Command::new("sh testing/package/run.sh").find_in(shell, &[])?)?;
    Ok(Passed { note: String::new(), unchecked: skipped(&shell.transcript()) })
}

pub(crate) fn python(shell: &Shell) -> Result<Passed> {
    run(shell, "python")
}

pub(crate) fn reach(shell: &Shell) -> Result<Passed> {
    run(shell, "reach")
}

pub(crate) fn upgrade(shell: &Shell) -> Result<Passed> {
    run(shell, "compat")
}

/// Folder of `weft-data` after [`crate::data::BUILD_SQL`].
pub(crate) fn data_folder(shell: &Shell) -> PathBuf {
    shell.root().join("target/debug")
}

fn run(shell: &Shell, folder: &str) -> Result<Passed> {
    shell.run(&Command::new("sh xtask/setup.sh release"))?;
    shell.run(&Command::new(BUILD))?;
    let programs = [shell.root().join("target/release/weft"), data_folder(shell).join("weft-data")];
    let [weft, data] = programs.map(|path| path.display().to_string());
    let suite = Command::new(&format!("sh testing/{folder}/run.sh"));
    shell.run(&suite.env("WEFT", &weft).env("WEFT_DATA", &data).find_in(shell, &[])?)?;
    Ok(Passed { note: String::new(), unchecked: skipped(&shell.transcript()) })
}
