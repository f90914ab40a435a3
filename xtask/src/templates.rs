//! Comparison of the compiled templates in `modules/templates/compiled` with a new build.
//!
//! The digest of a module is its id on the ledger, so all machines must build the same bytes.
//! The templates therefore keep the compiler of their release.
//!
//! Invariant: this step changes no source. The error names the command that copies the new files.

use std::fs;

use anyhow::{Context as _, Result, ensure};

use crate::shell::{Command, Shell};
use crate::wasm::{TARGET, read, remaps};

/// `xtask/setup.sh` reads this line.
pub(crate) const TOOLCHAIN: &str = "1.95.0";

const COMMITTED: &str = "modules/templates/compiled";
const ENTRIES: &str = "modules/templates/examples";
const LOWERED: &str = "target/modules";

/// `lower` replaces the bulk instructions with less code than the `memcpy` of the compiler has.
/// With this stack, a module has one page of memory.
const FLAGS: &str =
    "-C target-cpu=mvp -C target-feature=+bulk-memory -C link-arg=-zstack-size=16384";

const LOWER: &str = "target/debug/examples/lower";

/// Whether this machine has [`TOOLCHAIN`] with the target for WebAssembly.
pub(crate) fn has_toolchain(shell: &Shell) -> bool {
    let list = Command::new(&format!("rustup target list --installed --toolchain {TOOLCHAIN}"));
    let listed = shell.output(&list.env("RUSTUP_AUTO_INSTALL", "0"));
    listed.is_ok_and(|(ran, targets)| ran && targets.lines().any(|target| target == TARGET))
}

/// Builds and compares all templates, and returns their number.
pub(crate) fn compare(shell: &Shell) -> Result<usize> {
    let build = format!(
        "rustup run {TOOLCHAIN} cargo build --locked --package weft-templates --examples \
         --profile module"
    );
    let flags = format!("{FLAGS} {}", remaps(shell.root()));
    shell.run(&Command::new(&format!("{build} --target {TARGET}")).env("RUSTFLAGS", &flags))?;
    fs::create_dir_all(shell.root().join(LOWERED)).context("cannot create target/modules")?;
    let mut count = 0;
    let mut changed = Vec::new();
    for entry in fs::read_dir(shell.root().join(ENTRIES)).context("cannot list the templates")? {
        let path = entry?.path();
        let example = path.file_stem().unwrap_or_default().display().to_string();
        let file = format!("{}.wasm", example.replace('_', "-"));
        let lower =
            format!("lower target/{TARGET}/module/examples/{example}.wasm {LOWERED}/{file}");
        shell.run(&Command::new(&lower).at(&shell.root().join(LOWER)))?;
        let committed = read(shell, &format!("{COMMITTED}/{file}")).unwrap_or_default();
        if committed != read(shell, &format!("{LOWERED}/{file}"))? {
            changed.push(file);
        }
        count += 1;
    }
    changed.sort();
    ensure!(
        changed.is_empty(),
        "{COMMITTED} is out of date ({}); please type\n    cp {LOWERED}/*.wasm {COMMITTED}",
        changed.join(", ")
    );
    Ok(count)
}
